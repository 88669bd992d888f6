import type { Page } from 'playwright-core'

export const SCREENS = [
  { width: 1920, height: 1080, textPx: 24, lecture: true },
  { width: 1280, height: 720, textPx: 16, lecture: true },
  { width: 390, height: 844, textPx: 10, lecture: false },
]

/** A browser script that returns the flaws of the current screen: of its layout, and too many controls. */
const FIND_FLAWS = `({ textPx, lecture }) => {
  const all = (selector) => [...document.querySelectorAll(selector)].filter((each) => box(each).width > 0)
  const box = (each) => each.getBoundingClientRect()
  const meet = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1
  const { scrollWidth, scrollHeight } = document.documentElement
  const flaws = []
  if (scrollWidth > innerWidth) flaws.push('the page is too wide: ' + scrollWidth)
  if (lecture && scrollHeight > innerHeight) flaws.push('the page is too high: ' + scrollHeight)
  for (const each of all(':is(.scene, .transcript, .lanes, .stop-bar, .verdict, .quiz), :is(.scene, .transcript, .lanes, .stop-bar, .quiz) *')) {
    const hasText = [...each.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim())
    const { a, b } = each.getScreenCTM?.() ?? { a: 1, b: 0 }
    const sizePx = parseFloat(getComputedStyle(each).fontSize) * Math.hypot(a, b)
    if (hasText && sizePx < textPx - 0.01) flaws.push('too small: ' + each.textContent)
  }
  for (const machine of all('.machine')) {
    const outer = box(machine.querySelector('.box'))
    for (const text of machine.querySelectorAll('text')) {
      const { left, right, top, bottom } = box(text)
      if (left < outer.left - 1 || right > outer.right + 1 || top < outer.top - 1 || bottom > outer.bottom + 1)
        flaws.push('outside its box: ' + text.textContent)
    }
  }
  if (all('.scene .drawing, .lane .drawing, .bars-bar').length === 0) flaws.push('nothing is drawn')
  const parts = all('.box, .label, .logs text, .stop-bar, .transcript, .verdict, .top-bar')
  for (const [i, each] of parts.entries())
    if (parts.slice(i + 1).some((other) => meet(box(each), box(other)))) flaws.push('covered: ' + each.parentNode.textContent)
  const controls = all('a, button, select, input, summary, [tabindex="0"]').filter((each) => each.checkVisibility())
  // A live ensemble has five servers to press, and its buttons.
  if (controls.length > (all('.live-raft').length > 0 ? 17 : 12)) flaws.push(controls.length + ' controls')
  return flaws
}`

/** A browser script that opens one slide of the guide, and goes through all its stops. */
const FIND_FLAWS_AT_EACH_STOP = `async (address, screen) => {
  const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))
  dispatchEvent(new HashChangeEvent('hashchange', { newURL: new URL('#' + address, location).href }))
  const flaws = []
  for (let stop = 1; ; stop++) {
    do await frame()
    while (window.catenary.player.loading || document.querySelector('[aria-busy=true]') !== null)
    flaws.push(...(${FIND_FLAWS})(screen).map((flaw) => address + '/' + stop + ': ' + flaw))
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
  await page.evaluate(`window.catenary.set({ lecture: ${screen.lecture}, details: false })`)
  const flaws: string[] = []
  for (const address of addresses)
    flaws.push(
      ...(await page.evaluate<string[]>(
        `(${FIND_FLAWS_AT_EACH_STOP})('${address}', ${JSON.stringify(screen)})`,
      )),
    )
  return flaws
}
