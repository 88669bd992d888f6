/**
 * A *scrub* compares the stores of a chain's members in the background (docs/internals/scrub.md). In each
 * step, all serving members read a range of rows at the same position of the log. Each sends the head a
 * summary, which is its *vote*. This file has the messages, and `steps.ts` chooses the ranges.
 *
 * Departs: CockroachDB starts such a comparison with a log entry. We write none, so that a scrub costs no
 * sync of the log while the members agree. The head names its newest entry instead. The request travels down
 * the chain ahead of all later entries, so no member has passed the named entry when the request arrives.
 */
import { type ChainConfig, successorOf } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { isSameLogPosition, type Key, type ServerId } from '../../../protocol/ids.ts'
import { listedKeys, type ScrubProgress } from '../../../protocol/scrub.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isOutvoted, isRowLost, otherServingMembers, runUnlessDamaged } from '../../recovery/damage.ts'
import { adoptScrubProgress, requestRightRow } from '../../recovery/differing-keys.ts'
import { isHead, isMemberOrJoiner, type Replica } from '../../state.ts'
import { appendAtHead } from '../../write-path.ts'
import { recallAllCacheDelegations } from '../client-caches/delegations.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { resumeWorkThatNeededRow } from '../repair/row-repair.ts'
import { hasOpenFindings, namesSameRowAs, withVerdict } from './findings.ts'
import { isStepDue, isUnpaced, pauseSteps } from './pace.ts'
import { readScrubRange } from './read-range.ts'
import type { ScrubConditions, ScrubState } from './scrub-state.ts'
import {
  EMPTY_RANGE,
  endScrubStep,
  planScrubSteps,
  SEQ_NOT_CHOSEN,
  saveScrubProgress,
  takeNextScrubRange,
  withdrawVotesOf,
} from './steps.ts'
import { describeDifference } from './verdict.ts'

type ScrubMessage = Extract<ChainMessage, { type: `scrub-${string}` }>
type ScrubRequest = Extract<ScrubMessage, { type: 'scrub-request' }>

/** The request number in a `scrub-reply` that answers no request. Real ones count from 1. */
const NO_REQUEST = 0
const DEFAULT_CONDITIONS: ScrubConditions = { order: null, isBusy: false, runningCount: 1 }

/** Whether this replica's store is the chain's state at its commit point, as far as the replica knows. */
const mayVote = ({ serving, incoming, damage, decodeFailure, scrub }: Replica): boolean =>
  serving && incoming === null && damage === null && decodeFailure === null && scrub.damage === null

const leadsScrub = (replica: Replica): boolean => isHead(replica) && mayVote(replica)

/**
 * A damaged server withdraws its votes, and any other one asks for the right copy of a stale row. The head
 * also gives up a step whose request or reply was lost, and plans the steps until the next tick.
 */
export function onScrubTick(replica: Replica, out: ReplicaOutbox): void {
  const { scrub, nowMs, limits } = replica
  scrub.nextStepAtMs ??= nowMs + limits.scrubDelayMs
  forgetStepsOfOldEpoch(replica)
  if (replica.damage !== null) withdrawVotes(replica, out)
  else if (nowMs >= scrub.retryAtMs) {
    scrub.retryAtMs = nowMs + limits.retryMs
    requestRightRow(replica, out)
  }
  if (!leadsScrub(replica)) return
  reopenSettledKeys(replica)
  if (scrub.pendingStep !== null && nowMs - scrub.pendingStep.sentAt >= limits.stallMs)
    scrub.pendingStep = null
  const voters = [replica.self, ...otherServingMembers(replica)]
  const progress = planScrubSteps(replica, out.scrubConditions ?? DEFAULT_CONDITIONS, voters)
  if (replica.store.meta.scrub?.copiesFrom === SEQ_NOT_CHOSEN) scrub.stepsLeft ||= 1
  // The end of a scrub is announced repeatedly, because members change and messages get lost.
  if (progress?.isRunning === false) announceEnd(replica, progress, out)
}

/**
 * Tells the head that this store is damaged, so that the other members can decide a tie without this one. The
 * message is sent at each tick, because messages get lost and heads change.
 */
