/**
 * The fast path of a plain strong `get` (docs/architecture/chain.md). Its first attempt bypasses the state
 * machine, and has no operation, request or deadline. If the answer is not a prompt value, the state machine
 * takes the attempt over, and goes on as if it had sent it.
 */
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import { isCollectionRoot } from '../../protocol/collections.ts'
import { STRONG_READ_OPTIONS, type VersionedValue } from '../../protocol/commands.ts'
import type { Key, Millis, RequestId, Seq, ServerId } from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'
import { assignToChain, noteAttemptSent } from './attempts.ts'
import type { ClientOutbox, ClientStateMachineEvent, ReadOperation } from './events.ts'
import type { ReadPolicy } from './read-policy.ts'
import type { ChainRoute } from './routing.ts'
import { type ClientState, createPendingRequest, getChainWriteSession } from './state.ts'
import { step } from './step.ts'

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
  registerFastRead(caller: Caller): RequestId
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

/**
 * When the reads of one iteration of the event loop were sent. They share it, so the clock is read seldom.
 */
interface Departure {
  atMs: number
}

/** A read whose position in the ring is still taken goes through the state machine. */
const RING_SIZE = 1024

export class FastReads<Caller> {
  /** The number of reads that the state machine does not know. */
  count = 0
  readonly #state: ClientState
  readonly #out: FastReadOutbox<Caller>
  readonly #ring = new Array<FastRead<Caller> | null>(RING_SIZE).fill(null)
  #departure: Departure | null = null

  constructor(state: ClientState, out: FastReadOutbox<Caller>) {
    this.#state = state
    this.#out = out
  }

  /** Whether some reads have not left yet. The owner must call `onSent` when they do. */
  get hasUnsent(): boolean {
    return this.#departure !== null
  }

  /** Tells the time before the first read of an iteration. */
  setNow(nowMs: Millis): void {
    this.#state.nowMs = nowMs
    this.#state.health.setNow(nowMs)
  }

  /** Sends a strong read of one key. @returns false if the state machine must take it instead. */
  begin(key: Key, caller: Caller, options: FastReadOptions): boolean {
    const state = this.#state
    const { routing, limits, nextCall: call } = state
    const hasRoom =
      this.#ring[call % RING_SIZE] === null &&
      state.outstandingCount < limits.outstandingMax &&
      state.outstandingBytes + key.length <= limits.outstandingBytesMax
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
    this.count++
    this.#departure ??= { atMs: state.nowMs }
    this.#ring[call % RING_SIZE] = { call, key, caller, options, route, server, departure: this.#departure }
    const command = { type: 'get', keys: [key] } as const
    this.#out.send(server, { type: 'read', call, chain, command, options: STRONG_READ_OPTIONS })
    return true
  }

  onSent(nowMs: number): void {
    if (this.#departure !== null) this.#departure.atMs = nowMs
    this.#departure = null
  }

  /** Applies an event as `step` does. The state machine first gets the reads that the event concerns. */
  step(event: ClientStateMachineEvent): void {
    if (this.count > 0 && this.#isHandled(event)) return
    step(this.#state, event, this.#out)
  }

  #isHandled(event: ClientStateMachineEvent): boolean {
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
    const read = this.#ring[message.call % RING_SIZE] ?? null
    if (read === null || read.call !== message.call) return false
    const result = message.type === 'read-reply' && message.result.type === 'values' ? message.result : null
    const found = result?.committed ? result.values[0] : undefined
    if (result === null || found === undefined || (found !== null && isCollectionRoot(found.value))) {
      this.#adopt(read)
      return false
    }
    const state = this.#state
    this.#remove(read)
    this.setNow(nowMs)
    state.outstandingCount--
    state.outstandingBytes -= read.key.length
    const latencyMs = nowMs - read.departure.atMs
    state.health.answered(read.server, latencyMs, read.call)
    if (state.cache === null) state.hotKeys.answered(read.key, read.server, latencyMs, result.cleanAt)
    if (state.inOtherCluster.size > 0) state.inOtherCluster.delete(read.server)
    // Mutant: fast-read-forgets-version
    if (!state.routing.isLeaderless)
      getChainWriteSession(state, read.route.config.chain).sawCommitted(result.at)
    this.#out.completeFastRead(read.caller, found, result.at)
    return true
  }

  #remove({ call }: FastRead<Caller>): void {
    this.#ring[call % RING_SIZE] = null
    this.count--
  }

  #handOver(isDue: (read: FastRead<Caller>) => boolean): void {
    const due: FastRead<Caller>[] = []
    for (const read of this.#ring) if (read !== null && isDue(read)) due.push(read)
    for (const read of due.sort((a, b) => a.call - b.call)) this.#adopt(read)
  }

  /** Turns a read into a request of the state machine whose first attempt is in flight. */
  #adopt(read: FastRead<Caller>): void {
    const { call, key, caller, options, route, server, departure } = read
    this.#remove(read)
    const operation: ReadOperation = {
      type: 'read',
      id: this.#out.registerFastRead(caller),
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
