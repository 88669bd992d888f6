import type { CoordinatorState, Stop, WatchCallback } from './api.ts'
import { isCoordinatorError } from './errors.ts'

/**
 * Reads a value now, after every change, and after any connection failure that may have hidden a change. Only
 * one read runs at a time, so an older value is never delivered after a newer one.
 */
export function readOnEveryChange<Value>(options: {
  /** Reads the value and sets a one-shot watch on it. */
  readonly read: (watch: WatchCallback) => Promise<Value>
  readonly deliver: (value: Value) => void
  /** Called with an error of `deliver`, or with an error of `read` that is not a `CoordinatorError`. */
  readonly onBug: (error: unknown) => void
  readonly onState: (listener: (state: CoordinatorState) => void) => Stop
}): Stop {
  let isStopped = false
  let isReading = false
  let isAnotherReadRequested = false
  /**
   * Whether the value must be read again, because the last read failed or its watch was lost when the session
   * expired.
   */
  let needsRead = false

  const requestRead = (): void => {
    if (isStopped) return
    if (isReading) isAnotherReadRequested = true
    else readAndDeliver().catch(options.onBug)
  }
  const readAndDeliver = async (): Promise<void> => {
    isReading = true
    isAnotherReadRequested = false
    needsRead = false
    let result: { readonly value: Value } | null = null
    try {
      result = { value: await options.read(requestRead) }
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
      if (error.code === 'CLOSED') stop()
      needsRead = true
    }
    isReading = false
    if (result !== null && !isStopped) options.deliver(result.value)
    if (isAnotherReadRequested) requestRead()
  }
  const stopListening = options.onState((state) => {
    if (state === 'expired') needsRead = true
    if (state === 'closed') stop()
    // A read that is under way may still fail with the old connection, so request another one after it.
    if (state === 'connected' && (needsRead || isReading)) requestRead()
  })
  const stop = () => {
    isStopped = true
    stopListening()
  }
  requestRead()
  return stop
}
