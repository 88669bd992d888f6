/**
 * Limits how much a lagging joiner slows down writes, while two members serve (docs/internals/failover.md).
 *
 * The clients' natural write rate cannot be measured while writes are throttled. So the *sender* (in a chain,
 * the tail) works in rounds. In a *free* round it delays no commit, and measures that rate. In the following
 * *limited* rounds it commits at a slightly lower rate. A joiner that is as fast as the members thus catches
 * up, however much clients write. A joiner that does not get closer in a *trial* of several rounds is
 * reported to the manager.
 */
import type { ServerIncarnation } from '../protocol/chain-config.ts'
import { NO_SEQ } from '../protocol/ids.ts'
import type { ReplicaOutbox } from './events.ts'
import type { CommitRate, JoinPace, Round, Trial } from './join-pace-state.ts'
import { takeWhile } from './log.ts'
import type { DownstreamLink, Replica } from './state.ts'

/** The share of their rate that writers keep. We guarantee 3/4, and the margin covers measuring errors. */
const WRITERS_SHARE = 0.8
/** A joiner slower than this share of the write rate cannot catch up, so no write waits for it. */
const JOINER_SPEED_SHARE_MIN = 0.5
/** A round lasts this many times `retryMs`. */
const ROUND_RETRIES = 8
/** The writers' rate is measured again after this many limited rounds. */
const LIMITED_ROUNDS_MAX = 8
/** A joiner's progress is measured over this many rounds, so that they include free and limited ones. */
const TRIAL_ROUNDS = 10
/** A joiner that lags for a whole trial must confirm this multiple of the writes, so that its lag shrinks. */
const GAINING_FACTOR = 1.02
/** A longer round trip is attributed to queueing and not to distance, even if none was ever shorter. */
const DISTANCE_MS_MAX = 200
/** A round trip of this multiple of the shortest one, or longer, also indicates queueing. */
const QUEUEING_FACTOR = 1.5
/** A joiner may always lag by a round trip of up to this length. A longer one counts only if it is steady. */
const PLAUSIBLE_ROUND_TRIP_MS = 300
/** A round trip is steady if it changes by less than this share during a round. */
const STEADY_SHARE = 0.05

/** Returns the total size of the entries that were added to this log and are no longer dirty. */
export const committedBytes = ({ log }: Replica): number => log.addedBytes - log.dirtyBytes

/** Returns the measurements of the joiner at the end of a link, or null if there are none. */
export const joinPaceOf = ({ joinPace }: Replica, { server }: DownstreamLink): JoinPace | null =>
  joinPace?.joiner.server === server ? joinPace : null

export function countConfirmedBytes(replica: Replica, link: DownstreamLink, bytes: number): void {
  const pace = joinPaceOf(replica, link)
  if (pace !== null) pace.round.confirmedBytes += bytes
}

/** Advances the rounds, after an iteration has sent its entries. They begin when the joiner first links. */
// Mutant: slow-joiner-sets-the-pace
export function updateJoinPace(replica: Replica, link: DownstreamLink | null, out: ReplicaOutbox): void {
  const { nowMs, limits } = replica
  const joiner = joinerIfTwoMembersServe(replica)
  const known = replica.joinPace?.joiner
  if (known?.server !== joiner?.server || known?.incarnation !== joiner?.incarnation) replica.joinPace = null
  if (joiner === null) return
  const isLinked = link?.server === joiner.server
  if (replica.joinPace === null && !isLinked) return
  replica.joinPace ??= newJoinPace(replica, joiner, link)

  const pace = replica.joinPace
  if (isLinked) measureLag(replica, pace, link)
  const hasUnsent = isLinked && link.sent < replica.log.commit.seq
  pace.round.starvedMs += nowMs - (pace.starvedSince ?? nowMs)
  pace.starvedSince = hasUnsent && waitsForSender(replica, link, out) ? nowMs : null
  // The sender has dropped the link, because its log no longer reaches back to the joiner.
  if (link === null && pace.isBehind) pace.isOutrun = true
  if (nowMs - pace.round.beganAt < ROUND_RETRIES * limits.retryMs) return

  const lags = hasUnsent || pace.isBehind
  const next = newRound(replica, link, lags ? nextRate(replica, pace.round) : { type: 'free' })
  pace.isRoundTripSteady = isLinked && !hasUnsent && isRoundTripSteady(link, pace.round)
  addRoundToTrial(pace, next, lags)
  pace.round = next
}

/**
 * Decides whether the joiner is behind: an entry must be durable there within `allowedLagMs` of its commit.
 * It does not matter whether the entry waits at the sender, on the link or for the joiner's disk.
 */
// Mutant: lagging-joiner-is-appended
function measureLag(replica: Replica, pace: JoinPace, link: DownstreamLink): void {
  const { nowMs, limits, log } = replica
  const { recentCommits } = pace
  const newest = recentCommits.at(-1)
  const isSampleDue = newest === undefined || nowMs - newest.committedAt >= limits.heartbeatMs / 2
  if (isSampleDue && log.commit.seq > (newest?.seq ?? pace.dueSeq))
    recentCommits.push({ seq: log.commit.seq, committedAt: nowMs })
  const allowedMs = allowedLagMs(replica, pace, link)
  const due = takeWhile(recentCommits, ({ committedAt }) => nowMs - committedAt > allowedMs)
  pace.dueSeq = due.at(-1)?.seq ?? pace.dueSeq
  pace.isBehind = link.commit < pace.dueSeq
}

