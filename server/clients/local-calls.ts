/**
 * Requests of the other listeners of this process. They are handled like those of native clients, and
 * answered by a call.
 */
import { OPERATORS } from '../../protocol/access.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import {
  type ChangesCommand,
  type ChangesResult,
  type Failure,
  type ReadCommand,
  type ReadResult,
  STRONG_READ,
  type WriteCommand,
  type WriteResult,
} from '../../protocol/commands.ts'
import { asRequestId, type ChainId, type Key, type RequestId } from '../../protocol/ids.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { HostedReplica } from '../hosting/replica-host.ts'
import type { Scheduler, WorkQueue } from '../scheduler.ts'
import { isRead, kindOfRead, kindOfWrite, ListenerTimes, type RequestKind } from './listener-times.ts'

type Result = WriteResult | ReadResult | ChangesResult | Failure
type Done = (result: Result) => void

interface Waiting {
  readonly done: Done
  readonly kind: RequestKind
  readonly stamp: number
  /** The queue of the connection that has asked. */
  readonly queue: WorkQueue
}

/** Watches are not measured: they wait as long as nothing changes. */
const UNTIMED = -1
const ABANDONED: Failure = { type: 'failure', code: 'CONNECTION_LOST', message: 'the client has gone' }
const NO_KEYS: readonly Key[] = []

export class LocalCalls {
  readonly #replicas: ReadonlyMap<ChainId, HostedReplica>
  readonly #view: ClusterView
  readonly #scheduler: Scheduler
  /** Takes the reads of asynchronous tasks, such as KEYS, which go on outside of their connection's queue. */
  readonly #tasks: WorkQueue
  readonly times = new ListenerTimes()
  readonly #waiting = new ShortLivedMap<RequestId, Waiting>()
  /** Local requests count down from zero, those of native clients up. */
  #last = 0

  constructor(replicas: ReadonlyMap<ChainId, HostedReplica>, view: ClusterView, scheduler: Scheduler) {
    this.#scheduler = scheduler
    this.#tasks = scheduler.queue()
    this.#replicas = replicas
    this.#view = view
  }

  get count(): number {
    return this.#waiting.size
  }

  /**
   * Makes a strong read. `done` is called exactly once, perhaps before this returns, and from inside a
   * replica's step: it must not make another call. Call `DataServer.tellTime` first.
   */
  read(chain: ChainId, command: ReadCommand, done: (result: ReadResult | Failure) => void): void {
    if (this.#scheduler.current === null) return this.#tasks.add(() => this.read(chain, command, done))
    if (this.#scheduler.current.isAbandoned) return done(ABANDONED)
    const hosted = this.#hostOf(chain, keysOfCommand(command), done)
    if (hosted === null) return
    const request = this.#begin(done as Done, kindOfRead(command, STRONG_READ.consistency))
    hosted.step({ type: 'read', request, command, options: STRONG_READ })
  }

  /**
   * Writes without an identity, so the caller must not repeat a write that got no answer. `done` is as for
   * `read`.
   *
   * @returns whether the write has its position in the log, so that no later one can overtake it.
   */
  write(chain: ChainId, command: WriteCommand, done: (result: WriteResult | Failure) => void): boolean {
    const hosted = this.#hostOf(chain, keysOfCommand(command), done)
    if (hosted === null) return false
    const before = hosted.writesLogged
    const request = this.#begin(done as Done, kindOfWrite(command))
    hosted.step({ type: 'write', request, owner: OPERATORS, identity: null, command })
    return hosted.writesLogged > before
  }

  /** Asks this server's replica for changes. `done` is as for `read`, and may be called much later. */
  changes(chain: ChainId, command: ChangesCommand, done: (result: ChangesResult | Failure) => void): void {
    const hosted = this.#hostOf(chain, NO_KEYS, done)
    if (hosted === null) return
    hosted.step({ type: 'changes', request: this.#begin(done as Done, UNTIMED), command })
  }

  #begin(done: Done, kind: RequestKind): RequestId {
    const request = asRequestId(--this.#last)
    const queue = this.#scheduler.current ?? this.#tasks
    this.#waiting.set(request, { done, kind, stamp: this.times.stamp, queue })
    return request
  }

  #hostOf(chain: ChainId, keys: readonly Key[], done: (result: Failure) => void): HostedReplica | null {
    const hosted = this.#replicas.get(chain)
    if (hosted !== undefined && this.#view.owns(chain, keys)) return hosted
    this.times.failed('WRONG_CHAIN')
    const message =
      hosted === undefined ? `no replica of ${chain} is here` : `not all keys belong to ${chain}`
    this.#end(done, { type: 'failure', code: 'WRONG_CHAIN', message })
    return null
  }

  /** A caller who is sent elsewhere must find in the map where that is. */
  #end<Failed extends Result>(done: (result: Failed) => void, result: Failed): void {
    const isMoved = result.type === 'failure' && result.code === 'WRONG_CHAIN'
    // A neighbour may have told a replica in this very turn, and the view would learn that only at its end.
    if (isMoved)
      for (const { config } of this.#replicas.values()) if (config !== null) this.#view.learnConfig(config)
    if (isMoved && this.#view.isBetweenMaps) this.#view.afterMove(() => done(result))
    else done(result)
  }

  later(request: RequestId, piece: () => void): void {
    const waiting = this.#waiting.get(request)
    waiting?.queue.add(() => {
      if (waiting.queue.isAbandoned && isRead(waiting.kind)) this.reply(request, ABANDONED)
      else piece()
    })
  }

  /** Callers in this process never hang up. */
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
