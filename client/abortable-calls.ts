/** Ends the operations of the store's client when their callers' signals abort. */
import { StoreError } from '../protocol/errors.ts'
import type { RequestId } from '../protocol/ids.ts'
import { onAbort } from './abort.ts'
import { describeOperationForError } from './core/describe-operation.ts'
import type { OperationResult, SubmittedOperation } from './core/events.ts'
import type { ClientEngine, OperationResultCallbacks } from './engine.ts'

/** The unfinished operations of one signal. */
interface Group {
  readonly ids: Set<RequestId>
  readonly stopListening: () => void
}

/** Returns the error of a call that was aborted while none of its writes was outstanding. */
export const abortedStoreCallError = (call: string, signal: AbortSignal): StoreError =>
  new StoreError('ABORTED', `${call}: the call was aborted`, { cause: signal.reason })

/** @throws {StoreError} `ABORTED` if the signal has aborted. */
export function throwIfAborted(call: string, signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw abortedStoreCallError(call, signal)
}

export class AbortableCalls {
  readonly #engine: ClientEngine
  readonly #groups = new Map<AbortSignal, Group>()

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
    const { ids, stopListening } = this.#groups.get(signal) ?? this.#newGroup(signal)
    ids.add(operation.id)
    const leaveGroup = () => {
      ids.delete(operation.id)
      if (ids.size > 0) return
      this.#groups.delete(signal)
      stopListening()
    }
    const done = (result: OperationResult) => {
      leaveGroup()
      callbacks.done(result)
    }
    const failed = (error: StoreError) => {
      leaveGroup()
      callbacks.failed(error)
    }
    this.#engine.submit(operation, { done, failed }, true)
  }

  #newGroup(signal: AbortSignal): Group {
    const ids = new Set<RequestId>()
    const group = { ids, stopListening: onAbort(signal, () => this.#engine.abort([...ids], signal.reason)) }
    this.#groups.set(signal, group)
    return group
  }
}
