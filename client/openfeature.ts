/** `catenary-client/openfeature`: a provider for OpenFeature's server SDK that reads flags from a mirror. */
import type { FlagdCore } from '@openfeature/flagd-core'
import {
  ErrorCode,
  type EvaluationContext,
  type FlagValue,
  type FlagValueType,
  GeneralError,
  type JsonValue,
  type Logger,
  OpenFeatureEventEmitter,
  ParseError,
  type Provider,
  ProviderEvents,
  ProviderFatalError,
  type ResolutionDetails,
  StandardResolutionReasons,
} from '@openfeature/server-sdk'
import { StoreError } from '../protocol/errors.ts'
import { withJitter } from '../protocol/jitter.ts'
import { badArgumentError, parseTimeoutOption } from './arguments.ts'
import { createEvaluator, whyInvalidFlag, whyUnloadableFlag } from './flags.ts'
import type { Mirror } from './mirror.ts'
import { checkOptionFields } from './option-fields.ts'
import type { OptionsSchema } from './options-schema.ts'
import { messageOfThrownValue } from './value-formats.ts'
import type { View } from './view.ts'

export { type LoadFlagsOptions, type LoadFlagsResult, loadFlags } from './flag-file.ts'
export { type FlagDefinition, flagCodec } from './flags.ts'

/** The options of a `CatenaryProvider`. */
export interface CatenaryProviderOptions {
  /**
   * Accepts flags that were current at most this long ago, so that evaluations go on in an outage. By
   * default, no evaluation is ever stale.
   */
  readonly ageMsMax?: number
  /** The mirror's limit, as in `view.mirror`. Beyond it, each evaluation reads its flag at the chain. */
  readonly bytesMax?: number
  /** Its `error` gets one line for each invalid flag, with the reason. Default: a warning of the process. */
  readonly logger?: { error(message: string): void }
  /** How long an evaluation waits before it returns its default value. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number
}

/** The provider's state, in OpenFeature's terms. After `remainingMs`, a stale copy is too old to be used. */
type ProviderState =
  | { readonly type: 'ready' }
  | { readonly type: 'stale'; readonly message: string; readonly remainingMs: number }
  | { readonly type: 'error' | 'fatal'; readonly message: string }

const OPTION_FIELDS: OptionsSchema<CatenaryProviderOptions> = {
  ageMsMax: ['number'],
  bytesMax: ['number'],
  logger: ['object'],
  timeoutMs: ['number'],
}
/** The SDK gives a provider its logger only in an evaluation, and a flag may arrive long before one. */
const DEFAULT_LOGGER = { error: (message: string) => process.emitWarning(message, 'CatenaryWarning') }
/** A check compiles the flag's rule. Thousands of them at once would stall the application for seconds. */
const CHECKS_PER_ITERATION_MAX = 20
const RETRY_PAUSE_MS_MIN = 250
const RETRY_PAUSE_MS_MAX = 10_000
/** The longest delay that `setTimeout` accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** OpenFeature's codes for the errors of a read. All others are `GENERAL`. */
const ERROR_CODES: Partial<Record<StoreError['code'], ErrorCode>> = {
  UNDECODABLE: ErrorCode.PARSE_ERROR,
  WRONG_TYPE: ErrorCode.PARSE_ERROR,
  CLOSED: ErrorCode.PROVIDER_FATAL,
  OTHER_CLUSTER: ErrorCode.PROVIDER_FATAL,
}

/**
 * A provider for OpenFeature's server SDK. Each key of the view holds one flag, as JSON in flagd's format.
 * An evaluation sees every change that was acknowledged before it began, unless `ageMsMax` is given.
 * It checks each flag when it arrives, and logs an invalid one with the reason.
 * docs/using/FLAGS-AND-PERMISSIONS.md lists the events and error codes.
 *
 * It needs the packages `@openfeature/server-sdk` and `@openfeature/flagd-core`. The SDK calls its methods.
 *
 * @example
 * await OpenFeature.setProviderAndWait(new CatenaryProvider(client.view('flags/'), { timeoutMs: 1000 }))
 * const isOn = await OpenFeature.getClient().getBooleanValue('new-checkout', false, { plan: 'pro' })
 */
export class CatenaryProvider<Flag = unknown> implements Provider {
  readonly metadata: { readonly name: string } = { name: 'catenary' }
  readonly runsOn = 'server'
  readonly events: OpenFeatureEventEmitter = new OpenFeatureEventEmitter()
  readonly #view: View<Flag>
  readonly #mirrorOptions: { readonly bytesMax?: number }
  readonly #readOptions: Omit<CatenaryProviderOptions, 'bytesMax' | 'logger'>
  readonly #logger: NonNullable<CatenaryProviderOptions['logger']>
  /** The reason that was last logged for each invalid flag, so that evaluations do not repeat it. */
  readonly #loggedReasons = new Map<string, string>()
  /** Each flag has its own evaluator, because flagd-core refuses a whole set of flags if one is invalid. */
  readonly #evaluators = new WeakMap<object, FlagdCore>()
  readonly #uncheckedKeys = new Set<string>()
  #nextCheck: NodeJS.Immediate | undefined
  #mirror: Mirror<Flag> | null = null
  #closing = new AbortController()
  /** The state that the SDK knows. */
  #reported: ProviderState['type'] = 'ready'
  /** Waits for the next attempt to open the mirror, or for the moment at which its copy is too old. */
  #timer: NodeJS.Timeout | undefined

