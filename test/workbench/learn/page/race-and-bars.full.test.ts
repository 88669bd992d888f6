/**
 * Tests two figures in a browser: histories whose operations are draggable bars (chapter 14), and races,
 * which simulate protocols side by side (chapter 15). An address is `chapter/scenario/stop`, and a stop is a
 * pause with a sentence.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { flawsAt, SCREENS } from './flaws.ts'
import { pagesFromDisk } from './open-page.ts'

const { goTo } = pagesFromDisk()

const waitForLanes = (page: Page) => page.locator('.lanes[aria-busy=false] .lane').first().waitFor()
const waitForText = (page: Page, words: string) => page.locator('main').getByText(words).first().waitFor()
const waitForAddress = (page: Page, hash: string) => page.waitForFunction(`location.hash === '${hash}'`)

test('the checker answers while a bar is dragged and after a read is added, and a key moves a bar', async () => {
  // In this history, A and then B are written, and the client R1 reads B and then A.
  const page = await goTo('14/history-2')
  await waitForText(page, 'Decide first')
  await page.keyboard.press('PageDown')
  await waitForText(page, '✕ Not linearizable')
  await page.getByRole('button', { name: 'Change the history' }).click()
  const bar = page.getByRole('slider', { name: 'R(A) by R1', exact: true })
  await bar.hover()
  await page.mouse.down()
  // Drag the read to the left edge, so that it comes before the write of B.
  await page.mouse.move(0, 300)
  await waitForText(page, 'in the order W(A), R(A), W(B), R(B)')
  await page.mouse.up()
  // The key moves the whole bar from the time 0 to 0.5.
  await bar.press('ArrowRight')
  await page.locator('[data-handle=whole][aria-valuenow="0.5"]').waitFor()
  await page.getByRole('button', { name: 'Add a read' }).click()
  await waitForText(page, '✕ Not linearizable')
})

test('a race plays to its next stop, and its address follows the sliders and the crash', async () => {
  const page = await goTo('15/slow')
  await waitForLanes(page)
  await page.keyboard.press('Space')
  await waitForAddress(page, '#15/slow/2')
  await waitForLanes(page)
  // A lane shows one protocol, and `mark` highlights the best times.
  expect(await page.locator('.lane:has(mark) h3').allTextContents()).toEqual(['Raft, leader reads'])

  // In a race of two protocols, crash the last replica, and wait until both lanes show it as dead.
  await goTo('15/healthy?protocols=craq,raft-lease', { details: true })
  await waitForText(page, 'your own conditions')
  await page.getByRole('button', { name: 'last replica', exact: true }).click()
  await page.locator('[aria-label^=dead]').nth(1).waitFor()

  // A change during a pause shows the end of the race, which is stop 2. The crash was at the time 0.
  await page.getByRole('button', { name: 'stop 1' }).click()
  await page.getByRole('slider', { name: 'Replicas' }).press('ArrowRight')
  await waitForAddress(page, '#15/healthy/2?protocols=craq,raft-lease&replicas=4&crash=last@0')
  await waitForLanes(page)
  // There are two protocols with four replicas each.
  expect(await page.locator('.lane .server').count()).toBe(8)
})

test('a race fits a projector and a phone, with text that is large enough', async () => {
  const page = await goTo('15/two-sites')
  await waitForText(page, 'further away')
  await waitForLanes(page)
  for (const screen of SCREENS) expect(await flawsAt(page, ['15/two-sites'], screen)).toEqual([])
})

test('the last stop of a race is shown before its simulations have run, and they then give the same text', async () => {
  const page = await goTo('15', { details: true })
  await waitForText(page, 'Choose an answer')
  // This script reads the page before any timer can fire. So the simulated clusters have not run yet, and the
  // text must be precomputed.
  const precomputedText = await page.evaluate(`(async () => {
    dispatchEvent(new HashChangeEvent('hashchange', { newURL: new URL('#15/tail-dies/3', location).href }))
    for (let i = 0; i < 20; i++) await null
    return document.querySelector('.lanes[aria-busy=false]')?.textContent
  })()`)
  // The last stop is at 5000 ms. A time just before it has no precomputed picture, so the simulations must
  // run. PageDown then returns to the last stop.
  await page.getByRole('slider', { name: 'time' }).fill('4999')
  await waitForLanes(page)
  await page.keyboard.press('PageDown')
  expect(await page.locator('.lanes').textContent()).toBe(precomputedText)
})
