import type { Principal } from '../../../protocol/access.ts'
import type { CacheRefusal, Failure } from '../../../protocol/commands.ts'
import { asRequestId, type RequestId } from '../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import type { BegunRequest } from '../activity/native-activity.ts'
import type { RequestLatencyCategory } from './listener-times.ts'
import type { ScanCommand } from './scan-queue.ts'

/** A client's call: one request that a replica will answer. */
interface PendingCall {
  readonly request: RequestId
  readonly client: string
  /** The number that the client gave the request. `request` is the id that this server gave it. */
  readonly call: number
  /** The category of the request, as `ListenerTimes` counts it. */
  readonly category: RequestLatencyCategory
  /** When the request began (`ListenerTimes.timestamp`). */
  readonly timestamp: number
  /** The user who asked. Null for a process of the cluster, which has no limit and needs no rights. */
  readonly user: UserAwaitingReply | null
  /** The command, if the request is a scan. */
  scan?: ScanCommand
  /** Why the client gets no delegation with the reply, although the request asked for one. */
  cacheRefusal?: CacheRefusal
  /** The record with which `NativeActivity` times the request, or null if it does not time this one. */
  readonly begun: BegunRequest | null
}

/** A user who waits for the reply to one request. */
export interface UserAwaitingReply {
  readonly principal: Principal
  /**
   * How much this request counts against the user's limit of waiting requests. A small request counts as
   * about 1, and a large one as more.
   */
  readonly weight: number
  /** Returns why the user may no longer receive the reply, or null if the user may. */
  refusal(): string | null
}

/** Returns the reply to a write that a replica has accepted, and whose outcome the server cannot report. */
export const uncertainWriteFailure = (reason: string): Failure => ({
  type: 'failure',
  code: 'CONNECTION_LOST',
  message: `${reason}; the write may have happened`,
})

/** The positions in the ring buffer. A request's position is its id modulo this number. */
const RING_SIZE = 4096

/**
 * The requests that wait for a replica's reply. Nearly all finish in the order in which they began, so a ring
 * buffer holds most of them. Using a `Map` instead would make a read 10% slower.
 */
export class PendingCalls {
  readonly #ring: (PendingCall | null)[] = new Array<PendingCall | null>(RING_SIZE).fill(null)
  /** The requests that are not in the ring buffer, because an older request still occupied their position. */
  readonly #overflow = new ShortLivedMap<RequestId, PendingCall>()
  /** The same requests by their clients, so that a crowd which disconnects does not take quadratic time. */
  readonly #overflowByClient = new Map<string, Set<RequestId>>()
  readonly #weightByUser = new ShortLivedMap<string, number>()
  #lastRequestId = 0
  #count = 0

  get count(): number {
    return this.#count
  }

  /** Returns the total weight of a user's waiting requests, over all connections. */
  weightOf(principal: Principal): number {
    return this.#weightByUser.get(principal.name) ?? 0
  }

  /**
   * Records a request, and returns its new id. The parameters are the fields of `PendingCall`. They come one by
   * one, so that a request allocates only one object here.
   */
  add(
    client: string,
    call: number,
    category: RequestLatencyCategory = 0,
    timestamp = 0,
    user: UserAwaitingReply | null = null,
    begun: BegunRequest | null = null,
  ): RequestId {
    const request = asRequestId(++this.#lastRequestId)
    const index = request % RING_SIZE
    this.#count++
    if (user !== null)
      this.#weightByUser.set(user.principal.name, this.weightOf(user.principal) + user.weight)
    if (this.#ring[index] === null)
      this.#ring[index] = { request, client, call, category, timestamp, user, begun }
    else this.#addToOverflow({ request, client, call, category, timestamp, user, begun })
    return request
  }

  #addToOverflow(pending: PendingCall): void {
    const { request, client } = pending
    this.#overflow.set(request, pending)
    const requests = this.#overflowByClient.get(client)
    if (requests === undefined) this.#overflowByClient.set(client, new Set([request]))
    else requests.add(request)
  }

  /** Returns a pending request, or null if it has been answered or its client has disconnected. */
  get(request: RequestId): PendingCall | null {
    const pending = this.#ring[request % RING_SIZE] ?? null
    return pending?.request === request ? pending : (this.#overflow.get(request) ?? null)
  }

  /** Removes and returns a pending request, or returns null if it is no longer pending. */
  take(request: RequestId): PendingCall | null {
    const pending = this.get(request)
    if (pending === null) return null
    this.#count--
    if (pending.user !== null) this.#subtractWeight(pending.user)
    if (this.#ring[request % RING_SIZE] === pending) this.#ring[request % RING_SIZE] = null
    else {
      this.#overflow.delete(request)
      this.#overflowByClient.get(pending.client)?.delete(request)
    }
    return pending
  }

  #subtractWeight({ principal, weight }: UserAwaitingReply): void {
    const left = this.weightOf(principal) - weight
    if (left > 0) this.#weightByUser.set(principal.name, left)
    else this.#weightByUser.delete(principal.name)
  }

  /** Lists all pending requests, in no particular order. */
  list(): PendingCall[] {
    return this.#count === 0 ? [] : [...this.#ring.filter((one) => one !== null), ...this.#overflow.values()]
  }

  forgetClient(client: string): void {
    for (const request of this.#overflowByClient.get(client) ?? []) this.take(request)
    this.#overflowByClient.delete(client)
    if (this.#count === 0) return
    for (const pending of this.#ring) if (pending?.client === client) this.take(pending.request)
  }
}
