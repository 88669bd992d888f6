/**
 * Tests the interactive cluster of the teaching page, on a phone's screen and by keyboard in the essay. It
 * begins as the chain n1, n2, n3 with the value A. "The reader" is its reading client, `client-2`. Buttons
 * such as "Go back in time" start a challenge, which says "Solved." when its goal is reached.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { pagesFromDisk, press, ready } from './open-page.ts'

const { open } = pagesFromDisk()

const waitUntilPaused = (page: Page) => page.waitForFunction('!window.catenary.player.playing')
const waitForText = (page: Page, text: string) => page.locator('.touch').getByText(text).first().waitFor()

/** Presses buttons, and after each one waits until the simulation pauses again. */
async function pressAndWait(page: Page, ...names: readonly string[]): Promise<void> {
  for (const name of names) {
    await press(page, name)
    await ready(page)
    await waitUntilPaused(page)
  }
}

/** Returns at once, and presses a button later, as soon as it is drawn. That catches a short-lived one. */
const pressWhenDrawn = (page: Page, selector: string) =>
  page.evaluate(`void new MutationObserver((_, observer) => {
    const found = document.querySelector(${JSON.stringify(selector)})
    if (found === null) return
    observer.disconnect()
    found.dispatchEvent(new MouseEvent('click', { bubbles: true }))
  }).observe(document.body, { subtree: true, childList: true })`)

const PHONE = { width: 390, height: 844 }

test('during a held write, dirty reads return B and then A, which the correct chain prevents', async () => {
  const page = await open(PHONE)
  const readDuringHeldWrite = async () => {
    await pressWhenDrawn(page, '[aria-label^="hold append"][aria-label$="n2 to n3"]')
    await pressAndWait(page, 'Write B', 'read at n1', 'read at n3')
  }
  const verdict = () => page.locator('.verdict').textContent()

  await pressAndWait(page, 'Chain')
  await readDuringHeldWrite()
  await waitForText(page, 'got A at n1')
  expect(await verdict()).toBe('✓ Linearizable so far')

  // The chain of this challenge serves dirty values.
  await pressAndWait(page, 'Go back in time')
  await readDuringHeldWrite()
  await waitForText(page, 'Solved.')
  expect(await verdict()).toBe(
    '✕ Not linearizable: the reader got B at n1, and later the reader got A at n3.',
  )

  // Release the held write.
  await pressAndWait(page, 'Let it go')
  await waitForText(page, 'wrote B')
})

test('a removed server without a lease answers with an old value', async () => {
  const page = await open(PHONE)
  await pressAndWait(page, 'Ask a removed server', 'cut off n2', 'Write B')
  expect(await page.locator('.task').textContent()).not.toContain('Solved')
  await pressAndWait(page, 'read at n2')
  await waitForText(page, 'Solved.')
})

test('a new server takes the place of a dead one, and has its value', async () => {
  const page = await open(PHONE)
  await pressAndWait(page, 'Replace a server', 'Add a server', 'kill n1', 'read at n4')
  await waitForText(page, 'Solved.')
  await waitForText(page, 'got A at n4')
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width)
})

test('a quorum goes on without one server, and cannot add one', async () => {
  const page = await open(PHONE)
  await pressAndWait(page, 'Quorum', 'kill n3', 'Write B', 'read at n2', 'Add a server')
  await waitForText(page, 'got B at n2')
  expect(await page.getByRole('alert').textContent()).toContain('ABD cannot add a server')
})

test('in the essay, the keyboard reads at a server and holds a message', async () => {
  const page = await open({ hash: '#five-minutes' })
  await page.locator('.touchable').scrollIntoViewIfNeeded()
  await page.getByRole('button', { name: 'read at n2' }).press('Enter')
  await waitForText(page, 'got A at n2')
  await waitUntilPaused(page)
  // Pause as soon as a message (`.letter`) is drawn, so that there is time to reach it with Tab.
  await pressWhenDrawn(page, '.touch:has(.letter) .pause-touch')
  await page.getByRole('button', { name: 'Write B', exact: true }).press('Enter')
  await page.getByRole('button', { name: 'Go on' }).focus()
  const focusedMessage = page.locator('[aria-label^="hold "]:focus')
  for (let tabs = 0; tabs < 20 && (await focusedMessage.count()) === 0; tabs++)
    await page.keyboard.press('Tab')
  await page.keyboard.press('Space')
  await waitForText(page, 'You hold a message')
})

test('the focus stays on a button while its server is killed and restarted', async () => {
  const page = await open(PHONE)
  await page.getByRole('button', { name: 'kill n2' }).press('Enter')
  await page.locator('[aria-label="restart n2"]:focus').waitFor()
  await page.keyboard.press('Enter')
  await page.locator('[aria-label="kill n2"]:focus').waitFor()
})

test('a chain whose servers are all dead says so, and serves again when they are back', async () => {
  const page = await open(PHONE)
  await press(page, 'kill n1', 'kill n2', 'kill n3')
  await waitForText(page, 'No member works')
  await press(page, 'Write B', 'restart n1', 'restart n2')
  await pressAndWait(page, 'restart n3', 'read at n2')
  await waitForText(page, 'at n2')
  // Both values are right, because the write that was sent during the outage may or may not have happened.
  expect(await page.locator('[data-node=client-2]').textContent()).toMatch(/got [AB] at n2/)
})
