/** Remembers where the reader is in the essay, so that Back and a reload return there. */
import { useLayoutEffect } from 'preact/hooks'
import { ESSAY_URL_FRAGMENT } from '../run/address.ts'
import type { Route } from '../run/page-store.ts'
import { type HistoryState, historyState } from '../run/url-sync.ts'

const sections = (): Element[] => [...document.querySelectorAll('.essay > header, .essay > main > section')]

/** @param route - is a new object whenever an address is opened. */
export function useReadingPlace(route: Route): void {
  useLayoutEffect(() => {
    const start = location.hash.startsWith(`#${ESSAY_URL_FRAGMENT}`) ? 1 : 0
    const { section, top } = historyState().place ?? { section: start, top: 0 }
    let restoredY: number | null = null
    const restore = () => {
      // The figures grow when their runs are recorded. Keep the place until the reader scrolls.
      if (restoredY !== null && Math.abs(scrollY - restoredY) > 1) return growth.disconnect()
      scrollBy({ top: (sections()[section]?.getBoundingClientRect().top ?? top) - top, behavior: 'instant' })
      restoredY = scrollY
    }
    const growth = new ResizeObserver(restore)
    growth.observe(document.body)
    restore()
    const listening = new AbortController()
    const options = { signal: listening.signal, capture: true }
    addEventListener('pointerdown', () => growth.disconnect(), options)
    addEventListener('click', onClick, options)
    addEventListener('scrollend', savePlace, options)
    return () => {
      growth.disconnect()
      listening.abort()
    }
  }, [route])
  // The view that replaces the essay must not inherit its scroll position.
  useLayoutEffect(() => () => scrollTo(0, 0), [])
}

function onClick({ target }: Event): void {
  const link = target instanceof Element ? target.closest('a') : null
  // A link to the present address opens nothing, and the browser finds no element for one with a run.
  if (link?.href === location.href) document.getElementById(ESSAY_URL_FRAGMENT)?.scrollIntoView()
  else if (link !== null) savePlace()
}

/** Saves the section in the middle of the window. Unlike a number of pixels, it outlasts a change above it. */
function savePlace(): void {
  const tops = sections().map((each) => each.getBoundingClientRect().top)
  const section = tops.findLastIndex((top) => top < innerHeight / 2)
  const state: HistoryState = { ...historyState(), place: { section, top: tops[section] ?? 0 } }
  history.replaceState(state, '')
}
