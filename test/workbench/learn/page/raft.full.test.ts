/** Drives the live Raft servers of chapter 12 in a browser, and solves both challenges as their hints say. */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { pagesFromDisk, press } from './open-page.ts'

const { open } = pagesFromDisk()

const sentenceOf = async (page: Page) => (await page.locator('.sentence').textContent()) ?? ''
const countServers = (page: Page, server: RegExp) => page.getByRole('group', { name: server }).count()

async function stepUntil(page: Page, holds: () => Promise<boolean>): Promise<void> {
  for (let steps = 0; !(await holds()); steps++) {
    expect(steps, await sentenceOf(page)).toBeLessThan(60)
    await press(page, 'Step')
  }
}

const untilSentence = (page: Page, words: RegExp) =>
  stepUntil(page, async () => words.test(await sentenceOf(page)))

/** Returns the terms in a server's log, as they are drawn. */
const logOf = async (page: Page, server: string) =>
  new RegExp(`${server} ([\\d ]*)`)
    .exec((await page.locator('.logs text').allTextContents()).join(' '))?.[1]
    ?.trim()

test('a command is committed, and outlives its leader', async () => {
  const page = await open({ hash: '#12/live' })
  await press(page, 'Submit a command')
  await untilSentence(page, /S1 leads term 1, and has committed 2 of 2/)
  await page.getByRole('button', { name: 'choose S1' }).click()
  await page.getByRole('button', { name: 'Stop S1' }).click()
  expect(await sentenceOf(page)).toContain('Nobody leads')
  await untilSentence(page, /S[2-5] leads term \d, and has committed 3 of 3/)
})

test('with motion, the servers run by themselves', async () => {
  const page = await open({ hash: '#12/live', reducedMotion: false })
  await press(page, 'Submit a command')
  await page.getByText('has committed 2 of 2').waitFor()
})

test('two servers lead at once', async () => {
  const page = await open({ hash: '#12/two-leaders' })
  await press(page, 'choose S1', 'Cut the link to S2', 'choose S1', 'Cut the link to S3')
  await press(page, 'choose S2', 'Let its timer run out')
  expect(await sentenceOf(page)).not.toContain('Solved')
  await untilSentence(page, /^Solved/)
  expect(await countServers(page, /, leader,/)).toBe(2)
})

test('an entry on a majority is lost, unless an entry of the leader’s own term follows it', async () => {
  const page = await open({ hash: '#12/figure-8', width: 390, height: 844 })
  await press(page, 'choose S1', 'Let its timer run out')
  await untilSentence(page, /safe for ever/)

  await press(page, 'Start again', 'choose S1', 'Let its timer run out')
  await stepUntil(page, async () => (await logOf(page, 'S3')) === '1 2')
  await press(page, 'choose S1', 'Stop S1', 'choose S5', 'Start S5')
  await press(page, 'choose S5', 'Let its timer run out', 'Step', 'Step')
  expect(await countServers(page, /S5, candidate/)).toBe(1)
  await press(page, 'choose S5', 'Let its timer run out')
  await untilSentence(page, /^Solved/)
  expect(await logOf(page, 'S3')).toBe('1 3 5')
})
