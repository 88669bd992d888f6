/**
 * Connects the extensions to the core. Each hook calls the extensions in the order in which their effects
 * must happen. `hooks.ts` says what each hook may do.
 *
 * All replicas share one object of hooks, so that each call has one target and Node.js can inline it.
 */

import { hasPastOrCurrentSlotMove } from '../../protocol/chain-config.ts'
import { isExpired } from '../../protocol/commands.ts'
import { openedSession } from '../../protocol/entry.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { ReplicaExtensionHooks } from '../hooks.ts'
import type { ChainLimits } from '../limits.ts'
import { failReads, onRead } from '../read-path.ts'
import { failureForDamagedRow, runUnlessDamaged } from '../recovery/damage.ts'
import { isHead, isMemberOrJoiner, newReplicaState, type Replica, type ReplicaCoreOptions } from '../state.ts'
import { passesEpochFence } from '../step.ts'
import {
  resetBackgroundStepLimits,
  resetBackgroundWorkProgress,
  runBackgroundWork,
} from './background/background.ts'
import { newBackgroundThrottles } from './background/background-state.ts'
import {
  answerChangefeedRequests,
  answerStartOfWatch,
  failChangefeedRequests,
  newChangefeedState,
  onChangefeedRequest,
  timeOutChangefeedRequests,
  wakeMirrorsWithNews,
  wakeRequestsForCommit,
} from './changefeed/changefeed.ts'
import { DelegationTable } from './client-caches/delegation-table.ts'
import {
  expireCacheDelegations,
  recallAllCacheDelegations,
  recallDelegationsForEntry,
  reportRecalls,
  withCacheDelegation,
} from './client-caches/delegations.ts'
import { endFinishedNotices, onDelegationReturned, updateMirrorPace } from './client-caches/mirrors.ts'
import {
  flagIfEntryHasCollectionParts,
  flagIfLogHasDirtyCollectionParts,
  newCollectionsState,
  withCollectionTombstones,
} from './collections/collections.ts'
import {
  endEarlyAnswersTo,
  newEarlyAnswersState,
  onListen,
  sendEarlyAnswers,
} from './early-answers/early-answers.ts'
import { flagIfEntryHasExpiringKeys, newExpiryState, rewindExpirySearch } from './expiry/expiry.ts'
import {
  advanceReadsOfExpiredKeys,
  dropReadsOfDisconnectedClients,
  findExpiredItems,
  holdReadIfKeyExpired,
  onExpiryQuery,
} from './expiry/expiry-reads.ts'
import {
  newGroupCommitState,
  readsPerSecondFromHereToTail,
  startBatchIfDue,
} from './group-commit/group-commit.ts'
import { followHistorySetting, historyOfEntry, newKeyHistoryState } from './key-history/key-history.ts'
import {
  beginLeavingOrYieldingIfOrdered,
  isOvertakenHead,
  postponeDrainingWhileDelegating,
  recordLeavingProgress,
} from './leaving/leaving.ts'
import { CHAIN_LIMITS, checkChainLimits } from './limits.ts'
import { keepOldValuesForLongReads } from './programs/long-reads.ts'
import { answerReadOnlyProgram, forgetUnwantedLongReads } from './programs/program-reads.ts'
import { runProgramAtHead } from './programs/program-writes.ts'
import { noOpProgramRunner, type ProgramRunner } from './programs/programs.ts'
import { RecentDeletions } from './programs/recent-deletions.ts'
import { onRowMessage, repairRows, restartRowRepairs } from './repair/row-repair.ts'
import { answerScan } from './scans/strong-scan.ts'
import { onScrubMessage, onScrubTick, readRangeIfAtPosition, runScrub } from './scrub/scrub.ts'
import { newScrubState } from './scrub/scrub-state.ts'
import { newClientSessionsState } from './sessions/session-state.ts'
import { redirectParkedReads, retryOrRedirectParkedReads, timeOutParkedReads } from './slots/parked-reads.ts'
import { flushMovedSlots, markSlotMoveDurableIfFlushed } from './slots/slot-durability.ts'
import { admitReadIfSlotOwner } from './slots/slot-owner.ts'
import { updateSlotMoveProgress, withSlotMoveProgress } from './slots/slot-progress.ts'
import {
  onSlotsUnwrittenQuery,
  onSlotsUnwrittenReply,
  queryTargetForNewParkedReads,
  sendSlotsUnwrittenQuery,
} from './slots/slot-reads.ts'
import {
  answerHeldSlotsPageRequest,
  endRecountsOfOtherMoves,
  handOverSlotsIfOrdered,
  onSlotsPageRequest,
} from './slots/slot-source.ts'
import { lastSeqCopiedByTarget, newSlotMoveState } from './slots/slot-state.ts'
import { continueSweepIfIdle, sweepAfterSlotMove } from './slots/slot-sweep.ts'
import { onSlotsPage, requestSlotsPage } from './slots/slot-target.ts'
import {
  abandonJoinWithoutSpace,
  adoptSpaceLimits,
  newSpaceLimits,
  setOtherSpaceLimits,
  setOwnSpaceLimit,
  withSpaceLimits,
} from './space/space-limits.ts'
import { raiseVersionsAfterReset, raiseVersionsToFloor } from './versions/raise-versions.ts'
import { newestShift, refreshCleanShift } from './versions/versions.ts'
import { readCountInExtensions } from './waiting-requests.ts'
import {
  admitOutcome,
  admitWrite,
  releaseWritesThatFit,
  reviewWaitingWrites,
} from './waiting-writes/gates.ts'
import { resumeWrite } from './waiting-writes/hold-and-release.ts'
import { WaitingWriteQueue } from './waiting-writes/queue.ts'
import { answerWeakReadsAfterCatchUp, onWeakRead, timeOutWeakReads } from './weak-reads/weak-reads.ts'

