/**
 * Keeps a stream of large writes from delaying small ones. Entries commit in order, so a write waits for all
 * entries before it. The head therefore lets only a *window* of a few large entries be uncommitted at a time.
 * It holds further large writes, and lets small writes pass.
 *
 * A write's size is known only after its evaluation: a SETBIT is tiny, but its entry holds the whole value.
 */
import type { KeyWrite } from '../../../protocol/entry.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { holdWrite } from './hold-and-release.ts'

/** The window always has room for this many large entries, whatever their size. */
const WINDOW_ENTRIES_MIN = 2
/** The window also has room while its entries' total size is below this multiple of `largeWriteBytes`. */
const WINDOW_BYTES_FACTOR = 16

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    /** The large entries that this head has appended, oldest first. Committed ones are removed lazily. */
    readonly largeEntries: { readonly seq: number; readonly bytes: number }[]
  }
}

/**
 * Holds an evaluated write if it is large, and other large writes fill the window or are waiting. If the
 * write is not held, the caller must append it next.
 *
 * @param keyWrites - the changes of keys that the evaluation has produced. They decide the write's size.
 * @returns true if the write was held, or was refused because too many writes are held.
 */
export function holdLargeWrite(
  replica: Replica,
  write: ClientWrite,
  keyWrites: readonly KeyWrite[],
  out: ReplicaOutbox,
): boolean {
  let bytes = 0
  for (const { key, value } of keyWrites) bytes += key.length + (value?.length ?? 0)
  if (bytes < replica.limits.largeWriteBytes) return false
  // Mutant: large-writes-fill-the-log
  if (hasRoomForLargeWrite(replica) && !replica.waitingWrites.wouldOvertake(write, 'large-write')) {
    replica.largeEntries.push({ seq: replica.log.last + 1, bytes })
    return false
  }
  holdWrite(replica, write, 'large-write', out)
  return true
}

/** Removes the committed entries from `largeEntries`, and returns whether the window has room for another. */
export function hasRoomForLargeWrite({ largeEntries, log, limits }: Replica): boolean {
  while ((largeEntries[0]?.seq ?? Infinity) <= log.commit.seq) largeEntries.shift()
  const bytes = largeEntries.reduce((sum, entry) => sum + entry.bytes, 0)
  return largeEntries.length < WINDOW_ENTRIES_MIN || bytes < WINDOW_BYTES_FACTOR * limits.largeWriteBytes
}