// Mutant: damaged-member-keeps-votes
function withdrawVotes(replica: Replica, out: ReplicaOutbox): void {
  const { store, config, self } = replica
  const head = config?.members[0]?.server
  if (config === null || head === undefined || head === self) return
  // A member or joiner without findings has no votes to withdraw. A server outside the chain always sends the
  // message: it may have lost its list of differences, and only the head's answer restores that list.
  const progress = store.meta.scrub
  if (isMemberOrJoiner(replica) && (progress === undefined || !hasOpenFindings(progress))) return
  const { epoch } = config
  const withdraws = { isOperatorDecision: out.isMarkedByOperator?.() ?? false }
  out.send(head, { type: 'scrub-reply', epoch, request: NO_REQUEST, summary: null, isBusy: false, withdraws })
}

function onVotesWithdrawn(
  replica: Replica,
  from: ServerId,
  withdrawal: { readonly isOperatorDecision: boolean },
): void {
  const progress = replica.store.meta.scrub
  if (progress === undefined || !leadsScrub(replica)) return
  withdrawVotesOf(replica, from, withdrawal)
  const hasChanged = replica.store.meta.scrub !== progress // an equal progress is not stored
  if (!hasChanged) return
  replica.scrub.nextStepAtMs = replica.nowMs
  replica.scrub.rechecked = []
}

/**
 * Tells a damaged server outside the chain which keys differ. That server may have lost its list in a crash,
 * and deletes nothing before this answer. An empty reply means that no scrub has begun.
 */
function sendDifferencesToNonMember(replica: Replica, to: ServerId, out: ReplicaOutbox): void {
  const { config, store } = replica
  if (config === null || !leadsScrub(replica)) return
  const { epoch, members, joining } = config
  if (joining !== null || members.some(({ server }) => server === to)) return
  const progress = store.meta.scrub
  if (progress !== undefined) out.send(to, { type: 'scrub-ended', epoch, progress })
  else out.send(to, { type: 'scrub-reply', epoch, request: NO_REQUEST, summary: null, isBusy: false })
}

/**
 * Whether a damaged server outside the chain has yet to learn which keys differ. It does not wait under
 * primary/backup.
 */
export const awaitsDifferingKeys = ({ config, scrub, hasPrimary }: Replica): boolean =>
  config !== null && !hasPrimary && scrub.differencesLearnedInEpoch !== config.epoch

/**
 * Lists a key from `settled` as differing again if the head's own row is not the right one. All members may
 * have the wrong row by now, so a comparison would not find it.
 */
function reopenSettledKeys({ store, wallMs }: Replica): void {
  for (const difference of store.refused.values()) {
    const progress = store.meta.scrub
    if (progress?.settled?.some(namesSameRowAs(difference)))
      store.setMeta({ scrub: withVerdict(progress, { type: 'undecided', difference }, wallMs) })
  }
}

/** Drops the votes of an older epoch, because a member may have been rebuilt since it voted. */
function forgetStepsOfOldEpoch(replica: Replica): void {
  const { scrub, config } = replica
  if (config === null || scrub.epoch === config.epoch) return
  scrub.epoch = config.epoch
  scrub.pendingStep = null
  scrub.rechecked = []
  scrub.repairing = null
  scrub.trustedForCopies = null
  scrub.order = null
  // A change of members may break a tie about a listed row, so compare those rows again soon.
  if (replica.store.meta.scrub?.differences.length) scrub.nextStepAtMs = replica.nowMs
  pauseSteps(replica)
}

/** Sends this member's summary, and at the head begins the next step. Called at each flush. */
export function runScrub(replica: Replica, out: ReplicaOutbox): void {
  const { scrub } = replica
  if (scrub.reply !== null) sendReply(replica, out)
  while (isStepDue(replica) && scrub.pendingStep === null && beginStep(replica, out)) sendReply(replica, out)
}

