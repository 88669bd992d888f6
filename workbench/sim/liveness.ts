/**
 * The liveness check for permanent faults. The faults that are active at the end of the fault phase are kept.
 * Each chain with enough viable members (see `findViableMembers`) must then acknowledge a write, and reach the best
 * membership that these faults allow (docs/internals/SIMULATOR.md, Progress).
 */

import { CLIENT_TICK_MS } from '../../client/core/limits.ts'
import { waitAfterStreakMs } from '../../coordinator/manager/assess/futile-replacements.ts'
import { DEFAULT_PLANNER_LIMITS } from '../../coordinator/manager/limits.ts'
import { SLOT_MOVE_BACKOFF_DOUBLINGS_MAX } from '../../coordinator/manager/slots/move-progress.ts'
import { isServerDraining, type ManagerClusterView } from '../../coordinator/manager/view.ts'
import {
  awaitsSecondMember,
  type ChainConfig,
  hasNeverOwnedSlots,
  type Member,
  servingMembers,
  toServerIds,
} from '../../protocol/chain-config.ts'
import { desiredChainLength } from '../../protocol/cluster.ts'
import { asKey, asServerId, type ChainId, type Key, NEVER_EXPIRES } from '../../protocol/ids.ts'
import {
  intersectRanges,
  mergeRanges,
  rangesContainSlot,
  type SlotRange,
  slotOfKey,
  subtractRanges,
} from '../../protocol/slots.ts'
import { SimClient } from './client/sim-client.ts'
import { type SimCluster, SMALL_COPIES_S, slotMoveTimeouts } from './cluster.ts'
import { losesSessions } from './faults/bad-environments.ts'
import { advanceTimeUntilOrFail } from './finish.ts'
import { SLOW_MESSAGE_FACTOR_MAX } from './kernel/network.ts'
import { findBetterChain, type WorkingServer } from './rules/best-chain.ts'

/**
 * The time within which a chain must acknowledge a write on a quick network, in virtual seconds. It is long
 * enough for the longest timeouts that a seed can draw.
 */
const PROGRESS_WITHIN_S = 30
/**
 * The time limit grows by this many round trips, each with a sync. A manager that takes over sends dozens of
 * requests in a row, and each takes several hops.
 */
const PROGRESS_ROUND_TRIPS = 200
/** How often the writer repeats its write to each chain that has not acknowledged one. */
const WRITE_EVERY_MS = 1_000
/** The rough size of one write, which the client counts against its limits. */
const WRITE_BYTES = 64
/**
 * The number of keys that are tried to find a key in a chain's slots. If none fits, the chain is not checked.
 */
const KEYS_TRIED = 200

/** A server that is cut off must refuse its clients within this time, even if it has just started. */
const CUT_OFF_WITHIN_S = 30

/**
 * The longest probation, or backoff after futile replacements, for which the check of the membership waits.
 * If the manager has a longer one, the membership is not checked.
 */
const PROBATION_WAIT_S_MAX = 60
/** A disk counts as clearly slow only if a fault adds at least this delay to each sync. */
const SLOW_SYNC_US_MIN = 150_000
/** That delay must also be this many times the slowest healthy sync and round trip together. */
const SLOW_SYNC_FACTOR_MIN = 8
/** A disk counts as low on space if less than this many times its reserve is free. */
const LOW_SPACE_RESERVES = 3

/** Requires each chain to acknowledge a write within a time limit. */
interface WriteRequirement {
  /** The name of the writer's process. */
  readonly client: string
  readonly withinS: number
  /** Returns the slots in which a chain must acknowledge a write. */
  readonly slotsOf: (config: ChainConfig) => readonly SlotRange[]
}

/**
 * Fails the run with `stuck` unless each of these happens in time:
 *
 * 1. Each chain that keeps enough viable members acknowledges a write. Slots that are moving away get more time,
 *    because the manager may first have to cancel a stalled handover.
 * 2. Each server that is cut off refuses its clients.
 * 3. Each chain reaches the best membership that the faults allow.
 */
