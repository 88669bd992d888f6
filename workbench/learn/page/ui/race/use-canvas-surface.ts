import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { usePageStore } from '../run/page-store.ts'
import type { CanvasSurface } from './latency-chart.ts'

/** Keeps a canvas sharp at any size. `surface` is a new object after each change of size or colours. */
export function useCanvasSurface() {
  const canvas = useRef<HTMLCanvasElement>(null)
  const [surface, setSurface] = useState<CanvasSurface | null>(null)
  const { effectiveTheme } = usePageStore().state
  useLayoutEffect(() => {
    const element = canvas.current
    if (element === null) return
    const observer = new ResizeObserver(() => setSurface(prepareSurface(element)))
    observer.observe(element)
    return () => observer.disconnect()
  }, [effectiveTheme])
  return { canvas, surface }
}

function prepareSurface(canvas: HTMLCanvasElement): CanvasSurface | null {
  const { clientWidth: width, clientHeight: height } = canvas
  const context = canvas.getContext('2d')
  if (context === null || height === 0) return null
  const style = getComputedStyle(canvas)
  const colour = (name: string) => style.getPropertyValue(name)
  const em = Number.parseFloat(style.fontSize)
  canvas.width = width * devicePixelRatio
  canvas.height = height * devicePixelRatio
  context.scale(devicePixelRatio, devicePixelRatio)
  context.font = `${em}px ${style.fontFamily}`
  const colours = {
    read: colour('--good'),
    write: colour('--dirty'),
    other: colour('--soft'),
    line: colour('--line-strong'),
    bad: colour('--bad'),
  }
  return { context, width, height, em, colours }
}
