/**
 * The keys that one tracking client is writing, and the changes of these keys that have arrived meanwhile.
 * The change feed does not say who has made a change, and it may be faster than the write's result:
 *
 * 1. A client at the tail sends a write, which is forwarded to the head.
 * 2. The tail commits it, and its feed reports the change.
 * 3. The result arrives. Only its seq shows that the change was the client's own.
 *
 * So such a change is held until the reply is written.
 */

import type { Key } from '../../../protocol/ids.ts'

/** The longest time that a change is held. It may be another client's change, and the write may stall. */
const HOLD_MS_MAX = 1_000

interface WrittenKey {
  writeCount: number
  /** The held changes, oldest first. */
  readonly held: { readonly seq: number; readonly sinceMs: number }[]
}

export class UnansweredWrites {
  readonly #keys = new Map<Key, WrittenKey>()

  begin(key: Key): void {
    const written = this.#keys.get(key)
    if (written === undefined) this.#keys.set(key, { writeCount: 1, held: [] })
    else written.writeCount++
  }

  /**
   * Holds a change if one of the writes may have made it. Each write accounts for at most one change.
   * @returns whether it is held.
   */
  hold(key: Key, seq: number, clock: { nowMs(): number }): boolean {
    const written = this.#keys.get(key)
    if (written === undefined) return false
    if (written.held.at(-1)?.seq === seq) return true
    if (written.held.length >= written.writeCount) return false
    written.held.push({ seq, sinceMs: clock.nowMs() })
    return true
  }

  /**
   * Ends the oldest write of a key.
   *
   * @param ownSeq - the seq at which that write has changed the key, or null if no such change is known.
   * @returns whether a change of another write is released, so that the key must be invalidated.
   */
  end(key: Key, ownSeq: number | null): boolean {
    const written = this.#keys.get(key)
    if (written === undefined) return false
    written.writeCount--
    if (written.writeCount === 0) this.#keys.delete(key)
    const { held, writeCount } = written
    // Drop the changes that none of the remaining writes can have made: those up to this write's seq, and the
    // oldest ones while more changes are held than writes remain.
    let isReleased = false
    while (held[0] !== undefined && (held[0].seq <= (ownSeq ?? 0) || held.length > writeCount)) {
      const oldest = held.shift()
      if (oldest?.seq !== ownSeq) isReleased = true
    }
    return isReleased
  }

  /**
   * Releases the changes that have been held for too long.
   * @returns their keys.
   */
  releaseOverdue(nowMs: number): Key[] {
    const keys: Key[] = []
    for (const [key, { held }] of this.#keys) {
      if (held[0] === undefined || nowMs - held[0].sinceMs < HOLD_MS_MAX) continue
      held.length = 0
      keys.push(key)
    }
    return keys
  }
}
