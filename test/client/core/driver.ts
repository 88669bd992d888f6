import type { EarlyAnswerOptions } from '../../../client/core/early-answers.ts'
import type { ClientOutbox, ClientStateMachineEvent, OperationResult } from '../../../client/core/events.ts'
import { type ClientLimits, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import type { CacheLimits } from '../../../client/core/read-cache.ts'
import type { ReadPolicy } from '../../../client/core/read-policy.ts'
import { type ClientState, createClientState } from '../../../client/core/state.ts'
import { step } from '../../../client/core/step.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import type { CacheDelegation, Consistency, ReadCommand, WriteCommand } from '../../../protocol/commands.ts'
import type { ErrorCode, StoreError } from '../../../protocol/errors.ts'
import { asKey, asMillis, asRequestId, asSeq, asServerId, type ServerId } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'

export type Sent = { readonly to: string; readonly message: ClientToServerMessage }
/** Removes the field `nowMs` from each type in a union. */
type Timeless<Union> = Union extends unknown ? Omit<Union, 'nowMs'> : never

/**
 * Runs the state machine of one client without a real clock, network or random numbers. The test feeds it
 * events, and inspects the messages that it sends.
 */
export class Driver implements ClientOutbox {
  readonly state: ClientState
  nowMs = 1_000
  /** The sent messages that `take` has not returned yet. */
  sent: Sent[] = []
  addresses: string[] = []
  released: string[] = []
  readonly results = new Map<number, OperationResult>()
  readonly errors = new Map<number, StoreError>()
  /** The size that each write declares. */
  writeBytes = 10
  isUnheard = () => false
  #nextId = 1

  constructor(
    options: {
      limits?: Partial<ClientLimits>
      exactlyOnce?: boolean
      mayLoseMessages?: boolean
      isForwarder?: boolean
      zone?: string
      site?: string
      draw?: () => number
      cache?: CacheLimits
    } & EarlyAnswerOptions = {},
  ) {
    const { limits, exactlyOnce = true, zone = null, draw = () => 0, cache = null } = options
    this.state = createClientState({
      bootstrap: ['@a', '@b'],
      rng: { next: draw },
      zone,
      site: options.site,
      exactlyOnce,
      mayLoseMessages: options.mayLoseMessages ?? true,
      isForwarder: options.isForwarder ?? false,
      limits: { ...DEFAULT_CLIENT_LIMITS, ...limits },
      cache,
      listens: options.listens,
      ownServer: options.ownServer,
    })
  }

  /** Creates a client that knows this cluster map and has no request in flight. */
  static knowing(map: ClusterMap, options: ConstructorParameters<typeof Driver>[0] = {}): Driver {
    const driver = new Driver(options)
    driver.step({ type: 'start' })
    const [{ message, to }] = driver.take() as [Sent]
    driver.reply(to, { type: 'map-reply', call: message.call, map })
    driver.addresses = []
    driver.released = []
    return driver
  }

  /** Creates a client with an open session on the only chain. The session's id is `session`. */
  static inSession(
    map: ClusterMap,
    session = 100,
    options: ConstructorParameters<typeof Driver>[0] = {},
  ): Driver {
    const driver = Driver.knowing(map, options)
    driver.write({ type: 'delete', key: asKey('k'), condition: null })
    driver.written(session)
    driver.written(session + 1)
    return driver
  }

  step(event: Timeless<ClientStateMachineEvent>): void {
    step(this.state, { ...event, nowMs: asMillis(this.nowMs) } as ClientStateMachineEvent, this)
  }

  /** Advances the clock, and then delivers a tick. */
  after(ms: number): void {
    this.nowMs += ms
    this.step({ type: 'tick' })
  }

  write(command: WriteCommand, timeoutMs = 10_000, lanes?: readonly number[]): number {
    const key = 'key' in command ? command.key : asKey('k')
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    const write = { destination, command, timeoutMs, bytes: this.writeBytes, ...(lanes && { lanes }) }
    return this.#submit((id) => ({ type: 'write', id, ...write }))
  }

  put(key = 'k', timeoutMs = 10_000): number {
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    return this.write(
      { type: 'put', key: asKey(key), value: Uint8Array.of(1), expiry, condition: null },
      timeoutMs,
    )
  }

  get(
    options: {
      policy?: ReadPolicy
      consistency?: Consistency
      timeoutMs?: number
      key?: string
      command?: ReadCommand
    } = {},
  ): number {
    const { policy = 'spread', consistency = { type: 'strong' }, timeoutMs = 10_000, key = 'k' } = options
    const command: ReadCommand = options.command ?? { type: 'get', keys: [asKey(key)] }
    const destination = { type: 'slot', slot: slotOfKey(asKey(key)) } as const
    return this.#submit((id) => ({
      type: 'read',
      id,
      destination,
      command,
      consistency,
      policy,
      timeoutMs,
      bytes: 1,
    }))
  }

  status(server: string): number {
    return this.#submit((id) => ({
      type: 'status',
      id,
      server: asServerId(server),
      timeoutMs: 3_000,
      bytes: 0,
    }))
  }

  #submit(
    make: (id: ReturnType<typeof asRequestId>) => (ClientStateMachineEvent & { type: 'submit' })['operation'],
  ): number {
    const id = this.#nextId++
    this.step({ type: 'submit', operation: make(asRequestId(id)), isAbortable: true })
    return id
  }

  abort(...ids: number[]): void {
    this.step({ type: 'abort', ids: ids.map(asRequestId), reason: 'test' })
  }

  /** Returns the messages that were sent since the last call. */
  take(): Sent[] {
    const { sent } = this
    this.sent = []
    return sent
  }

  /** Returns the message that was sent since the last call. There must be exactly one. */
  takeOne(): Sent {
    const [first, ...others] = this.take()
    if (first === undefined || others.length > 0)
      throw new Error(`sent ${others.length + (first ? 1 : 0)} messages, not one`)
    return first
  }

  /** Returns the messages that were sent since the last call, except requests for the cluster map. */
  takeRequests(): Sent[] {
    return this.take().filter(({ message }) => message.type !== 'map-request')
  }

  reply(from: string, message: ServerToClientMessage): void {
    this.step({ type: 'message', from, message })
  }

  /** Takes the only sent message, which must be a write, and answers it. */
  written(version: number): Sent {
    const sent = this.takeOne()
    this.reply(sent.to, {
      type: 'write-reply',
      call: sent.message.call,
      result: { type: 'written', version: asSeq(version), number: null },
    })
    return sent
  }

  /** @param options.delegation - without it, the client may not cache the answer. */
  answerRead(
    sent: Sent,
    options: { at?: number; committed?: boolean; delegation?: CacheDelegation; cleanAt?: ServerId } = {},
  ): void {
    const { at = 1, committed = true, ...delegated } = options
    const result = { type: 'values', values: [null], committed, at: asSeq(at), ...delegated } as const
    this.reply(sent.to, { type: 'read-reply', call: sent.message.call, result })
  }

  fails(sent: Sent, code: ErrorCode, map: ClusterMap | null = null): void {
    const failure = { type: 'failure', code, message: `${sent.to} says ${code}` } as const
    this.reply(sent.to, { type: 'failed', call: sent.message.call, failure, map })
  }

  down(peer: string): void {
    this.step({ type: 'down', peer, reason: 'test' })
  }

  send(to: string, message: ClientToServerMessage): void {
    this.sent.push({ to, message })
  }

  setAddress(server: string, address: unknown): void {
    this.addresses.push(address === null ? `-${server}` : server)
  }

  release(peer: string): void {
    this.released.push(peer)
  }

  complete(id: number, result: OperationResult): void {
    this.#settleOnce(id)
    this.results.set(id, result)
  }

  fail(id: number, error: StoreError): void {
    this.#settleOnce(id)
    this.errors.set(id, error)
  }

  #settleOnce(id: number): void {
    if (this.results.has(id) || this.errors.has(id)) throw new Error(`operation ${id} was settled twice`)
  }

  /**
   * Describes the state of an operation: its error's code and outcome, the type of its result, or that it is
   * pending.
   */
  ending(id: number): string {
    const error = this.errors.get(id)
    if (error !== undefined) return `${error.code} ${error.outcome}`
    return this.results.get(id)?.type ?? 'open'
  }
}

/**
 * Returns `[session, requestNumber, answeredBelow]` of a sent write, by which a server recognizes a retry.
 * Returns null for any other message, and for a write without a session.
 */
export function identityOf({ message }: Sent): [number, number, number] | null {
  if (message.type !== 'write' || message.identity === null) return null
  const { session, requestNumber, answeredBelow } = message.identity
  return [session, requestNumber, answeredBelow]
}
