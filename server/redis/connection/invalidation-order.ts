/**
 * Decides which invalidations a tracking connection gets before and after the reply to a batch. The change
 * feed would send them too late: the client could read its cache between the reply and the invalidation.
 *
 * The order is that of Redis. What others have changed is invalidated before the reply. What the batch has
 * changed is invalidated right after the reply, which may carry the older value.
 */

import { ERRORS } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import { isWriteCommand } from '../command.ts'
import type { AtomicRequestBatch, BatchOutcome } from '../programs/store-operations.ts'
import type { RedisSession } from './session.ts'

/** Returns the key arguments of a batch's writes. A script may also change other keys. */
export const keysNamedByWrites = ({ requests }: AtomicRequestBatch): Key[] => [
  ...new Set(requests.flatMap(({ command, keys }) => (isWriteCommand(command) ? keys : []))),
]

/**
 * Tells the listener's tracking that the batch's writes have ended, and invalidates the keys for which the
 * reply may reveal a change by another client.
 */
export function trackBeforeReply(
  session: RedisSession,
  batch: AtomicRequestBatch,
  outcome: BatchOutcome,
): void {
  const { tracking } = session.listener
  // The outcome `changed` means that EXEC did nothing, because a watched key had changed.
  // Mutant: abort-overtakes-invalidation
  if (outcome.type === 'changed') tracking.invalidate(session, [...(batch.watched?.keys() ?? [])])
  if (!batch.requests.some(({ command }) => isWriteCommand(command))) return
  const named = keysNamedByWrites(batch)
  if (outcome.type !== 'done') return tracking.endWrite(session, named, null)
  const changed = new Set(outcome.changed)
  tracking.endWrite(session, named, { keys: changed, seq: outcome.at })
  if (session.tracking?.noLoop) return
  // A write may change nothing because of another client: for example, a DEL of a key that was just deleted.
  // The reply reveals that, so the client must not read the key from its cache again.
  const unchanged = named.filter((key) => !changed.has(key))
  tracking.invalidate(session, unchanged)
}

/** Records what the client has read, and invalidates what the batch has changed or may have changed. */
export function trackAfterReply(
  session: RedisSession,
  batch: AtomicRequestBatch,
  outcome: BatchOutcome,
): void {
  const { tracking } = session.listener
  if (outcome.type === 'done') {
    if (batch.isTracked) tracking.recordRead(session, outcome.read, outcome.at)
    // Mutant: reply-overtakes-invalidation
    if (!session.tracking?.noLoop) tracking.invalidate(session, outcome.changed)
  } else if (outcome.type === 'failure' && ERRORS[outcome.code].outcome === 'indefinite') {
    // NOLOOP does not apply, because the client cannot know what these keys hold now.
    // A script may have changed keys that it does not name, so it invalidates all keys.
    if (batch.requests.some(({ command }) => command.group === 'scripting' && isWriteCommand(command)))
      tracking.invalidateAll(session)
    else tracking.invalidate(session, keysNamedByWrites(batch))
  }
}
