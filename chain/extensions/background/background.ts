/**
 * The head's background work: it deletes expired keys, the parts of deleted or trimmed collections, and
 * idle client sessions (docs/internals/chain.md).
 *
 * Each kind of work runs in steps, and each step has a `BackgroundStepBudget`. A kind runs at most one step
 * in an iteration of the event loop, and has its own throttle, so it never waits for the backlog of another
 * kind. A kind with a cursor continues where its last step ended. So it does not scan again the keys that are
 * being deleted, or that belong to another chain.
 */

import type { ReplicaOutbox } from '../../events.ts'
import { isStoreDistrusted, orIfDamaged } from '../../recovery/damage.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { EXPIRY_INDEX_START } from '../../store/expiry-index.ts'
import { purgeDeletedCollections } from '../collections/collections.ts'
import { deleteTrimmedCollectionParts } from '../collections/trims.ts'
import { deleteExpiredKeysStep } from '../expiry/expiry.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { expireIdleSessions } from '../sessions/idle-sessions.ts'
import { type BackgroundThrottles, newBackgroundThrottles } from './background-state.ts'

/** Runs one step of background work. @returns whether work is left. */
type Step = (replica: Replica, out: ReplicaOutbox) => boolean

const STEPS = [
  ['expiry', deleteExpiredKeysStep],
  ['purge', purgeDeletedCollections],
  ['trims', deleteTrimmedCollectionParts],
  ['sessions', expireIdleSessions],
] as const satisfies readonly (readonly [keyof BackgroundThrottles, Step])[]

/** The most steps that one kind of background work runs between two ticks. */
const STEPS_PER_TICK_MAX = 16
/**
 * One kind of background work pauses while this many of its entries are uncommitted. A client's write commits
 * only after all earlier entries, so more background entries would delay that write.
 */
const UNCOMMITTED_STEPS_MAX = 4

/** Resets the number of steps that each kind of work may run. Called at each tick. */
export function resetBackgroundStepLimits({ background }: Replica): void {
  for (const [kind] of STEPS) background[kind].stepsLeft = STEPS_PER_TICK_MAX
}

export const hasBackgroundWork = ({ background }: Replica): boolean =>
  STEPS.some(([kind]) => background[kind].isBehind)

/**
 * At the head, runs one step of each kind of background work that is due. It is called at the end of each
 * event loop iteration, so the next step can start as soon as an earlier one has committed.
 */
export function runBackgroundWork(replica: Replica, out: ReplicaOutbox): void {
  if (!isServingHead(replica) || isDrainingWrites(replica) || isStoreDistrusted(replica)) return
  const { log, background } = replica
  let hasRunStep = false
  for (const [kind, step] of STEPS) {
    const throttle = background[kind]
    if (throttle.stepsLeft === 0) continue
    while ((throttle.uncommitted[0] ?? Infinity) <= log.commit.seq) throttle.uncommitted.shift()
    if (throttle.uncommitted.length >= UNCOMMITTED_STEPS_MAX) continue
    // Ask only once, before the first step, whether the server has time for background work. If we asked
    // before each step, the first kind of work could use up the time in every iteration, and the other kinds
    // would never run.
    if (!hasRunStep && out.mayWork?.() === false) return
    hasRunStep = true
    const lastSeqBefore = log.last
    throttle.isBehind = orIfDamaged(() => step(replica, out), false)
    // A kind that has finished its work does not look for more until the next tick.
    throttle.stepsLeft = throttle.isBehind ? throttle.stepsLeft - 1 : 0
    if (log.last > lastSeqBefore) throttle.uncommitted.push(log.last)
  }
}

/**
 * Restarts every kind of work from the beginning, because in a new epoch other keys may belong to this chain.
 */
export function resetBackgroundWorkProgress(replica: Replica): void {
  replica.background = newBackgroundThrottles()
  replica.expiry.searchCursor = EXPIRY_INDEX_START
  replica.collections.purgeCursor = null
  replica.clientSessions.searchAfter = null
}
