import { keysOfCommand } from '../protocol/command-keys.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  ProgramCall,
  ReadCommand,
  ReadResult,
  VersionedValue,
  WriteCommand,
  WriteResult,
} from '../protocol/commands.ts'
import { type ErrorCode, StoreError } from '../protocol/errors.ts'
import type { ChainId, Key, ServerId } from '../protocol/ids.ts'
import { commandBytes } from '../protocol/message-bytes.ts'
import { encodeProgram, type ProgramAnswer } from '../protocol/programs.ts'
import { slotOfKey } from '../protocol/slots.ts'
import { AbortableCalls, throwIfAborted } from './abortable-calls.ts'
import {
  type Bytes,
  badArgumentError,
  packRedisArguments,
  parseKeyArgument,
  parseReadConsistencyOption,
  parseReadPolicyOption,
  parseTimeoutOption,
} from './arguments.ts'
import type { MirrorHandle, OperationResult, ReadOperation, RequestDestination } from './core/events.ts'
import type { FastReadOptions } from './core/fast-path.ts'
import { CLIENT_TICK_MS } from './core/limits.ts'
import type { ReadPolicy } from './core/read-policy.ts'
import { runTracedOperation } from './diagnostics.ts'
import type { ClientEngine, FastReadCallbacks, OperationResultCallbacks } from './engine.ts'
import { checkOptionFields, GET_OPTION_FIELDS } from './option-fields.ts'
import type { CallOptions, GetOptions, ServerStatus } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import {
  errorIfCommandRefused,
  errorIfKeyHoldsCollection,
  requireResult,
  toProgramAnswer,
  toServerStatus,
  toStoredValues,
} from './results.ts'
import { sleep } from './sleep.ts'
import { StoredValue } from './stored-value.ts'
import { checkTotalKeyBytes, slotOfCommand } from './transaction.ts'

const NO_OPTIONS: GetOptions = {}
/** The version of Redis's protocol that the replies to a program use. `redis-replies.ts` parses them. */
const RESP_VERSION = 3
const CLOSED = { code: 'CLOSED', message: 'the client was closed' } as const

/**
 * An option that only the client's own calls can give. It marks a step of a write that `close` waits for,
 * such as the read of an `update`.
 */
const FINISHES_WRITE = Symbol('finishesWrite')
export const asStepOfWrite = <Options extends CallOptions>(options: Options): Options => ({
  ...options,
  [FINISHES_WRITE]: true,
})

/** The option that marks a write which takes or renews a lock. */
const LOCK_STEP = Symbol('lockStep')
export const asStepOfLock = (lockStep: 'take' | 'renew', options: CallOptions): CallOptions => {
  const marked = { ...options, [LOCK_STEP]: lockStep }
  return lockStep === 'renew' ? asStepOfWrite(marked) : marked // renewals go on while `close` waits
}

type ScanCommand = ReadCommand & { readonly type: 'scan' }
type FailureCallback = (error: Error) => void

/** The keys of one chain, and the position of each in the caller's list. */
interface KeyGroup {
  readonly keys: Key[]
  readonly indexes: number[]
}

/**
 * Converts the application's calls, such as `get` and `put`, into operations for the client's state machine
 * (`core/`). Options that a call omits get this client's defaults.
 */
export class OperationSubmitter {
  readonly #engine: ClientEngine
  readonly #abortable: AbortableCalls
  readonly #defaults: FastReadOptions

  constructor(options: { engine: ClientEngine; timeoutMs: number; readPolicy: ReadPolicy }) {
    this.#engine = options.engine
    this.#abortable = new AbortableCalls(options.engine)
    this.#defaults = { timeoutMs: options.timeoutMs, policy: options.readPolicy }
  }

