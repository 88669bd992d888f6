/**
 * The liveness check for faults that last. When the time of the faults is over, those that are active stay
 * so. Each chain that *can* go on must then acknowledge a write (docs/SIMULATOR.md, Progress).
 */
import { CLIENT_TICK_MS } from '../client/core/limits.ts'
import type { ChainConfig } from '../protocol/chain-config.ts'
import { asKey, asMillis, type ChainId, type Key } from '../protocol/ids.ts'
import { rangesHave, slotOf } from '../protocol/slots.ts'
import { SimClient } from './client/sim-client.ts'
import type { SimCluster } from './cluster.ts'
import { mustSoon } from './finish.ts'

/**
 * The bound of the check, in virtual seconds. It allows for the slowest networks and settings of any seed.
 */
const PROGRESS_WITHIN_S = 30
const WRITE_EVERY_MS = 1_000
/** The number of keys that are tried to find one of a chain. A chain with too few slots is not checked. */
const KEYS_TRIED = 200

/** Fails the run with `stuck` if a chain has a carrier for the whole bound, and acknowledges no write. */
export async function demandProgress(cluster: SimCluster): Promise<void> {
  const owing = new Set(cluster.chains)
  const isDone = () => {
    for (const chain of owing) {
      const config = cluster.config(chain)
      if (config === null || carrierOf(cluster, config) === null || keyOf(config) === null)
        owing.delete(chain)
    }
    return owing.size === 0
  }
  if (cluster.failure !== null || isDone()) return
  const writer = startWriter(cluster, owing)
  const what = () => {
    const configs = [...owing].flatMap((chain) => cluster.config(chain) ?? [])
    const carriers = configs.map((config) => `${carrierOf(cluster, config)} could carry ${config.chain}`)
    return `a write is acknowledged while the faults last: ${carriers.join(', ')}`
  }
  await mustSoon(cluster, what, PROGRESS_WITHIN_S, isDone)
  writer.process.crash('stop')
}

/**
 * Finds a member with which the chain can go on. It serves and is not leaving, its process and its disk are
 * healthy, and it has healthy links to a majority of the coordinators. These are healthy, too, and have
 * healthy links to each other. All other processes and links may have any fault.
 */
function carrierOf(cluster: SimCluster, { members }: ChainConfig): string | null {
  const { network, coordinators, harsh } = cluster
  if (harsh.lose + harsh.late > 0) return null
  const isHealthy = ({ disk }: (typeof coordinators | SimCluster['servers'])[number]) =>
    disk.isHealthy && disk.process.isHealthy
  const hasClique = (names: readonly string[], size: number): boolean =>
    size === 0 || names.some((name, i) => hasClique(reachedBy(name, names.slice(i + 1)), size - 1))
  const reachedBy = (name: string, names: readonly string[]) =>
    names.filter((other) => network.isHealthy(name, other) && network.standIn(name, other) === other)
  const healthy = coordinators.filter(isHealthy).map(({ name }) => name)
  const majority = Math.floor(coordinators.length / 2) + 1
  const carrier = members.find(
    ({ server, serving, leaving }) =>
      serving &&
      !leaving &&
      isHealthy(cluster.server(server)) &&
      hasClique(reachedBy(server, healthy), majority),
  )
  return carrier?.server ?? null
}

/** Starts a client that no fault hits. It writes to each chain of `owing`, and deletes those that answer. */
function startWriter(cluster: SimCluster, owing: Set<ChainId>): SimClient {
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('progress-client'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: false,
    lostRecalls: 0,
    codec: cluster.shape.codec,
    tickMs: CLIENT_TICK_MS,
  })
  const write = () => {
    for (const chain of owing) {
      const config = cluster.config(chain)
      const key = config === null ? null : keyOf(config)
      if (key === null) continue
      const expiry = { type: 'set', atWallMs: asMillis(0) } as const
      client.submit(
        {
          type: 'write',
          command: { type: 'put', key, value: new TextEncoder().encode('x'), expiry, condition: null },
          destination: { type: 'slot', slot: slotOf(key) },
          timeoutMs: PROGRESS_WITHIN_S * 1000,
          bytes: 64,
        },
        { done: () => owing.delete(chain), failed: () => {} },
      )
    }
  }
  client.boot()
  client.process.run(write)
  client.process.timers.every(WRITE_EVERY_MS, write)
  return client
}

/** Finds a key of this chain. Keys of moving slots are left out, because they need the other chain, too. */
function keyOf({ slots, moving }: ChainConfig): Key | null {
  for (let number = 0; number < KEYS_TRIED; number++) {
    const key = asKey(`progress ${number}`)
    if (rangesHave(slots, slotOf(key)) && !rangesHave(moving?.slots ?? [], slotOf(key))) return key
  }
  return null
}
