/**
 * Connects the extensions to the core. This is the only file at the top of `chain/` that imports them. Each
 * hook calls the extensions in the order in which their effects must happen. `hooks.ts` says what each hook
 * may do.
 *
 * All replicas share one object of hooks, so that each call has one target and Node.js can inline it.
 */

import { hasMoves } from '../protocol/chain-config.ts'
import { type Failure, isExpired } from '../protocol/commands.ts'
import { asSessionId } from '../protocol/ids.ts'
import { unreachable } from '../protocol/invariants.ts'
import { allowBackgroundWork, restartBackgroundWork, workInBackground } from './background/background.ts'
import { newBackground } from './background/background-state.ts'
import {
  abandonChanges,
  giveUpChanges,
  newChangefeed,
  onChanges,
  releaseChanges,
} from './changefeed/changes.ts'
import { Delegations } from './client-caches/delegation-table.ts'
import { delegate, expireDelegations, onReturned, recallAll, recallFor } from './client-caches/delegations.ts'
import { newCollections, noteDirtyParts, noteParts, withTombstones } from './collections/collections.ts'
import type { ClientWrite, Outbox } from './events.ts'
import { newExpiry, rewindExpiry, withExpiredKeys } from './expiry/expiry.ts'
import {
  awaitsVerdict,
  expiredOf,
  forgetUnwantedReads,
  onExpiryQuery,
  tendVerdicts,
} from './expiry/expiry-reads.ts'
import type { Hooks } from './hooks.ts'
import {
  beginLeaving,
  holdBack,
  holdsWritesBack,
  isOvertaken,
  reportLeft,
  tendParked,
} from './leaving/leaving.ts'
import { releaseParked, releaseUnlessEarly, takeEarly, takeUp } from './parking/parked.ts'
import { answerProgram } from './programs/program-reads.ts'
import { isWriteDiscarded, runProgram } from './programs/program-writes.ts'
import { noPrograms, type ProgramRunner } from './programs/programs.ts'
import { failReads, onRead } from './read-path.ts'
import { answerScan } from './scans/strong-scan.ts'
import { answerRetry, openingOf, originOfWrite } from './sessions/exactly-once.ts'
import { refuseResult, refuseSession } from './sessions/quotas.ts'
import { newClientSessions } from './sessions/session-state.ts'
import { refuseOutOfOrder } from './sessions/write-order.ts'
import { refusedForSlots, versionToRead } from './slots/slot-owner.ts'
import { updateProgress, withMoveProgress } from './slots/slot-progress.ts'
import { askIfUnwritten, onSlotsQuery, onSlotsUnwritten, sendSlotsQuery } from './slots/slot-reads.ts'
import { keepSlots, onSlotsFlushed } from './slots/slot-report.ts'
import { answerHeldRequest, giveUpOnOrder, onSlotsRequest } from './slots/slot-source.ts'
import { copiedUpTo, newSlotWork } from './slots/slot-state.ts'
import { askForSlots, onSlotsPage, sweepSlots, sweepWhileIdle } from './slots/slot-target.ts'
import { newestShift, resetCleanShift } from './slots/version-clock.ts'
import { type CoreOptions, isListed, newReplica, type Replica } from './state.ts'
import { passesFence } from './step.ts'
import { giveUpBehindReads, onWeakRead, releaseBehindReads } from './weak-reads/weak-reads.ts'

export interface ReplicaOptions extends CoreOptions {
  /** Runs programs, such as batches of Redis commands. Default: every program gets an empty reply. */
  readonly programRunner?: ProgramRunner
}

/**
 * Creates a replica that has no configuration yet. If its disk has data, call `restoreReplica` before the
 * first step.
 */
export function createReplica(options: ReplicaOptions): Replica {
  return newReplica(options, {
    hooks: HOOKS,
    clientSessions: newClientSessions(),
    slots: newSlotWork(),
    delegations: new Delegations(),
    expiry: newExpiry(),
    collections: newCollections(),
    programRunner: options.programRunner ?? noPrograms,
    changefeed: newChangefeed(),
    behindReads: [],
    background: newBackground(),
    leavingSince: null,
    parked: [],
  })
}