/** Sends the next step's request, and appends an entry if needed. Returns false if no step may begin now. */
function beginStep(replica: Replica, out: ReplicaOutbox): boolean {
  const { scrub, store, config, log, nowMs } = replica
  forgetStepsOfOldEpoch(replica)
  if (config === null || !leadsScrub(replica) || out.mayWork?.() === false) return false
  const stored = store.meta.scrub
  // A mirror, backup or slot move that began before the seq `copiesFrom` may hold a wrong row. Just after a
  // key was listed, `copiesFrom` is a placeholder beyond the log. This step sets it to a new entry's seq.
  const needsEntry = (stored?.copiesFrom ?? 0) > log.last
  if (stored === undefined || (needsEntry && isDrainingWrites(replica))) return false
  const range = takeNextScrubRange(replica) ?? (needsEntry ? EMPTY_RANGE : null)
  if (range === null) return false
  const progress = needsEntry ? { ...stored, copiesFrom: log.last + 1 } : stored
  const request = ++scrub.requestCount
  const at = log.lastPosition
  scrub.pendingStep = { request, range, at, sentAt: nowMs, summaries: new Map() }
  onRequest(replica, { type: 'scrub-request', epoch: config.epoch, request, at, range, progress }, out)
  if (needsEntry) {
    // This empty entry follows the request. So a member that has the entry refuses the newly listed key.
    saveScrubProgress(replica, progress)
    recallAllCacheDelegations(replica, out)
    runUnlessDamaged(replica, out, () =>
      appendAtHead(replica, { origin: null, writes: [], sessions: null }, out),
    )
  }
  return true
}

function announceEnd(replica: Replica, progress: ScrubProgress, out: ReplicaOutbox): void {
  const { config } = replica
  if (config === null) return
  for (const server of otherServingMembers(replica))
    out.send(server, { type: 'scrub-ended', epoch: config.epoch, progress })
}

/**
 * Handles a message of a scrub. The caller has checked its epoch. A `scrub-reply` has three uses:
 * - Usually it is a member's vote in a step.
 * - If it has `withdraws`, a damaged server takes its votes back.
 * - If it goes from the head to such a server, it says that no scrub has begun, so no key differs.
 */
export function onScrubMessage(
  replica: Replica,
  from: ServerId,
  message: ScrubMessage,
  out: ReplicaOutbox,
): void {
  if (message.type === 'scrub-reply' && message.withdraws) {
    onVotesWithdrawn(replica, from, message.withdraws)
    return sendDifferencesToNonMember(replica, from, out)
  }
  // Any other message ends a damaged server's wait for the differing keys (`awaitsDifferingKeys`).
  if (replica.damage !== null) replica.scrub.differencesLearnedInEpoch = message.epoch
  if (message.type === 'scrub-reply') return onReply(replica, from, message, out)
  if (message.type === 'scrub-verdict') return out.reportDamage?.(message.reason)
  // A head that was rebuilt may not have heard when the last scrub ended.
  const endedAtWallMs = message.progress.endedAtWallMs || (replica.store.meta.scrub?.endedAtWallMs ?? 0)
  // A replica that cannot vote must still learn which keys differ.
  const hasEverListedKey = message.progress.copiesFrom !== undefined
  if (mayVote(replica) || hasEverListedKey)
    adoptScrubProgress(replica, { ...message.progress, endedAtWallMs })
  if (message.type === 'scrub-request') onRequest(replica, message, out)
}

/** Passes a step's request on, and reads its range once the commit point is at the named position. */
function onRequest(replica: Replica, message: ScrubRequest, out: ReplicaOutbox): void {
  const { scrub, config, self, hasPrimary } = replica
  if (config === null) return
  const successor = successorOf(config, self)
  if (hasPrimary && isHead(replica))
    for (const backup of otherServingMembers(replica)) out.send(backup, message)
  else if (successor !== null) out.send(successor.server, message)
  if (message.range.type === 'row') requestRightRow(replica, out)
  scrub.awaited = message
  readRangeIfAtPosition(replica)
}

/** Reads the awaited range if the commit point has reached its position. Called after each commit. */
export function readRangeIfAtPosition(replica: Replica): void {
  const { scrub, log } = replica
  const { awaited } = scrub
  if (awaited === null) return
  // Mutant: scrub-at-any-position
  const isAtPosition = isSameLogPosition(log.commit, awaited.at)
  if (!isAtPosition && log.commit.seq < awaited.at.seq) return
  scrub.awaited = null
  const isLost = (key: Key) => isRowLost(replica, key)
  const summary = isAtPosition && mayVote(replica) ? readScrubRange(replica, awaited.range, isLost) : null
  scrub.reply = { ...awaited, summary }
}

