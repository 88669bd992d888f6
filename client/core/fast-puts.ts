/**
 * The fast path of a `put` (see `fast-path.ts`). Such a put has its number in the session like any write, so
 * the state machine can repeat it safely. The unfinished writes of a lane are either all on the fast path,
 * where each names the one before it, or all in the state machine, which takes them over together.
 */

import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import type { WriteCommand, WriteResult } from '../../protocol/commands.ts'
import type { Millis, RequestId, ServerId, SessionId, SessionRequestNumber } from '../../protocol/ids.ts'
import { bytesOfCommand } from '../../protocol/message-bytes.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import { assignToChain, noteAttemptSent } from './attempts.ts'
import { CallRing } from './call-ring.ts'
import type { ChainWriteSession } from './chain-session.ts'
import type { ClientOutbox, ClientStateMachineEvent, Departure, WriteOperation } from './events.ts'
import { lanesOf } from './lanes.ts'
import { noteWriteProgress } from './resends.ts'
import type { ChainRoute } from './routing.ts'
import {
  type ClientState,
  createPendingRequest,
  getChainWriteSession,
  hasRoomForRequest,
  type PendingRequest,
  setClientTime,
  usesWriteSessions,
} from './state.ts'

export type PutCommand = Extract<WriteCommand, { type: 'put' }>

/** @typeParam Caller - whatever the owner needs to answer the caller of a put. */
export interface FastPutOutbox<Caller> extends ClientOutbox {
  completeFastPut(caller: Caller, result: WriteResult): void
  /** Returns the id under which the state machine will complete or fail this put. */
  register(caller: Caller): RequestId
}

interface FastPut<Caller> {
  readonly call: number
  readonly command: PutCommand
  readonly slot: number
  readonly bytes: number
  readonly timeoutMs: number
  readonly caller: Caller
  readonly route: ChainRoute
  readonly head: ServerId
  readonly session: ChainWriteSession<PendingRequest>
  readonly sessionId: SessionId
  readonly requestNumber: SessionRequestNumber
  readonly departure: Departure
  /** The unfinished puts of the same slot directly before and after this one. */
  previous: FastPut<Caller> | null
  next: FastPut<Caller> | null
}

export class FastPuts<Caller> {
  readonly #state: ClientState
  readonly #out: FastPutOutbox<Caller>
  readonly #departure: () => Departure
  readonly #ring = new CallRing<FastPut<Caller>>(2048)
  /** The newest unfinished put of each slot. */
  readonly #lastOfSlot = new Array<FastPut<Caller> | null>(SLOT_COUNT).fill(null)

  constructor(state: ClientState, out: FastPutOutbox<Caller>, departure: () => Departure) {
    this.#state = state
    this.#out = out
    this.#departure = departure
  }

  /** The number of puts that the state machine does not know. */
  get count(): number {
    return this.#ring.count
  }