const HOOKS: Hooks<Replica> = {
  // Hooks of the write path.

  admitWrite(replica, write, out) {
    const { identity } = write
    if (isRefused(write, refuseSession(replica, write.command, write.owner), out)) return false
    if (identity !== null && answerRetry(replica, identity, write, out)) return false
    if (refusedForSlots(replica, write, out)) return false
    if (holdsWritesBack(replica)) {
      holdBack(replica, write)
      return false
    }
    return !isRefused(write, refuseOutOfOrder(replica, identity), out)
  },

  versionShift: newestShift,

  admitVersion: (replica, newest) => !isExpired(newest, replica.wallMs),

  runProgram,

  admitOutcome(replica, write, { writes, result }, context, out) {
    const { identity, owner, command } = write
    if (isWriteDiscarded(replica, write, context.usedKeys, out)) return null
    if (identity !== null && isRefused(write, refuseResult(replica, owner, identity, result), out))
      return null
    return {
      origin: originOfWrite(write, result),
      writes: withExpiredKeys(writes, context.hiddenKeys, replica.wallMs),
      sessions: command.type === 'open-session' ? openingOf(owner) : null,
    }
  },

  entryOf(replica, epoch, seq, change) {
    const { origin, sessions, copied, shift = newestShift(replica) } = change
    if (sessions?.opens) replica.clientSessions.heard.set(asSessionId(seq), replica.nowMs)
    const writes = withTombstones(replica, change)
    return {
      epoch,
      seq,
      origin,
      writes,
      sessions,
      ...(shift > 0 && { shift }),
      ...(copied !== undefined && { copied }),
    }
  },

  // Hooks for changes of the log.

  onEntry(replica, entry, out) {
    noteParts(replica, entry)
    recallFor(replica, entry, out)
  },

  durableBound: (replica) => replica.delegations.freeUpTo,

  onCommit(replica, entry, isHead) {
    replica.clientSessions.dirty.remove(entry)
    replica.slots.cleanShift = entry.shift ?? 0
    if (isHead) rewindExpiry(replica.expiry, entry)
  },

  neededAfter: copiedUpTo,

  onLogReplaced(replica) {
    replica.clientSessions.dirty.clear()
    resetCleanShift(replica)
    noteDirtyParts(replica)
  },

  // Hooks of the read path.

  admitRead(replica, read, out) {
    if (read.options.consistency.type === 'strong') return true
    onWeakRead(replica, read, out)
    return false
  },

  admitCleanRead: versionToRead,

  admitAnswer(replica, read, answer, holder) {
    const { command } = read
    const { values } = answer
    if (
      command.type === 'get' &&
      awaitsVerdict(replica, read, expiredOf(command.keys, values, replica.wallMs))
    )
      return null
    const delegation = holder === undefined ? null : delegate(replica, command, holder, values[0] ?? null)
    return delegation === null ? answer : { delegation, ...answer }
  },

  answerOtherRead(replica, read, at, out) {
    const { command } = read
    if (command.type === 'call') answerProgram(replica, read, command, at, out)
    else if (command.type === 'scan') answerScan(replica, read, command, at, out)
  },

  waitingCount: ({ expiry, behindReads, parked }) =>
    expiry.verdicts.count + behindReads.length + parked.length,

  abandonReads(replica, reason, out) {
    failReads(replica, [...replica.behindReads.splice(0), ...replica.expiry.verdicts.takeAll()], reason, out)
    if (!replica.serving) abandonChanges(replica, reason, out)
  },

  // Hooks for events and messages.

  onEvent(replica, event, out) {
    switch (event.type) {
      case 'lease':
        if (event.untilMs === 0) recallAll(replica, out) // the server wants to return its lease
        return
      case 'changes':
        return onChanges(replica, event, out)
      case 'returned':
        return onReturned(replica, event.key, event.holder, out)
      case 'store-flushed':
        return onSlotsFlushed(replica)
      default:
        return unreachable(event)
    }
  },

  onMessage(replica, from, message, out) {
    switch (message.type) {
      // These messages come from another chain, so their epochs are not comparable with ours. Each handler
      // does its own checks.
      case 'slots-request':
        return onSlotsRequest(replica, from, message, out)
      case 'slots-page':
        return onSlotsPage(replica, message, out)
      case 'slots-query':
        return onSlotsQuery(replica, from, message, out)
      case 'slots-unwritten':
        return onSlotsUnwritten(replica, message, out)
      case 'expiry-query':
      case 'expiry-verdict':
        if (!passesFence(replica.config, from, message, out) || !isListed(replica)) return
        if (message.type === 'expiry-query') return onExpiryQuery(replica, from, message, out)
        return replica.expiry.verdicts.decide(message)
      default:
        return unreachable(message)
    }
  },

  onFenced({ config, expiry }, server) {
    if (config?.members[0]?.server === server) expiry.verdicts.sendAgain()
  },

  beforeTick: expireDelegations,

  afterTick(replica, out) {
    forgetUnwantedReads(replica, out)
    giveUpBehindReads(replica, out)
    giveUpChanges(replica, out)
    tendParked(replica, out)
    sendSlotsQuery(replica, out)
    sweepSlots(replica, out)
    updateProgress(replica)
    allowBackgroundWork(replica)
  },

  beforeFlush(replica, out) {
    releaseBehindReads(replica, out)
    releaseChanges(replica, out)
    tendVerdicts(replica, out, onRead)
    workInBackground(replica, out)
    sweepWhileIdle(replica, out)
    giveUpOnOrder(replica, out)
  },

  afterFlush(replica, out) {
    if (replica.config !== null && hasMoves(replica.config)) {
      answerHeldRequest(replica, out)
      askForSlots(replica, out)
      keepSlots(replica, out)
      askIfUnwritten(replica, out)
    }
  },

  // Hooks for the report to the manager.

  beforeReport: reportLeft,

  extendReport: withMoveProgress,

  // Hooks for changes of the chain's configuration.

  isOvertaken,

  onConfig(replica, { wasHead }, out) {
    // A new head restarts the idle timeout of every client session.
    if (!wasHead) replica.clientSessions.heard.clear()
    replica.slots.pageRequest = null
    replica.expiry.verdicts.askAnew()
    restartBackgroundWork(replica)
    releaseUnlessEarly(replica, out)
  },

  afterConfig(replica, previous, out) {
    beginLeaving(replica, previous, out)
    takeUp(replica, takeEarly(replica), out)
  },

  beforeLeave: recallAll,

  afterLeave: releaseParked,
}

function isRefused({ request }: ClientWrite, refusal: Failure | null, out: Outbox): boolean {
  if (refusal !== null) out.reply(request, refusal)
  return refusal !== null
}
