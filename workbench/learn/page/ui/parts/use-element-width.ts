import type { RefObject } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'

/**
 * Tracks the width of an element. It measures only on a resize, because measuring in every frame would force
 * a layout each time.
 */
export function useElementWidth<Kind extends HTMLElement>(): {
  readonly root: RefObject<Kind | null>
  readonly width: number
} {
  const [width, setWidth] = useState(0)
  const root = useRef<Kind>(null)
  useLayoutEffect(() => {
    const element = root.current
    if (element === null) return
    const measure = () => setWidth(Math.round(element.clientWidth))
    measure()
    const observer = new ResizeObserver(measure)
    observer.observe(element)
    return () => observer.disconnect()
  }, [])
  return { root, width }
}