export async function checkLiveness(cluster: SimCluster): Promise<void> {
  const syncUs = Math.max(...cluster.coordinators.map(({ disk }) => disk.model.fsyncUs[1]))
  const roundTripS = (2 * cluster.network.model.latencyUs[1] + syncUs) / 1e6
  const withinS = PROGRESS_WITHIN_S + Math.floor(PROGRESS_ROUND_TRIPS * roundTripS)
  await requireWrites(cluster, {
    client: 'progress-client',
    withinS,
    slotsOf: ({ slots, moving }) => subtractRanges(slots, moving?.slots ?? []),
  })
  const moving = mergeRanges(cluster.chains.flatMap((chain) => cluster.config(chain)?.moving?.slots ?? []))
  const longestHandoverMs =
    slotMoveTimeouts(cluster.shape.pace).handoverDeadlineMs * 2 ** SLOT_MOVE_BACKOFF_DOUBLINGS_MAX
  await requireWrites(cluster, {
    client: 'progress-client-2',
    withinS: withinS + longestHandoverMs / 1000,
    slotsOf: ({ slots }) => intersectRanges(slots, moving),
  })
  await checkCutOffServers(cluster)
  const whyNotBest = () => cluster.chains.flatMap((chain) => whyChainCouldBeBetter(cluster, chain) ?? [])
  const what = () => `while the faults last, ${whyNotBest().join('; ')}`
  const isBest = () => whyNotBest().length === 0
  const bestWithinS = 2 * withinS + PROBATION_WAIT_S_MAX
  // This first wait, in which snapshots still have small pages, uses up to `SMALL_COPIES_S` of that time.
  await cluster.waitWithSmallCopies(isBest)
  await advanceTimeUntilOrFail(cluster, what, bestWithinS - SMALL_COPIES_S, isBest)
}

/**
 * Returns why safe steps could improve a chain, or null if they cannot, or if the faults leave that in doubt.
 */
function whyChainCouldBeBetter(cluster: SimCluster, chain: ChainId): string | null {
  const config = cluster.config(chain)
  // `lastMembers` is set while a chain has not fully recovered from an outage.
  if (config === null || config.lastMembers !== undefined || !canServe(cluster, config)) return null
  const view = viewOfHealthyManager(cluster)
  if (!view?.chains.get(chain)?.config || hasLongProbation(view)) return null
  const members: string[] = toServerIds(config.members)
  const isCut = (a: string, b: string) => isCutEitherWay(cluster, a, b)
  const working = findWorkingServers(cluster, view, config)
  // An idle spare may be quick only for lack of load, so only a quick member shows that another is slow.
  if (!working?.some(({ name, isSlow }) => !isSlow && members.includes(name))) return null
  const { placement = [] } = view.options
  const trueCluster = { working, isCut, placement, wanted: desiredChainLength(view.options, chain) }
  const why = findBetterChain(trueCluster, toServerIds(servingMembers(config)), members)
  return why && `${chain} with ${why}`
}

function viewOfHealthyManager({ coordinators, managers }: SimCluster): ManagerClusterView | null {
  const [host, manager] = [...managers].find(([, one]) => one.status().leads) ?? []
  const isManagerHealthy = coordinators.some((one) => one.name === host && isHealthy(one))
  return isManagerHealthy ? (manager?.lastView ?? null) : null
}

function hasLongProbation({ probations }: ManagerClusterView): boolean {
  return (probations ?? []).some((one) => {
    const waitMs = Math.max(one.isOver ? 0 : one.lengthMs, waitAfterStreakMs(DEFAULT_PLANNER_LIMITS, one))
    return waitMs > 1000 * PROBATION_WAIT_S_MAX
  })
}

const isCutEitherWay = ({ network }: SimCluster, a: string, b: string): boolean =>
  network.isCut(a, b) || network.isCut(b, a)

/**
 * Lists the servers that clearly work, with their faults. Returns null if the state of a member is in doubt.
 */
function findWorkingServers(
  cluster: SimCluster,
  view: ManagerClusterView,
  config: ChainConfig,
): WorkingServer[] | null {
  const members: string[] = toServerIds(config.members)
  const working: WorkingServer[] = []
  for (const server of cluster.servers) {
    const { name } = server
    const fault = classifyFault(cluster, server)
    const areLinksHealthyOrCut = members.every(
      (other) => cluster.network.isHealthy(name, other) || isCutEitherWay(cluster, name, other),
    )
    const isInDoubt =
      fault === 'unclear' || !areLinksHealthyOrCut || cluster.atlas.isDamaged(server, config.chain)
    if (isInDoubt && fault !== 'down' && members.includes(name)) return null
    if (isInDoubt || fault === 'down') continue
    const isSlow = fault === 'slow'
    const isFull = fault === 'full'
    const isDrained = isServerDraining(view, asServerId(name))
    const site = view.servers.get(asServerId(name))?.site
    const isCutFromLiveMember = members.some(
      (other) =>
        other !== name &&
        isCutEitherWay(cluster, name, other) &&
        classifyFault(cluster, cluster.server(other)) !== 'down',
    )
    working.push({
      name,
      isSlow,
      isFull,
      isDrained,
      site,
      cannotJoin: isFull || isSlow || isCutFromLiveMember,
    })
  }
  return working
}

/**
 * Names the fault of a server. The result is `unclear` if the server has several faults, or if its fault is
 * not far beyond the limit at which the manager acts.
 */
