/**
 * Requests from inside this process, such as those of the Redis listener. They are handled like requests of
 * native clients, but are answered by a callback.
 */

import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import {
  type ChangefeedCommand,
  type ChangefeedPage,
  type Failure,
  type ReadCommand,
  type ReadResult,
  STRONG_READ_OPTIONS,
  type WriteCommand,
  type WriteResult,
} from '../../protocol/commands.ts'
import { asRequestId, type ChainId, type RequestId } from '../../protocol/ids.ts'
import { ShortLivedEntryMap } from '../../protocol/short-lived-map.ts'
import type { DataServerComponents } from '../context.ts'
import { chainNotHostedFailure } from '../hosting/hosted-replicas.ts'
import type { ReplicaHost } from '../hosting/replica-host.ts'
import type { WorkQueue } from '../scheduler.ts'
import {
  isReadLatencyCategory,
  ListenerLatenciesAndFailures,
  latencyCategoryOfRead,
  latencyCategoryOfWrite,
  type RequestLatencyCategory,
} from './listener-times.ts'

type Result = WriteResult | ReadResult | ChangefeedPage | Failure
type Done = (result: Result) => void

interface Waiting {
  readonly chain: ChainId
  readonly done: Done
  readonly kind: RequestLatencyCategory
  readonly stamp: number
  /** The scheduler queue of the connection that made the request. */
  readonly queue: WorkQueue
}

/**
 * Marks a request whose latency is not measured. Changefeed requests use it, because they wait for as long as
 * no key changes.
 */
const UNTIMED = -1
const ABANDONED: Failure = { type: 'failure', code: 'CONNECTION_LOST', message: 'the client has gone' }

export class InProcessRequests {
  readonly #server: DataServerComponents
  /**
   * The scheduler queue for reads that do not run in a connection's own queue. They come from asynchronous
   * tasks, such as the Redis command KEYS.
   */
  readonly #tasks: WorkQueue
  readonly times = new ListenerLatenciesAndFailures()
  readonly #waiting = new ShortLivedEntryMap<RequestId, Waiting>()
  /** The last request id. Local ids count down from zero, and those of native clients count up. */
  #last = 0

  constructor(server: DataServerComponents) {
    this.#server = server
    this.#tasks = server.scheduler.queue()
  }

  get count(): number {
    return this.#waiting.size
  }

  /**
   * Makes a strong read. `done` is called exactly once, perhaps before this returns, and from inside a
   * replica's step: it must not make another call. Call `DataServer.tellTime` first.
   */
  read(chain: ChainId, command: ReadCommand, done: (result: ReadResult | Failure) => void): void {
    if (this.#server.scheduler.current === null) return this.#tasks.add(() => this.read(chain, command, done))
    if (this.#server.scheduler.current.isAbandoned) return done(ABANDONED)
    const hosted = this.#hostOf(chain, command, done)
    if (hosted === null) return
    const request = this.#begin(
      chain,
      done as Done,
      latencyCategoryOfRead(command, STRONG_READ_OPTIONS.consistency),
    )
    hosted.step({ type: 'read', request, command, options: STRONG_READ_OPTIONS })
  }

  /**
   * Submits a write that has no client session. A retry could therefore be executed twice, so the caller must
   * not retry a write that got no answer. `done` is called exactly once, as described for `read`.
   *
   * @returns whether the write already has its position in the log, so that no later write can overtake it.
   */
  write(chain: ChainId, command: WriteCommand, done: (result: WriteResult | Failure) => void): boolean {
    const hosted = this.#hostOf(chain, command, done)
    if (hosted === null) return false
    const before = hosted.writesOrdered
    const request = this.#begin(chain, done as Done, latencyCategoryOfWrite(command))
    hosted.step({ type: 'write', request, owner: NON_USER_SESSION_OWNER, identity: null, command })
    return hosted.writesOrdered !== before
  }

  /**
   * Asks this server's replica for a page of the changefeed. `done` is called exactly once, as described for
   * `read`, but perhaps much later.
   */
  changes(
    chain: ChainId,
    command: ChangefeedCommand,
    done: (result: ChangefeedPage | Failure) => void,
  ): void {
    const hosted = this.#hostOf(chain, command, done)
    if (hosted === null) return
    hosted.step({ type: 'changes', request: this.#begin(chain, done as Done, UNTIMED), command })
  }

  #begin(chain: ChainId, done: Done, kind: RequestLatencyCategory): RequestId {
    const request = asRequestId(--this.#last)
    const queue = this.#server.scheduler.current ?? this.#tasks
    this.#waiting.set(request, { chain, done, kind, stamp: this.times.stamp, queue })
    return request
  }

  #hostOf(
    chain: ChainId,
    command: ReadCommand | WriteCommand | ChangefeedCommand,
    done: (result: Failure) => void,
  ): ReplicaHost | null {
    const { replicas, view } = this.#server
    const hosted = replicas.get(chain) ?? null
    const refusal = hosted === null ? chainNotHostedFailure(chain) : view.refusalOf(chain, command)
    if (refusal === null) return hosted
    this.times.failed(refusal.code)
    this.#end(done, refusal)
    return null
  }

  /**
   * Passes a result to the callback `done`. If the keys have moved to another chain (`WRONG_CHAIN`), it first
   * waits until this server knows their new owner, so that the caller can redirect the request.
   */
  #end<Failed extends Result>(done: (result: Failed) => void, result: Failed): void {
    const isMoved = result.type === 'failure' && result.code === 'WRONG_CHAIN'
    // A replica may just have received a newer configuration from its neighbour. The server's cluster map
    // would normally get that configuration at the end of the event loop iteration. Copy it now, because the
    // caller needs the map to redirect its client.
    if (isMoved)
      for (const { config } of this.#server.replicas.values())
        if (config !== null) this.#server.view.learnConfig(config)
    if (isMoved && this.#server.view.isBetweenMaps) this.#server.view.afterMove(() => done(result))
    else done(result)
  }

  later(request: RequestId, piece: () => void): void {
    const waiting = this.#waiting.get(request)
    waiting?.queue.add(() => {
      if (waiting.queue.isAbandoned && isReadLatencyCategory(waiting.kind)) this.reply(request, ABANDONED)
      else piece()
    })
  }

  /** Fails the waiting requests of a chain whose replica has stopped. */
  failAll(chain: ChainId, failure: (isWrite: boolean) => Failure): void {
    for (const request of [...this.#waiting.keys()]) {
      const waiting = this.#waiting.get(request)
      if (waiting?.chain !== chain) continue
      this.reply(request, failure(waiting.kind !== UNTIMED && !isReadLatencyCategory(waiting.kind)))
    }
  }

  /** Always true, because a caller in this process cannot disconnect. */
  isWanted(): boolean {
    return true
  }

  reply(request: RequestId, result: Result): void {
    const waiting = this.#waiting.get(request)
    if (waiting === undefined) return
    this.#waiting.delete(request)
    if (result.type === 'failure') this.times.failed(result.code)
    else if (waiting.kind !== UNTIMED) this.times.answered(waiting.kind, waiting.stamp)
    this.#end(waiting.done, result)
  }
}
