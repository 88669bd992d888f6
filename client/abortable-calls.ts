/** Ends the operations of the store's client when their callers' signals abort. */
import type { VersionedValue } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Key, RequestId } from '../protocol/ids.ts'
import { ShortLivedMap } from '../protocol/short-lived-map.ts'
import { onAbort } from './abort.ts'
import { describeOperationForError } from './core/describe-operation.ts'
import type { OperationResult, SubmittedOperation } from './core/events.ts'
import type { FastReadOptions } from './core/fast-path.ts'
import type { ClientEngine, FastReadCallbacks, OperationResultCallbacks } from './engine.ts'

/** The unfinished operations of one signal. */
interface Group {
  readonly ids: Set<RequestId>
  /** Forgets the group, and stops listening to its signal. */
  readonly end: () => void
}

/** Returns the error of a call that was aborted while none of its writes was outstanding. */
export const abortedStoreCallError = (call: string, signal: AbortSignal): StoreError =>
  new StoreError('ABORTED', `${call}: the call was aborted`, { cause: signal.reason })

/** @throws {StoreError} `ABORTED` if the signal has aborted. */
export function throwIfAborted(call: string, signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw abortedStoreCallError(call, signal)
}

/** Starts operations at the engine, and groups them by signal, so that one abort ends all of its operations. */
export class AbortableCalls {
  readonly #engine: ClientEngine
  readonly #groups = new ShortLivedMap<AbortSignal, Group>()

  constructor(engine: ClientEngine) {
    this.#engine = engine
  }

  /** Submits an operation, unless its signal has aborted already. */
  submit(
    operation: SubmittedOperation,
    callbacks: OperationResultCallbacks,
    signal: AbortSignal | undefined,
  ): void {
    if (signal === undefined) return this.#engine.submit(operation, callbacks)
    if (signal.aborted)
      return callbacks.failed(abortedStoreCallError(describeOperationForError(operation), signal))
    const call = new AbortableCall(operation.id, callbacks)
    call.join(this.#groupOf(signal))
    const isAbortable = true
    this.#engine.submit(operation, call, isAbortable)
  }

  /**
   * Sends a read on the fast path. The signal must not have aborted yet.
   *
   * @returns false if the caller must submit the read.
   */
  beginFastRead(
    key: Key,
    callbacks: FastReadCallbacks,
    options: FastReadOptions,
    signal: AbortSignal | undefined,
  ): boolean {
    if (signal === undefined) return this.#engine.beginFastRead(key, callbacks, options)
    const call = new AbortableCall(this.#engine.newId(), callbacks)
    const hasBegun = this.#engine.beginFastRead(key, call, options, call.id)
    if (hasBegun) call.join(this.#groupOf(signal))
    return hasBegun
  }

  #groupOf(signal: AbortSignal): Group {
    return this.#groups.get(signal) ?? this.#newGroup(signal)
  }

  #newGroup(signal: AbortSignal): Group {
    const ids = new Set<RequestId>()
    const stopListening = onAbort(signal, () => this.#engine.abort([...ids], signal.reason))
    const end = () => {
      this.#groups.delete(signal)
      stopListening()
    }
    const group = { ids, end }
    this.#groups.set(signal, group)
    return group
  }
}

/** Takes a finished operation out of its signal's group, and then passes the outcome to the callbacks. */
class AbortableCall<Callbacks extends OperationResultCallbacks> {
  readonly id: RequestId
  readonly #callbacks: Callbacks
  #group: Group | null = null

  constructor(id: RequestId, callbacks: Callbacks) {
    this.id = id
    this.#callbacks = callbacks
  }

  join(group: Group): void {
    this.#group = group
    group.ids.add(this.id)
  }

  found(this: AbortableCall<FastReadCallbacks>, value: VersionedValue | null): void {
    this.#leave()
    this.#callbacks.found(value)
  }

  done(result: OperationResult): void {
    this.#leave()
    this.#callbacks.done(result)
  }

  failed(error: StoreError): void {
    this.#leave()
    this.#callbacks.failed(error)
  }

  #leave(): void {
    this.#group?.ids.delete(this.id)
    if (this.#group?.ids.size === 0) this.#group.end()
  }
}
