/** Runs Debian's Apache ZooKeeper as a test's ensemble, in three small JVMs. */
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startThirdPartyServers } from '../../workbench/compare/systems/third-party-store.ts'
import {
  createZooKeeperStoreDefinition,
  fetchZooKeeperMode,
} from '../../workbench/compare/systems/zookeeper.ts'

const SMALL_HEAP = ['-Xms16m', '-Xmx64m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-Xshare:auto']

interface ApacheZooKeeper {
  readonly addresses: readonly string[]
  readonly tickMs: number
  /** Returns the leader's index in `addresses`. */
  leader(): Promise<number>
  kill(index: number): Promise<void>
  restart(index: number): Promise<void>
}

/** @throws with installation advice if Apache ZooKeeper is not installed. */
export async function withApacheZooKeeper(
  { tickMs }: { readonly tickMs: number },
  story: (zookeeper: ApacheZooKeeper) => Promise<void>,
): Promise<void> {
  const peer = createZooKeeperStoreDefinition({ heap: SMALL_HEAP, tickMs })
  const missing = await peer.findInstallProblem()
  if (missing !== null) throw new Error(missing)
  const directory = mkdtempSync(join(tmpdir(), 'catenary-zookeeper-'))
  const { group, members } = await startThirdPartyServers(peer, {
    directory,
    durability: 'durable',
    replicas: 3,
  })
  const nameAt = (index: number) => members[index]?.name ?? ''
  try {
    await story({
      addresses: members.map(({ ports }) => `127.0.0.1:${ports[0]}`),
      tickMs,
      leader: async () => {
        for (const [index, { ports }] of members.entries())
          if ((await fetchZooKeeperMode(ports[0]).catch(() => null)) === 'leader') return index
        throw new Error('Apache ZooKeeper has no leader')
      },
      kill: (index) => group.kill(nameAt(index)),
      restart: (index) => group.restart(nameAt(index)),
    })
  } finally {
    await group.end()
    await rm(directory, { recursive: true, force: true })
  }
}
