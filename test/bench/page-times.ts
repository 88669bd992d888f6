/**
 * Measures the teaching page in a browser without a GPU: its size, the time until it can be used, and the
 * time from an arrow key until the next step (stop) of the guide is drawn. Run it on an idle machine: `npm
 * run bench page`. Arguments select measurements: `essay`, `start`, `races`, `jumps`, `forwards`,
 * `backwards`.
 */
import { readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { gzipSync } from 'node:zlib'
import type { Browser, Page } from 'playwright-core'
import { CHAPTERS } from '../../learn/page/chapters/chapters.ts'
import { chapterSlides, formatGuideUrlFragment } from '../../learn/page/chapters/position.ts'
import { PROTOCOL_RACE_SCENARIOS } from '../../learn/page/race/races.ts'
import { openAt, PAGE, withBrowser } from './built-page.ts'

const DRAWN = 'new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))'

/**
 * We assume that a visitor reads a slide for at least this long before pressing the key that starts a
 * simulation.
 */
const READING_MS = 1000

const SHOWN = `(async () => {
  do await ${DRAWN}
  while (window.catenary.runner.loading || document.querySelector('[aria-busy=true]') !== null)
})()`

/**
 * Presses a key, and measures the time until the next step (stop) of the guide is fully drawn. This includes
 * any wait for a busy page.
 */
async function timeOf(page: Page, key: string): Promise<number> {
  await page.evaluate(`void (window.took = new Promise((resolve) => addEventListener('keydown',
    ({ timeStamp }) => ${SHOWN}.then(() => resolve(performance.now() - timeStamp)), { once: true })))`)
  await page.keyboard.press(key)
  return page.evaluate('window.took')
}

const open = (page: Page, address: string) =>
  page.evaluate(
    `dispatchEvent(new HashChangeEvent('hashchange', { newURL: 'file:///#${address}' })); ${SHOWN}`,
  )

async function lecture(browser: Browser): Promise<Page> {
  const page = await openAt(browser, '1')
  // With reduced motion the keys jump, so the times include no animation.
  await page.emulateMedia({ reducedMotion: 'reduce' })
  await page.keyboard.press('f')
  await page.evaluate(SHOWN)
  return page
}

/** The CPU time of the page's process so far. Other work on the machine changes it little. */
async function cpuMs(page: Page): Promise<number> {
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable')
  const { metrics } = await session.send('Performance.getMetrics')
  return 1000 * (metrics.find(({ name }) => name === 'ProcessTime')?.value ?? Number.NaN)
}

function report(what: string, timesMs: readonly number[]): void {
  const sorted = timesMs.map(Math.round).sort((a, b) => a - b)
  console.log(
    `${what}: median ${sorted[sorted.length >> 1]} ms, at most ${sorted.at(-1)} ms, of ${sorted.length}`,
  )
}

const NOTE_FIRST_SCREEN = `new MutationObserver(() => {
  if (document.querySelector('.opening svg')) window.drawnMs ??= performance.now()
  if (document.querySelector('.opening .letter')) window.movesMs ??= performance.now()
}).observe(document, { childList: true, subtree: true })`

const FRAMES_A_SECOND = `(async () => {
  const fromMs = performance.now()
  let frames = 0
  for (; performance.now() < fromMs + 6000; frames++) await new Promise(requestAnimationFrame)
  return Math.round(frames / 6)
})()`

/** Measures the time until the first screen is drawn, and the frames a second from a click in each figure. */
async function essay(browser: Browser): Promise<void> {
  const drawnMs: number[] = []
  const timesMs: number[] = []
  for (let i = 0; i < 5; i++) {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } })
    await page.addInitScript(NOTE_FIRST_SCREEN)
    await page.goto(PAGE.href)
    await page.waitForFunction('window.movesMs', null, { polling: 500 })
    drawnMs.push(await page.evaluate('window.drawnMs'))
    timesMs.push(await page.evaluate('window.movesMs'))
    await page.close()
  }
  report('until the first screen is drawn', drawnMs)
  report('until it moves', timesMs)
  const page = await openAt(browser, '', { width: 1440, height: 900 })
  const rates = [await page.evaluate(FRAMES_A_SECOND)]
  for (const figure of await page.locator('main figure:has(.trials)').all()) {
    await figure.locator('.trials button').first().click()
    rates.push(await page.evaluate(FRAMES_A_SECOND))
  }
  await page.close()
  console.log(`frames a second, on the first screen and in each figure: ${rates.join(', ')}`)
}

