/**
 * A *mirror* is a client's copy of all keys with one prefix, from which it answers strong reads
 * (docs/internals/mirrors.md). It takes CRAQ one step further: the client has clean and dirty keys, too.
 *
 * A mirror follows the head's changefeed. A page that reaches the commit point carries a delegation of the
 * whole prefix, except for the keys that are being written. Each of those has an open *notice*.
 * 1. A write arrives. The head opens a notice of its key, and holds the write (`cached-key-writes.ts`).
 * 2. The head answers the mirror's waiting request. The new delegation lists the key as dirty.
 * 3. The mirror's next request returns its older delegation. When all mirrors have done so, the write enters
 *    the log.
 * 4. The write commits, and the notice ends. The next page has the change, and no longer lists the key.
 *
 * Each page is complete by itself, so a lost or repeated message needs no further rule. For the same reason,
 * a head with a crowd of mirrors may put pages off (`mirror-pace.ts`).
 */
import { lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import type { ChangefeedCommand, ChangefeedPage, MirrorPage } from '../../../protocol/commands.ts'
import { asMillis, type FeedPosition, type Key, type Millis, type Seq } from '../../../protocol/ids.ts'
import type { CacheDelegationHolder, ReplicaOutbox } from '../../events.ts'
import { advanceCommitAndRecovery } from '../../link-upstream.ts'
import { orIfDamaged } from '../../recovery/damage.ts'
import { isHead, type Replica } from '../../state.ts'
import type { LogPage, WaitingChangefeedRequest } from '../changefeed/waiting-requests.ts'
import { newestSlotHandover } from '../slots/slot-owner.ts'
import { releaseWritesOfKey } from './cached-key-writes.ts'
import { delegationLengthMs, moveBeforeHandover } from './delegations.ts'
import { RENEW_SHARE } from './mirror-pace.ts'
import type { MirrorHolder } from './mirror-table.ts'

type RequestWithSender = Pick<WaitingChangefeedRequest, 'command' | 'sender'>

/**
 * A pacing head replaces a delegation after this share of its time, even if the mirror's page is not due. That
 * happens while the server's lease is still too short for the interval.
 */
const PACED_RENEW_SHARE = 0.6
/** A pacing head answers within this share of the request's `waitMs`. The rest covers its tick. */
const PACED_WAIT_SHARE = 0.75
/**
 * Mirrors stop showing a key this long before it expires. The head can then delete it without a wait, even if
 * its two clocks have drifted a little apart.
 */
const EXPIRY_MARGIN_MS = 10
/**
 * The most bytes of dirty keys that a delegation lists. If there are more, as during an import, no delegation
 * is granted. Mirrors then send their reads to the chain, and delay no write.
 */
const DIRTY_KEYS_BYTES_MAX = 256 * 1024
/** Each dirty key counts this many bytes in addition to its length. */
const DIRTY_KEY_OVERHEAD_BYTES = 64

/** A mirror numbers its requests in `round`. It sends this round if it wants no delegation. */
const ROUND_WITHOUT_DELEGATION = 0

/** Returns the holder of the delegation that a mirror's request may get, or null for a plain watch. */
function mirrorHolderOf({ command, sender }: RequestWithSender): MirrorHolder | null {
  if (command.mirror === undefined || sender === undefined) return null
  const { id, round, returnsBelow } = command.mirror
  return { client: sender.client, prefix: command.prefix, id, round, returnsBelow }
}

/** Whether slots have moved since a mirror read its copy, so that it lacks keys or has another chain's. */
// Mutant: mirror-ignores-moves
export function isMirrorOfOtherSlots(
  { config }: Replica,
  { mirror, lastMove = 0 }: ChangefeedCommand,
): boolean {
  return mirror !== undefined && config !== null && lastMove !== lastSlotMoveNumber(config)
}

/** Adapts the pace to the number of mirrors, and to the CPU time that this replica can get. */
export function updateMirrorPace(replica: Replica, out: ReplicaOutbox): void {
  const { delegations, changefeed, limits, nowMs } = replica
  // Mirrors that get no delegation for now, as during an import, cost as many pages as the others.
  const mirrorCount = Math.max(delegations.mirrors.mirrorCount, changefeed.requests.pacedCount)
  delegations.pace.update(limits, { nowMs, mirrorCount, cpuShare: out.cpuShareForMirrors?.() ?? 1 })
}

/** Returns until when the head puts off the answer to a request. A time in the past means that it does not. */
export function pacedUntilMs(
  replica: Replica,
  waiting: RequestWithSender & { readonly since: Millis },
): number {
  const { pace, mirrors } = replica.delegations
  const holder = pace.intervalMs > 0 && isHead(replica) ? mirrorHolderOf(waiting) : null
  if (holder === null || holder.round === ROUND_WITHOUT_DELEGATION) return -Infinity
  const renewByMs = mirrors.latestPageAtMs(holder)
  // A delegation that may not be renewed should end soon, because a server that stops waits for it.
  if (renewByMs !== null && waiting.sender?.mayDelegate !== true) return -Infinity
  // A mirror without a delegation sends all its reads to the servers, so it should get one at once.
  const latestMs = renewByMs ?? (possibleDelegation(replica, waiting) ? -Infinity : Infinity)
  const { since, command } = waiting
  return Math.min(pace.nextPageAtMs(holder.id, since), since + command.waitMs * PACED_WAIT_SHARE, latestMs)
}

/** Ends the delegations that a mirror's request returns, and releases the writes that waited for them. */
export function onMirrorRequest(replica: Replica, request: RequestWithSender, out: ReplicaOutbox): void {
  const holder = mirrorHolderOf(request)
  if (holder === null) return
  resumeWritesOfKeys(replica, replica.delegations.mirrors.removeReturned(holder, replica.nowMs), out)
}

/**
 * Handles a `returned` message, which names a cached key or a mirror's prefix. For a mirror, `holder.call`
 * is a round. If the request of that round still waits here, its reply will carry no delegation.
 */
export function onDelegationReturned(
  replica: Replica,
  key: Key,
  holder: CacheDelegationHolder,
  out: ReplicaOutbox,
): void {
  const { changefeed, delegations, nowMs } = replica
  changefeed.requests.cancelRound(key, holder.client, holder.call)
  delegations.giveBack(key, holder, nowMs)
  resumeWritesOfKeys(replica, [key, ...delegations.mirrors.giveBack(key, holder, nowMs)], out)
}

/** Lets entries commit after delegations have ended, and releases the held writes of these keys. */
function resumeWritesOfKeys(replica: Replica, keys: readonly Key[], out: ReplicaOutbox): void {
  advanceCommitAndRecovery(replica, out)
  for (const key of keys) releaseWritesOfKey(replica, key, out)
}

/**
 * Ends the notices of writes that have committed or were dropped. It is called at the end of an iteration.
 */
export function endFinishedNotices({ delegations, waitingWrites, log }: Replica): void {
  if (delegations.mirrors.count === 0) return
  // Mutant: notice-ends-early
  const isInLog = (key: Key) => log.isDirty(key)
  delegations.mirrors.endNotices((key) => waitingWrites.hasKey(key) || isInLog(key))
}

/** Whether a request must be answered although it has no changes, to replace or to end a delegation. */
export function hasNewsForMirror(replica: Replica, request: RequestWithSender): boolean {
  const holder = mirrorHolderOf(request)
  if (holder === null) return false
  const state = replica.delegations.mirrors.stateOf(holder, replica.nowMs)
  return state === 'none' ? possibleDelegation(replica, request) !== null : state === 'outdated'
}

/** Returns a page with the fields that a mirror needs. It grants a delegation if it may. */
export function pageForMirror(
  replica: Replica,
  waiting: WaitingChangefeedRequest,
  { changes, next }: LogPage,
  clientPosition: FeedPosition,
): ChangefeedPage {
  const { mirrors, pace } = replica.delegations
  const mirror = grantDelegation(replica, waiting, next.seq)
  const page = { type: 'changes', changes, next: clientPosition, mirror } as const
  const holder = mirrorHolderOf(waiting)
  if (holder === null || holder.round === ROUND_WITHOUT_DELEGATION || !isHead(replica)) return page
  pace.notePage()
  // Mutant: paced-mirror-is-late
  if (waiting.wasPaced || pace.intervalMs > 0) mirrors.countLatenessFrom(holder, replica.nowMs)
  const pacedPage = pace.intervalMs === 0 ? page : { paceMs: pace.intervalMs, ...page }
  if (mirror.delegation !== undefined || hasRoomForMirror(replica, holder)) return pacedPage
  pace.refusedAtMs = replica.nowMs
  return { cacheRefusal: 'crowd', ...pacedPage }
}

/** Returns the clock and the delegation of a page that ends at `seq`, and records that delegation. */
function grantDelegation(replica: Replica, waiting: WaitingChangefeedRequest, seq: Seq): MirrorPage {
  const { nowMs, log, limits } = replica
  const { mirrors, pace } = replica.delegations
  // The client counts all times from its request, which has waited here.
  const waitedMs = Math.floor(nowMs - waiting.since)
  const wallLeadMs = replica.wallMs + EXPIRY_MARGIN_MS - nowMs
  // The mirror gets the wall clock as of the request's arrival, plus the margin, and expires keys by it.
  const wallMs = asMillis(Math.max(0, Math.ceil(waiting.since + wallLeadMs)))
  // Mutant: mirror-delegated-behind
  const isUpToDate = seq === log.commit.seq
  const delegation = isUpToDate ? possibleDelegation(replica, waiting) : null
  if (delegation === null) return { wallMs }
  const { holder, ms, dirty } = delegation
  const times = {
    renewAtMs: nowMs + Math.min(ms, limits.delegationMs) * RENEW_SHARE,
    pacedUntilMs: pace.intervalMs === 0 ? 0 : nowMs + ms * PACED_RENEW_SHARE,
    untilMs: nowMs + ms,
    wallLeadMs,
  }
  mirrors.add(holder, times, dirty)
  return { wallMs, delegation: { ms: waitedMs + ms, dirty } }
}

const hasRoomForMirror = ({ delegations: { mirrors, pace } }: Replica, holder: MirrorHolder): boolean =>
  mirrors.isWithin(pace.mirrorsMax, holder)

/** Returns the delegation that a request may get now, or null. It lasts `ms`, and excludes `dirty` keys. */
function possibleDelegation(
  replica: Replica,
  request: RequestWithSender,
): { holder: MirrorHolder; ms: number; dirty: Key[] } | null {
  const { command, sender } = request
  const holder = mirrorHolderOf(request)
  if (holder === null || holder.round === ROUND_WITHOUT_DELEGATION || sender?.mayDelegate !== true)
    return null
  const { mirrors, pace } = replica.delegations
  const ms = delegationLengthMs(replica, pace.delegationMs(replica.limits))
  if (ms === 0 || !hasRoomForMirror(replica, holder) || mirrors.hasTooManyDelegations(holder)) return null
  if (replica.waitingWrites.blocksPrefix(command.prefix) || isMirrorOfOtherSlots(replica, command))
    return null
  // Mutant: mirror-delegated-in-handover
  if (moveBeforeHandover(replica) !== null || orIfDamaged(() => newestSlotHandover(replica) !== null, true))
    return null
  const dirty: Key[] = []
  let bytes = 0
  const notices = mirrors.noticesOf(command.prefix)
  for (const key of notices ?? keysBeingWritten(replica, command)) {
    bytes += DIRTY_KEY_OVERHEAD_BYTES + key.length
    if (bytes > DIRTY_KEYS_BYTES_MAX) return null
    dirty.push(key)
  }
  return { holder, ms, dirty }
}

/** Returns the keys that the first delegation of a prefix must list, because their writes had no notice. */
// Mutant: mirror-misses-open-writes
function keysBeingWritten({ log, waitingWrites }: Replica, { prefix }: ChangefeedCommand): Iterable<Key> {
  const keys = new Set<Key>()
  for (const keySource of [log.dirtyKeys(), waitingWrites.keys])
    for (const key of keySource) if (key.startsWith(prefix) && !isReservedKey(key)) keys.add(key)
  return keys
}
