/**
 * Drives the live Raft servers of chapter 12 in a browser, and solves both challenges as their hints say.
 * On the slide `#12/live`, S1 leads term 1 at first, and all five servers have its entry 1.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { pagesFromDisk, press } from './open-page.ts'

const { open } = pagesFromDisk()

const STEPS_MAX = 60

const textOf = async (page: Page, selector: string) =>
  (await page.locator(selector).textContent())?.trim() ?? ''
const sentenceOf = (page: Page) => textOf(page, '.what-happened')
const countServers = (page: Page, name: RegExp) => page.getByRole('group', { name }).count()

async function stepUntil(page: Page, isReached: () => Promise<boolean>): Promise<void> {
  for (let steps = 0; !(await isReached()); steps++) {
    expect(steps, await sentenceOf(page)).toBeLessThan(STEPS_MAX)
    await press(page, 'step')
  }
}

const untilSentence = (page: Page, words: RegExp) =>
  stepUntil(page, async () => words.test(await sentenceOf(page)))

const untilTask = (page: Page, words: RegExp) =>
  stepUntil(page, async () => words.test(await textOf(page, '.task')))

/** Returns the terms of the entries in a server's log, as they are drawn, such as `1 2`. */
const logOf = async (page: Page, server: string) =>
  new RegExp(`${server} ([\\d ]*)`)
    .exec((await page.locator('.logs text').allTextContents()).join(' '))?.[1]
    ?.trim()

test('a command is committed, and outlives its leader', async () => {
  const page = await open({ hash: '#12/live' })
  await press(page, 'Submit a command')
  await untilSentence(page, /S1 commits entry 2/)
  await page.getByRole('button', { name: 'choose S1' }).click()
  await page.getByRole('button', { name: 'Stop S1' }).click()
  expect(await sentenceOf(page)).toContain('You stop the leader S1')
  // The next leader appends an entry 3 of its own term. It commits that after entry 2, so entry 2 has stayed.
  await untilSentence(page, /S[2-5] commits entr.* 3:/)
})

test('Back and the keys step through an election, and Back at its start or the key n leaves the slide', async () => {
  const page = await open({ hash: '#12/live' })
  const shown = async () => ({ sentence: await sentenceOf(page), drawing: await textOf(page, '.drawing') })
  const shownAfter = async (...names: readonly string[]) => {
    await press(page, ...names)
    return shown()
  }
  const start = await shown()
  const leaderStopped = await shownAfter('choose S1', 'Stop S1')
  const firstStep = await shownAfter('step')
  const secondStep = await shownAfter('step')
  const thirdStep = await shownAfter('step')
  expect(thirdStep.sentence).toMatch(/^S\d wins term 2/)

  await page.getByRole('button', { name: 'back' }).click()
  expect(await shown()).toEqual(secondStep)
  expect(await countServers(page, /, leader,/)).toBe(0)
  for (const { key, expected } of [
    { key: 'PageUp', expected: firstStep },
    { key: 'ArrowLeft', expected: leaderStopped },
    { key: 'PageUp', expected: start },
    { key: 'PageDown', expected: leaderStopped },
    { key: 'ArrowRight', expected: firstStep },
  ]) {
    await page.keyboard.press(key)
    expect(await shown(), key).toEqual(expected)
  }

  // Two presses lead to the start, and the third to the last stop of the previous slide.
  await press(page, 'back', 'back', 'back')
  await page.waitForURL(/#12\/pre-vote\/6$/)
  await page.keyboard.press('PageDown')
  await page.waitForURL(/#12\/live$/)
  await page.keyboard.press('n')
  await page.waitForURL(/#12\/live-pre-vote$/)
  await press(page, 'Next: Challenge: two leaders »')
  await page.waitForURL(/#12\/two-leaders$/)
})

test('one message is dropped by the keyboard and one by a finger, and nextIndex goes back', async () => {
  const page = await open({ hash: '#12/live', width: 390, height: 844, hasTouch: true })
  await page.getByRole('checkbox', { name: 'Show nextIndex' }).tap()
  await press(page, 'Submit a command')
  // A message with the label `AppendEntries [1]` carries one entry.
  // The first Enter selects the message, and the second drops it.
  await page.getByRole('button', { name: 'S1 to S2: AppendEntries [1]' }).press('Enter')
  await page.keyboard.press('Enter')
  expect(await sentenceOf(page)).toBe('You drop entry 2 of S1 on its way to S2.')
  await page.getByRole('button', { name: 'S1 to S3: AppendEntries [1]' }).tap()
  await page.getByRole('button', { name: 'Drop' }).tap()
  await press(page, 'step')
  expect(await sentenceOf(page)).toBe('S4 and S5 store entry 2 of S1.')

  await untilSentence(page, /nextIndex for S2 and S3 back from 3 to 2/)
  const nextIndexes = await page.locator('.logs text', { hasText: 'nextIndex' }).allTextContents()
  const [S2, S3, S4, S5] = nextIndexes.map((text) => Number(text.at(-1)))
  expect({ S2, S3, S4, S5 }).toEqual({ S2: 2, S3: 2, S4: 3, S5: 3 })
})

test('unless motion is reduced, the servers run by themselves', async () => {
  const page = await open({ hash: '#12/live', reducedMotion: false })
  await press(page, 'Submit a command')
  await page.locator('.logs').getByText('commit 2').first().waitFor()
})

test('the challenge of two leaders is solved by cutting off the first leader', async () => {
  const page = await open({ hash: '#12/two-leaders' })
  await press(page, 'choose S1', 'Cut the link to S2', 'choose S1', 'Cut the link to S3')
  await press(page, 'choose S2', 'Let its timer run out')
  expect(await textOf(page, '.task')).not.toContain('Solved')
  await untilTask(page, /^Solved/)
  expect(await countServers(page, /, leader,/)).toBe(2)
})

test('an entry on a majority is lost, unless an entry of the leader’s own term follows it', async () => {
  const page = await open({ hash: '#12/figure-8', width: 390, height: 844 })
  // At first, S1 and S2 have an entry of term 2. S5 has one of term 3 at the same index, and is down.
  // If S1 stays the leader, an entry of its own term commits the entry of term 2 (Raft §5.4.2).
  await press(page, 'choose S1', 'Let its timer run out')
  await untilTask(page, /safe for ever/)

  // This time S1 stops as soon as the entry of term 2 is on a majority: S1, S2 and S3.
  await press(page, 'Start again', 'choose S1', 'Let its timer run out')
  await stepUntil(page, async () => (await logOf(page, 'S3')) === '1 2')
  await press(page, 'choose S1', 'Stop S1', 'choose S5', 'Start S5')
  // S5 loses term 4, in which the others have voted for S1. It wins term 5, and replaces the entry.
  await press(page, 'choose S5', 'Let its timer run out', 'step', 'step')
  expect(await countServers(page, /S5, candidate/)).toBe(1)
  await press(page, 'choose S5', 'Let its timer run out')
  await untilTask(page, /^Solved/)
  expect(await logOf(page, 'S3')).toBe('1 3 5')
})
