import {
  decideToSeekDelegation,
  keyOfStrongGet,
  lookUpCachedValue,
} from '../../../client/core/delegated-reads.ts'
import type { EarlyAnswerOptions } from '../../../client/core/early-answers.ts'
import type {
  ClientStateMachineEvent,
  MirrorHandle,
  OperationResult,
  SubmittedOperation,
} from '../../../client/core/events.ts'
import { FastPath, type FastPathOutbox, strongGetMessage } from '../../../client/core/fast-path.ts'
import { type ClientLimits, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { type ClientState, createClientState } from '../../../client/core/state.ts'
import { readClockAndDetectSuspend } from '../../../client/core/step.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { decodeMessageBatch, type MessageBatch } from '../../../protocol/codec/batch.ts'
import { encodeClientPayloads } from '../../../protocol/codec/client-codec.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { StoreError } from '../../../protocol/errors.ts'
import {
  asMillis,
  asRequestId,
  type ChainId,
  type Key,
  NO_VERSION,
  type RequestId,
  type ServerId,
  type Version,
} from '../../../protocol/ids.ts'
import { splitClientBatch } from '../../../protocol/message-bytes.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import type { SuspendDetector } from '../../../protocol/suspend-detector.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { Network } from '../kernel/network.ts'
import type { SimProcess } from '../kernel/process.ts'
import type { Rng } from '../kernel/rng.ts'
import { SimTransport } from '../kernel/transport.ts'
import { RepeatedWriteChecker } from '../rules/repeated-writes.ts'
import { DATA_SERVER_LISTENER_NAME } from '../server/sim-data-server.ts'

interface SimClientOptions extends Pick<EarlyAnswerOptions, 'listens'> {
  readonly network: Network
  readonly process: SimProcess
  /** The data servers that the client contacts first, by process name. */
  readonly servers: readonly string[]
  /**
   * If false, writes carry no session id and request number. They cannot be retried safely, so an unanswered
   * write ends with an unknown outcome.
   */
  readonly exactlyOnce: boolean
  /** Whether the client expects that messages are lost, as over NATS. Default: false. */
  readonly mayLoseMessages?: boolean
  /** The limits that differ from `DEFAULT_CLIENT_LIMITS`. */
  readonly limits?: Partial<ClientLimits>
  /** The zone whose replicas the read policy `nearest` prefers. Default: none. */
  readonly zone?: string | null
  /** The tick interval. A timeout may be noticed up to this much late. */
  readonly tickMs: number
  /** Whether messages are encoded to bytes and decoded again. */
  readonly codec: boolean
  /**
   * Whether the client answers reads from its cache while it holds a delegation (a replica's time-limited
   * permission to cache the key).
   */
  readonly caches: boolean
  /**
   * Share of the recalls that the client drops, as if the network had lost them. A recall tells the client to
   * stop caching a key.
   */
  readonly lostRecalls: number
  /**
   * A prefix that the client mirrors. Its strong `get`s of such keys go through the mirror. Default: none.
   */
  readonly mirroredPrefix?: Key | undefined
  /** Whether a plain strong read bypasses the state machine if it can. Default: true. */
  readonly hasFastPath?: boolean
}

/** A cache so small that keys are evicted while the client is still allowed to cache them. */
const SMALL_CACHE = { keysMax: 4, bytesMax: 1024 * 1024 }
const MIRROR_REOPEN_MS = 1_000

/** Receives the result of an operation. It is called once, unless the process crashes first. */
export interface OperationCallbacks {
  done(result: OperationResult): void
  failed(error: StoreError): void
}

/**
 * Runs the real state machine of our own (non-Redis) client in a simulated process. In a real process, the
 * class `ClientEngine` does this job.
 */
export class SimClient implements FastPathOutbox<OperationCallbacks> {
  readonly process: SimProcess
  readonly #options: SimClientOptions
  readonly #recallLossRng: Rng
  #state: ClientState | null = null
  #fastPath: FastPath<OperationCallbacks> | null = null
  #mirror: MirrorHandle | null = null
  #clock: SuspendDetector | null = null
  #transport: SimTransport | null = null
  #callbacksById = new Map<RequestId, OperationCallbacks>()
  #batches = new Map<string, ClientToServerMessage[]>()
  /**
   * Answers that the client's state machine has produced while handling the current event. They are delivered
   * after the event, because a callback may start another operation immediately, and the state machine is not
   * reentrant.
   */
  #answers: (() => void)[] = []
  #repeatedWrites = new RepeatedWriteChecker()
  #nextId = 1
  #ticker: TimerHandle | null = null

  constructor(options: SimClientOptions) {
    this.process = options.process
    this.#options = options
    this.#recallLossRng = options.process.rng.fork('lost recalls')
  }

  /** Starts a new incarnation, with no state from earlier ones. */
  boot(): void {
    const { network, process, servers, exactlyOnce, caches } = this.#options
    process.start(() => {
      process.onCrash(() => this.#onCrash())
      this.#clock = caches || this.#options.mirroredPrefix !== undefined ? process.newClock() : null
      this.#state = createClientState({
        bootstrap: servers,
        rng: process.rng.fork(`core ${process.incarnation}`),
        zone: this.#options.zone ?? null,
        exactlyOnce,
        mayLoseMessages: this.#options.mayLoseMessages ?? false,
        limits: { ...DEFAULT_CLIENT_LIMITS, ...this.#options.limits },
        cache: caches ? SMALL_CACHE : null,
        listens: this.#options.listens,
      })
      this.#fastPath = new FastPath(this.#state, this)
      this.#transport = new SimTransport({
        network,
        process,
        listener: DATA_SERVER_LISTENER_NAME,
        listens: false,
        events: {
          onPayload: (from, payload) => this.#onPayload(from, payload),
          onDown: (peer, reason) => this.#step({ type: 'down', nowMs: this.#now(), peer, reason }),
        },
      })
      this.#step({ type: 'start', nowMs: this.#now() })
      this.#openMirror()
      this.#startTicking()
    })
  }

  #openMirror(): void {
    const { mirroredPrefix } = this.#options
    if (mirroredPrefix === undefined || this.#state === null) return
    this.#mirror = { prefix: mirroredPrefix, bytesMax: Infinity }
    this.#step({ type: 'mirror', nowMs: this.#now(), mirror: this.#mirror, isOpen: true })
  }

  /** Returns the mirror's copy of a key, and whether the mirror would answer with it now. */
  mirrored(key: Key): { readonly value: Uint8Array; readonly isClean: boolean } | null {
    const mirror = this.#mirror === null ? undefined : this.#state?.mirrors.get(this.#mirror)
    const name = mirror?.items.nameOf(key) ?? ''
    const item = mirror?.items.byName.get(name)
    return item ? { value: item.value, isClean: mirror?.find(name, this.process.nowMs()) === item } : null
  }

  /** A mirror ends only if it finds another cluster. The application then opens a new one. */
  onMirrorEnd(): void {
    this.#mirror = null
    this.process.timers.after(MIRROR_REOPEN_MS, () => {
      this.#openMirror()
      this.#startTicking()
    })
  }

  #onCrash(): void {
    this.#mirror = null
    this.#state = null
    this.#fastPath = null
    this.#transport = null
    this.#callbacksById = new Map()
    this.#batches = new Map()
    this.#answers = []
    this.#repeatedWrites = new RepeatedWriteChecker()
    this.#ticker = null
  }

  /**
   * The chain that owns a key according to the client's newest cluster map, or null if the client knows no
   * such chain.
   */
  chainOf(key: Key): ChainId | null {
    return this.#state?.routing.chainOfSlot(slotOfKey(key)) ?? null
  }

  /** Starts an operation. Returns false, and starts nothing, if the client's process is down. */
  submit(operation: DistributiveOmit<SubmittedOperation, 'id'>, ownCallbacks: OperationCallbacks): boolean {
    if (this.#state === null) return false
    const id = asRequestId(this.#nextId++)
    const [submitted, callbacks] = this.#throughMirror({ ...operation, id }, ownCallbacks)
    if (this.#tryWithoutStateMachine(submitted, callbacks)) this.#deliverAnswers()
    else {
      this.#callbacksById.set(id, callbacks)
      this.#step({ type: 'submit', nowMs: this.#now(), operation: submitted })
    }
    if (this.#isWaiting) this.#startTicking()
    return true
  }

  /**
   * Lets the mirror answer a strong `get` of its keys. A `get` of several keys syncs the mirror and then
   * reads its copy, as an application does with `sync` and `peek`.
   */
  #throughMirror(
    operation: SubmittedOperation,
    callbacks: OperationCallbacks,
  ): [SubmittedOperation, OperationCallbacks] {
    const mirror = this.#mirror
    if (mirror === null || operation.type !== 'read' || operation.consistency.type !== 'strong')
      return [operation, callbacks]
    const keys = operation.command.type === 'get' ? operation.command.keys : []
    const [first] = keys
    if (!first?.startsWith(mirror.prefix)) return [operation, callbacks]
    if (keys.length === 1) return [{ mirror, ...operation }, callbacks]
    if (this.#state?.mirrors.get(mirror)?.condition.type === 'no-copy') return [operation, callbacks]
    const command = { type: 'scan', prefix: mirror.prefix, after: null, limit: Infinity } as const
    const done = (result: OperationResult) => {
      const items = result.type === 'mirrored' ? result.items : null
      const values = keys.map((key) => items?.byName.get(items.nameOf(key)) ?? null)
      callbacks.done({ type: 'values', values, committed: true, at: NO_VERSION })
    }
    return [
      { ...operation, command, mirror },
      { done, failed: (error) => callbacks.failed(error) },
    ]
  }

  /** Whether the client needs ticks for an open operation or for its mirror. */
  get #isWaiting(): boolean {
    return this.#mirror !== null || this.#callbacksById.size + (this.#fastPath?.count ?? 0) > 0
  }

  /**
   * Tries the mirror, the cache and the fast path, as a real `get` does.
   *
   * @returns false if the state machine must handle the operation.
   */
  #tryWithoutStateMachine(operation: SubmittedOperation, callbacks: OperationCallbacks): boolean {
    const state = this.#state
    const fastPath = this.#fastPath
    if (state === null || fastPath === null || this.#options.hasFastPath === false) return false
    if (operation.type !== 'read' || operation.destination.type !== 'slot') return false
    const nowMs = this.#now()
    fastPath.setNow(nowMs)
    const key = keyOfStrongGet(operation)
    const mirror = operation.mirror && state.mirrors.get(operation.mirror)
    if (key === null) {
      // `#throughMirror` turns a `get` of several keys into a scan, which a synced mirror answers at once.
      if (!mirror?.trySync(nowMs)) return false
      const { items } = mirror
      this.#answers.push(() => callbacks.done({ type: 'mirrored', items }))
      return true
    }
    const found = mirror
      ? mirror.find(mirror.items.nameOf(key), nowMs)
      : lookUpCachedValue(state, key, nowMs, this)
    // Null means that the key is known to be absent. Undefined means that a server must be asked.
    if (found === undefined)
      return !mirror && !decideToSeekDelegation(state) && fastPath.beginRead(key, callbacks, operation)
    this.completeFastRead(callbacks, found, NO_VERSION)
    return true
  }

  completeFastRead(callbacks: OperationCallbacks, found: VersionedValue | null, at: Version): void {
    this.#answers.push(() => callbacks.done({ type: 'values', values: [found], committed: true, at }))
  }

  register(callbacks: OperationCallbacks): RequestId {
    const id = asRequestId(this.#nextId++)
    this.#callbacksById.set(id, callbacks)
    return id
  }

  send(to: string, message: ClientToServerMessage): void {
    if (this.#state?.mayLoseMessages === false) this.#repeatedWrites.onSend(this.#state, to, message)
    const batch = this.#batches.get(to)
    if (batch !== undefined) batch.push(message)
    else this.#batches.set(to, [message])
    this.process.atIterationEnd(this.#endIteration)
  }

  sendGet(server: ServerId, call: number, chain: ChainId, key: Key): void {
    this.send(server, strongGetMessage(call, chain, key))
  }

  // These do nothing. The name of a simulated process is its address, so a bootstrap connection stays in use.
  setAddress(): void {}
  release(): void {}

  complete(id: RequestId, result: OperationResult): void {
    const callbacks = this.#callbacksById.get(id)
    this.#callbacksById.delete(id)
    if (callbacks !== undefined) this.#answers.push(() => callbacks.done(result))
  }

  fail(id: RequestId, error: StoreError): void {
    const callbacks = this.#callbacksById.get(id)
    this.#callbacksById.delete(id)
    if (callbacks !== undefined) this.#answers.push(() => callbacks.failed(error))
  }

  #step(event: ClientStateMachineEvent): void {
    if (this.#state === null) return
    if (event.type === 'down') this.#repeatedWrites.onDown(event.peer)
    if (event.type === 'message') this.#repeatedWrites.onAnswer(event.from, event.message.call)
    // The fast path passes on to the state machine every event that it does not handle itself.
    this.#fastPath?.step(event)
    this.#deliverAnswers()
  }

  #deliverAnswers(): void {
    for (let deliver = this.#answers.shift(); deliver !== undefined; deliver = this.#answers.shift())
      deliver()
  }

  /** Reads the clock. A client with a cache or a mirror also handles a suspension that the clock reveals. */
  #now() {
    if (this.#state === null || this.#clock === null) return asMillis(this.process.nowMs())
    return readClockAndDetectSuspend(this.#state, this.#clock, this)
  }

  #onPayload(from: string, payload: unknown): void {
    const batch = payload instanceof Uint8Array ? decodeMessageBatch(payload) : (payload as MessageBatch)
    if (batch.type !== 'server') throw new Error(`${from} sends a ${batch.type} batch to a client`)
    this.process.note('server', () => `${from}: ${batch.messages.map(({ type }) => type).join(', ')}`)
    const nowMs = this.#now()
    for (const message of batch.messages) {
      const isLost = message.type === 'recall' && this.#recallLossRng.chance(this.#options.lostRecalls)
      if (!isLost) this.#step({ type: 'message', nowMs, from, message })
    }
  }

  /** Sends the messages that this iteration has collected for each server. */
  readonly #endIteration = (): void => {
    this.#fastPath?.onSent(this.process.nowMs())
    const batches = this.#batches
    this.#batches = new Map()
    const cluster = this.#state?.routing.clusterId ?? undefined
    for (const [to, batch] of batches)
      for (const messages of splitClientBatch(batch)) {
        const payloads = this.#options.codec
          ? encodeClientPayloads(messages, cluster)
          : [{ type: 'client', cluster, messages }]
        for (const payload of payloads) this.#transport?.send(to, payload)
      }
  }

  #startTicking(): void {
    this.#ticker ??= this.process.timers.every(this.#options.tickMs, () => this.#onTick())
  }

  /** Handles a tick, and stops ticking once the client has a map and waits for nothing. */
  #onTick(): void {
    this.#step({ type: 'tick', nowMs: this.#now() })
    if (this.#isWaiting || this.#state?.routing.hasMap === false) return
    this.#ticker?.cancel()
    this.#ticker = null
  }
}

type DistributiveOmit<Union, Field extends PropertyKey> = Union extends unknown ? Omit<Union, Field> : never