function classifyFault(
  cluster: SimCluster,
  { name, disk, server }: SimCluster['servers'][number],
): 'none' | 'down' | 'slow' | 'full' | 'unclear' {
  const { process, space, extraUs, model } = disk
  const { latencyUs } = cluster.network.model
  const isSync = cluster.shape.durability === 'sync'
  if (!process.alive || process.paused || (disk.isHung && isSync)) return 'down'
  if (!process.isHealthy || server?.storageError !== null || !reachesCoordinators(cluster, name))
    return 'unclear'
  if (disk.isHealthy) return 'none'
  const isLowOnSpace = space !== null && space.freeBytes < LOW_SPACE_RESERVES * space.reserveBytes
  const hasSlowSyncs = extraUs > 0
  const hasOneFault = isLowOnSpace !== hasSlowSyncs
  if (disk.isHung || disk.full || disk.slowness !== 1 || !hasOneFault) return 'unclear'
  if (isLowOnSpace) return space.freeBytes < space.reserveBytes ? 'full' : 'unclear'
  const healthyUsMax = model.fsyncUs[1] + 2 * SLOW_MESSAGE_FACTOR_MAX * latencyUs[1]
  const isClearlySlow = extraUs >= Math.max(SLOW_SYNC_US_MIN, SLOW_SYNC_FACTOR_MIN * healthyUsMax)
  return isClearlySlow && isSync && cluster.shape.sites === undefined ? 'slow' : 'unclear'
}

/**
 * Fails the run with `stuck` if a server that is cut off lets its clients wait instead of refusing them. This
 * applies if no server or coordinator reaches it, and each of its chains has another member.
 */
async function checkCutOffServers(cluster: SimCluster): Promise<void> {
  const { network, servers, coordinators } = cluster
  const letsClientsWait = ({ name, server, disk }: SimCluster['servers'][number]) => {
    if (server === null || server.storageError !== null || !disk.process.isHealthy) return false
    const isAlone = [...servers, ...coordinators].every(
      (to) => to.name === name || network.isCut(to.name, name),
    )
    const { chains } = server.view
    const needsOthers = ({ members }: ChainConfig) => members.some((member) => member.server !== name)
    const hasWaitingRequests = server.local.count > 0
    const refusesClients = server.health.cutOff !== null && !hasWaitingRequests
    return isAlone && chains.length > 0 && chains.every(needsOthers) && !refusesClients
  }
  const what = () => `${servers.find(letsClientsWait)?.name} is cut off, and must refuse its clients`
  await advanceTimeUntilOrFail(cluster, what, CUT_OFF_WITHIN_S, () => !servers.some(letsClientsWait))
}

/** Fails the run with `stuck` unless each chain with enough viable members acknowledges a write in time. */
async function requireWrites(cluster: SimCluster, requirement: WriteRequirement): Promise<void> {
  const pendingChains = new Set(cluster.chains)
  const canBeWritten = (config: ChainConfig | null) =>
    config !== null &&
    (config.needsTwoCopies ? hasViablePair(cluster, config) : canServe(cluster, config)) &&
    findKeyIn(requirement.slotsOf(config)) !== null
  // A chain stays pending until it acknowledges a write, or until it is found unwritable even once.
  const removeUnwritableChains = () => {
    for (const chain of pendingChains) if (!canBeWritten(cluster.config(chain))) pendingChains.delete(chain)
  }
  if (cluster.failure !== null) return
  removeUnwritableChains()
  if (pendingChains.size === 0) return
  const writer = startWriter(cluster, pendingChains, requirement)
  const what = () => {
    const configs = [...pendingChains].flatMap((chain) => cluster.config(chain) ?? [])
    const descriptions = configs.map(
      (config) =>
        `${config.chain} can go on with ${toServerIds(findViableMembers(cluster, config)).join(', ')}`,
    )
    return `a write is acknowledged while the faults last: ${descriptions.join(', ')}`
  }
  await advanceTimeUntilOrFail(cluster, what, requirement.withinS, () => {
    removeUnwritableChains()
    return pendingChains.size === 0
  })
  writer.process.crash('stop')
}

/** Whether a chain can answer reads. After a restart, one member is enough only if it may go on alone. */
function canServe(cluster: SimCluster, config: ChainConfig): boolean {
  const goesOn = ({ server, incarnation }: Member) =>
    cluster.options.aloneAfterMs !== 'never' ||
    (cluster.server(server).server?.replicas.incarnation === incarnation && !awaitsSecondMember(config))
  return findViableMembers(cluster, config).some(goesOn) || hasViablePair(cluster, config)
}

