import { useEffect, useState } from 'preact/hooks'

type Polled<Value> = Value | { readonly error: string }

/**
 * Reads something again and again while the page is visible. Returns null until the first answer.
 * @param pauseMs - the time from an answer to the next read.
 */
export function usePolled<Value>(read: () => Promise<Value>, pauseMs: number): Polled<Value> | null {
  const [result, setResult] = useState<Polled<Value> | null>(null)
  const isVisible = useIsVisible()
  useEffect(() => {
    if (!isVisible) return
    const poll = () => read().then(setResult, ({ message }: Error) => setResult({ error: message }))
    const timer = setTimeout(poll, result === null ? 0 : pauseMs)
    return () => clearTimeout(timer)
  }, [result, isVisible])
  return result
}

/** Whether the browser shows the page. A page in the background should cause no work in the cluster. */
export function useIsVisible(): boolean {
  const [isVisible, setIsVisible] = useState(!document.hidden)
  useEffect(() => {
    const onChange = () => setIsVisible(!document.hidden)
    document.addEventListener('visibilitychange', onChange)
    return () => document.removeEventListener('visibilitychange', onChange)
  }, [])
  return isVisible
}