  constructor(view: View<Flag>, options: CatenaryProviderOptions = {}) {
    if (typeof view?.mirror !== 'function')
      throw badArgumentError("CatenaryProvider: give a view, such as client.view('flags/')")
    checkProviderOptions(options)
    const { bytesMax, logger = DEFAULT_LOGGER, ...readOptions } = options
    this.#logger = logger
    this.#view = view
    this.#mirrorOptions = bytesMax === undefined ? {} : { bytesMax }
    this.#readOptions = readOptions
  }

  /**
   * Opens the mirror. If that fails, as in an outage, it emits `Error` and rejects. Unless the error is
   * fatal, the provider then keeps trying, and emits `Ready` when it has succeeded.
   */
  async initialize(): Promise<void> {
    this.#stop()
    this.#closing = new AbortController()
    const { signal } = this.#closing
    const state = await this.#open(signal, RETRY_PAUSE_MS_MIN)
    // The SDK emits the first event itself, according to the outcome of this call. But its `MultiProvider`
    // takes a member for ready until the member emits `Error`, and would not pass on our later `Ready`.
    this.#reported = 'ready'
    if (!signal.aborted)
      this.#report(state.type === 'stale' ? { type: 'error', message: state.message } : state)
    if (state.type === 'fatal') throw new ProviderFatalError(state.message)
    if (state.type !== 'ready') throw new GeneralError(state.message)
  }

  /** Closes the mirror. The client stays open. */
  async onClose(): Promise<void> {
    this.#stop()
  }

  /** Evaluates a flag whose variants are booleans. */
  resolveBooleanEvaluation(
    key: string,
    defaultValue: boolean,
    context: EvaluationContext,
    logger: Logger,
  ): Promise<ResolutionDetails<boolean>> {
    return this.#resolve('boolean', key, defaultValue, context, logger)
  }

  /** Evaluates a flag whose variants are strings. */
  resolveStringEvaluation(
    key: string,
    defaultValue: string,
    context: EvaluationContext,
    logger: Logger,
  ): Promise<ResolutionDetails<string>> {
    return this.#resolve('string', key, defaultValue, context, logger)
  }

  /** Evaluates a flag whose variants are numbers. */
  resolveNumberEvaluation(
    key: string,
    defaultValue: number,
    context: EvaluationContext,
    logger: Logger,
  ): Promise<ResolutionDetails<number>> {
    return this.#resolve('number', key, defaultValue, context, logger)
  }

  /** Evaluates a flag whose variants are objects. Each caller gets its own copy of the variant. */
  async resolveObjectEvaluation<Value extends JsonValue>(
    key: string,
    defaultValue: Value,
    context: EvaluationContext,
    logger: Logger,
  ): Promise<ResolutionDetails<Value>> {
    const details = await this.#resolve('object', key, defaultValue, context, logger)
    return details.value === defaultValue ? details : { ...details, value: structuredClone(details.value) }
  }

