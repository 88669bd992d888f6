/**
 * A student switches rules, reloads, goes back and shares, with real clicks and keys only. The tests read
 * the page's state, but never change it by script.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { hashOf, pagesFromDisk, ready } from '../open-page.ts'

const { open } = pagesFromDisk()

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true })
const waitForText = (page: Page, selector: string, hasText: string | RegExp) =>
  page.locator(selector, { hasText }).first().waitFor()
const waitForAddress = (page: Page, pattern: RegExp) => page.waitForURL(({ hash }) => pattern.test(hash))
const untilResting = (page: Page) =>
  page.waitForFunction('!window.catenary.player.playing && !window.catenary.player.loading')

async function click(page: Page, ...names: readonly string[]): Promise<void> {
  for (const name of names) await button(page, name).click()
}

/** Clicks, and waits until the cluster has done all that follows from it. */
async function clickAndWait(page: Page, name: string, hasText: string): Promise<void> {
  await click(page, name)
  await waitForText(page, '.touch', hasText)
  await untilResting(page)
}

/** Checks that Back from a link, a reload and the link of Share all show the same text in these elements. */
async function expectRunIsKept(page: Page, selector: string): Promise<void> {
  const textOf = (shown: Page) => shown.locator(selector).allTextContents()
  const before = await textOf(page)
  expect(before).not.toEqual([])
  const expectSame = (shown: Page, way: string) =>
    expect.poll(() => textOf(shown), { message: way, timeout: 120_000 }).toEqual(before)
  await page.getByRole('link', { name: 'Contents' }).click()
  await page.locator('[data-document=contents]').waitFor()
  await page.goBack()
  await expectSame(page, 'Back')
  await page.reload()
  await expectSame(page, 'reload')
  await click(page, 'Share')
  const link = await page.getByLabel('link to this run').inputValue()
  await page.keyboard.press('Escape')
  const shared = await open({ hash: link })
  await expectSame(shared, 'Share')
  await shared.close()
}

