import type { ChangefeedCommand } from '../../../protocol/commands.ts'
import type { Key, LogPosition, Millis, RequestId, Seq } from '../../../protocol/ids.ts'
import type { MirrorSender } from '../client-caches/cache-events.ts'
import { PrefixIndex } from './prefix-index.ts'

/** A changefeed request that waits for changes after the position `after`. */
export interface WaitingChangefeedRequest {
  readonly request: RequestId
  readonly command: ChangefeedCommand
  /**
   * The position up to which the log has been searched. While the request is idle, its real position is the
   * commit point, and this field is not updated.
   */
  after: LogPosition
  /** The seq of the position that the client knows. */
  readonly knownSeq: Seq
  /** The entries that the client has seen, as seqs of this log with the client's stamps. */
  readonly seen: readonly LogPosition[]
  readonly since: Millis
  /** Whether one of `seen` lay beyond the log when the request came. Such a request never gets changes. */
  readonly isBeyondLog: boolean
  /**
   * The client of a mirror. A request without a sender gets no delegation, so this field is cleared if the
   * client returns the request's delegation before it is granted.
   */
  sender: MirrorSender | undefined
}

type RequestTest = (waiting: WaitingChangefeedRequest) => boolean

/**
 * The changefeed requests that wait. A request is *idle* when it has seen everything up to the commit point.
 * Idle requests are indexed by their prefixes, so a commit costs nothing for those that it does not concern.
 */
export class WaitingChangefeedRequests {
  /** The requests that are not idle, in the order in which they are looked at. */
  active: WaitingChangefeedRequest[] = []
  /** Whether `active` must be looked at, even if nothing has committed since the last time. */
  isDue = false
  readonly #idle = new PrefixIndex<Set<WaitingChangefeedRequest>>()
  readonly #idleOfMirrors = new Set<WaitingChangefeedRequest>()
  #idleCount = 0

  get count(): number {
    return this.active.length + this.#idleCount
  }

  get hasIdle(): boolean {
    return this.#idleCount > 0
  }

  addIdle(waiting: WaitingChangefeedRequest): void {
    const { prefix } = waiting.command
    const requests = this.#idle.get(prefix) ?? this.#idle.add(prefix, new Set())
    requests.add(waiting)
    if (waiting.command.mirror !== undefined) this.#idleOfMirrors.add(waiting)
    this.#idleCount++
  }

  /** Returns the requests of exactly this prefix. */
  withPrefix(prefix: Key): WaitingChangefeedRequest[] {
    return [
      ...(this.#idle.get(prefix) ?? []),
      ...this.active.filter((waiting) => waiting.command.prefix === prefix),
    ]
  }

  /** Wakes the idle requests that watch `key`. They have seen everything up to `at`. */
  wakeWatchersOf(key: Key, at: LogPosition): void {
    for (const requests of this.#idle.matching(key)) for (const waiting of requests) this.#wake(waiting, at)
  }

  /** Wakes the idle requests that pass a test. */
  wakeIf(test: RequestTest, at: LogPosition): void {
    for (const requests of this.#idle.values())
      for (const waiting of requests) if (test(waiting)) this.#wake(waiting, at)
  }

  /** Wakes the idle requests of mirrors that pass a test. With `prefix`, only those of that prefix. */
  wakeMirrorsIf(test: RequestTest, at: LogPosition, prefix?: Key): void {
    for (const waiting of prefix === undefined ? this.#idleOfMirrors : (this.#idle.get(prefix) ?? []))
      if (waiting.command.mirror !== undefined && test(waiting)) this.#wake(waiting, at)
  }

  #wake(waiting: WaitingChangefeedRequest, at: LogPosition): void {
    const { prefix } = waiting.command
    const requests = this.#idle.get(prefix)
    requests?.delete(waiting)
    if (requests?.size === 0) this.#idle.delete(prefix)
    this.#idleOfMirrors.delete(waiting)
    this.#idleCount--
    waiting.after = at
    this.active.push(waiting)
    this.isDue = true
  }

  /** Removes and returns the requests that pass a test. The test must not depend on `after`. */
  take(test: RequestTest, commit: LogPosition): WaitingChangefeedRequest[] {
    this.wakeIf(test, commit)
    const taken = this.active.filter(test)
    if (taken.length > 0) this.active = this.active.filter((waiting) => !test(waiting))
    return taken
  }
}
