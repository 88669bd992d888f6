import type { RefObject } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'

/**
 * Tracks the width of an element. It measures only on a resize, because measuring in every frame would force
 * a layout each time.
 */
export function useElementWidth<Kind extends HTMLElement>(): {
  readonly element: RefObject<Kind | null>
  readonly width: number
} {
  const [width, setWidth] = useState(0)
  const element = useRef<Kind>(null)
  useLayoutEffect(() => {
    const measured = element.current
    if (measured === null) return
    const measure = () => setWidth(Math.round(measured.clientWidth))
    measure()
    const observer = new ResizeObserver(measure)
    observer.observe(measured)
    return () => observer.disconnect()
  }, [])
  return { element, width }
}