async function start(browser: Browser): Promise<void> {
  for (const address of ['board', '7', '7/old-clean/4', '10/handoff', '15/writes/2']) {
    const timesMs: number[] = []
    const workMs: number[] = []
    for (let i = 0; i < 5; i++) {
      const page = await openAt(browser, address)
      timesMs.push(await page.evaluate("performance.getEntriesByName('interactive')[0].startTime"))
      workMs.push(await cpuMs(page))
      await page.close()
    }
    report(`usable at #${address}`, timesMs)
    report('  CPU time, all threads', workMs)
  }
}

/**
 * Opens each race (a side-by-side simulation of several protocols) in a new page, and goes to its last step
 * without any pause.
 */
async function races(browser: Browser): Promise<void> {
  const timesMs: number[] = []
  for (const { id, stops } of PROTOCOL_RACE_SCENARIOS) {
    const page = await lecture(browser)
    await open(page, `15/${id}`)
    for (const _ of stops.slice(1)) timesMs.push(await timeOf(page, 'ArrowRight'))
    await page.getByText(stops.at(-1)?.text ?? '').waitFor()
    await page.close()
  }
  report('to a stop of a race that was just opened', timesMs)
}

async function jumps(browser: Browser): Promise<void> {
  const page = await lecture(browser)
  const timesMs: number[] = []
  for (const { number, scenarios } of CHAPTERS)
    for (const { id } of scenarios.filter(({ kind }) => kind === 'board')) {
      const startMs = performance.now()
      await open(page, `${number}/${id}`)
      timesMs.push(performance.now() - startMs)
    }
  await page.close()
  report('opening a run that was not recorded ahead', timesMs)
}

/** Goes through the whole guide of the teaching page by pressing one arrow key repeatedly. */
async function walk(browser: Browser, key: 'ArrowRight' | 'ArrowLeft'): Promise<void> {
  const positions = CHAPTERS.flatMap((chapter) =>
    chapterSlides(chapter).map((slide) => ({ chapter, slide, stop: 99 })),
  )
  if (key === 'ArrowLeft') positions.reverse()
  const page = await lecture(browser)
  const [withinMs, betweenMs]: [number[], number[]] = [[], []]
  for (const [i, position] of positions.entries()) {
    if (typeof position.slide === 'object' && position.slide.kind === 'board')
      await page.waitForTimeout(READING_MS)
    if (i === 0) await open(page, formatGuideUrlFragment(position))
    else betweenMs.push(await timeOf(page, key))
    const { id, stops } = await page.evaluate<{ id: string; stops: number }>(`({
      id: window.catenary.state.quiz ?? window.catenary.state.scenario.id,
      stops: Number(document.querySelector('.position')?.textContent.split(' of ')[1] ?? 1),
    })`)
    if (id !== (typeof position.slide === 'string' ? position.slide : position.slide.id))
      throw new Error(`the key has led to ${id} instead of ${formatGuideUrlFragment(position)}`)
    for (let stop = 1; stop < stops; stop++) withinMs.push(await timeOf(page, key))
  }
  await page.close()
  report(`${key} within a slide`, withinMs)
  report(`${key} to another slide`, betweenMs)
}

console.log(`load of the machine: ${loadavg()[0]?.toFixed(1)}`)
console.log(`compressed: ${Math.round(gzipSync(readFileSync(PAGE)).length / 1000)} KB`)
const isWanted = (part: string) => process.argv.length === 2 || process.argv.includes(part)
await withBrowser(async (browser) => {
  if (isWanted('essay')) await essay(browser)
  if (isWanted('start')) await start(browser)
  if (isWanted('races')) await races(browser)
  if (isWanted('jumps')) await jumps(browser)
  if (isWanted('forwards')) await walk(browser, 'ArrowRight')
  if (isWanted('backwards')) await walk(browser, 'ArrowLeft')
})