  /** Sends a put to the head. @returns false if the state machine must take it instead. */
  begin(command: PutCommand, caller: Caller, timeoutMs: number): boolean {
    const state = this.#state
    const { routing, nextCall: call } = state
    const slot = slotOfKey(command.key)
    const bytes = bytesOfCommand(command)
    if (!this.#ring.hasRoomFor(call) || !hasRoomForRequest(state, bytes)) return false
    // A client with a cache must first give its delegation of the key back.
    if (state.closed || state.cache !== null || !usesWriteSessions(state)) return false
    // Mutant: fast-put-overtakes
    if (!state.lanes.isIdle(slot)) return false
    const chain = routing.chainOfSlot(slot)
    const route = chain === null ? null : routing.route(chain)
    if (chain === null || route === null || route.head === null) return false
    const { head } = route
    const session = getChainWriteSession(state, chain)
    const { id: sessionId } = session
    // Only the state machine takes early answers. They come on long links, where its cost does not matter.
    if (sessionId === null || session.mustQueue || state.earlyAnswers.isListening(chain)) return false
    const previous = this.#lastOfSlot[slot] ?? null
    if (previous !== null && (previous.session !== session || previous.sessionId !== sessionId)) return false
    state.nextCall++
    state.outstandingCount++
    state.outstandingBytes += bytes
    session.window.usedBytes += bytes
    const requestNumber = session.takeNumber()
    const departure = this.#departure()
    const put: FastPut<Caller> = {
      call,
      command,
      slot,
      bytes,
      timeoutMs,
      caller,
      route,
      head,
      session,
      sessionId,
      requestNumber,
      departure,
      previous,
      next: null,
    }
    this.#ring.add(put)
    this.#lastOfSlot[slot] = put
    if (previous !== null) previous.next = put
    // Mutant: fast-put-names-no-other
    const after = previous === null ? null : [previous.requestNumber]
    const identity = session.identity(sessionId, requestNumber, after)
    this.#out.send(head, { type: 'write', call, chain, identity, command })
    state.earlyAnswers.onWriteSent(state, put, route, this.#out)
    return true
  }

  /** Gives the state machine the puts that an event concerns. @returns true if it need not get the event. */
  isHandled(event: ClientStateMachineEvent): boolean {
    if (event.type === 'message') return this.#onMessage(event.from, event.message, event.nowMs)
    // Mutant: write-overtakes-fast-put
    if (event.type === 'submit' && event.operation.type === 'write')
      for (const lane of lanesOf(event.operation)) this.#adoptLane(lane)
    if (event.type === 'close') this.#handOver(() => true)
    if (event.type === 'down') this.#handOver(({ head }) => head === event.peer)
    // Mutant: fast-put-waits-for-ever
    if (event.type === 'tick') this.#handOver((put) => this.#needsAttention(put, event.nowMs))
    return false
  }

  /** A put may simply wait for as long as the head keeps answering the writes before it. */
  #needsAttention({ call, session, timeoutMs, departure }: FastPut<Caller>, nowMs: number): boolean {
    const { hedgeMinMs, tryTimeoutMs } = this.#state.limits
    const { progress } = session
    if (nowMs - departure.atMs >= Math.min(timeoutMs, tryTimeoutMs)) return true
    const sinceMs = progress.call > call ? departure.atMs : Math.max(departure.atMs, progress.atMs)
    return nowMs - sinceMs >= hedgeMinMs
  }

  /** @returns whether the message has completed a put. */
  #onMessage(from: string, message: ServerToClientMessage, nowMs: Millis): boolean {
    // A map may name another head.
    if (message.type === 'map-reply' || (message.type === 'failed' && message.map !== null))
      this.#handOver(() => true)
    const { call } = message
    const put = this.#ring.get(call)
    if (put === null) return false
    const { session, bytes, departure } = put
    // Queued writes may wait for the room that this put frees.
    const mayEnd = session.queue.length === 0 && put.previous === null
    if (message.type !== 'write-reply' || message.result.type !== 'written' || !mayEnd) {
      this.#adoptLane(put.slot)
      return false
    }
    const state = this.#state
    this.#remove(put)
    setClientTime(state, nowMs)
    if (state.inOtherCluster.size > 0) state.inOtherCluster.delete(from)
    state.earlyAnswers.onHeadAnswer(state, call, this.#out)
    state.health.heard(from, call)
    noteWriteProgress(state, { session, operation: put, sentAtMs: departure.atMs }, call)
    // Mutant: fast-put-forgets-version
    session.sawCommitted(message.result.version)
    session.window.usedBytes -= bytes
    session.retire(put.sessionId, put.requestNumber)
    state.outstandingCount--
    state.outstandingBytes -= bytes
    this.#out.completeFastPut(put.caller, message.result)
    return true
  }

  /** Removes the oldest put of a slot. */
  #remove(put: FastPut<Caller>): void {
    this.#ring.remove(put)
    if (put.next === null) this.#lastOfSlot[put.slot] = null
    else put.next.previous = null
  }

  #handOver(isDue: (put: FastPut<Caller>) => boolean): void {
    for (const { slot } of this.#ring.filter(isDue)) this.#adoptLane(slot)
  }

  #adoptLane(lane: number): void {
    let put = lane < SLOT_COUNT ? (this.#lastOfSlot[lane] ?? null) : null
    while (put?.previous) put = put.previous
    for (; put !== null; put = put.next) this.#adopt(put)
  }

  /** Turns the oldest put of a slot into a request of the state machine whose first attempt is in flight. */
  #adopt(put: FastPut<Caller>): void {
    const { call, command, slot, bytes, timeoutMs, route, departure } = put
    const state = this.#state
    this.#remove(put)
    const id = this.#out.register(put.caller)
    const destination = { type: 'slot', slot } as const
    const operation: WriteOperation = { type: 'write', id, destination, command, timeoutMs, bytes }
    const request = createPendingRequest(state, operation, null)
    request.deadlineMs = departure.atMs + timeoutMs
    request.epoch = route.config.epoch
    request.positions = state.lanes.join(operation, request)
    assignToChain(state, request, route.config.chain)
    request.isInWindow = true
    request.windowBytes = bytes
    request.sessionId = put.sessionId
    request.requestNumber = put.requestNumber
    noteAttemptSent(state, request, { server: put.head, call, sentAtMs: departure.atMs })
  }
}
