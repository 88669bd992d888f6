/** Listens to callers' abort signals, for the store's client, the coordinator client and the recipes. */

type Callback = (signal: AbortSignal) => void

/** The one event listener that a signal has from us, and the callbacks that it calls. */
interface SharedListener {
  readonly callbacks: Set<Callback>
  readonly listener: () => void
}

const sharedListeners = new WeakMap<AbortSignal, SharedListener>()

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
  const { callbacks, listener } = sharedListeners.get(signal) ?? addSharedListener(signal)
  callbacks.add(callback)
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return
    sharedListeners.delete(signal)
    signal.removeEventListener('abort', listener)
  }
}

function addSharedListener(signal: AbortSignal): SharedListener {
  const callbacks = new Set<Callback>()
  const listener = () => {
    for (const callback of callbacks) callback(signal)
  }
  sharedListeners.set(signal, { callbacks, listener })
  signal.addEventListener('abort', listener)
  return { callbacks, listener }
}

/**
 * Waits for `work`, but rejects as soon as the signal has aborted. The work itself is not stopped.
 *
 * @param createError - makes the error to reject with. Default: the signal's reason.
 */
export function awaitUnlessAborted<Result>(
  work: Promise<Result>,
  signal: AbortSignal | undefined,
  createError = (aborted: AbortSignal): unknown => aborted.reason,
): Promise<Result> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const rejectAsAborted = () => reject(createError(signal))
    if (signal.aborted) rejectAsAborted()
    // Go on even after an abort: `work` needs a handler, or its failure would be an unhandled rejection.
    const removeCallback = onAbort(signal.aborted ? undefined : signal, () => {
      removeCallback()
      rejectAsAborted()
    })
    work.finally(removeCallback).then(resolve, reject)
  })
}