/**
 * Returns the round trip plus a margin. A small store is copied before a long queue can form. So the margin
 * begins small, and grows like the lag of a joiner that takes just `WRITERS_SHARE` of the writes.
 */
function allowedLagMs({ nowMs, limits }: Replica, pace: JoinPace, link: DownstreamLink): number {
  const leastMs = link.leastHopMs ?? PLAUSIBLE_ROUND_TRIP_MS
  const distanceMs = pace.isRoundTripSteady ? leastMs : Math.min(leastMs, PLAUSIBLE_ROUND_TRIP_MS)
  const marginMs = Math.max(limits.heartbeatMs / 2, (1 - WRITERS_SHARE) * (nowMs - pace.beganAt))
  return distanceMs + Math.min(marginMs, limits.retryMs)
}

/**
 * Whether the round trip has hardly changed during a round, and is near the shortest one. On a slow link even
 * the shortest may include time in a queue, but a queue would have grown or drained.
 */
const isRoundTripSteady = ({ hopMs, leastHopMs }: DownstreamLink, round: Round): boolean =>
  Math.abs(hopMs - round.hopMs) < STEADY_SHARE * hopMs && hopMs < QUEUEING_FACTOR * (leastHopMs ?? 0)

/**
 * Returns the joiner if at least two members serve, and otherwise null. With only one copy of the data,
 * finishing the join matters more than the speed of writes.
 */
function joinerIfTwoMembersServe({ config }: Replica): ServerIncarnation | null {
  if (!config?.joining) return null
  return config.members.filter(({ serving, leaving }) => serving && !leaving).length < 2
    ? null
    : config.joining
}

/**
 * Whether nothing queues up on the joiner's link or before its disk. The sender is then reading its own disk,
 * or its window is too small for the distance.
 */
function waitsForSender({ nowMs }: Replica, link: DownstreamLink, out: ReplicaOutbox): boolean {
  if (out.maySend?.(link.server) === false) return false
  const waitMs = Math.max(link.hopMs, nowMs - (link.catchUp?.confirmedAt ?? nowMs))
  return (
    link.unconfirmedBytes === 0 ||
    waitMs < Math.min(DISTANCE_MS_MAX, QUEUEING_FACTOR * (link.leastHopMs ?? 0))
  )
}

/** Returns the rate for the round after this one. */
// Mutant: writers-never-yield
function nextRate(replica: Replica, round: Round): CommitRate {
  const { rate, confirmedBytes } = round
  const lastedMs = replica.nowMs - round.beganAt
  // The sender is the bottleneck if the joiner has waited for it for most of the round.
  if (round.starvedMs > lastedMs / 2) return { type: 'below-confirmed' }
  if (rate.type === 'limited') {
    const hasGained = confirmedBytes > committedBytes(replica) - round.committedBytes
    if (hasGained && rate.roundsLeft > 1) return { ...rate, roundsLeft: rate.roundsLeft - 1 }
  }
  if (rate.type !== 'free') return { type: 'free' }
  // The entries that were held back commit in a free round, so only the new ones show the writers' rate.
  const writtenBytes = replica.log.addedBytes - round.addedBytes
  const gainsAnyway = writtenBytes <= WRITERS_SHARE * confirmedBytes
  if (gainsAnyway || confirmedBytes < JOINER_SPEED_SHARE_MIN * writtenBytes) return rate
  const bytesPerMs = (WRITERS_SHARE * writtenBytes) / lastedMs
  return { type: 'limited', bytesPerMs, roundsLeft: LIMITED_ROUNDS_MAX }
}

/** Adds the round that ends to the trial, and sets `isOutrun` after the trial's last round. */
function addRoundToTrial(pace: JoinPace, next: Round, lags: boolean): void {
  const { trial, round } = pace
  trial.committedBytes += next.committedBytes - round.committedBytes
  trial.confirmedBytes += round.confirmedBytes
  if (lags && next.rate.type !== 'below-confirmed') trial.laggingRounds++
  if (++trial.rounds < TRIAL_ROUNDS) return
  // Rounds without a lag prove little: a joiner that needs dropped entries starts again at the log's end.
  const neededShare = trial.laggingRounds === trial.rounds ? GAINING_FACTOR : WRITERS_SHARE
  pace.isOutrun = trial.laggingRounds > 0 && trial.confirmedBytes < neededShare * trial.committedBytes
  pace.trial = newTrial()
}

const newJoinPace = (replica: Replica, joiner: ServerIncarnation, link: DownstreamLink | null): JoinPace => ({
  joiner,
  beganAt: replica.nowMs,
  round: newRound(replica, link, { type: 'free' }),
  trial: newTrial(),
  starvedSince: null,
  recentCommits: [],
  dueSeq: NO_SEQ,
  isRoundTripSteady: false,
  isBehind: false,
  isOutrun: false,
})

const newRound = (replica: Replica, link: DownstreamLink | null, rate: CommitRate): Round => ({
  rate,
  beganAt: replica.nowMs,
  addedBytes: replica.log.addedBytes,
  committedBytes: committedBytes(replica),
  confirmedBytes: 0,
  starvedMs: 0,
  hopMs: link?.hopMs ?? 0,
})

const newTrial = (): Trial => ({ rounds: 0, laggingRounds: 0, committedBytes: 0, confirmedBytes: 0 })
