/** Keeps what the page shows of the keys up to date, at a cost that does not grow with the rate of writes. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { useIsVisible } from '../use-polled.ts'
import { followChanges, type KeyChange } from './api.ts'

/** The shortest pause between two reads of the same thing. */
const REREAD_MS = 300
/** The pause after a read has failed, or after the stream of changes has ended. */
const RETRY_MS = 1000

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

interface ReadState<Value> {
  /** Undefined until the first answer. */
  readonly value?: Value
  readonly error?: string
}

/**
 * Reads something, and reads it again after each call of the returned function. One read runs at a time.
 * A read that fails is retried.
 *
 * @param id - names what is read. When it changes, the old value is dropped.
 */
export function useFresh<Value>(id: string, read: () => Promise<Value>): [ReadState<Value>, () => void] {
  const [state, setState] = useState<ReadState<Value> & { readonly id: string }>({ id })
  const reread = useRef(() => {})
  useEffect(() => {
    let needsRead = false
    let isReading = false
    let isCancelled = false
    reread.current = async () => {
      needsRead = true
      if (isReading) return
      isReading = true
      while (needsRead && !isCancelled) {
        needsRead = false
        const result = await read().then(
          (value) => ({ value }),
          ({ message }: Error) => ({ error: message }),
        )
        if (isCancelled) return
        // An error keeps the old value, so that an edit in progress stays.
        setState((old) => ({ ...(old.id === id && 'value' in old && { value: old.value }), ...result, id }))
        needsRead ||= 'error' in result
        await sleep('error' in result ? RETRY_MS : REREAD_MS)
      }
      isReading = false
    }
    reread.current()
    return () => {
      isCancelled = true
    }
  }, [id])
  return [state.id === id ? state : {}, () => reread.current()]
}

/**
 * Follows the changes of a prefix while the page is visible, and reconnects when the stream ends.
 *
 * @param onChanges - gets null when changes may have been missed, so that everything must be read again.
 * @returns whether the stream of changes is connected.
 */
export function useChanges(
  prefix: string,
  onChanges: (changes: readonly KeyChange[] | null) => void,
): boolean {
  const [isLive, setIsLive] = useState(false)
  const isVisible = useIsVisible()
  const latestOnChanges = useRef(onChanges)
  latestOnChanges.current = onChanges
  useEffect(() => {
    const controller = new AbortController()
    const follow = async () => {
      let isFirst = true
      for await (const changes of followChanges(prefix, controller.signal)) {
        if (isFirst) latestOnChanges.current(null)
        isFirst = false
        setIsLive(true)
        if (changes.length > 0) latestOnChanges.current(changes)
      }
    }
    const keepFollowing = async () => {
      while (!controller.signal.aborted) {
        await follow().catch(() => {}) // the list of keys is read again below, and shows the error
        if (controller.signal.aborted) return
        setIsLive(false)
        latestOnChanges.current(null)
        await sleep(RETRY_MS)
      }
    }
    if (isVisible) void keepFollowing()
    return () => controller.abort()
  }, [prefix, isVisible])
  return isLive
}