test('a changed run of a chapter stays when a rule is switched, and its address holds it', async () => {
  const page = await open({ hash: '#6/craq/2' })
  await click(page, 'Details')
  await page.getByRole('button', { name: /^append 7, n2 to n3/ }).press('Enter')
  await click(page, 'Drop', 'n3: faults', 'Crash')
  await page.getByLabel('leave out a rule').selectOption('Answer with the old clean value')
  await waitForText(page, '.comparison', 'The runs first differ')
  await waitForAddress(page, /^#6\/craq\?without=old-clean-value&at=[\d.]+&do=/)
  expect(await page.locator('.chapter-title').textContent()).toMatch(/^6\. /)
  await page.getByRole('tab', { name: 'What happened' }).click()
  expect(await page.locator('.story').textContent()).toMatch(/crash n3.*drop append #\d+ from n2 to n3/)
  await expectRunIsKept(page, '.drawing, .comparison, .time')

  // The story begins again in a new entry of the history.
  const hash = await hashOf(page)
  await click(page, 'Begin the story again')
  await waitForAddress(page, /^#6\/craq$/)
  await page.goBack()
  await page.locator('.comparison').waitFor()
  await ready(page)
  expect(await hashOf(page)).toBe(hash)
})

test('the menu offers a run that goes wrong, and one click shows the same reads with the rule', async () => {
  const page = await open({ width: 390, height: 844 })
  await page.getByLabel('leave out a rule').selectOption('Answer with the old clean value')
  await click(page, 'Show a run that goes wrong')
  await waitForText(page, '.verdict', 'Not linearizable')
  await waitForText(page, '.comparison', 'The runs first differ')
  expect(await page.locator('.final-verdict').allTextContents()).toEqual([
    '✓ Linearizable',
    '✕ Not linearizable',
  ])
  expect(await page.locator('[data-node=client-2]').textContent()).toMatch(/got B at n3.*got A at n1/)
  await button(page, /^All rules are kept/).click()
  await waitForText(page, '[data-node=client-2]', /got B at n3.*got B at n1/)
  await button(page, /^The runs first differ/).click()
  await button(page, 'hold version-query, n1 to n3').waitFor()
  await button(page, /^Answer with the old clean value/).press('Enter')
  await click(page, 'hold read-reply, n1 to client-2')
  await waitForText(page, '.situation', 'You hold a message')
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
})

test('after a violation on the board, the rule is switched on again, and the same reads are correct', async () => {
  const page = await open({ hash: '#board?without=no-lease-check' })
  await clickAndWait(page, 'cut off n2', 'The coordinator hears nothing')
  await clickAndWait(page, 'Write B', 'wrote B')
  await clickAndWait(page, 'read at n2', 'Not linearizable')
  await page.getByLabel('leave out a rule').selectOption('All rules are kept')
  await waitForText(page, '[data-node=client-2]', /(no answer|refused) at n2/)
  await waitForText(page, '.comparison', 'n2 sends “read-reply” with A to the reader')
  expect(await page.locator('.verdict').textContent()).toBe('✓ Linearizable so far')
})

test('a challenge explains a wrong try, the time slider moves by mouse and keys, and the address keeps both', async () => {
  const page = await open()
  await clickAndWait(page, 'Go back in time', 'Make the reader get a new value')
  await clickAndWait(page, 'Write B', 'Not yet. B has reached every server')
  await click(page, 'Details')
  const slider = page.getByRole('slider', { name: 'moment that is shown' })
  await slider.press('Home')
  await waitForText(page, '.time', '0.000 s')
  await slider.press('ArrowRight')
  await waitForText(page, '.time', /^0\.00[1-9] s/)
  await slider.click()
  await waitForText(page, '.time', /^0\.[34]\d\d s/)
  await expectRunIsKept(page, '.drawing, .task, .why-unsolved, .time, .to-now')
  await click(page, 'To now')
  await waitForText(page, '.why-unsolved', 'Not yet.')
})

test('"Two leaders" explains a wrong try, and its address holds the steps', async () => {
  const page = await open({ hash: '#12/two-leaders' })
  await click(page, 'choose S2', 'Let its timer run out')
  for (const key of ['ArrowRight', 'ArrowRight', 'ArrowRight', 'ArrowLeft']) await page.keyboard.press(key)
  await waitForText(page, '.position', 'step 3')
  await waitForText(page, '.why-unsolved', 'S1 heard of a higher term')
  await expectRunIsKept(page, '.drawing, .task, .sentence, .position')
})

test('the address holds edited logs', async () => {
  const page = await open({ hash: '#12/your-logs' })
  await page.getByLabel('S1', { exact: true }).press('End')
  await page.keyboard.type(' 9')
  await click(page, 'Next ›')
  await waitForText(page, '.sentence', /S1 times out first.* is elected/)
  await expectRunIsKept(page, '.drawing, .sentence')
  expect(await page.getByLabel('S1', { exact: true }).inputValue()).toBe('5 6 7 9')
})

test('the address holds an edited history', async () => {
  const page = await open({ hash: '#14/history-1' })
  await click(page, 'Change the history', 'Add a read')
  await waitForText(page, '.sentence', 'Not linearizable')
  await expectRunIsKept(page, '.history, .sentence')
})

test('the address holds the moment of a changed race, whose best times are said to be framed', async () => {
  const page = await open({ hash: '#15/healthy/2?protocols=craq,raft-lease&rate=10' })
  await waitForText(page, '.sentence', 'The best times are framed')
  await click(page, 'Change the race')
  await page.getByRole('slider', { name: 'time' }).click()
  await waitForAddress(page, /rate=10&at=\d+$/)
  await page.locator('.lanes[aria-busy=false]').waitFor()
  await expectRunIsKept(page, '.lane table')
})

test('the board shows the chain of the essay, and Back returns to the same place', async () => {
  const page = await open({ hash: '#five-minutes' })
  await page.keyboard.press('End')
  await page.locator('.touchable').scrollIntoViewIfNeeded()
  await clickAndWait(page, 'read at n2', 'got A at n2')
  const hash = await hashOf(page)
  for (const name of ['The board', 'The labs']) {
    const link = page.locator('.next-steps').getByRole('link', { name })
    await link.hover()
    const top = async () => (await link.boundingBox())?.y ?? Number.NaN
    const topBefore = await top()
    await link.click()
    await page.locator('.top-bar').waitFor()
    await ready(page)
    expect(await hashOf(page)).toBe(hash)
    await page.goBack()
    await waitForText(page, '.touchable', 'got A at n2')
    await expect.poll(async () => Math.abs((await top()) - topBefore), { timeout: 120_000 }).toBeLessThan(2)
  }
})
