/**
 * The deletions that a head makes by itself: of expired keys, of the parts of dead collections, and of idle
 * client sessions (ARCHITECTURE §3.2).
 *
 * Each kind goes in steps, and each step has a `Budget`. A kind makes at most one step in an iteration of the
 * event loop, and has its own pace, so none waits for the backlog of another. Each goes on where its last
 * step has ended. So no step walks again through what is being deleted, or what belongs to another chain.
 */
import { deleteDeadParts } from '../collections/collections.ts'
import type { Outbox } from '../events.ts'
import { expireKeys } from '../expiry/expiry.ts'
import { endsItsWork } from '../leaving/leaving.ts'
import { endIdleSessions } from '../sessions/idle-sessions.ts'
import { isHead, type Replica } from '../state.ts'
import { SOONEST } from '../store/memory-store.ts'
import { type Background, newBackground } from './background-state.ts'

/** Makes one step. @returns whether work is left. */
type Step = (replica: Replica, out: Outbox) => boolean

const STEPS = [
  ['expiry', expireKeys],
  ['parts', deleteDeadParts],
  ['sessions', endIdleSessions],
] as const satisfies readonly (readonly [keyof Background, Step])[]

const STEPS_PER_TICK = 16
/** A client's write, or a verdict, waits behind no more entries of one kind. */
const UNCOMMITTED_STEPS_MAX = 4

/** Renews the steps that each kind may make. Called at each tick. */
export function allowBackgroundWork({ background }: Replica): void {
  for (const [kind] of STEPS) background[kind].stepsLeft = STEPS_PER_TICK
}

export const hasBackgroundWork = ({ background }: Replica): boolean =>
  STEPS.some(([kind]) => background[kind].isBehind)

/** Makes the steps that are due. Called when an iteration ends; the commit of a step causes the next one. */
export function workInBackground(replica: Replica, out: Outbox): void {
  if (!isHead(replica) || !replica.serving || endsItsWork(replica)) return
  const { log, background } = replica
  let hasBegun = false
  for (const [kind, step] of STEPS) {
    const pace = background[kind]
    if (pace.stepsLeft === 0) continue
    while ((pace.uncommitted[0] ?? Infinity) <= log.commit.seq) pace.uncommitted.shift()
    if (pace.uncommitted.length >= UNCOMMITTED_STEPS_MAX) continue
    // Ask only once, or a backlog of the first kind would take all the time of the others.
    if (!hasBegun && out.mayWork?.() === false) return
    hasBegun = true
    const before = log.last
    pace.isBehind = step(replica, out)
    pace.stepsLeft = pace.isBehind ? pace.stepsLeft - 1 : 0
    if (log.last > before) pace.uncommitted.push(log.last)
  }
}

/** Begins every kind of work anew. In a new epoch, other keys may belong to this chain. */
export function restartBackgroundWork(replica: Replica): void {
  replica.background = newBackground()
  replica.expiry.expiryFrom = SOONEST
  replica.collections.partsFrom = null
  replica.clientSessions.searchAfter = null
}
