/** Decides, from the records of one chain alone, how to give a prefix the values that it had at some time. */
import { type Key, NEVER_EXPIRES } from '../../protocol/ids.ts'
import type { ReplacedValue } from '../../protocol/key-history.ts'
import { Coverage } from './coverage.ts'
import { valueAfter } from './describe-change.ts'
import type { HiddenTimes } from './hidden-times.ts'
import type { KeyChange, LogEvent } from './log-reader.ts'

/** The changes of one key that are to be undone. */
export interface KeyToRevert {
  readonly key: Key
  /** What the key held before the first of them. */
  readonly target: ReplacedValue
  last: KeyChange
  /** How many of them each user has made. */
  readonly countByAuthor: Map<string, number>
  /** Why the key is left alone, or null. */
  obstacle: string | null
}

export class RevertPlan {
  readonly coverage: Coverage
  /** The latest time in the log up to the last change that is undone, or null if there is none. */
  undone: { readonly latestWallMs: number } | null = null
  /** Whether a change stays that has exactly the wanted time. Its time may have been copied in order to undo it. */
  keepsChangeAtThatTime = false
  readonly #onlyKey: Key | null
  readonly #toWallMs: number
  readonly #times: HiddenTimes
  readonly #keys = new Map<Key, KeyToRevert>()
  /** Whether a gap follows a change that is undone. Its times may be earlier if a head's clock was behind. */
  #hasLaterGap = false

  /** @param options.isOneKey - whether to leave out the keys that are longer than the prefix. */
  constructor(prefix: Key, toWallMs: number, times: HiddenTimes, { isOneKey = false } = {}) {
    this.#onlyKey = isOneKey ? prefix : null
    this.#times = times
    this.coverage = new Coverage(prefix)
    this.#toWallMs = toWallMs
  }

  /** Takes the next event of the log. */
  add(event: LogEvent): void {
    this.coverage.add(event)
    this.#times.add(event)
    this.#hasLaterGap ||= this.undone !== null && this.coverage.sinceWallMs === null
    if (event.type !== 'change' || event.change.record === null) return
    const { change } = event
    const { atWallMs, author, replaced } = event.change.record
    const isWanted = this.#onlyKey === null || change.key === this.#onlyKey
    this.keepsChangeAtThatTime ||= isWanted && this.undone === null && atWallMs === this.#toWallMs
    // The order of the log decides, because the clocks of two heads may differ.
    const { latestWallMs: reachedWallMs } = this.#times
    const isLater =
      reachedWallMs > this.#toWallMs || (reachedWallMs === this.#toWallMs && atWallMs < reachedWallMs)
    if (this.undone === null && !isLater) return
    this.undone = { latestWallMs: reachedWallMs }
    if (!isWanted) return
    const { key } = change
    const target = heldAt(replaced, this.#toWallMs)
    const known = this.#keys.get(key) ?? {
      key,
      target,
      last: change,
      countByAuthor: new Map(),
      obstacle: obstacleIn(target),
    }
    known.last = change
    known.countByAuthor.set(author, (known.countByAuthor.get(author) ?? 0) + 1)
    if (replaced.type === 'collection' || valueAfter(change).type === 'collection')
      known.obstacle ??= COLLECTION
    this.#keys.set(key, known)
  }

  /** Says what gap lies between the wanted time and now. `keysAt` may be used only if this is null. */
  get gap(): string | null {
    const reachesBack = (this.coverage.sinceWallMs ?? Infinity) <= this.#toWallMs && !this.#hasLaterGap
    return reachesBack ? this.#times.whyHidden(this.#toWallMs) : this.coverage.describe()
  }

  /** Returns the keys that may hold something else now than they would without the later changes. */
  keysAt(nowWallMs: number): KeyToRevert[] {
    return [...this.#keys.values()].filter(
      ({ target, last }) =>
        !isSameValue(target, valueAfter(last)) &&
        !(last.value === null && heldAt(target, nowWallMs).type === 'absent'),
    )
  }
}

const COLLECTION = 'it is or was a collection'

/** Says why a key cannot get this value again. One with an expiry may be a lock or a session that has ended. */
function obstacleIn(target: ReplacedValue): string | null {
  if (target.type === 'not-recorded') return 'its old value was not recorded'
  return target.type === 'value' && target.expiresAtWallMs !== NEVER_EXPIRES
    ? 'its old value had an expiry'
    : null
}

/** Returns what is left of a value at some time. */
const heldAt = (held: ReplacedValue, wallMs: number): ReplacedValue =>
  held.type === 'value' && held.expiresAtWallMs !== NEVER_EXPIRES && held.expiresAtWallMs <= wallMs
    ? { type: 'absent' }
    : held

function isSameValue(a: ReplacedValue, b: ReplacedValue): boolean {
  if (a.type !== 'value' || b.type !== 'value') return a.type === 'absent' && b.type === 'absent'
  return a.expiresAtWallMs === b.expiresAtWallMs && Buffer.compare(a.value, b.value) === 0
}
