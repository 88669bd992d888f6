import { useEffect, useRef, useState } from 'preact/hooks'

/** A frame that comes late advances an animation by at most this much, so that nothing jumps. */
const FRAME_MAX_MS = 100

export const prefersReducedMotion = (): boolean => matchMedia('(prefers-reduced-motion: reduce)').matches

/** Returns a reference for an element, and whether that element is within `marginPx` of the window. */
export function useIsNearViewport(marginPx: number) {
  const element = useRef<HTMLElement>(null)
  const [isNearViewport, setIsNearViewport] = useState(false)
  useEffect(() => {
    const observer = new IntersectionObserver(
      (entries) => setIsNearViewport(entries.at(-1)?.isIntersecting ?? false),
      {
        rootMargin: `${marginPx}px 0px`,
      },
    )
    if (element.current !== null) observer.observe(element.current)
    return () => observer.disconnect()
  }, [marginPx])
  return { element, isNearViewport }
}

/** Calls `onFrame` with the real time that has passed, in each animation frame while `isOn` is true. */
export function useAnimationFrames(isOn: boolean, onFrame: (realMs: number) => void): void {
  const latest = useRef(onFrame)
  latest.current = onFrame
  useEffect(() => {
    if (!isOn) return
    let lastMs = performance.now()
    let frame = requestAnimationFrame(function next(nowMs) {
      frame = requestAnimationFrame(next)
      latest.current(Math.max(0, Math.min(FRAME_MAX_MS, nowMs - lastMs)))
      lastMs = nowMs
    })
    return () => cancelAnimationFrame(frame)
  }, [isOn])
}

/** A simulation in the background lets the browser draw after it has run for this long. */
const SLICE_MS = 8
let sliceEndMs = 0

export async function yieldToBrowser(): Promise<void> {
  if (performance.now() < sliceEndMs) return
  await new Promise((resolve) => setTimeout(resolve))
  sliceEndMs = performance.now() + SLICE_MS
}
