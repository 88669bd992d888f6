import type { Page } from 'playwright-core'

export const SCREENS = [
  { width: 1920, height: 1080, textPx: 24, lecture: true },
  { width: 1280, height: 720, textPx: 16, lecture: true },
  { width: 390, height: 844, textPx: 10, lecture: false },
]

/** A browser script that returns the layout problems of the current picture. */
const FLAWS = `({ textPx, lecture }) => {
  const all = (selector) => [...document.querySelectorAll(selector)].filter((each) => box(each).width > 0)
  const box = (each) => each.getBoundingClientRect()
  const meet = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1
  const { scrollWidth, scrollHeight } = document.documentElement
  const flaws = []
  if (scrollWidth > innerWidth) flaws.push('the page is too wide: ' + scrollWidth)
  if (lecture && scrollHeight > innerHeight) flaws.push('the page is too high: ' + scrollHeight)
  for (const each of all(':is(.figure, .scene, .lanes, .stop-bar, .verdict, .quiz) :not(.sr)')) {
    const hasText = [...each.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim())
    if (hasText && parseFloat(getComputedStyle(each).fontSize) < textPx) flaws.push('too small: ' + each.textContent)
  }
  for (const each of all('.card, .keys, .version b, .waits, .operation .what, .operation .answer'))
    if (each.scrollWidth > each.clientWidth + 1 || each.scrollHeight > each.clientHeight + 4) flaws.push('cut off: ' + each.textContent)
  if (all('.figure').length > 0 && all('.card.client').length * all('.verdict').length === 0) flaws.push('the clients or the verdict are hidden')
  const parts = all('.card, .stop-bar, .time-bar, .verdict, .stage-labels li')
  for (const [i, each] of parts.entries())
    if (parts.slice(i + 1).some((other) => meet(box(each), box(other)))) flaws.push('covered: ' + each.textContent)
  return flaws
}`

/** A browser script that opens one slide of the guide, and goes through all its steps (stops). */
const WALK = `async (address, screen) => {
  const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))
  dispatchEvent(new HashChangeEvent('hashchange', { newURL: new URL('#' + address, location).href }))
  const flaws = []
  for (let stop = 1; ; stop++) {
    do await frame()
    while (window.catenary.runner.loading || document.querySelector('[aria-busy=true]') !== null)
    flaws.push(...(${FLAWS})(screen).map((flaw) => address + '/' + stop + ': ' + flaw))
    const next = document.querySelector('.next')
    if (next === null || next.disabled || next.textContent.includes(':')) return flaws
    next.click()
  }
}`

export async function flawsAt(
  page: Page,
  addresses: readonly string[],
  screen: (typeof SCREENS)[number],
): Promise<string[]> {
  await page.setViewportSize(screen)
  await page.evaluate(`window.catenary.set({ lecture: ${screen.lecture}, guideOpen: ${!screen.lecture} })`)
  const flaws: string[] = []
  for (const address of addresses)
    flaws.push(...(await page.evaluate<string[]>(`(${WALK})('${address}', ${JSON.stringify(screen)})`)))
  return flaws
}