/** Sends this member's summary to the head, and reports any damage that reading the range has found. */
function sendReply(replica: Replica, out: ReplicaOutbox): void {
  const { scrub, config, self } = replica
  const { reply, damage } = scrub
  scrub.reply = null
  scrub.damage = null
  if (damage !== null) out.reportDamage?.(damage)
  const head = config?.members[0]?.server
  if (reply === null || head === undefined || reply.epoch !== config?.epoch) return
  const { epoch, request, summary } = reply
  const isBusy = out.scrubConditions?.isBusy ?? false
  const message = { type: 'scrub-reply', epoch, request, summary, isBusy } as const
  if (head === self) onReply(replica, self, message, out)
  else out.send(head, message)
}

function onReply(
  replica: Replica,
  from: ServerId,
  { request, summary, isBusy }: Extract<ScrubMessage, { type: 'scrub-reply' }>,
  out: ReplicaOutbox,
): void {
  forgetStepsOfOldEpoch(replica)
  const { scrub, config, self } = replica
  const { pendingStep } = scrub
  const voters = [self, ...otherServingMembers(replica)]
  if (config === null || pendingStep?.request !== request || !voters.includes(from)) return
  if (summary === null || !leadsScrub(replica)) {
    // The step is repeated after the next pause. By then a damaged member has its row, or has left.
    scrub.pendingStep = null
    pauseSteps(replica)
    return
  }
  if (isBusy && !isUnpaced(replica.store.meta.scrub)) scrub.stepsLeft = 0
  pendingStep.summaries.set(from, summary)
  if (pendingStep.summaries.size >= voters.length) finishStep(replica, pendingStep, config, out)
}

/** Compares the summaries of all members, and tells the members and the operator what follows from them. */
function finishStep(
  replica: Replica,
  pendingStep: NonNullable<ScrubState['pendingStep']>,
  config: ChainConfig,
  out: ReplicaOutbox,
): void {
  const { scrub, self, store, tailReadsOnly, hasPrimary } = replica
  const { epoch } = config
  scrub.pendingStep = null
  const before = store.meta.scrub
  const refusalCountBefore = store.refusalCount
  const step = {
    range: pendingStep.range,
    at: pendingStep.at.seq,
    hasSoleReader: tailReadsOnly || hasPrimary,
  }
  const membersToRebuild = endScrubStep(replica, step, pendingStep.summaries)
  for (const [server, reason] of membersToRebuild)
    if (server === self) out.reportDamage?.(reason)
    else out.send(server, { type: 'scrub-verdict', epoch, reason })
  if (store.meta.scrub !== undefined) adoptScrubProgress(replica, store.meta.scrub, listedKeys(before))
  if (store.refusalCount < refusalCountBefore) resumeWorkThatNeededRow(replica)
  // Clients get their delegations from the head, so they may cache the row that it now refuses.
  if (step.range.type === 'rows' && isOutvoted(replica)) recallAllCacheDelegations(replica, out)
  const progress = store.meta.scrub
  if (before === undefined || progress === undefined) return
  logFindings(before, progress, out)
  if (!progress.isRunning) announceEnd(replica, progress, out)
}

/** Logs the differences that a step has found. At the end of a scrub, it logs all that remain. */
function logFindings(before: ScrubProgress, progress: ScrubProgress, out: ReplicaOutbox): void {
  const hasEnded = before.isRunning && !progress.isRunning
  const differences = hasEnded ? progress.differences : progress.differences.slice(before.differences.length)
  for (const difference of differences) out.note(`the members differ: ${describeDifference(difference)}`)
  if (!hasEnded) return
  for (const { first, last, winners = [] } of progress.refusedRanges ?? []) {
    const keys = `all from ${JSON.stringify(first)} to ${JSON.stringify(last)}`
    const except = winners.length > 0 ? `, except at ${winners.join(' and ')}` : ''
    out.note(`the members differ in more keys: ${keys} are refused${except}`)
  }
  out.note(`a scrub of ${progress.rows} rows has ended`)
}
