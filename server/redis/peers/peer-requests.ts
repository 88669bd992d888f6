/**
 * Lets a proxy ask the Redis listeners of all other servers, for commands such as PUBSUB. A request ends when
 * each of them has answered or has left the cluster. If one stays silent, the request fails at a deadline.
 */
import { toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { WorkQueue } from '../../data/scheduler.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { RedisStore } from '../routing/redis-store.ts'
import { encodeListenerMessage, type ListenerMessage } from './messages.ts'

/** The id of a request whose sender does not wait. */
const NO_ANSWER_WANTED = 0
/** An unanswered request is sent again at this interval, and fails at the deadline. */
const RESEND_MS = 1000
const DEADLINE_MS = 10_000
/** These limits keep requests and answers from filling the connections that the chains also use. */
const REQUEST_BYTES_MAX = 1024 * 1024
const ANSWER_BYTES_MAX = 12 * 1024 * 1024
const PENDING_BYTES_MAX = 8 * 1024 * 1024
/** These limits bound the cache of answers. A request whose answer is not cached may run twice. */
const CACHED_ANSWERS_MAX = 20_000
const CACHED_ANSWER_BYTES_MAX = 100

/** Some listeners have not answered in time. */
export class PeersSilentError extends Error {}

/** The listeners whose answers a request needs: all, or only those that have not fallen silent. */
type AwaitedPeers = 'all' | 'ready'

interface PendingRequest {
  readonly payload: Uint8Array
  /** The servers whose answers are still missing. */
  readonly unanswered: Set<ServerId>
  readonly outputs: unknown[]
  readonly awaited: AwaitedPeers
  waitedMs: number
  readonly resolve: (outputs: unknown[]) => void
  readonly reject: (error: Error) => void
}

export class PeerRequests {
  readonly #store: RedisStore
  readonly #runTask: (name: string, input: unknown) => unknown
  /** Runs the requests of other servers, so that they share the event loop with this server's clients. */
  readonly #queue: WorkQueue
  readonly #pending = new Map<number, PendingRequest>()
  #pendingBytes = 0
  /**
   * Recent short answers, so that a repeated request is not carried out again. Every `DEADLINE_MS`, the
   * newer ones replace the older ones.
   */
  #newerAnswers = new Map<string, Uint8Array>()
  #olderAnswers = new Map<string, Uint8Array>()
  #cacheAgeMs = 0
  #lastId: number

  /**
   * @param initialId - a random number, so that a late answer to an earlier process matches no request.
   * @param runTask - carries out the request of another server. It throws `ReplyError` to refuse it.
   */
  constructor(store: RedisStore, initialId: number, runTask: (name: string, input: unknown) => unknown) {
    this.#store = store
    this.#lastId = initialId
    this.#runTask = runTask
    this.#queue = store.scheduler.queue()
  }

  /**
   * Asks the `awaited` listeners to run a task, and repeats the request until they answer.
   *
   * @param name - the name of the `ListenerTask`.
   * @returns the outputs of the task, in the order of their arrival.
   * @throws {PeersSilentError | ReplyError} a listener has not answered in time or has refused, or the
   * request exceeds a limit.
   */
  ask(name: string, input: unknown, awaited: AwaitedPeers): Promise<unknown[]> {
    const id = ++this.#lastId
    const payload = encodeListenerMessage({ type: 'request', id, name, input })
    const unanswered = this.#peersToAwait(awaited)
    if (unanswered.size === 0) return Promise.resolve([])
    if (payload.length > REQUEST_BYTES_MAX)
      return Promise.reject(
        new ReplyError(`ERR a request to all nodes has at most ${REQUEST_BYTES_MAX} bytes; ask for less`),
      )
    if (this.#pendingBytes + payload.length > PENDING_BYTES_MAX)
      return Promise.reject(new ReplyError('TRYAGAIN too many requests wait for the other nodes'))
    this.#pendingBytes += payload.length
    this.#store.peers.sendToRedisListeners(payload, [...unanswered])
    return new Promise((resolve, reject) =>
      this.#pending.set(id, { payload, unanswered, outputs: [], awaited, waitedMs: 0, resolve, reject }),
    )
  }

  /** Sends a request to the other proxies, and waits for nothing. */
  tellProxies(name: string, input: unknown): void {
    const proxies = this.#store.peers.list().filter(({ isProxy }) => isProxy)
    if (proxies.length === 0) return
    const payload = encodeListenerMessage({ type: 'request', id: NO_ANSWER_WANTED, name, input })
    this.#store.peers.sendToRedisListeners(payload, toServerIds(proxies))
  }

  #peersToAwait(awaited: AwaitedPeers): Set<ServerId> {
    const peers = this.#store.peers.list().filter(({ isReady }) => isReady || awaited === 'all')
    return new Set(peers.map(({ server }) => server))
  }

  onRequest(from: ServerId, { id, name, input }: Extract<ListenerMessage, { type: 'request' }>): void {
    this.#queue.add(() => {
      if (id === NO_ANSWER_WANTED) return void this.#runAndEncodeAnswer(id, name, input)
      const key = `${from} ${id}`
      const newer = this.#newerAnswers
      const answer =
        newer.get(key) ?? this.#olderAnswers.get(key) ?? this.#runAndEncodeAnswer(id, name, input)
      if (answer.length <= CACHED_ANSWER_BYTES_MAX && newer.size < CACHED_ANSWERS_MAX)
        newer.set(key, new Uint8Array(answer))
      this.#store.peers.sendToRedisListeners(answer, [from])
    })
  }

  #runAndEncodeAnswer(id: number, name: string, input: unknown): Uint8Array {
    try {
      const answer = encodeListenerMessage({ type: 'answer', id, output: this.#runTask(name, input) })
      if (answer.length <= ANSWER_BYTES_MAX) return answer
      throw new ReplyError(
        `ERR the answer of ${this.#store.id} has more than ${ANSWER_BYTES_MAX} bytes; ask for less`,
      )
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      return encodeListenerMessage({ type: 'answer', id, error: error.message })
    }
  }

  onAnswer(from: ServerId, { id, output, error }: Extract<ListenerMessage, { type: 'answer' }>): void {
    const pending = this.#pending.get(id)
    if (pending?.unanswered.delete(from) !== true) return
    pending.outputs.push(output)
    if (error !== undefined) this.#end(id, pending, new ReplyError(error))
    else if (pending.unanswered.size === 0) this.#end(id, pending, null)
  }

  /** Ages the cached answers, resends requests, and ends those that are complete or have failed. */
  onTick(stepMs: number): void {
    this.#cacheAgeMs += stepMs
    if (this.#cacheAgeMs >= DEADLINE_MS) {
      this.#olderAnswers = this.#newerAnswers
      this.#newerAnswers = new Map()
      this.#cacheAgeMs = 0
    }
    if (this.#pending.size === 0) return
    const peers = { all: this.#peersToAwait('all'), ready: this.#peersToAwait('ready') }
    for (const [id, pending] of this.#pending) {
      const { unanswered, payload } = pending
      const isResendDue =
        Math.floor((pending.waitedMs + stepMs) / RESEND_MS) > Math.floor(pending.waitedMs / RESEND_MS)
      pending.waitedMs += stepMs
      for (const server of unanswered)
        if (!peers[pending.awaited].has(server)) unanswered.delete(server)
        else if (isResendDue) this.#store.peers.sendToRedisListeners(payload, [server])
      if (unanswered.size === 0) this.#end(id, pending, null)
      else if (pending.waitedMs >= DEADLINE_MS || this.#store.cutOff !== null)
        this.#end(id, pending, new PeersSilentError(`no answer has come from ${[...unanswered].join(', ')}`))
    }
  }

  #end(id: number, pending: PendingRequest, error: Error | null): void {
    this.#pending.delete(id)
    this.#pendingBytes -= pending.payload.length
    if (error === null) pending.resolve(pending.outputs)
    else pending.reject(error)
  }
}