  /** Reads one key: from the cache, on the fast path, or like any other read. */
  get(given: Bytes, options = NO_OPTIONS): Promise<StoredValue | null> {
    try {
      const fastOptions = options === NO_OPTIONS ? this.#defaults : this.#parseGetOptions(options)
      const key = parseKeyArgument(given)
      const cached = fastOptions === null ? undefined : this.#engine.cached(key)
      if (cached !== undefined) return Promise.resolve(cached === null ? null : new StoredValue(cached, true))
      return new Promise((resolve, reject) => {
        const pending = new PendingGet(key, resolve, reject)
        if (fastOptions === null || !this.#abortable.beginFastRead(key, pending, fastOptions, options.signal))
          this.#submitGet(key, pending, options)
      })
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** Returns null if the read cannot take the fast path: it is not strong, is aborted, or must outlast `close`. */
  #parseGetOptions(options: GetOptions): FastReadOptions | null {
    checkOptionFields('get', options, GET_OPTION_FIELDS)
    const isStrong = parseReadConsistencyOption(options.consistency).type === 'strong'
    if (!isStrong || options.signal?.aborted || FINISHES_WRITE in options) return null
    return { timeoutMs: this.timeoutOf(options), policy: this.#policyOf(options) }
  }

  #submitGet(key: Key, pending: PendingGet, options: GetOptions): void {
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    const operation = this.#readOperation(destination, { type: 'get', keys: [key] }, options)
    this.#abortable.submit(operation, pending, options.signal)
  }

  /** Reads keys of one chain. Exactly one of `done` and `failed` is called. */
  #readKeys(
    keys: readonly Key[],
    options: GetOptions,
    done: (result: OperationResult) => void,
    failed: FailureCallback,
  ): void {
    const [first] = keys
    if (first === undefined) throw badArgumentError('get: no keys')
    const check = (result: OperationResult) => {
      const error = errorIfKeyHoldsCollection(result, keys)
      if (error === null) done(result)
      else failed(error)
    }
    this.#submitRead({ type: 'slot', slot: slotOfKey(first) }, { type: 'get', keys }, options, check, failed)
  }

  /** Reads keys of any chains, with one request for each chain. The values come in the order of the keys. */
  readMany(given: readonly Bytes[], options: GetOptions): Promise<(StoredValue | null)[]> {
    const keys: Key[] = []
    for (const key of given) keys.push(parseKeyArgument(key))
    checkTotalKeyBytes('getMany', keys)
    const needsGrouping = keys.length === 0 || !this.#engine.hasOneChain
    return needsGrouping ? this.#readGroups(keys, options) : this.#readGroup(keys, options)
  }

  async #readGroups(keys: readonly Key[], options: GetOptions): Promise<(StoredValue | null)[]> {
    const values: (StoredValue | null)[] = new Array(keys.length).fill(null)
    const reads = this.#groupByChain(keys).map(async (group) => {
      const found = await this.#readGroup(group.keys, options)
      group.indexes.forEach((index, i) => {
        values[index] = found[i] ?? null
      })
    })
    await Promise.all(reads)
    return values
  }

  /** Reads keys of one chain. If some have moved to another chain meanwhile, it groups them again. */
  async #readGroup(keys: readonly Key[], options: GetOptions): Promise<(StoredValue | null)[]> {
    try {
      const read = new Promise<OperationResult>((done, failed) => this.#readKeys(keys, options, done, failed))
      return toStoredValues(await read, keys.length)
    } catch (error) {
      if (error instanceof StoreError && error.code === 'CROSS_CHAIN') return this.#readGroups(keys, options)
      throw error
    }
  }

  /**
   * Sends a read to the chain that the caller names. Scans and watches read this way, while other reads are
   * routed by their key.
   */
  readChain(chain: ChainId, command: ChangefeedCommand, options: GetOptions): Promise<ChangefeedPage>
  readChain(chain: ChainId, command: ScanCommand, options: GetOptions): Promise<ReadResult>
  async readChain(
    chain: ChainId,
    command: ScanCommand | ChangefeedCommand,
    options: GetOptions,
  ): Promise<OperationResult> {
    const result = await new Promise<OperationResult>((resolve, reject) =>
      this.#submitRead({ type: 'chain', chain }, command, options, resolve, reject),
    )
    return requireResult('read', result, command.type === 'scan' ? 'page' : 'changes')
  }

  /** Asks one replica for a page of changes. Another one is asked only if that fails. */
  async readChangesAt(server: ServerId, chain: ChainId, command: ChangefeedCommand): Promise<ChangefeedPage> {
    const operation = { server, ...this.#readOperation({ type: 'chain', chain }, command, NO_OPTIONS) }
    const result = await new Promise<OperationResult>((done, failed) =>
      this.#abortable.submit(operation, { done, failed }, undefined),
    )
    return requireResult('read', result, 'changes')
  }

  /** Submits a read for a mirror: a `get` of one key, or a `scan` that waits until the copy is current. */
  readMirror(mirror: MirrorHandle, command: ReadCommand, options: CallOptions): Promise<OperationResult> {
    const destination = { type: 'slot', slot: slotOfKey(keysOfCommand(command)[0] ?? mirror.prefix) } as const
    return new Promise((done, failed) => {
      const operation = { mirror, ...this.#readOperation(destination, command, options) }
      this.#abortable.submit(operation, { done, failed }, options.signal)
    })
  }

  #submitRead(
    destination: RequestDestination,
    command: ReadCommand | ChangefeedCommand,
    options: GetOptions,
    done: (result: OperationResult) => void,
    failed: FailureCallback,
  ): void {
    this.#abortable.submit(
      this.#readOperation(destination, command, options),
      { done, failed },
      options.signal,
    )
  }

  #readOperation(
    destination: RequestDestination,
    command: ReadCommand | ChangefeedCommand,
    options: GetOptions,
  ): ReadOperation {
    return {
      type: 'read',
      id: this.#engine.newId(),
      destination,
      command,
      consistency: parseReadConsistencyOption(options.consistency),
      policy: this.#policyOf(options),
      timeoutMs: this.timeoutOf(options),
      bytes: commandBytes(command),
      finishesWrite: FINISHES_WRITE in options,
    }
  }

  /**
   * Checks the options of a call, and submits its write. If anything throws, the promise rejects.
   *
   * @param call - the method's name and key, for errors and tracing, and the option fields that it accepts.
   */
  write<Outcome>(
    call: {
      readonly name: string
      readonly key: unknown
      readonly fields: OptionsSchema<CallOptions>
      readonly lanes?: readonly number[]
    },
    options: CallOptions,
    buildCommand: () => WriteCommand,
    toOutcome: (result: WriteResult) => Outcome,
  ): Promise<Outcome> {
    const submit = () =>
      new Promise<Outcome>((resolve, reject) => {
        checkOptionFields(call.name, options, call.fields)
        this.#submitWrite(buildCommand(), options, new PendingWrite(toOutcome, resolve, reject), call.lanes)
      })
    return runTracedOperation(call.name, call.key, submit)
  }

  #submitWrite(
    command: WriteCommand,
    options: CallOptions & { readonly [LOCK_STEP]?: 'take' | 'renew' },
    pending: OperationResultCallbacks,
    lanes?: readonly number[],
  ): void {
    this.#abortable.submit(
      {
        type: 'write',
        id: this.#engine.newId(),
        destination: { type: 'slot', slot: slotOfCommand(command) },
        command,
        lanes,
        lockStep: options[LOCK_STEP],
        policy: this.#defaults.policy,
        timeoutMs: this.timeoutOf(options),
        bytes: commandBytes(command),
        finishesWrite: FINISHES_WRITE in options,
      },
      pending,
      options.signal,
    )
  }

  /**
   * Runs Redis commands atomically, as one program: at the head if they write, otherwise at any replica.
   *
   * @param keys - all keys that the commands declare. They must belong to one chain.
   * @param options.writes - whether any of the commands may write.
   * @param options.refusal - the error code to use if the server refuses the whole program.
   * @returns one reply per command.
   */
  async runProgram(
    keys: readonly Key[],
    redisCommands: readonly (readonly Bytes[])[],
    options: GetOptions & { readonly writes: boolean; readonly refusal: ErrorCode },
  ): Promise<readonly Uint8Array[]> {
    checkTotalKeyBytes('script', keys)
    if (keys.length > 0) this.checkOneChain(keys)
    const program = encodeProgram(redisCommands.map(packRedisArguments), {
      keys,
      protocol: RESP_VERSION,
      watched: new Map(),
    })
    const answer = await (options.writes
      ? new Promise<ProgramAnswer>((resolve, reject) =>
          this.#submitWrite(
            program,
            options,
            new PendingWrite((result) => toProgramAnswer('write', result), resolve, reject),
          ),
        )
      : this.#readProgram(program, options))
    if (answer.type === 'replies') return answer.replies
    const reason = answer.type === 'refused' ? Buffer.from(answer.reason).toString('utf8') : answer.type
    throw new StoreError(options.refusal, reason.replace(/^ERR /, ''), { outcome: 'definite' })
  }

  async #readProgram(command: ProgramCall, options: GetOptions): Promise<ProgramAnswer> {
    const destination = { type: 'slot', slot: slotOfCommand(command) } as const
    const result = await new Promise<OperationResult>((resolve, reject) =>
      this.#submitRead(destination, command, options, resolve, reject),
    )
    return toProgramAnswer('read', result)
  }

  /** Asks a server for its status. A failure is part of the result; only an abort or a bad option rejects. */
  status(server: ServerId, options: CallOptions): Promise<ServerStatus> {
    return new Promise((resolve, reject) => {
      const operation = { type: 'status', id: this.#engine.newId(), server, bytes: 0 } as const
      this.#abortable.submit(
        { ...operation, timeoutMs: this.timeoutOf(options) },
        {
          done: (result) => resolve(toServerStatus(server, result)),
          failed: (error) =>
            error.code === 'ABORTED' ? reject(error) : resolve({ server, status: null, error }),
        },
        options.signal,
      )
    })
  }

  /**
   * Waits until the client has its first map, and fails as an operation would. A call that goes to all chains
   * or servers must wait so, or it would find none.
   *
   * @param isOver - ends the wait early, without an error.
   * @returns the options, with the time that is left.
   */
  async untilStarted(name: string, options: CallOptions, isOver = () => false): Promise<CallOptions> {
    const engine = this.#engine
    const { timers } = engine.loop
    const deadlineMs = timers.nowMs() + this.timeoutOf(options)
    while (engine.startFailure !== null && !isOver()) {
      await sleep(timers, CLIENT_TICK_MS)
      throwIfAborted(name, options.signal)
      const failure = engine.isClosed ? CLOSED : engine.startFailure
      if (failure !== null && (failure.code !== 'TIMEOUT' || timers.nowMs() >= deadlineMs))
        throw new StoreError(failure.code, `${name}: ${failure.message}`, { outcome: 'definite' })
    }
    return { ...options, timeoutMs: Math.max(1, Math.floor(deadlineMs - timers.nowMs())) }
  }

  #policyOf({ readPolicy }: GetOptions): ReadPolicy {
    return readPolicy === undefined ? this.#defaults.policy : parseReadPolicyOption(readPolicy)
  }

  timeoutOf(options: CallOptions): number {
    return options.timeoutMs === undefined ? this.#defaults.timeoutMs : parseTimeoutOption(options.timeoutMs)
  }

  /** Groups keys by the chain that has them. */
  #groupByChain(keys: readonly Key[]): KeyGroup[] {
    const groups = new Map<ChainId | null, KeyGroup>()
    keys.forEach((key, index) => {
      const chain = this.#engine.chainOf(key)
      const group = groups.get(chain) ?? { keys: [], indexes: [] }
      if (group.keys.length === 0) groups.set(chain, group)
      group.keys.push(key)
      group.indexes.push(index)
    })
    return [...groups.values()]
  }

  /** @throws {StoreError} `CROSS_CHAIN`: the keys of a transaction or program belong to different chains. */
  checkOneChain(keys: readonly Key[]): void {
    const [first] = keys
    if (first === undefined) throw badArgumentError('name at least one key')
    if (this.#engine.hasOneChain) return
    const chain = this.#engine.chainOf(first)
    const other = keys.find((key) => this.#engine.chainOf(key) !== chain)
    if (other === undefined) return
    const names = `${JSON.stringify(first)} and ${JSON.stringify(other)}`
    throw new StoreError(
      'CROSS_CHAIN',
      `transaction: ${names} belong to different chains; give all keys one {tag}`,
    )
  }
}

/** Settles the promise of a `get`. */
class PendingGet implements FastReadCallbacks {
  readonly #key: Key
  readonly #resolve: (value: StoredValue | null) => void
  readonly failed: FailureCallback

  constructor(key: Key, resolve: (value: StoredValue | null) => void, reject: FailureCallback) {
    this.#key = key
    this.#resolve = resolve
    this.failed = reject
  }

  found(value: VersionedValue | null): void {
    this.#resolve(value === null ? null : new StoredValue(value, true))
  }

  done(result: OperationResult): void {
    const error = errorIfKeyHoldsCollection(result, [this.#key])
    if (error !== null) return this.failed(error)
    try {
      this.#resolve(toStoredValues(result, 1)[0] ?? null)
    } catch (badReply) {
      this.failed(badReply as Error)
    }
  }
}

/** Turns the result of a write into the outcome that its caller waits for. */
class PendingWrite<Outcome> implements OperationResultCallbacks {
  readonly #toOutcome: (result: WriteResult) => Outcome
  readonly #resolve: (outcome: Outcome) => void
  readonly failed: FailureCallback

  constructor(
    toOutcome: (result: WriteResult) => Outcome,
    resolve: (outcome: Outcome) => void,
    reject: FailureCallback,
  ) {
    this.#toOutcome = toOutcome
    this.#resolve = resolve
    this.failed = reject
  }

  done(result: OperationResult): void {
    const refusal = errorIfCommandRefused(result)
    if (refusal !== null) return this.failed(refusal)
    try {
      this.#resolve(this.#toOutcome(result as WriteResult))
    } catch (badReply) {
      this.failed(badReply as Error)
    }
  }
}
