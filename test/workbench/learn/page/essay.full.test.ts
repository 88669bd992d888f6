/** Checks the first screen and the essay in a browser. */
import { expect, test } from 'vitest'
import { pagesFromDisk } from './open-page.ts'

const { open } = pagesFromDisk()

test('the first screen plays by itself, and leads to the board', async () => {
  const page = await open({ hash: '', reducedMotion: false })
  await page.waitForSelector('.opening .letter.is-write')
  await page.waitForSelector('.opening .letter.is-query')
  await page.getByRole('link', { name: 'The board' }).first().click()
  await page.waitForFunction('window.catenary.player.board !== null')
  await page.goBack()
  await page.waitForSelector('.opening .drawing')
})

test('on a phone with reduced motion, nothing moves, and the keyboard reaches a wrong answer', async () => {
  const page = await open({ hash: '#five-minutes', width: 390, height: 844 })
  expect(await page.locator('.opening button').textContent()).toBe('Play')
  const figure = page.locator('figure', { hasText: 'The clean value' })
  await figure.getByRole('button', { name: 'The clean value' }).press('Space')
  await figure.getByText('link back to the head').waitFor()
  await figure.getByRole('button', { name: 'step 3' }).press('Enter')
  await figure.getByText('gone back in time').waitFor()
  expect(await figure.locator('.client .is-bad text').allTextContents()).toEqual(['wrote B', 'got A'])
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
})
