import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { usePageStore } from '../run/page.ts'
import type { CanvasSurface } from './latency-chart.ts'

/** Keeps a canvas sharp at any size. `sheet` is a new object after each change of size or colours. */
export function useCanvasSurface() {
  const canvas = useRef<HTMLCanvasElement>(null)
  const [sheet, setSheet] = useState<CanvasSurface | null>(null)
  const { shade } = usePageStore().state
  useLayoutEffect(() => {
    const element = canvas.current
    if (element === null) return
    const observer = new ResizeObserver(() => setSheet(sheetOf(element)))
    observer.observe(element)
    return () => observer.disconnect()
  }, [shade])
  return { canvas, sheet }
}

function sheetOf(canvas: HTMLCanvasElement): CanvasSurface | null {
  const { clientWidth: width, clientHeight: height } = canvas
  const pen = canvas.getContext('2d')
  if (pen === null || height === 0) return null
  const style = getComputedStyle(canvas)
  const colour = (name: string) => style.getPropertyValue(name)
  const em = Number.parseFloat(style.fontSize)
  canvas.width = width * devicePixelRatio
  canvas.height = height * devicePixelRatio
  pen.scale(devicePixelRatio, devicePixelRatio)
  pen.font = `${em}px ${style.fontFamily}`
  const colours = {
    read: colour('--good'),
    write: colour('--dirty'),
    other: colour('--soft'),
    line: colour('--line-strong'),
    bad: colour('--bad'),
  }
  return { pen, width, height, em, colours }
}
