/**
 * Tests the guided runs of the teaching page in a browser. A guided run follows a script of actions, and
 * pauses at stops, each with one sentence. An address is `chapter/scenario/stop`.
 *
 * Most tests use the run `7/old-clean`, which has six stops. Its script writes x = A (version 5) and x = B
 * (version 6), and then reads x at n3 and at n1. Because of a deliberate bug, n1 answers with A.
 */
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { flawsAt, SCREENS } from './flaws.ts'
import { act, pagesFromDisk, press, ready } from './open-page.ts'

const { open, goTo } = pagesFromDisk()

/** A clock rate of 1 changes nothing, but any action of the visitor ends the guided run. */
const leaveGuidedRun = (page: Page) => act(page, { type: 'skew', node: 'n3', rate: 1 })
const waitForSentence = (page: Page, hasText: string) => page.locator('.sentence', { hasText }).waitFor()
const waitForAddress = (page: Page, hash: string) => page.waitForFunction(`location.hash === '${hash}'`)

test('a visitor follows chapter 7: the question, the stops, the violation, and only then the answer', async () => {
  const page = await goTo('7')
  expect(await page.getByLabel('slide').textContent()).not.toContain('Ask the tail')

  // The visitor predicts the fourth choice. That is not graded yet.
  await page.getByRole('button', { name: 'B, and then A' }).click()
  await waitForSentence(page, 'You predict (4)')
  expect(await page.locator('.right, .wrong, .summary:visible, .prose:visible').count()).toBe(0)

  // The keyboard leads from stop to stop.
  await page.getByRole('button', { name: 'Next: The run' }).click()
  await waitForSentence(page, 'x is A everywhere')
  expect(await page.locator('.drawing').textContent()).not.toMatch(/coordinator|epoch|durable/)
  await page.keyboard.press('ArrowRight')
  await waitForSentence(page, 'Client 1 writes x = B')
  await page.evaluate('window.catenary.player.setSpeed(100)')
  await page.keyboard.press(' ')
  await waitForSentence(page, 'n3 has committed B')
  expect(await page.evaluate('window.catenary.player.playing')).toBe(false)
  expect(await page.locator('.machine.highlighted').getAttribute('data-node')).toBe('n3')
  expect(await page.locator('.letter.highlighted').count()).toBeGreaterThan(0)
  await page.keyboard.press('PageDown')
  await waitForAddress(page, '#7/old-clean/4')
  await page.getByRole('button', { name: 'Details' }).click()
  expect(await page.locator('.drawing').textContent()).toContain('durable 6')

  // The last stop shows the violation, and the one before it does not.
  await page.getByRole('button', { name: 'stop 6' }).click()
  await page.getByText('✕ Not linearizable').waitFor()
  expect(await page.locator('.client .is-bad').first().textContent()).toContain('put x=B')
  await page.keyboard.press('ArrowLeft')
  await page.getByText('Linearizable so far').waitFor()

  // Single steps lead to the last stop again. Only there does the page offer `Next: The answer`.
  await page.getByRole('button', { name: 'Step', exact: true }).focus()
  for (let i = 0; i < 50 && (await page.locator('.client .is-bad').count()) === 0; i++)
    await page.keyboard.press('Enter')

  // Only now are the answer and the chapter's text shown.
  await page.getByRole('button', { name: 'Next: The answer' }).click()
  await waitForSentence(page, 'You were right')
  await page.getByText('Read chapter 7', { exact: true }).click()
  expect(await page.locator('.prose').isVisible()).toBe(true)
})

test.each([
  { kind: 'a guided run', hash: '#7/old-clean/2' },
  { kind: 'a slideshow', hash: '#12/first-election/3' },
  { kind: 'a race', hash: '#15/reads' },
])('$kind shows no sentence while it moves to its next stop', async ({ hash }) => {
  const page = await open({ hash, reducedMotion: false })
  await page.keyboard.press('ArrowRight')
  const whileMoving = await page.waitForFunction(
    "document.querySelector('[data-moves=true]') && { text: document.querySelector('.sentence').innerText }",
  )
  expect(await whileMoving.jsonValue()).toEqual({ text: '' })
  await page.locator('.sentence > span').waitFor({ state: 'visible' })
})

test('Step skips no scripted action, in a guided run or after the visitor has left it', async () => {
  for (const leavesGuidedRun of [false, true]) {
    const page = await goTo('7/old-clean', { details: true })
    if (leavesGuidedRun) await leaveGuidedRun(page)
    /** Lists the answers that the reading client has got. The drawing may repeat one. */
    const answers = () =>
      page
        .locator('[data-node=client-2] title', { hasText: '→' })
        .allTextContents()
        .then((all) => [...new Set(all)])
    for (let i = 0; i < 40 && (await answers()).length < 2; i++) await press(page, ...Array(5).fill('Step'))
    expect(await answers()).toEqual(['get x at n3 → B (version 6)', 'get x at n1 → A (version 5)'])
    expect(await page.locator('.verdict').textContent()).toContain('Not linearizable')
  }
})

test('after a click has opened a scenario, Space does not repeat that click and restart the scenario', async () => {
  const page = await open({ hash: '#7' })
  await page.getByRole('button', { name: 'Next: The run' }).click()
  await ready(page)
  await page.keyboard.press('ArrowRight')
  await page.keyboard.press(' ') // play
  await page.keyboard.press(' ') // pause
  expect(await page.evaluate('window.catenary.player.stopIndex')).toBeGreaterThan(0)
})