  async #resolve<Value extends FlagValue>(
    type: FlagValueType,
    key: string,
    defaultValue: Value,
    context: EvaluationContext,
    logger: Logger,
  ): Promise<ResolutionDetails<Value>> {
    try {
      const flag = await this.#read(key)
      if (flag === null || flag === undefined)
        return failure(defaultValue, ErrorCode.FLAG_NOT_FOUND, `flag '${key}' not found`)
      const details = this.#evaluatorOf(key, flag).resolve(type, key, defaultValue, context, logger)
      if (this.#readOptions.ageMsMax === undefined || details.errorCode !== undefined) return details
      const isStale = this.#currentState()?.type === 'stale'
      return isStale ? { ...details, reason: StandardResolutionReasons.STALE } : details
    } catch (error) {
      if (isUndecodable(error)) this.#logOnce(key, error.message)
      return failure(defaultValue, errorCodeOf(error), messageOfThrownValue(error))
    }
  }

  #read(key: string): Promise<unknown> {
    if (this.#mirror !== null) return this.#mirror.get(key, this.#readOptions)
    const { timeoutMs } = this.#readOptions
    return this.#view.get(key, { consistency: 'strong', ...(timeoutMs !== undefined && { timeoutMs }) })
  }

  #evaluatorOf(key: string, flag: NonNullable<unknown>): FlagdCore {
    const known = this.#evaluators.get(flag)
    if (known !== undefined) return known
    // Without a copy, a flag arrives only when an evaluation reads it.
    if (this.#mirror === null || !hasCopy(this.#mirror)) this.#logOnce(key, whyInvalidFlag(flag))
    const reason = whyUnloadableFlag(flag)
    if (reason !== null) throw new ParseError(`flag '${key}' is invalid: ${reason}`)
    const evaluator = createEvaluator(key, flag)
    this.#evaluators.set(flag, evaluator)
    return evaluator
  }

  /** Queues flags of the mirror's copy for a check. */
  #checkSoon(keys: Iterable<string>): void {
    for (const key of keys) this.#uncheckedKeys.add(key)
    this.#nextCheck ??= setImmediate(() => this.#checkSome())
  }

  /** Checks some of the queued flags, and logs those that are invalid. */
  #checkSome(): void {
    this.#nextCheck = undefined
    const mirror = this.#mirror
    if (mirror === null || !hasCopy(mirror)) return // the next copy queues all its flags
    let count = 0
    for (const key of this.#uncheckedKeys) {
      if (count++ === CHECKS_PER_ITERATION_MAX) return this.#checkSoon([])
      this.#uncheckedKeys.delete(key)
      let reason: string | null
      try {
        const flag = mirror.peek(key)
        reason = flag === null ? null : whyInvalidFlag(flag)
      } catch (error) {
        reason = messageOfThrownValue(error)
      }
      this.#logOnce(key, reason)
    }
  }

  /** Logs why a flag is invalid, unless that is known. A reason of null says that it is valid or absent. */
  #logOnce(key: string, reason: string | null): void {
    if (reason === null) this.#loggedReasons.delete(key)
    else if (reason !== this.#loggedReasons.get(key)) {
      this.#loggedReasons.set(key, reason)
      this.#logger.error(`flag ${JSON.stringify(this.#view.prefix + key)} is invalid: ${reason}`)
    }
  }

  /**
   * Tries to open the mirror. If that fails, it schedules a retry in about `pauseMs`. An open mirror recovers
   * by itself.
   */
  async #open(signal: AbortSignal, pauseMs: number): Promise<ProviderState> {
    try {
      const mirror = await this.#view.mirror({ ...this.#mirrorOptions, signal })
      if (signal.aborted) mirror.close()
      else this.#follow(mirror)
      return stateOfMirror(mirror.status, this.#readOptions.ageMsMax)
    } catch (error) {
      const state = stateWithoutCopy(error)
      if (state.type !== 'fatal' && !signal.aborted)
        this.#setTimer(withJitter(pauseMs, Math.random()), () => void this.#reopen(signal, pauseMs))
      return state
    }
  }

  async #reopen(signal: AbortSignal, lastPauseMs: number): Promise<void> {
    const state = await this.#open(signal, Math.min(2 * lastPauseMs, RETRY_PAUSE_MS_MAX))
    if (signal.aborted) return
    this.#report(state)
    if (this.#mirror !== null) this.#reportChanges(knownKeys(this.#mirror))
  }

  /** Uses an open mirror from now on, and forwards its events to the SDK. */
  #follow(mirror: Mirror<Flag>): void {
    this.#mirror = mirror
    let keys = new Set(knownKeys(mirror))
    mirror.on('change', ({ key, deleted }) => {
      if (deleted) keys.delete(key)
      else keys.add(key)
      this.#reportChanges([key])
      this.#checkSoon([key])
    })
    // Any flag may have been changed or deleted while the mirror had no copy.
    mirror.on('reset', () => {
      const before = keys
      keys = new Set(knownKeys(mirror))
      const changed = new Set([...before, ...keys])
      this.#reportChanges(changed)
      this.#checkSoon(changed)
    })
    mirror.on('status', () => this.#report(this.#currentState()))
    mirror.on('close', () => this.#report(this.#currentState()))
    this.#checkSoon(keys)
  }

  #currentState(): ProviderState | null {
    return this.#mirror && stateOfMirror(this.#mirror.status, this.#readOptions.ageMsMax)
  }

  /** Tells the SDK about a new state. A stale state is checked again when its copy becomes too old. */
  #report(state: ProviderState | null): void {
    if (state?.type === 'stale') this.#setTimer(state.remainingMs, () => this.#report(this.#currentState()))
    if (state === null || state.type === this.#reported) return
    this.#reported = state.type
    if (state.type === 'ready') this.events.emit(ProviderEvents.Ready)
    else if (state.type === 'stale') this.events.emit(ProviderEvents.Stale, { message: state.message })
    else {
      const errorCode = state.type === 'fatal' ? ErrorCode.PROVIDER_FATAL : ErrorCode.GENERAL
      this.events.emit(ProviderEvents.Error, { message: state.message, errorCode })
    }
  }

  #reportChanges(keys: Iterable<string>): void {
    const flagsChanged = [...keys]
    if (flagsChanged.length > 0) this.events.emit(ProviderEvents.ConfigurationChanged, { flagsChanged })
  }

  #setTimer(delayMs: number, callback: () => void): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(callback, Math.min(delayMs, TIMER_MS_MAX)).unref()
  }

  #stop(): void {
    this.#closing.abort()
    clearTimeout(this.#timer)
    this.#mirror?.removeAllListeners().close()
    this.#mirror = null
  }
}

