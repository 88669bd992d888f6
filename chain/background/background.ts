/**
 * The deletions that a head makes by itself: of expired keys, of the parts of dead collections, and of idle
 * client sessions (ARCHITECTURE §3.2).
 *
 * Each kind goes in steps, and each step has a `Budget`. A kind makes at most one step in an iteration of the
 * event loop, and has its own pace, so none waits for the backlog of another. Each goes on where its last
 * step has ended. So no step walks again through what is being deleted, or what belongs to another chain.
 */
import { asKey, asMillis } from '../../protocol/ids.ts'
import { deadKeys } from '../collections/tombstones.ts'
import type { Outbox } from '../events.ts'
import { expiredAmong } from '../expiry/expiry.ts'
import { endsItsWork } from '../leaving/leaving.ts'
import { idleSessions } from '../sessions/idle-sessions.ts'
import { ownKeys } from '../slots/slot-owner.ts'
import { isHead, type Replica } from '../state.ts'
import { SOONEST } from '../store/memory-store.ts'
import { appendAtHead } from '../write-path.ts'
import type { Background } from './background-state.ts'
import { Budget } from './budget.ts'

/** Makes one step. @returns whether work is left. */
type Step = (replica: Replica, out: Outbox) => boolean

const STEPS = [
  ['expiry', expireKeys],
  ['parts', deleteDeadParts],
  ['sessions', endIdleSessions],
] as const satisfies readonly (readonly [keyof Background['paces'], Step])[]

const STEPS_PER_TICK = 16
/** A client's write, or a verdict, waits behind no more entries of one kind. */
const UNCOMMITTED_STEPS_MAX = 4
/** The index of expiries is read in pages of this many keys. */
const DUE_PER_PAGE = 128

/** Renews the steps that each kind may make. Called at each tick. */
export function allowBackgroundWork({ background }: Replica): void {
  for (const [kind] of STEPS) background.paces[kind].stepsLeft = STEPS_PER_TICK
}

export const hasBackgroundWork = ({ background }: Replica): boolean =>
  STEPS.some(([kind]) => background.paces[kind].isBehind)

/** Makes the steps that are due. Called when an iteration ends; the commit of a step causes the next one. */
export function workInBackground(replica: Replica, out: Outbox): void {
  if (!isHead(replica) || !replica.serving || endsItsWork(replica)) return
  const { log, background } = replica
  let hasBegun = false
  for (const [kind, step] of STEPS) {
    const pace = background.paces[kind]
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

function expireKeys(replica: Replica, out: Outbox): boolean {
  const { background, store, wallMs } = replica
  const budget = new Budget(replica.limits)
  function* dueKeys() {
    for (;;) {
      const page = store.expired(wallMs, DUE_PER_PAGE, background.expiryFrom)
      for (const { key, at } of page) {
        background.expiryFrom = { key: asKey(`${key}\0`), at }
        yield key
      }
      if (page.length < DUE_PER_PAGE) break
    }
    // Also pass the index entries that newer versions hide.
    if (wallMs > background.expiryFrom.at) background.expiryFrom = { key: SOONEST.key, at: wallMs }
  }
  const writes = expiredAmong(replica, dueKeys(), budget)
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return budget.isSpent
}

function deleteDeadParts(replica: Replica, out: Outbox): boolean {
  const { background, store, log, limits } = replica
  if (!store.hasParts) return false
  const from = background.partsFrom
  // A new round would meet the tombstones whose deletion is on its way.
  if (from === null && background.paces.parts.uncommitted.length > 0) return false
  const { keys, next } = deadKeys(store, new Budget(limits), { from, isOwn: ownKeys(replica) })
  background.partsFrom = next
  const writes = keys
    .filter((key) => !log.isDirty(key)) // an earlier head has deleted it
    .map((key) => ({ key, value: null, expiresAtWallMs: asMillis(0) }))
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return next !== null
}

/** Ends client sessions by an entry, as it is done for keys. */
function endIdleSessions(replica: Replica, out: Outbox): boolean {
  const { background, limits, nowMs } = replica
  if (background.sessionsAfter === null) {
    if (nowMs - replica.sessionsScannedAt < limits.sessionIdleMs / 60) return false
    replica.sessionsScannedAt = nowMs
  }
  const { idle, next } = idleSessions(replica, background.sessionsAfter)
  background.sessionsAfter = next
  if (idle.length > 0) appendAtHead(replica, { origin: null, writes: [], sessions: { expired: idle } }, out)
  return next !== null
}