export interface ReplicaOptions extends Omit<ReplicaCoreOptions, 'limits'> {
  /** The limits that differ from `CHAIN_LIMITS`. */
  readonly limits?: Partial<ChainLimits>
  /** Runs programs, such as batches of Redis commands. Default: every program gets an empty reply. */
  readonly programRunner?: ProgramRunner
}

/**
 * Creates a replica that has no configuration yet. If its disk has data, call `restoreReplica` before the
 * first step.
 */
export function createReplica(options: ReplicaOptions): Replica {
  const limits = checkChainLimits({ ...CHAIN_LIMITS, ...options.limits })
  const coreOptions = { ...options, limits }
  return newReplicaState(coreOptions, {
    hooks: HOOKS,
    clientSessions: newClientSessionsState(),
    slots: newSlotMoveState(),
    delegations: new DelegationTable(),
    waitingWrites: new WaitingWriteQueue(),
    largeEntries: [],
    expiry: newExpiryState(),
    collections: newCollectionsState(),
    programRunner: options.programRunner ?? noOpProgramRunner,
    longReads: new Map(),
    deletions: new RecentDeletions(),
    changefeed: newChangefeedState(),
    keyHistory: newKeyHistoryState(),
    earlyAnswers: newEarlyAnswersState(),
    readsAwaitingCatchUp: [],
    background: newBackgroundThrottles(),
    scrub: newScrubState(),
    rowRequest: null,
    leavingSince: null,
    parkedReads: [],
    space: newSpaceLimits(),
    groupCommit: newGroupCommitState(),
  })
}

