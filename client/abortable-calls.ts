/**
 * Lets a caller abort its calls of the store's client with an `AbortSignal`. A *call* of a public method runs
 * as *operations* at the engine, and an abort ends those operations.
 */
import type { VersionedValue } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Key, RequestId } from '../protocol/ids.ts'
import { ShortLivedMap } from '../protocol/short-lived-map.ts'
import { onAbort } from './abort.ts'
import { describeOperationForError } from './core/describe-operation.ts'
import type { OperationResult, SubmittedOperation } from './core/events.ts'
import type { FastReadOptions } from './core/fast-path.ts'
import type { ClientEngine, FastReadCallbacks, OperationResultCallbacks } from './engine.ts'

/** The unfinished operations that were started with the same signal. */
interface SignalGroup {
  readonly ids: Set<RequestId>
  /** Forgets the group, and stops listening to its signal. */
  readonly end: () => void
}

/** Returns the error for an aborted call. Use it only if the call has no unanswered write. */
export const abortedStoreCallError = (callName: string, signal: AbortSignal): StoreError =>
  new StoreError('ABORTED', `${callName}: the call was aborted`, { cause: signal.reason })

/** @throws {StoreError} `ABORTED` if the signal has aborted. */
export function throwIfAborted(callName: string, signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw abortedStoreCallError(callName, signal)
}

/** Starts operations at the engine, and groups them by signal, so that an abort ends the whole group. */
export class AbortableCalls {
  readonly #engine: ClientEngine
  readonly #groups = new ShortLivedMap<AbortSignal, SignalGroup>()

  constructor(engine: ClientEngine) {
    this.#engine = engine
  }

  /** Submits an operation. If its signal has already aborted, it fails with `ABORTED` instead. */
  submit(
    operation: SubmittedOperation,
    callbacks: OperationResultCallbacks,
    signal: AbortSignal | undefined,
  ): void {
    if (signal === undefined) return this.#engine.submit(operation, callbacks)
    if (signal.aborted)
      return callbacks.failed(abortedStoreCallError(describeOperationForError(operation), signal))
    const abortable = new AbortableOperation(operation.id, callbacks)
    // Join first, because the engine may end the operation before its `submit` returns.
    abortable.join(this.#groupOf(signal))
    const isAbortable = true
    this.#engine.submit(operation, abortable, isAbortable)
  }

  /**
   * Sends a read on the fast path. The signal must not have aborted yet.
   *
   * @returns false if the fast path cannot take the read. The caller must then use `submit`.
   */
  beginFastRead(
    key: Key,
    callbacks: FastReadCallbacks,
    options: FastReadOptions,
    signal: AbortSignal | undefined,
  ): boolean {
    if (signal === undefined) return this.#engine.beginFastRead(key, callbacks, options)
    const abortable = new AbortableOperation(this.#engine.newId(), callbacks)
    const hasBegun = this.#engine.beginFastRead(key, abortable, options, abortable.id)
    if (hasBegun) abortable.join(this.#groupOf(signal))
    return hasBegun
  }

  #groupOf(signal: AbortSignal): SignalGroup {
    return this.#groups.get(signal) ?? this.#newGroup(signal)
  }

  #newGroup(signal: AbortSignal): SignalGroup {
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

/** Wraps an operation's callbacks, so that the operation leaves its signal's group when it has finished. */
class AbortableOperation<Callbacks extends OperationResultCallbacks> {
  readonly id: RequestId
  readonly #callbacks: Callbacks
  #group: SignalGroup | null = null

  constructor(id: RequestId, callbacks: Callbacks) {
    this.id = id
    this.#callbacks = callbacks
  }

  join(group: SignalGroup): void {
    this.#group = group
    group.ids.add(this.id)
  }

  found(this: AbortableOperation<FastReadCallbacks>, value: VersionedValue | null): void {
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
