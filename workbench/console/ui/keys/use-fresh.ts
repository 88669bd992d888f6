/** Keeps what the page shows of the keys up to date, at a cost that does not grow with the rate of writes. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { watchForSilence } from '../silence.ts'
import { followChanges, type KeyChange } from './api.ts'

/** The shortest pause between two reads of the same thing. */
const REREAD_MS = 300
/** The pause after a read has failed, or after the stream of changes has ended. */
const RETRY_MS = 1000

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

export interface ReadState<Value> {
  /** Undefined until the first answer. */
  readonly value?: Value
  readonly error?: string
}

/**
 * Reads something, and reads it again after each call of the returned function. One read runs at a time.
 * A read that fails is retried.
 *
 * @param id - names what is read. When it changes, the old value is dropped, and its read is aborted.
 */
export function useFresh<Value>(
  id: string,
  read: (signal: AbortSignal) => Promise<Value>,
): [ReadState<Value>, () => void] {
  const [state, setState] = useState<ReadState<Value> & { readonly id: string }>({ id })
  const reread = useRef(() => {})
  useEffect(() => {
    let needsRead = false
    let isReading = false
    const controller = new AbortController()
    const { signal } = controller
    reread.current = async () => {
      needsRead = true
      if (isReading) return
      isReading = true
      while (needsRead && !signal.aborted) {
        needsRead = false
        const result = await read(signal).then(
          (value) => ({ value }),
          ({ message }: Error) => ({ error: message }),
        )
        if (signal.aborted) return
        // An error keeps the old value, so that an edit in progress stays.
        setState((old) => ({ ...(old.id === id && 'value' in old && { value: old.value }), ...result, id }))
        needsRead ||= 'error' in result
        await sleep('error' in result ? RETRY_MS : REREAD_MS)
      }
      isReading = false
    }
    reread.current()
    return () => controller.abort()
  }, [id])
  return [state.id === id ? state : {}, () => reread.current()]
}

/** `lost` means that the cluster, or the page's web server, has stopped confirming the stream. */
export type StreamState = 'connecting' | 'live' | 'lost'

/**
 * Follows the changes of a prefix, and reconnects when the stream ends. The web server ends a stream that the
 * cluster does not confirm.
 *
 * @param prefix - null closes the stream.
 * @param onChanges - gets null when changes may have been missed, so that everything must be read again.
 */
export function useChanges(
  prefix: string | null,
  onChanges: (changes: readonly KeyChange[] | null) => void,
): StreamState {
  const [state, setState] = useState<StreamState>('connecting')
  const latestOnChanges = useRef(onChanges)
  latestOnChanges.current = onChanges
  useEffect(() => {
    if (prefix === null) return
    const controller = new AbortController()
    const follow = async () => {
      const attempt = new AbortController()
      const silence = watchForSilence(() => attempt.abort())
      let isFirst = true
      try {
        for await (const changes of followChanges(
          prefix,
          AbortSignal.any([controller.signal, attempt.signal]),
        )) {
          silence.heard()
          if (isFirst) latestOnChanges.current(null)
          isFirst = false
          setState('live')
          if (changes.length > 0) latestOnChanges.current(changes)
        }
      } finally {
        silence.stop()
      }
    }
    const keepFollowing = async () => {
      while (!controller.signal.aborted) {
        await follow().catch(() => {}) // the list of keys is read again below, and shows the error
        if (controller.signal.aborted) return
        setState('lost')
        latestOnChanges.current(null)
        await sleep(RETRY_MS)
      }
    }
    void keepFollowing()
    return () => {
      controller.abort()
      setState('connecting')
    }
  }, [prefix])
  return state
}
