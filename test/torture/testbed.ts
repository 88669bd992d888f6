/** Finds out which faults this machine allows, and prepares the networks and disks that they need. */
import { mkdirSync, mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ProcessHost } from '../../launcher/local-cluster.ts'
import { BootIds } from './boot-ids.ts'
import { FaultableDisk } from './disk.ts'
import type { TortureFaultKind } from './faults.ts'
import { NamespaceNetwork } from './network.ts'

export interface Testbed {
  /** Faults that this machine does not allow, with the reasons. */
  readonly refused: ReadonlyMap<TortureFaultKind, string>
  readonly network: NamespaceNetwork | null
  readonly disks: ReadonlyMap<string, FaultableDisk>
  readonly bootIds: BootIds | null
  /** Where each process runs. */
  site(name: string): ProcessHost
  close(): Promise<void>
}

interface TestbedOptions {
  readonly directory: string
  readonly names: readonly string[]
  readonly faults: readonly TortureFaultKind[]
  readonly transport: string
}

/**
 * Prepares the networks and disks that the wanted faults need. It does not throw if this machine does not
 * allow a fault, but lists that fault in `refused`.
 */
export async function prepareTestbed(options: TestbedOptions): Promise<Testbed> {
  const refused = new Map<TortureFaultKind, string>()
  const tryFor = async <Made>(
    kinds: readonly TortureFaultKind[],
    make: () => Promise<Made>,
  ): Promise<Made | null> => {
    if (!options.faults.some((fault) => kinds.includes(fault))) return null
    try {
      return await make()
    } catch (error) {
      for (const kind of kinds) refused.set(kind, (error as Error).message)
      return null
    }
  }
  const network = await tryFor(['partition', 'slow'], () => openNetwork(options))
  const machines = await tryFor(['disk-full', 'power-cut'], () => openDisks(options))
  const { disks, bootIds } = machines ?? { disks: new Map<string, FaultableDisk>(), bootIds: null }
  return {
    refused,
    network,
    disks,
    bootIds,
    site: (name) => {
      const { host, launcher } = network?.site(name) ?? { host: '127.0.0.1', launcher: [] }
      return { host, launcher: [...(bootIds?.launcher(name) ?? []), ...launcher] }
    },
    close: async () => {
      for (const disk of disks.values()) await disk.close()
      network?.close()
    },
  }
}

function openNetwork({ names, transport }: TestbedOptions): Promise<NamespaceNetwork> {
  if (transport === 'tcp') return NamespaceNetwork.open(names)
  throw new Error(`over ${transport} the links between processes are the broker's`)
}

async function openDisks({ directory, names }: TestbedOptions) {
  const images = join(directory, 'disks')
  mkdirSync(images, { recursive: true })
  await tryOneDisk()
  const paths = new Map(names.map((name) => [name, join(directory, name)]))
  const bootIds = await BootIds.open(join(images, 'boot-ids'), paths)
  const disks = new Map<string, FaultableDisk>()
  for (const [name, path] of paths)
    disks.set(name, await FaultableDisk.open(path, join(images, `${name}.img`)))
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
