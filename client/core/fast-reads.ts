/** The fast path of a plain strong `get` (see `fast-path.ts`). */

import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import { isCollectionRoot } from '../../protocol/collections.ts'
import { STRONG_READ_OPTIONS, type VersionedValue } from '../../protocol/commands.ts'
import type { Key, Millis, RequestId, Seq, ServerId } from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'
import { assignToChain, noteAttemptSent } from './attempts.ts'
import { CallRing } from './call-ring.ts'
import type { ClientOutbox, ClientStateMachineEvent, Departure, ReadOperation } from './events.ts'
import type { ReadPolicy } from './read-policy.ts'
import type { ChainRoute } from './routing.ts'
import {
  type ClientState,
  createPendingRequest,
  getChainWriteSession,
  hasRoomForRequest,
  setClientTime,
} from './state.ts'

/** The options of a read that its client usually sets for all reads. */
export interface FastReadOptions {
  readonly policy: ReadPolicy
  readonly timeoutMs: number
}

/** @typeParam Caller - whatever the owner needs to answer the caller of a read. */
export interface FastReadOutbox<Caller> extends ClientOutbox {
  /** Ends a read with a plain value, or with null if the key is absent. `at` is the commit point. */
  completeFastRead(caller: Caller, found: VersionedValue | null, at: Seq): void
  /** Returns the id under which the state machine will complete or fail this read. */
  register(caller: Caller): RequestId
}

interface FastRead<Caller> {
  readonly call: number
  readonly key: Key
  readonly caller: Caller
  readonly options: FastReadOptions
  readonly route: ChainRoute
  readonly server: ServerId
  readonly departure: Departure
}

export class FastReads<Caller> {
  readonly #state: ClientState
  readonly #out: FastReadOutbox<Caller>
  readonly #ring = new CallRing<FastRead<Caller>>(1024)
  readonly #departure: () => Departure

  constructor(state: ClientState, out: FastReadOutbox<Caller>, departure: () => Departure) {
    this.#departure = departure
    this.#state = state
    this.#out = out
  }

  /** The number of reads that the state machine does not know. */
  get count(): number {
    return this.#ring.count
  }

  /** Sends a strong read of one key. @returns false if the state machine must take it instead. */
  begin(key: Key, caller: Caller, options: FastReadOptions): boolean {
    const state = this.#state
    const { routing, nextCall: call } = state
    const hasRoom = this.#ring.hasRoomFor(call) && hasRoomForRequest(state, key.length)
    const chain = hasRoom && !state.closed ? routing.chainOfSlot(slotOfKey(key)) : null
    const route = chain === null ? null : routing.route(chain)
    if (chain === null || route === null) return false
    state.outstandingCount++
    routing.nextRead(state)
    const { policy } = options
    const server =
      state.hotKeys.redirect(key, route, policy) ?? routing.reader(route, policy, state.health, null)
    if (server === null) {
      state.outstandingCount--
      return false
    }
    state.nextCall++
    state.outstandingBytes += key.length
    this.#ring.add({ call, key, caller, options, route, server, departure: this.#departure() })
    const command = { type: 'get', keys: [key] } as const
    this.#out.send(server, { type: 'read', call, chain, command, options: STRONG_READ_OPTIONS })
    return true
  }

  /** Gives the state machine the reads that an event concerns. @returns true if it need not get the event. */
  isHandled(event: ClientStateMachineEvent): boolean {
    const { nowMs } = event
    if (event.type === 'message') return this.#onMessage(event.message, nowMs)
    if (event.type === 'close') this.#handOver(() => true)
    if (event.type === 'down') this.#handOver(({ server }) => server === event.peer)
    // Mutant: fast-read-waits-for-ever
    if (event.type === 'tick')
      this.#handOver(({ departure, options }) => {
        return nowMs - departure.atMs >= Math.min(this.#state.limits.hedgeMinMs, options.timeoutMs)
      })
    return false
  }

  /** @returns whether the message has completed a read. */
  #onMessage(message: ServerToClientMessage, nowMs: Millis): boolean {
    // A map may say that a server no longer answers reads.
    if (message.type === 'map-reply' || (message.type === 'failed' && message.map !== null))
      this.#handOver(() => true)
    const read = this.#ring.get(message.call)
    if (read === null) return false
    const result = message.type === 'read-reply' && message.result.type === 'values' ? message.result : null
    const found = result?.committed ? result.values[0] : undefined
    if (result === null || found === undefined || (found !== null && isCollectionRoot(found.value))) {
      this.#adopt(read)
      return false
    }
    const state = this.#state
    this.#ring.remove(read)
    setClientTime(state, nowMs)
    state.outstandingCount--
    state.outstandingBytes -= read.key.length
    const latencyMs = nowMs - read.departure.atMs
    state.health.answered(read.server, latencyMs, read.call)
    state.hotKeys.answered(read.key, read.server, latencyMs, result.cleanAt)
    if (state.inOtherCluster.size > 0) state.inOtherCluster.delete(read.server)
    // Mutant: fast-read-forgets-version
    if (!state.routing.isLeaderless)
      getChainWriteSession(state, read.route.config.chain).sawCommitted(result.at)
    this.#out.completeFastRead(read.caller, found, result.at)
    return true
  }

  #handOver(isDue: (read: FastRead<Caller>) => boolean): void {
    for (const read of this.#ring.filter(isDue)) this.#adopt(read)
  }

  /** Turns a read into a request of the state machine whose first attempt is in flight. */
  #adopt(read: FastRead<Caller>): void {
    const { call, key, caller, options, route, server, departure } = read
    this.#ring.remove(read)
    const operation: ReadOperation = {
      type: 'read',
      id: this.#out.register(caller),
      destination: { type: 'slot', slot: slotOfKey(key) },
      command: { type: 'get', keys: [key] },
      consistency: STRONG_READ_OPTIONS.consistency,
      policy: options.policy,
      timeoutMs: options.timeoutMs,
      bytes: key.length,
    }
    const request = createPendingRequest(this.#state, operation, null)
    request.deadlineMs = departure.atMs + options.timeoutMs
    request.epoch = route.config.epoch
    assignToChain(this.#state, request, route.config.chain)
    noteAttemptSent(this.#state, request, { server, call, sentAtMs: departure.atMs })
  }
}
