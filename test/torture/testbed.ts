/**
 * Finds out what this machine allows, and gives the nodes networks, names and disks of their own if it can.
 */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreeNodePorts } from '../../server/node/local/local-store.ts'
import { DEFAULT_NODE_PORTS } from '../../server/node/node-directory.ts'
import { namesIn, startNameServer } from '../support/name-server.ts'
import { BootIds } from './boot-ids.ts'
import { FaultableDisk } from './disk.ts'
import { Machine } from './machine.ts'
import { NamespaceNetwork } from './network.ts'
import { hasOwnMounts, hideNamespaces } from './own-mounts.ts'
import { runSystemCommand } from './system-command.ts'

const LABELS = ['a', 'b', 'c', 'd']

export interface Testbed {
  readonly machines: readonly Machine[]
  /** The capabilities that this machine does not allow, with the reasons. */
  readonly refused: ReadonlyMap<'network' | 'disks', string>
  readonly network: NamespaceNetwork | null
  /** The addresses that the name server knows, by machine. */
  readonly addresses: Map<string, string>
  readonly disks: ReadonlyMap<string, FaultableDisk>
  readonly bootIds: BootIds | null
  close(): Promise<void>
}

interface TestbedOptions {
  readonly directory: string
  readonly logDirectory: string
  readonly entry: string
  /** Further options of the nodes. */
  readonly words: readonly string[]
}

/** It does not throw if this machine does not allow networks or disks, but lists them in `refused`. */
export async function prepareTestbed({
  directory,
  logDirectory,
  entry,
  words,
}: TestbedOptions): Promise<Testbed> {
  const refused = new Map<'network' | 'disks', string>()
  const orNull = (what: 'network' | 'disks') => (error: Error) => {
    refused.set(what, error.message)
    return null
  }
  const addresses = new Map<string, string>()
  const { network = null, nameServer } =
    (await openNetwork(directory, addresses).catch(orNull('network'))) ?? {}
  const made = await openDisks(directory, network).catch(orNull('disks'))
  const { disks = new Map<string, FaultableDisk>(), bootIds = null } = made ?? {}
  const freePorts = await findFreeNodePorts(LABELS.length)
  const machines = LABELS.map((label, i) => {
    const logFile = join(logDirectory, `${label}.log`)
    writeFileSync(logFile, '')
    const site = network?.site(label)
    return new Machine(label, network, {
      path: join(directory, label, 'data'),
      logFile,
      entry,
      moreOptions: words,
      host: site === undefined ? '127.0.0.1' : `${label}.test`,
      address: site?.host ?? '127.0.0.1',
      ports: (site === undefined && freePorts[i]) || DEFAULT_NODE_PORTS,
      launcher: [...(bootIds?.launcher(label) ?? []), ...(site?.launcher ?? [])],
    })
  })
  const close = async () => {
    await Promise.all(machines.map((machine) => machine.kill()))
    for (const disk of disks.values()) await disk.close()
    nameServer?.close()
    network?.close()
  }
  return { machines, refused, network, addresses, disks, bootIds, close }
}

async function openNetwork(directory: string, addresses: Map<string, string>) {
  if (!hasOwnMounts()) throw new Error('it needs root on Linux, and the right to mount')
  await hideNamespaces()
  const network = await NamespaceNetwork.open(LABELS)
  for (const label of LABELS) addresses.set(label, network.site(label).host)
  const { host } = network.site('clients')
  const nameServer = await startNameServer(host, namesIn(addresses))
  writeFileSync(join(directory, 'resolv.conf'), `nameserver ${host}\n`)
  await runSystemCommand('mount', ['--bind', join(directory, 'resolv.conf'), '/etc/resolv.conf'])
  return { network, nameServer }
}

async function openDisks(directory: string, network: NamespaceNetwork | null) {
  if (network === null) throw new Error('it needs network namespaces')
  const images = join(directory, 'disks')
  mkdirSync(images, { recursive: true })
  await tryOneDisk()
  const paths = new Map(LABELS.map((label) => [label, join(directory, label)]))
  const bootIds = await BootIds.open(join(images, 'boot-ids'), paths)
  const disks = new Map<string, FaultableDisk>()
  for (const [label, path] of paths)
    disks.set(label, await FaultableDisk.open(path, join(images, `${label}.img`)))
  return { disks, bootIds }
}

/**
 * Creates one trial disk, and tries the operations that disk faults need. @throws if this machine does not
 * allow them.
 */
async function tryOneDisk(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-disk-'))
  try {
    const disk = await FaultableDisk.open(
      join(directory, 'mounted'),
      join(directory, 'image'),
      64 * 1024 ** 2,
    )
    await disk.cutPower().finally(() => disk.close())
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