function hasViablePair(cluster: SimCluster, config: ChainConfig): boolean {
  const names = toServerIds(findViableMembers(cluster, config))
  return names.some((a) => names.some((b) => a !== b && cluster.network.isHealthy(a, b)))
}

/**
 * Finds the *viable* members: those with which the chain can go on. Each serves and has its data, and its process
 * and its disk are healthy. It has healthy links to a majority of the coordinators, which are healthy and
 * have healthy links to each other. All other processes and links may have any fault.
 */
function findViableMembers(cluster: SimCluster, config: ChainConfig): Member[] {
  const { chain, members } = config
  // A leaving member may lack data. So may a member of a new chain, if it died before it heard of the chain.
  const mayLackData = ({ leaving }: Member) => leaving || hasNeverOwnedSlots(config)
  return members.filter(
    (member) =>
      member.serving &&
      !cluster.atlas.isDamaged(cluster.server(member.server), chain) &&
      isHealthy(cluster.server(member.server)) &&
      (!mayLackData(member) || hasItsData(cluster, chain, member)) &&
      reachesCoordinators(cluster, member.server),
  )
}

const isHealthy = ({ disk }: SimCluster['coordinators' | 'servers'][number]): boolean =>
  disk.isHealthy && disk.process.isHealthy

/** Whether a server reaches a healthy majority of the coordinators, which all reach each other (a clique). */
function reachesCoordinators(cluster: SimCluster, server: string): boolean {
  const { network, coordinators, messageFaults, shape } = cluster
  if (messageFaults.lose + messageFaults.late > 0 || losesSessions(network.model, shape.sessionTimeoutMs))
    return false
  const hasClique = (names: readonly string[], size: number): boolean =>
    size === 0 || names.some((name, i) => hasClique(reachedBy(name, names.slice(i + 1)), size - 1))
  const reachedBy = (name: string, names: readonly string[]) =>
    names.filter((other) => network.isHealthy(name, other) && network.resolveAddress(name, other) === other)
  const voters = cluster.observer.raft.members.filter(({ voter }) => voter)
  // A coordinator that was emptied, or is not admitted yet, does not count towards a majority.
  const isVoter = ({ name, dataId }: (typeof coordinators)[number]) =>
    voters.length === 0 || voters.some(({ id, directory }) => id === name && directory === dataId)
  const healthy = coordinators.filter((one) => isHealthy(one) && isVoter(one)).map(({ name }) => name)
  const majority = Math.floor((voters.length || coordinators.length) / 2) + 1
  return hasClique(reachedBy(server, healthy), majority)
}

/** Whether a member certainly has every acknowledged write. After a restart, that needs durability `sync`. */
function hasItsData(cluster: SimCluster, chain: ChainId, { server, incarnation }: Member): boolean {
  const replicas = cluster.server(server).server?.replicas
  const held = replicas?.holds[chain]
  if (held === undefined || held.epoch < 1 || held.unreadable !== undefined) return false
  return replicas?.incarnation === incarnation || cluster.shape.durability === 'sync'
}

/**
 * Starts a client that no fault hits. It writes to each chain in `pendingChains`, and removes a chain from
 * that set when the chain acknowledges a write.
 */
function startWriter(
  cluster: SimCluster,
  pendingChains: Set<ChainId>,
  requirement: WriteRequirement,
): SimClient {
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess(requirement.client),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: false,
    lostRecalls: 0,
    codec: cluster.shape.codec,
    tickMs: CLIENT_TICK_MS,
  })
  const write = () => {
    for (const chain of pendingChains) {
      const config = cluster.config(chain)
      const key = config === null ? null : findKeyIn(requirement.slotsOf(config))
      if (key === null) continue
      const expiry = { type: 'set', atWallMs: NEVER_EXPIRES } as const
      client.submit(
        {
          type: 'write',
          command: { type: 'put', key, value: new TextEncoder().encode('x'), expiry, condition: null },
          destination: { type: 'slot', slot: slotOfKey(key) },
          timeoutMs: requirement.withinS * 1000,
          bytes: WRITE_BYTES,
        },
        // A write that fails is repeated by the timer below.
        { done: () => pendingChains.delete(chain), failed: () => {} },
      )
    }
  }
  client.boot()
  for (const { name } of cluster.servers) cluster.network.tellAddress(client.process, name)
  client.process.run(write)
  client.process.timers.every(WRITE_EVERY_MS, write)
  return client
}

function findKeyIn(slots: readonly SlotRange[]): Key | null {
  for (let number = 0; slots.length > 0 && number < KEYS_TRIED; number++) {
    const key = asKey(`progress ${number}`)
    if (rangesContainSlot(slots, slotOfKey(key))) return key
  }
  return null
}
