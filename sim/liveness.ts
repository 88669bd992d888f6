/**
 * The liveness check for faults that last. When the time of the faults is over, those that are active stay
 * so. Each chain that *can* go on must then acknowledge a write (docs/SIMULATOR.md, Progress).
 */
import { CLIENT_TICK_MS } from '../client/core/limits.ts'
import { SLOT_MOVE_BACKOFF_DOUBLINGS_MAX } from '../coordinator/manager/slots/move-progress.ts'
import type { ChainConfig, Member } from '../protocol/chain-config.ts'
import { asKey, asMillis, type ChainId, type Key } from '../protocol/ids.ts'
import {
  intersectRanges,
  mergeRanges,
  rangesContainSlot,
  type SlotRange,
  slotOfKey,
  subtractRanges,
} from '../protocol/slots.ts'
import { SimClient } from './client/sim-client.ts'
import { type SimCluster, slotMoveTimeouts } from './cluster.ts'
import { advanceTimeUntilOrFail } from './finish.ts'

/** The bound of the check on a quick network, in virtual seconds. It allows for the timeouts of any seed. */
const PROGRESS_WITHIN_S = 30
/**
 * The bound grows by this many round trips, each with a sync. A manager that takes over sends dozens of
 * requests in a row, and each takes several hops.
 */
const PROGRESS_ROUND_TRIPS = 200
const WRITE_EVERY_MS = 1_000
/** The number of keys that are tried to find one of a chain. A chain with too few slots is not checked. */
const KEYS_TRIED = 200

/** A server that is cut off must say so in this time, also if it has only just started. */
const CUT_OFF_WITHIN_S = 30

/** One part of the check. */
interface Demand {
  /** The name of the writer's process. */
  readonly client: string
  readonly withinS: number
  /** Returns the slots in which a chain owes a write. */
  readonly slotsOf: (config: ChainConfig) => readonly SlotRange[]
}

/**
 * Fails the run with `stuck` if a chain has a carrier for the whole bound, and acknowledges no write. Slots
 * that are moving away get more time, because the manager may first have to take a stalled handover back.
 */
export async function checkLiveness(cluster: SimCluster): Promise<void> {
  const syncUs = Math.max(...cluster.coordinators.map(({ disk }) => disk.model.fsyncUs[1]))
  const roundTripS = (2 * cluster.network.model.latencyUs[1] + syncUs) / 1e6
  const withinS = PROGRESS_WITHIN_S + Math.floor(PROGRESS_ROUND_TRIPS * roundTripS)
  await demand(cluster, {
    client: 'progress-client',
    withinS,
    slotsOf: ({ slots, moving }) => subtractRanges(slots, moving?.slots ?? []),
  })
  const moving = mergeRanges(cluster.chains.flatMap((chain) => cluster.config(chain)?.moving?.slots ?? []))
  const longestHandoverMs =
    slotMoveTimeouts(cluster.shape.pace).handoverDeadlineMs * 2 ** SLOT_MOVE_BACKOFF_DOUBLINGS_MAX
  await demand(cluster, {
    client: 'progress-client-2',
    withinS: withinS + longestHandoverMs / 1000,
    slotsOf: ({ slots }) => intersectRanges(slots, moving),
  })
  await checkCutOffServers(cluster)
}

/** Fails the run with `stuck` if a server that needs others, and reaches nobody, lets its clients wait. */
async function checkCutOffServers(cluster: SimCluster): Promise<void> {
  const { network, servers, coordinators } = cluster
  const letsClientsWait = ({ name, server, disk }: SimCluster['servers'][number]) => {
    if (server === null || server.storageError !== null || !disk.process.isHealthy) return false
    const isAlone = [...servers, ...coordinators].every(
      (to) => to.name === name || network.isCut(to.name, name),
    )
    const { chains } = server.view
    const needsOthers = ({ members }: ChainConfig) => members.some((member) => member.server !== name)
    const refusesClients = server.health.cutOff !== null && server.local.count === 0
    return isAlone && chains.length > 0 && chains.every(needsOthers) && !refusesClients
  }
  const what = () => `${servers.find(letsClientsWait)?.name} is cut off, and must refuse its clients`
  await advanceTimeUntilOrFail(cluster, what, CUT_OFF_WITHIN_S, () => !servers.some(letsClientsWait))
}

