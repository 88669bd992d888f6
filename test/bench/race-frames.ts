/**
 * Measures the frame rate of each race on the teaching page. A race simulates several protocols side by side.
 * It plays at speed 1x, in Lecture view and without a GPU. Playback begins as soon as the race is displayed,
 * so the result includes the time in which the simulation is still being computed.
 */

import { LOAD_FROM_MS, RACE_MS } from '../../learn/page/race/conditions.ts'
import { RACES } from '../../learn/page/race/races.ts'
import { openAt, withBrowser } from './built-page.ts'

/**
 * A browser script that plays a race to its end, through all pauses. It returns the duration of each drawn
 * frame in ms.
 */
const PLAY = `(async () => {
  const frame = () => new Promise(requestAnimationFrame)
  const time = document.querySelector('.race-time input')
  const play = [...document.querySelectorAll('.race button')].find((each) => each.textContent === 'Play')
  const lengths = []
  for (let last = await frame(); time.value !== time.max; last += lengths.at(-1)) {
    if (play.textContent === 'Play') play.click()
    lengths.push((await frame()) - last)
  }
  return lengths
})()`

console.log(`Each race is played for ${RACE_MS - LOAD_FROM_MS - 1} virtual ms at 1920 x 1080.`)
await withBrowser(async (browser) => {
  for (const { id, title } of RACES) {
    const page = await openAt(browser, `15/${id}`)
    await page.evaluate('window.catenary.set({ lecture: true, guideOpen: false })')
    // Move the time slider to a moment for which the page has no precomputed picture. The page can display
    // that moment only after the simulation has started, so frames from before the start are not counted.
    await page.locator('.race-time input').fill(String(LOAD_FROM_MS + 1))
    await page.locator('.lanes[aria-busy=false] .lane').first().waitFor()
    const lengths = (await page.evaluate<number[]>(PLAY)).sort((a, b) => a - b)
    const seconds = lengths.reduce((a, b) => a + b) / 1000
    const rate = lengths.length / seconds
    const slowMs = lengths[Math.floor(0.95 * lengths.length)] ?? 0
    console.log(
      `${title.padEnd(30)} ${rate.toFixed(0)} frames a second for ${seconds.toFixed(1)} s; 95 % within ${slowMs.toFixed(0)} ms`,
    )
    await page.close()
  }
})
