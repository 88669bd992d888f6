import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { usePageStore } from '../run/page-store.ts'
import type { CanvasSurface } from './latency-chart.ts'

/**
 * Prepares a canvas for drawing at the screen's resolution. Put `canvasRef` on the canvas element. `surface`
 * is null while the canvas has no height. After each change of the size or the theme, the canvas is empty and
 * `surface` is a new object, so the caller must draw everything again.
 */
export function useCanvasSurface() {
  const canvasRef = useRef<HTMLCanvasElement>(null)
  const [surface, setSurface] = useState<CanvasSurface | null>(null)
  const { effectiveTheme } = usePageStore().state
  useLayoutEffect(() => {
    const canvas = canvasRef.current
    if (canvas === null) return
    // A new observer always reports once. So a change of the theme also reads the colours again.
    const observer = new ResizeObserver(() => setSurface(prepareSurface(canvas)))
    observer.observe(canvas)
    return () => observer.disconnect()
  }, [effectiveTheme])
  return { canvasRef, surface }
}

/** Gives the canvas one pixel for each device pixel, which clears it, and reads its font and colours. */
function prepareSurface(canvas: HTMLCanvasElement): CanvasSurface | null {
  const { clientWidth: width, clientHeight: height } = canvas
  const context = canvas.getContext('2d')
  if (context === null || height === 0) return null
  const style = getComputedStyle(canvas)
  const cssVariable = (name: string) => style.getPropertyValue(name)
  const em = Number.parseFloat(style.fontSize)
  canvas.width = width * devicePixelRatio
  canvas.height = height * devicePixelRatio
  context.scale(devicePixelRatio, devicePixelRatio)
  context.font = `${em}px ${style.fontFamily}`
  const colours = {
    read: cssVariable('--good'),
    write: cssVariable('--dirty'),
    other: cssVariable('--soft'),
    line: cssVariable('--line-strong'),
    bad: cssVariable('--bad'),
  }
  return { context, width, height, em, colours }
}