async function demand(cluster: SimCluster, demanded: Demand): Promise<void> {
  const owing = new Set(cluster.chains)
  const isDone = () => {
    for (const chain of owing) {
      const config = cluster.config(chain)
      if (config === null || carrierOf(cluster, config) === null || keyIn(demanded.slotsOf(config)) === null)
        owing.delete(chain)
    }
    return owing.size === 0
  }
  if (cluster.failure !== null || isDone()) return
  const writer = startWriter(cluster, owing, demanded)
  const what = () => {
    const configs = [...owing].flatMap((chain) => cluster.config(chain) ?? [])
    const carriers = configs.map((config) => `${carrierOf(cluster, config)} could carry ${config.chain}`)
    return `a write is acknowledged while the faults last: ${carriers.join(', ')}`
  }
  await advanceTimeUntilOrFail(cluster, what, demanded.withinS, isDone)
  writer.process.crash('stop')
}

/**
 * Finds a member with which the chain can go on. It serves and has its data, its process and its disk are
 * healthy, and it has healthy links to a majority of the coordinators. These are healthy, too, and have
 * healthy links to each other. All other processes and links may have any fault.
 */
function carrierOf(cluster: SimCluster, { chain, members }: ChainConfig): string | null {
  const { network, coordinators, harsh } = cluster
  if (harsh.lose + harsh.late > 0) return null
  const isHealthy = ({ disk }: (typeof coordinators | SimCluster['servers'])[number]) =>
    disk.isHealthy && disk.process.isHealthy
  const hasClique = (names: readonly string[], size: number): boolean =>
    size === 0 || names.some((name, i) => hasClique(reachedBy(name, names.slice(i + 1)), size - 1))
  const reachedBy = (name: string, names: readonly string[]) =>
    names.filter((other) => network.isHealthy(name, other) && network.standIn(name, other) === other)
  const voters = cluster.observer.raft.members.filter(({ voter }) => voter)
  // A coordinator that was emptied, or is not admitted yet, is no part of a majority.
  const votes = ({ name, dataId }: (typeof coordinators)[number]) =>
    voters.length === 0 || voters.some(({ id, directory }) => id === name && directory === dataId)
  const healthy = coordinators.filter((one) => isHealthy(one) && votes(one)).map(({ name }) => name)
  const majority = Math.floor((voters.length || coordinators.length) / 2) + 1
  const carrier = members.find(
    (member) =>
      member.serving &&
      !cluster.atlas.isDamaged(cluster.server(member.server), chain) &&
      isHealthy(cluster.server(member.server)) &&
      (!member.leaving || hasItsData(cluster, chain, member)) &&
      hasClique(reachedBy(member.server, healthy), majority),
  )
  return carrier?.server ?? null
}

/** Whether a member certainly has every acknowledged write. After a restart, that needs durability `sync`. */
function hasItsData(cluster: SimCluster, chain: ChainId, { server, incarnation }: Member): boolean {
  const replicas = cluster.server(server).server?.replicas
  const held = replicas?.holds[chain]
  if (held === undefined || held.epoch < 1 || held.unreadable !== undefined) return false
  return replicas?.incarnation === incarnation || cluster.shape.durability === 'sync'
}

/** Starts a client that no fault hits. It writes to each chain of `owing`, and deletes those that answer. */
function startWriter(cluster: SimCluster, owing: Set<ChainId>, demanded: Demand): SimClient {
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess(demanded.client),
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
      const key = config === null ? null : keyIn(demanded.slotsOf(config))
      if (key === null) continue
      const expiry = { type: 'set', atWallMs: asMillis(0) } as const
      client.submit(
        {
          type: 'write',
          command: { type: 'put', key, value: new TextEncoder().encode('x'), expiry, condition: null },
          destination: { type: 'slot', slot: slotOfKey(key) },
          timeoutMs: demanded.withinS * 1000,
          bytes: 64,
        },
        { done: () => owing.delete(chain), failed: () => {} },
      )
    }
  }
  client.boot()
  for (const { name } of cluster.servers) cluster.network.tellAddress(client.process, name)
  client.process.run(write)
  client.process.timers.every(WRITE_EVERY_MS, write)
  return client
}

function keyIn(slots: readonly SlotRange[]): Key | null {
  for (let number = 0; slots.length > 0 && number < KEYS_TRIED; number++) {
    const key = asKey(`progress ${number}`)
    if (rangesContainSlot(slots, slotOfKey(key))) return key
  }
  return null
}