test('the banner of a deliberate bug does not stay in the next chapter', async () => {
  const page = await goTo('7/old-clean')
  expect(await page.locator('.mutant').textContent()).toBe('Deliberate bug: Answer with the old clean value')
  await page.getByRole('link', { name: 'Contents' }).click()
  await page.getByRole('link', { name: 'Who decides?' }).click()
  await waitForAddress(page, '#8')
  expect(await page.locator('.mutant').count()).toBe(0)
})

/** At the second stop of `7/old-clean`, the two reads of the script are still to come. */
const ACTIONS_AFTER_STOP_2 = 2

test('a share link has no file path, opens in its chapter, and plays the remaining actions', async () => {
  const page = await goTo('7/old-clean/2', { details: true })
  await press(page, 'Step', 'Share')
  const link = await page.getByLabel('link to this run').inputValue()
  await press(page, 'close')
  expect.soft(link).toMatch(/^#7\/old-clean\/2\?at=/)

  const sharedPage = await open({ hash: link.slice(link.indexOf('#')) })
  expect.soft(await sharedPage.locator('.chapter-title').textContent()).toMatch(/^7\. /)
  expect(await sharedPage.evaluate('window.catenary.player.nowMs')).toBe(
    await page.evaluate('window.catenary.player.nowMs'),
  )
  await sharedPage.getByRole('group', { name: 'Answer with the old clean value' }).waitFor()
  await leaveGuidedRun(sharedPage)
  await sharedPage.evaluate('window.catenary.player.setSpeed(100); window.catenary.player.play()')
  await sharedPage.getByText('✕ Not linearizable').waitFor()
  // Playback must pause at a violation, even in a run that has no stops.
  expect(await sharedPage.evaluate('window.catenary.player.playing')).toBe(false)
})

test('Share keeps the rest of the script after the visitor has left the guided run', async () => {
  const page = await goTo('7/old-clean/2', { details: true })
  await leaveGuidedRun(page)
  await press(page, 'Share')
  const link = await page.getByLabel('link to this run').inputValue()
  await press(page, 'close')
  // Go to the last stop, where no action is left, so that only the link can bring the actions back.
  await goTo('7/old-clean/6')
  await goTo(link.slice(link.indexOf('#') + 1))
  expect(await page.evaluate('window.catenary.player.board.scheduledActions.length')).toBe(
    ACTIONS_AFTER_STOP_2,
  )
})

test('an embedded scenario opens at its stop, has no toolbars, and does not lead to the next scenario', async () => {
  // A stop beyond the end selects the last stop.
  const page = await open({ hash: '?embed#1/memory/99', width: 800, height: 450 })
  await page.locator('.sentence.is-bad').waitFor()
  expect(await page.locator('.next').isDisabled()).toBe(true)

  // In this scenario the coordinators matter, so they are drawn. Stop 3 shows a lease message, and 4 none.
  await page.evaluate("location.hash = '#9/no-lease/4'")
  await waitForSentence(page, 'Client 1 has written x = B')
  expect(await page.locator('.top-bar, .reading, .time-bar, .tabs').count()).toBe(0)
  expect(await page.locator('.machine.coordinator').count()).toBe(3)
  expect(await page.locator('.letter.is-lease').count()).toBe(0)
  await page.keyboard.press('PageUp')
  await page.locator('.letter.is-lease').first().waitFor({ state: 'attached' })
})

/**
 * A browser script that collects the diagonal lines that are drawn on a canvas from now on. In a space-time
 * diagram, they are the arrows of the messages, and x is the time.
 */
const WATCH_ARROWS = `{
  const drawing = CanvasRenderingContext2D.prototype
  let path = []
  window.arrows = []
  drawing.moveTo = (x, y) => { path = [{ x, y }] }
  drawing.lineTo = (x, y) => path.push({ x, y })
  drawing.stroke = () => {
    const [from, to] = path
    if (from.x !== to.x && from.y !== to.y) window.arrows.push({ fromX: from.x, toX: to.x })
  }
  null
}`

test('in the diagram of a slideshow, a reply leaves after its request has arrived', async () => {
  const page = await goTo('13/stale/2', { details: true })
  await page.evaluate(WATCH_ARROWS)
  await page.keyboard.press('ArrowRight')
  await waitForSentence(page, 'Bob reads at Z2')
  const [request, reply] = await page.evaluate<{ fromX: number; toX: number }[]>('window.arrows.slice(-2)')
  const roundingPx = 0.01
  expect(reply?.fromX).toBeGreaterThan((request?.toX ?? Infinity) - roundingPx)
  await waitForAddress(page, '#13/stale/3')
})

test('the scenario of the lock with a herd effect has no flaw of layout, such as an overlap', async () => {
  const desktop = { width: 1280, height: 800, textPx: 10, lecture: false }
  expect(await flawsAt(await goTo('13'), ['13/herd'], desktop)).toEqual([])
})

// screens.long.test.ts makes this check for every stop of the guide.
test.each(SCREENS)(
  'at $width x $height, the values, the clients and the verdict can be read',
  async (screen) => {
    expect(await flawsAt(await goTo('7'), ['7/old-clean/5'], screen)).toEqual([])
  },
)
