/**
 * Tests the keyboard control of the teaching page. A hash is `#chapter/scenario/stop`, and a stop is a point
 * at which the animation pauses.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { pagesFromDisk, ready } from './open-page.ts'

const { open } = pagesFromDisk()

/**
 * Presses keys from inside the page, so that no frame is drawn between them.
 *
 * @returns for each key, the number of the stop that the page then shows, and whether an animation plays.
 */
const pressKeys = (page: Page, ...keys: readonly string[]) =>
  page.evaluate(`(async () => {
    const seen = []
    for (const key of ${JSON.stringify(keys)}) {
      document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }))
      // Let the page render, which it does in microtasks.
      for (let i = 0; i < 50; i++) await null
      const isPlaying = document.querySelector('[data-moves=true]') !== null
      seen.push({ stop: parseInt(document.querySelector('.position').textContent), isPlaying })
    }
    return seen
  })()`)

const pausedAt = (stop: number) => ({ stop, isPlaying: false })
const playingAt = (stop: number) => ({ stop, isPlaying: true })

const waitForStop = (page: Page, stop: number) =>
  page.locator('.position', { hasText: `${stop} of` }).waitFor()

test('Next plays to the next stop, and jumps at a second press or with reduced motion', async () => {
  const page = await open({ hash: '#7/old-clean/1', reducedMotion: false })
  // The right arrow and PageDown both mean Next. The two scenarios are a guided run and a race.
  for (const hash of ['#7/old-clean/1', '#15/healthy/1']) {
    await page.evaluate(`location.hash = '${hash}'`)
    await waitForStop(page, 1)
    await ready(page)
    expect(await pressKeys(page, 'ArrowRight', 'PageDown', 'ArrowLeft', 'PageDown'), hash).toEqual([
      playingAt(1), // Next begins to play
      pausedAt(2), // the second Next jumps to the stop
      pausedAt(1), // the left arrow goes back
      playingAt(1), // Next plays again
    ])
    await waitForStop(page, 2)

    await page.emulateMedia({ reducedMotion: 'reduce' })
    expect(await pressKeys(page, 'ArrowRight'), hash).toEqual([pausedAt(3)])
    await page.emulateMedia({ reducedMotion: 'no-preference' })
  }

  // A slideshow counts the next stop as soon as its animation begins. A second press ends the animation.
  await page.evaluate("location.hash = '#13/stale/2'")
  await page.locator('.stage').waitFor()
  expect(await pressKeys(page, 'ArrowRight', 'ArrowRight')).toEqual([playingAt(3), pausedAt(3)])
})

test('Next reaches the next stop of a race within a minute, even at the lowest speed', async () => {
  const page = await open({ hash: '#15/writes/1', reducedMotion: false, details: true })
  await page.getByLabel('speed').selectOption('0.02')
  expect(await pressKeys(page, 'PageDown')).toEqual([playingAt(1)])
  // Play would take four minutes, and Next takes about six seconds. The limit allows for a busy machine.
  await page.locator('.sentence', { hasText: 'the chains win' }).waitFor({ timeout: 60_000 })
})

test('a key operates the focused checkbox, button, message, tab, summary or list, and not the playback', async () => {
  const page = await open({ hash: '#7/old-clean/2', details: true })

  const heartbeats = page.getByRole('checkbox', { name: 'heartbeats' })
  await heartbeats.press('Space')
  expect(await heartbeats.isChecked()).toBe(true)

  await page.getByRole('button', { name: 'stop 3' }).press('Space')
  await waitForStop(page, 3)

  await page.locator('.letter').first().press('Space')
  expect(await page.locator('.letter[aria-pressed=true]').count()).toBe(1)

  const selectedTab = page.getByRole('tab', { selected: true })
  await page.getByRole('tab', { name: 'What happened' }).press('Space')
  expect(await selectedTab.textContent()).toBe('What happened')
  // The left arrow selects the previous tab, and not the previous stop.
  await page.keyboard.press('ArrowLeft')
  expect(await selectedTab.textContent()).toBe('Znodes and sessions')

  const closedSectionCount = await page.locator('details:not([open])').count()
  await page.locator('details:not([open]) > summary:visible').first().press('Space')
  expect(await page.locator('details:not([open])').count()).toBe(closedSectionCount - 1)

  const list = page.locator('.composer select').first()
  const before = await list.inputValue()
  await list.press('ArrowRight')
  expect(await list.inputValue()).not.toBe(before)

  // Shift does nothing. This checks that none of the keys above has left stop 3.
  expect(await pressKeys(page, 'Shift')).toEqual([pausedAt(3)])
})
