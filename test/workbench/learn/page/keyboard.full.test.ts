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
 * @returns the number of the stop after each key, followed by `moves` if an animation plays.
 */
const pressKeys = (page: Page, ...keys: readonly string[]) =>
  page.evaluate(`(async () => {
    const seen = []
    for (const key of ${JSON.stringify(keys)}) {
      document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }))
      // Let the page render, which it does in microtasks.
      for (let i = 0; i < 50; i++) await null
      const moves = document.querySelector('[data-moves=true]') !== null
      seen.push(parseInt(document.querySelector('.position').textContent) + (moves ? ' moves' : ''))
    }
    return seen
  })()`)

const waitForStop = (page: Page, stop: number) =>
  page.locator('.position', { hasText: `${stop} of` }).waitFor()

test('Next plays to the next stop, and jumps at a second press or with reduced motion', async () => {
  const page = await open({ hash: '#7/old-clean/1', reducedMotion: false })
  for (const hash of ['#7/old-clean/1', '#15/healthy/1']) {
    await page.evaluate(`location.hash = '${hash}'`)
    await waitForStop(page, 1)
    await ready(page)
    expect(await pressKeys(page, 'ArrowRight', 'PageDown', 'ArrowLeft', 'PageDown'), hash).toEqual([
      '1 moves',
      '2',
      '1',
      '1 moves',
    ])
    await waitForStop(page, 2)

    await page.emulateMedia({ reducedMotion: 'reduce' })
    expect(await pressKeys(page, 'ArrowRight'), hash).toEqual(['3'])
    await page.emulateMedia({ reducedMotion: 'no-preference' })
  }

  await page.evaluate("location.hash = '#13/stale/2'")
  await page.locator('.stage').waitFor()
  expect(await pressKeys(page, 'ArrowRight', 'ArrowRight')).toEqual(['3 moves', '3'])
})

test('Next reaches the next stop of a race within a minute, even at the lowest speed', async () => {
  const page = await open({ hash: '#15/writes/1', reducedMotion: false, details: true })
  await page.getByLabel('speed').selectOption('0.02')
  expect(await pressKeys(page, 'PageDown')).toEqual(['1 moves'])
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
  expect(await pressKeys(page, 'Shift')).toEqual(['3'])
})
