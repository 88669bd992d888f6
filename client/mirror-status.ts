import type { StoreError } from '../protocol/errors.ts'
import type { EventLoop } from '../protocol/timers.ts'
import { describeCacheRefusal } from './cache-stats.ts'
import type { ClientMirror } from './core/state.ts'

/** Tells whether a mirror has a copy, how old the copy may be, and how large it is. */
export interface MirrorStatus {
  /**
   * The mirror is `current` while it follows its chains, even with no delegation. It is `cut-off` if it has a
   * copy that its chains do not confirm, as in an outage. With `no-copy`, only `get` works, and the mirror
   * keeps trying to get a new copy. Only `closed` is final.
   */
  readonly state: 'current' | 'cut-off' | 'no-copy' | 'closed'
  /** Explains the state, a refused delegation, or that the limit is near. Null if all is well. */
  readonly reason: string | null
  /** The cause of any other state than `current`. */
  readonly error: StoreError | null
  /** When a copy was last known to be current, in milliseconds since 1970. Null if none ever was. */
  readonly currentAtWallMs: number | null
  /** The number of keys in the copy. */
  readonly keys: number
  /** The estimated memory of the copy, with all values decoded. */
  readonly bytes: number
  /** The limit on `bytes`. */
  readonly bytesMax: number
  /** Whether `bytes` has passed 80 % of the limit, and has not fallen to 75 % since. */
  readonly isNearLimit: boolean
}

/** The two thresholds differ, so that small changes in the size of a copy do not repeat the warning. */
const NEAR_LIMIT_SHARE = { begins: 0.8, ends: 0.75 } as const

/**
 * Derives the status of a mirror from its core, and notices when it changes.
 * @internal
 */
export class MirrorStatusTracker {
  readonly #mirror: ClientMirror
  readonly #loop: EventLoop
  #currentAtMs = Number.NEGATIVE_INFINITY
  #currentAtWallMs: number | null = null
  #isNearLimit = false
  #reported: MirrorStatus
  /** Why a mirror that has opened without a copy has not had one yet. Otherwise null. */
  openingError: StoreError | null = null

  constructor(mirror: ClientMirror, loop: EventLoop) {
    this.#mirror = mirror
    this.#loop = loop
    this.#reported = this.status
  }

  get status(): MirrorStatus {
    const { condition, hasCopy, items, handle, refusal } = this.#mirror
    const error = condition.type === 'opening' ? this.openingError : condition.error
    return {
      state: condition.type === 'opening' ? 'no-copy' : condition.type,
      reason: error?.message ?? describeCacheRefusal(refusal) ?? this.#limitWarning,
      error,
      currentAtWallMs: this.#currentAtWallMs,
      keys: hasCopy ? items.byName.size : 0,
      bytes: hasCopy ? items.bytes : 0,
      bytesMax: handle.bytesMax,
      isNearLimit: this.#isNearLimit,
    }
  }

  get #limitWarning(): string | null {
    if (!this.#isNearLimit) return null
    const { prefix, bytesMax } = this.#mirror.handle
    return `mirror ${JSON.stringify(prefix)}: its keys are near the limit of ${bytesMax} bytes; raise bytesMax`
  }

  /** The age of the copy by two clocks: a suspension stops the monotonic one, and wall time can go back. */
  get ageMs(): number {
    const { timers } = this.#loop
    return Math.max(timers.nowMs() - this.#currentAtMs, this.#loop.wallMs() - (this.#currentAtWallMs ?? 0))
  }

  /** Runs after each event of the core. Returns the status if it must be reported, and otherwise null. */
  update(): MirrorStatus | null {
    const { currentAtMs, hasCopy, items, handle } = this.#mirror
    if (currentAtMs !== this.#currentAtMs) {
      this.#currentAtMs = currentAtMs
      this.#currentAtWallMs = Math.floor(this.#loop.wallMs() - (this.#loop.timers.nowMs() - currentAtMs))
    }
    const share = this.#isNearLimit ? NEAR_LIMIT_SHARE.ends : NEAR_LIMIT_SHARE.begins
    this.#isNearLimit = hasCopy && items.bytes > share * handle.bytesMax

    const { status } = this
    const old = this.#reported
    // The message of a repeated error may name another server each time.
    const hasSameCause = (status.error?.code ?? status.reason) === (old.error?.code ?? old.reason)
    if (status.state === old.state && hasSameCause && status.isNearLimit === old.isNearLimit) return null
    this.#reported = status
    if (!old.isNearLimit && this.#limitWarning !== null) warn(this.#limitWarning)
    if (status.state === 'no-copy' && status.error !== null) warn(`${status.reason}; the mirror has no copy`)
    return status
  }
}

/** One process rarely needs more mirrors of one prefix than this. Node.js has the same limit for listeners. */
const OPEN_MIRRORS_MAX = 10
/** The open mirrors of each prefix in this process, and whether there has been a warning about them. */
const openMirrors = new Map<string, { count: number; hasWarned: boolean }>()

/**
 * Counts a mirror that was opened or has ended, and warns once if the mirrors of a prefix seem to leak.
 * @internal
 */
export function countOpenMirror(prefix: string, change: 1 | -1): void {
  const open = openMirrors.get(prefix) ?? { count: 0, hasWarned: false }
  open.count += change
  if (open.count === 0) openMirrors.delete(prefix)
  else openMirrors.set(prefix, open)
  if (open.count <= OPEN_MIRRORS_MAX || open.hasWarned) return
  open.hasWarned = true
  warn(
    `mirror ${JSON.stringify(prefix)}: ${open.count} mirrors of this prefix are open in one process, which may be a leak. Each is kept up to date until it is closed; open one and share it`,
  )
}

/** Prints a warning, so that operators see the problem even if the application has no listener. */
const warn = (message: string): void => process.emitWarning(message, 'CatenaryWarning')
