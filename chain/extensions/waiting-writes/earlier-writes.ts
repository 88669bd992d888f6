import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { recallForWrite } from '../client-caches/delegations.ts'
import { holdWrite } from './hold-and-release.ts'

/**
 * Holds a write that must follow one which waits because of a conflict, such as a cached key. The head would
 * otherwise refuse it, and the client would send its whole pipeline again for each conflict.
 *
 * @returns whether the write was held, or refused because too many are held.
 */
export function holdWriteBehindEarlierOnes(
  replica: Replica,
  write: ClientWrite,
  out: ReplicaOutbox,
): boolean {
  const { waitingWrites } = replica
  const { identity, command } = write
  if (waitingWrites.count === 0 || identity === null) return false
  // Any new write shows which waiting writes of its session the client has given up.
  waitingWrites.noteAnswered(identity)
  if (identity.after === undefined) return false
  // A correct client names only lower request numbers. Higher ones could make writes wait for each other.
  if (identity.after.some((named) => named >= identity.requestNumber)) return false
  const earlier = waitingWrites.namedBy(identity)
  if (earlier.length === 0) return false
  const waiting = holdWrite(replica, write, 'earlier-write', out)
  if (waiting === null) return true
  for (const earlierWrite of earlier) {
    waiting.earlier.add(earlierWrite)
    earlierWrite.later.add(waiting)
  }
  // Recall the write's keys now, so that all recalls of a pipeline share one round trip. Skip the keys that a
  // transaction only reads, because its user may have no right to write them.
  const keys = command.type === 'transaction' ? command.writes.map(({ key }) => key) : keysOfCommand(command)
  for (const key of keys) {
    recallForWrite(replica, { key }, null, out)
    waitingWrites.addKey(waiting, key)
  }
  return true
}
