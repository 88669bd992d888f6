import type { RefObject } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'

/** A frame that comes late advances an animation by at most this much, so that nothing jumps. */
export const FRAME_MAX_MS = 100

export const prefersReducedMotion = (): boolean => matchMedia('(prefers-reduced-motion: reduce)').matches

/**
 * Tracks whether the element with the returned ref is visible. `isNearViewport` becomes true early enough
 * to prepare the content. `isInView` is true while a part of the element is in the middle half of the window.
 */
export function useVisibility() {
  const element = useRef<HTMLElement>(null)
  const isNearViewport = useIntersection(element, '500px 0px')
  const isInView = useIntersection(element, '-25% 0px')
  return { element, isNearViewport, isInView }
}

/** Returns whether an element intersects the viewport. `rootMargin` enlarges or shrinks the viewport. */
function useIntersection(element: RefObject<HTMLElement | null>, rootMargin: string): boolean {
  const [intersects, setIntersects] = useState(false)
  useEffect(() => {
    const observer = new IntersectionObserver(
      (entries) => setIntersects(entries.at(-1)?.isIntersecting ?? false),
      { rootMargin },
    )
    if (element.current !== null) observer.observe(element.current)
    return () => observer.disconnect()
  }, [rootMargin])
  return intersects
}

/** Calls `onFrame` with the real time that has passed, in each animation frame while `isOn` is true. */
export function useAnimationFrames(isOn: boolean, onFrame: (realMs: number) => void): void {
  // The effect ends only after the next paint, so one more frame can come when `isOn` is false already.
  const latest = useRef<typeof onFrame | null>(null)
  latest.current = isOn ? onFrame : null
  useEffect(() => {
    if (!isOn) return
    let lastMs = performance.now()
    let frame = requestAnimationFrame(function next(nowMs) {
      frame = requestAnimationFrame(next)
      latest.current?.(Math.max(0, Math.min(FRAME_MAX_MS, nowMs - lastMs)))
      lastMs = nowMs
    })
    return () => cancelAnimationFrame(frame)
  }, [isOn])
}

/** A simulation in the background lets the browser draw after it has run for this long. */
const SLICE_MS = 8
let sliceEndMs = 0

/** Lets the browser draw, but only if `SLICE_MS` has passed since the last time. So it is cheap to call. */
export async function yieldToBrowser(): Promise<void> {
  if (performance.now() < sliceEndMs) return
  await new Promise((resolve) => setTimeout(resolve))
  sliceEndMs = performance.now() + SLICE_MS
}