const HOOKS: ReplicaExtensionHooks<Replica> = {
  // Hooks of the write path.

  admitWrite,

  versionShift: newestShift,

  admitVersion: (replica, newest) => !isExpired(newest, replica.wallMs),

  runProgram: runProgramAtHead,

  admitOutcome,

  entryOf(replica, epoch, seq, proposedEntry) {
    const { origin, sessions, copied, events, shift = newestShift(replica) } = proposedEntry
    const opened = openedSession({ seq, sessions })
    if (opened !== null) replica.clientSessions.lastRequestAt.set(opened, replica.nowMs)
    const writes = withCollectionTombstones(replica, proposedEntry)
    const history = historyOfEntry(replica, proposedEntry, writes)
    return {
      epoch,
      seq,
      origin,
      writes,
      sessions,
      ...(shift > 0 && { shift }),
      ...(copied !== undefined && { copied }),
      ...(events !== undefined && { events }),
      ...(history !== undefined && { history }),
    }
  },

  // Hooks for changes of the log.

  onEntries(replica, entries, out) {
    replica.deletions.beginAt(entries)
    for (const entry of entries.nonPlainEntries()) {
      flagIfEntryHasCollectionParts(replica, entry)
      flagIfEntryHasExpiringKeys(replica, entry)
      replica.deletions.add(entry)
    }
    if (replica.delegations.count > 0)
      for (const entry of entries) recallDelegationsForEntry(replica, entry, out)
  },

  durableBound: (replica) => replica.delegations.committableUpTo,

  commitStop: ({ scrub }) => scrub.awaited?.at.seq ?? null,

  beforeApply({ longReads, store, limits }, entries) {
    if (longReads.size > 0)
      for (const entry of entries) keepOldValuesForLongReads(longReads, store, entry, limits)
  },

  onCommit(replica, entries) {
    replica.clientSessions.dirty.remove(entries)
    refreshCleanShift(replica)
    if (isHead(replica))
      for (const entry of entries.nonPlainEntries()) rewindExpirySearch(replica.expiry, entry)
    readRangeIfAtPosition(replica)
    wakeRequestsForCommit(replica, entries)
  },

  neededAfter: lastSeqCopiedByTarget,

  onLogReplaced(replica) {
    replica.clientSessions.dirty.clear()
    refreshCleanShift(replica)
    flagIfLogHasDirtyCollectionParts(replica)
    replica.expiry.hasExpiringKeys = null // unknown until the store is checked again
    replica.deletions.clear()
    replica.changefeed.recentChanges.clear()
    replica.largeEntries.length = 0
    replica.longReads.clear()
    restartRowRepairs(replica)
    replica.earlyAnswers.bySession.clear() // the new log may give their session ids to other users
  },

  // Hooks for acks.

  extendAck(replica, ack) {
    ack.readsPerSecond = readsPerSecondFromHereToTail(replica)
    return withSpaceLimits(replica, ack)
  },

  onAck: (replica, ack) => setOtherSpaceLimits(replica, ack.space),

  // Hooks of the read path.

  admitRead(replica, read, out) {
    if (read.options.consistency.type === 'strong') return true
    onWeakRead(replica, read, out)
    return false
  },

  admitCleanRead(replica, read, out, holder) {
    const { command } = read
    const at = admitReadIfSlotOwner(replica, read, out)
    if (at === null || command.type === 'get') return at
    if (command.type === 'call') answerReadOnlyProgram(replica, read, command, at, out, holder)
    else if (command.beginsWatch) answerStartOfWatch(replica, read.request, command.beginsWatch.seen, out)
    else answerScan(replica, read, command, at, out)
    return null
  },

  admitAnswer(replica, read, answer, holder) {
    const { command } = read
    const { values } = answer
    if (
      command.type === 'get' &&
      holdReadIfKeyExpired(replica, read, findExpiredItems(command.keys, values, replica.wallMs))
    )
      return null
    return holder === undefined ? answer : withCacheDelegation(replica, command, holder, answer)
  },

  waitingReadCount: readCountInExtensions,

  abandonReads(replica, reason, out) {
    replica.longReads.clear() // when the scheduler resumes such a read, it is refused or begins again
    failReads(
      replica,
      [...replica.readsAwaitingCatchUp.splice(0), ...replica.expiry.readsAwaitingVerdict.takeAll()],
      reason,
      out,
    )
    if (!replica.serving) failChangefeedRequests(replica, reason, out)
  },

  // Hooks for events and messages.

  onEvent(replica, event, out) {
    switch (event.type) {
      case 'lease':
        // The server has no lease, or is about to return it. No delegation may outlast the lease.
        if (event.untilMs === 0) recallAllCacheDelegations(replica, out)
        return wakeMirrorsWithNews(replica)
      case 'changes':
        try {
          return onChangefeedRequest(replica, event, out)
        } catch (error) {
          return out.reply(event.request, failureForDamagedRow(replica, error))
        }
      case 'returned':
        return onDelegationReturned(replica, event.key, event.holder, out)
      case 'listen':
        return runUnlessDamaged(replica, out, () => onListen(replica, event))
      case 'peer-down':
        return endEarlyAnswersTo(replica, event.server) // the peer may be a client
      case 'released-write':
        return resumeWrite(replica, event.request, out)
      case 'store-flushed':
        refreshCleanShift(replica) // a snapshot may have replaced the row that has the shift
        return markSlotMoveDurableIfFlushed(replica)
      case 'log-read':
        replica.changefeed.requests.isDue = true // a request may have waited for these entries
        return
      case 'space':
        return setOwnSpaceLimit(replica, event.limit)
      default:
        return unreachable(event)
    }
  },

  onMessage(replica, from, message, out) {
    switch (message.type) {
      // These messages come from another chain, so their epochs are not comparable with ours. Each handler
      // does its own checks.
      case 'slots-request':
        return runUnlessDamaged(replica, out, () => onSlotsPageRequest(replica, from, message, out))
      case 'slots-page':
        return runUnlessDamaged(replica, out, () => onSlotsPage(replica, message, out))
      case 'slots-query':
        return onSlotsUnwrittenQuery(replica, from, message, out)
      case 'slots-unwritten':
        return onSlotsUnwrittenReply(replica, message, out)
      case 'expiry-query':
      case 'expiry-verdict':
        if (!passesEpochFence(replica.config, from, message, out) || !isMemberOrJoiner(replica)) return
        if (message.type === 'expiry-query') return onExpiryQuery(replica, from, message, out)
        return replica.expiry.readsAwaitingVerdict.decide(message)
      case 'scrub-request':
      case 'scrub-reply':
      case 'scrub-verdict':
      case 'scrub-ended':
        if (!passesEpochFence(replica.config, from, message, out)) return
        if (!isMemberOrJoiner(replica) && replica.damage === null) return
        return onScrubMessage(replica, from, message, out)
      case 'row-request':
      case 'row-reply':
        if (!passesEpochFence(replica.config, from, message, out) || !isMemberOrJoiner(replica)) return
        return onRowMessage(replica, from, message, out)
      default:
        return unreachable(message)
    }
  },

  onEpochMismatch({ config, expiry }, server) {
    if (config?.members[0]?.server === server) expiry.readsAwaitingVerdict.sendAgain()
  },

  onTick(replica, out) {
    postponeDrainingWhileDelegating(replica)
    expireCacheDelegations(replica, out)
    reviewWaitingWrites(replica, out)
    dropReadsOfDisconnectedClients(replica, out)
    forgetUnwantedLongReads(replica, out)
    timeOutWeakReads(replica, out)
    updateMirrorPace(replica, out)
    timeOutChangefeedRequests(replica, out)
    timeOutParkedReads(replica, out)
    sendSlotsUnwrittenQuery(replica, out)
    runUnlessDamaged(replica, out, sweepAfterSlotMove)
    runUnlessDamaged(replica, out, updateSlotMoveProgress)
    resetBackgroundStepLimits(replica)
    onScrubTick(replica, out)
  },

  onFlush(replica, out) {
    repairRows(replica, out)
    runUnlessDamaged(replica, out, raiseVersionsToFloor)
    runUnlessDamaged(replica, out, followHistorySetting)
    sendEarlyAnswers(replica, out)
    releaseWritesThatFit(replica, out)
    answerWeakReadsAfterCatchUp(replica, out)
    endFinishedNotices(replica)
    answerChangefeedRequests(replica, out)
    reportRecalls(replica, out)
    advanceReadsOfExpiredKeys(replica, out, onRead)
    runBackgroundWork(replica, out)
    runUnlessDamaged(replica, out, continueSweepIfIdle)
    runUnlessDamaged(replica, out, handOverSlotsIfOrdered)
    runScrub(replica, out)
    abandonJoinWithoutSpace(replica, out)
    if (replica.config !== null && hasPastOrCurrentSlotMove(replica.config)) {
      runUnlessDamaged(replica, out, answerHeldSlotsPageRequest)
      runUnlessDamaged(replica, out, requestSlotsPage)
      runUnlessDamaged(replica, out, flushMovedSlots)
      queryTargetForNewParkedReads(replica, out)
    }
    return startBatchIfDue(replica, out)
  },

  // Hooks for the report to the manager.

  extendReport: (replica, report) => withSlotMoveProgress(replica, recordLeavingProgress(replica, report)),

  // Hooks for changes of the chain's configuration.

  isOvertaken: isOvertakenHead,

  onRoleTaken: (replica, out) => runUnlessDamaged(replica, out, raiseVersionsAfterReset),

  onConfig(replica, previous, out) {
    // A new head does not know when a client session sent its last request. It must rely on the time marks
    // (`sessions/time-marks.ts`).
    if (!previous.wasHead) {
      replica.clientSessions.lastRequestAt.clear()
      replica.clientSessions.firstSeenAt.clear()
    }
    replica.slots.pageRequest = null
    endRecountsOfOtherMoves(replica)
    replica.expiry.readsAwaitingVerdict.restartQueries()
    resetBackgroundWorkProgress(replica)
    restartRowRepairs(replica)
    adoptSpaceLimits(replica)
    beginLeavingOrYieldingIfOrdered(replica, previous, out)
    retryOrRedirectParkedReads(replica, out)
    reviewWaitingWrites(replica, out)
  },

  onStopServing(replica, out) {
    recallAllCacheDelegations(replica, out)
    redirectParkedReads(replica, out)
    reviewWaitingWrites(replica, out)
  },
}
