/** Listens to callers' abort signals, for the store's client, the coordinator client and the recipes. */

type Callback = (signal: AbortSignal) => void

interface Listening {
  readonly callbacks: Set<Callback>
  readonly listener: () => void
}

const listening = new WeakMap<AbortSignal, Listening>()

/**
 * Calls `callback` when a signal aborts. The signal must not have aborted yet.
 *
 * All callbacks of a signal share one event listener. An application may give one signal to thousands of
 * calls, and Node.js warns of a leak at the eleventh listener.
 *
 * @returns a function that removes the callback. The listener is removed with the last callback.
 */
export function onAbort(signal: AbortSignal | undefined, callback: Callback): () => void {
  if (signal === undefined) return () => {}
  const { callbacks, listener } = listening.get(signal) ?? listen(signal)
  callbacks.add(callback)
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return
    listening.delete(signal)
    signal.removeEventListener('abort', listener)
  }
}

function listen(signal: AbortSignal): Listening {
  const callbacks = new Set<Callback>()
  const listener = () => {
    for (const callback of callbacks) callback(signal)
  }
  listening.set(signal, { callbacks, listener })
  signal.addEventListener('abort', listener)
  return { callbacks, listener }
}

/**
 * Waits for `work`, but rejects as soon as the signal has aborted. The work itself is not stopped.
 *
 * @param errorOf - makes the error to reject with. Default: the signal's reason.
 */
export function awaitUnlessAborted<Result>(
  work: Promise<Result>,
  signal: AbortSignal | undefined,
  errorOf = (aborted: AbortSignal): unknown => aborted.reason,
): Promise<Result> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const abort = () => reject(errorOf(signal))
    if (signal.aborted) abort()
    const stop = onAbort(signal.aborted ? undefined : signal, () => {
      stop()
      abort()
    })
    work.finally(stop).then(resolve, reject)
  })
}
