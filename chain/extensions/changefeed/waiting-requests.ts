import type { ChangefeedCommand, ChangefeedPage } from '../../../protocol/commands.ts'
import type { Key, LogPosition, Millis, RequestId } from '../../../protocol/ids.ts'
import type { MirrorSender } from '../client-caches/cache-events.ts'
import { roundName } from '../client-caches/mirror-table.ts'
import type { LocatedPosition } from '../versions/versions.ts'
import { PrefixIndex } from './prefix-index.ts'

/** A changefeed request that waits for changes after the position `after`. */
export interface WaitingChangefeedRequest {
  readonly request: RequestId
  readonly command: ChangefeedCommand
  /**
   * The position up to which the log has been searched. While the request is idle, its real position is the
   * commit point, and this field is not updated.
   */
  after: LogPosition | LocatedPosition
  /** The position that the client has sent. Unlike `after`, it does not advance. */
  readonly asked: LocatedPosition
  /** The positions that the client has seen. */
  readonly seen: readonly LocatedPosition[]
  /** When the request arrived. */
  readonly since: Millis
  /**
   * Whether a position in `seen` was beyond the log's end when the request arrived. Such a request never gets
   * changes.
   */
  readonly isBeyondLog: boolean
  /** Whether the head has put off the answer, because it paces its mirrors. */
  readonly wasPaced: boolean
  /**
   * The client that sent the request, if it is a mirror's request. A request without a sender gets no
   * delegation, so this field is cleared if the client returns the delegation before it is granted.
   */
  sender: MirrorSender | undefined
}

/** A page whose end is still a position of this log. */
export interface LogPage extends Pick<ChangefeedPage, 'changes' | 'move'> {
  readonly next: WaitingChangefeedRequest['after']
}

type RequestPredicate = (waiting: WaitingChangefeedRequest) => boolean

/**
 * The changefeed requests that wait. A request is *idle* when it has seen everything up to the commit point.
 * Idle requests are indexed by their prefixes, so a commit costs nothing for those that it does not concern.
 * A mirror's request is *paced* while the head puts off its answer. It keeps its position meanwhile.
 */
export class WaitingChangefeedRequests {
  /** The requests that are neither idle nor paced, in the order in which the log is searched for their changes. */
  active: WaitingChangefeedRequest[] = []
  /** Whether the `active` requests must be handled at the end of this iteration, even if nothing commits. */
  isDue = false
  readonly #idle = new PrefixIndex<Set<WaitingChangefeedRequest>>()
  readonly #idleMirrorRequests = new Set<WaitingChangefeedRequest>()
  /** The paced requests, and when each is due. */
  readonly #paced = new Map<WaitingChangefeedRequest, number>()
  /** The requests for a delegation that are not active, by `roundName`. */
  readonly #byRound = new Map<string, WaitingChangefeedRequest>()
  #idleCount = 0

  get count(): number {
    return this.active.length + this.#idleCount + this.#paced.size
  }

  get pacedCount(): number {
    return this.#paced.size
  }

  get hasIdle(): boolean {
    return this.#idleCount > 0
  }

  addIdle(waiting: WaitingChangefeedRequest): void {
    const { prefix } = waiting.command
    const requests = this.#idle.get(prefix) ?? this.#idle.add(prefix, new Set())
    requests.add(waiting)
    if (waiting.command.mirror !== undefined) this.#idleMirrorRequests.add(waiting)
    this.#idleCount++
    this.#addRound(waiting)
  }

  addPaced(waiting: WaitingChangefeedRequest, dueAtMs: number): void {
    this.#paced.set(waiting, dueAtMs)
    this.#addRound(waiting)
  }

  /** Makes the paced requests active that pass a test. */
  wakePacedIf(test: (waiting: WaitingChangefeedRequest, dueAtMs: number) => boolean): void {
    this.#paced.forEach((dueAtMs, waiting) => {
      if (!test(waiting, dueAtMs)) return
      this.#paced.delete(waiting)
      this.#activate(waiting)
    })
  }

  #addRound(waiting: WaitingChangefeedRequest): void {
    const name = roundNameOf(waiting)
    if (name !== null) this.#byRound.set(name, waiting)
  }

  /** Makes sure that the reply to a mirror's waiting request carries no delegation. */
  cancelRound(prefix: Key, client: string, round: number): void {
    const name = roundName(client, round)
    const cancelIfNamed = (waiting: WaitingChangefeedRequest | undefined) => {
      if (waiting?.command.mirror?.round !== round || waiting.sender?.client !== client) return
      if (waiting.command.prefix !== prefix) return
      waiting.sender = undefined
      this.#byRound.delete(name)
    }
    cancelIfNamed(this.#byRound.get(name))
    for (const waiting of this.active) cancelIfNamed(waiting)
  }

  /** Wakes the idle requests that watch `key`: they become active, and their search continues after `at`. */
  wakeWatchersOf(key: Key, at: LogPosition): void {
    for (const requests of this.#idle.matching(key)) for (const waiting of requests) this.#wake(waiting, at)
  }

  /** Wakes the idle requests that pass a test. Their search continues after `at`. */
  wakeIf(test: RequestPredicate, at: LogPosition): void {
    for (const requests of this.#idle.values())
      for (const waiting of requests) if (test(waiting)) this.#wake(waiting, at)
  }

  /** Wakes the idle mirror requests that pass a test. If `prefix` is given, only its requests are tested. */
  wakeMirrorsIf(test: RequestPredicate, at: LogPosition, prefix?: Key): void {
    const candidates = prefix === undefined ? this.#idleMirrorRequests : (this.#idle.get(prefix) ?? [])
    for (const waiting of candidates)
      if (waiting.command.mirror !== undefined && test(waiting)) this.#wake(waiting, at)
  }

  #wake(waiting: WaitingChangefeedRequest, at: LogPosition): void {
    const { prefix } = waiting.command
    const requests = this.#idle.get(prefix)
    requests?.delete(waiting)
    if (requests?.size === 0) this.#idle.delete(prefix)
    this.#idleMirrorRequests.delete(waiting)
    this.#idleCount--
    waiting.after = at
    this.#activate(waiting)
  }

  #activate(waiting: WaitingChangefeedRequest): void {
    const name = roundNameOf(waiting)
    if (name !== null) this.#byRound.delete(name)
    this.active.push(waiting)
    this.isDue = true
  }

  /**
   * Removes and returns the requests that pass a test. The test must not depend on `after`.
   *
   * @param commit - the commit point, which becomes `after` of the idle requests among them.
   */
  take(test: RequestPredicate, commit: LogPosition): WaitingChangefeedRequest[] {
    this.wakeIf(test, commit)
    this.wakePacedIf(test)
    const taken = this.active.filter(test)
    if (taken.length > 0) this.active = this.active.filter((waiting) => !test(waiting))
    return taken
  }
}

const roundNameOf = ({ command: { mirror }, sender }: WaitingChangefeedRequest): string | null =>
  mirror?.round && sender !== undefined ? roundName(sender.client, mirror.round) : null