function checkProviderOptions(options: CatenaryProviderOptions): void {
  checkOptionFields('CatenaryProvider', options, OPTION_FIELDS)
  const { ageMsMax, bytesMax, logger, timeoutMs } = options
  if (logger !== undefined && typeof logger.error !== 'function')
    throw badArgumentError('CatenaryProvider: the logger must have a method `error`, as `console` has')
  if (ageMsMax !== undefined && !(ageMsMax >= 0))
    throw badArgumentError(`CatenaryProvider: ageMsMax ${ageMsMax}: use 0 or more`)
  if (bytesMax !== undefined && !(bytesMax > 0))
    throw badArgumentError(`CatenaryProvider: bytesMax ${bytesMax}: use a positive number`)
  if (timeoutMs !== undefined) parseTimeoutOption(timeoutMs)
}

function stateOfMirror(status: Mirror<unknown>['status'], ageMsMax: number | undefined): ProviderState {
  const message = status.reason ?? status.state
  switch (status.state) {
    case 'current':
      return { type: 'ready' }
    case 'cut-off': {
      // The mirror shows no old copy to a client whose password is refused.
      if (status.error?.code === 'UNAUTHENTICATED') return { type: 'error', message }
      if (ageMsMax === undefined || status.currentAtWallMs === null) return { type: 'error', message }
      const remainingMs = status.currentAtWallMs + ageMsMax - Date.now()
      return remainingMs > 0 ? { type: 'stale', message, remainingMs } : { type: 'error', message }
    }
    case 'no-copy':
      return stateWithoutCopy(status.error ?? message)
    case 'closed':
      return { type: 'fatal', message }
  }
}

function stateWithoutCopy(error: unknown): ProviderState {
  // Flags that do not fit into the mirror are read at the chain, so evaluations are only slower.
  if (error instanceof StoreError && error.code === 'TOO_LARGE') return { type: 'ready' }
  const isFatal = errorCodeOf(error) === ErrorCode.PROVIDER_FATAL
  return { type: isFatal ? 'fatal' : 'error', message: messageOfThrownValue(error) }
}

const hasCopy = <Flag>({ status }: Mirror<Flag>): boolean =>
  status.state === 'current' || status.state === 'cut-off'

const knownKeys = <Flag>(mirror: Mirror<Flag>): readonly string[] => (hasCopy(mirror) ? mirror.keys() : [])

const isUndecodable = (error: unknown): error is StoreError =>
  error instanceof StoreError && ERROR_CODES[error.code] === ErrorCode.PARSE_ERROR

function errorCodeOf(error: unknown): ErrorCode {
  if (error instanceof ParseError) return ErrorCode.PARSE_ERROR
  return (error instanceof StoreError && ERROR_CODES[error.code]) || ErrorCode.GENERAL
}

function failure<Value>(value: Value, errorCode: ErrorCode, errorMessage: string): ResolutionDetails<Value> {
  return { value, reason: StandardResolutionReasons.ERROR, errorCode, errorMessage }
}
