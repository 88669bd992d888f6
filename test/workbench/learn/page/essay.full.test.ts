/**
 * Checks the teaching page's first screen, and its essay (`#five-minutes`), in a browser. Pages have reduced
 * motion unless a test turns it off. The class `.letter` marks a drawn message.
 */
import type { Locator, Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { PAGE_DOCUMENTS } from '../../../../workbench/learn/page/documents.ts'
import { GAIN_WRITE_RATES } from '../../../../workbench/learn/page/essay/gain.ts'
import { pagesFromDisk } from './open-page.ts'

const { open, goTo } = pagesFromDisk()

const PHONE = { width: 390, height: 844 }

const figureWith = (page: Page, text: string) => page.locator('figure', { hasText: text })

const scrollToCentre = (figure: Locator) =>
  figure.evaluate((element) => element.scrollIntoView({ block: 'center' }))

/** Returns whether anything in a figure changes during the next ten animation frames. */
async function isMoving(figure: Locator): Promise<boolean> {
  const before = await figure.innerHTML()
  await figure
    .page()
    .evaluate('(async () => { for (let i = 0; i < 10; i++) await new Promise(requestAnimationFrame) })()')
  return (await figure.innerHTML()) !== before
}

test('the first screen plays by itself, and leads to the board', async () => {
  const page = await open({ hash: '', reducedMotion: false })
  await page.waitForSelector('.opening .letter.is-write')
  await page.waitForSelector('.opening .letter.is-query')
  await page.getByRole('link', { name: 'The board' }).first().click()
  await page.waitForFunction('window.catenary.player.board !== null')
  await page.goBack()
  await page.waitForSelector('.opening .drawing')
})

test('each kind of figure plays when it comes into view, and stops when it leaves or is paused', async () => {
  const page = await open({ hash: '#five-minutes', reducedMotion: false, ...PHONE })
  const chain = figureWith(page, 'Write B, then read')
  const load = figureWith(page, '100 reads a second')
  const gain = page.locator('figure.gain')
  const opening = page.locator('figure.opening')
  // A simulation that ends in the background changes its figure, also when that is out of view.
  await scrollToCentre(gain)
  await gain.locator('.gain-curve circle').nth(2).waitFor()
  await scrollToCentre(opening)
  await opening.locator('.letter').first().waitFor()
  const visits = [
    { figure: chain, previous: opening },
    { figure: gain, previous: chain },
    { figure: load, previous: gain },
    { figure: gain, previous: load },
  ]
  for (const { figure, previous } of visits) {
    await scrollToCentre(figure)
    await figure.locator('.letter').first().waitFor()
    await expect.poll(() => isMoving(figure)).toBe(true)
    expect(await isMoving(previous)).toBe(false)
  }
  await gain.getByRole('button', { name: 'Pause' }).press('Enter')
  expect(await isMoving(gain)).toBe(false)
})

test('playback waits at a question until the reader asks for the answer', async () => {
  const page = await open({ hash: '#five-minutes', reducedMotion: false, ...PHONE })
  const figure = figureWith(page, 'Read when dirty')
  await scrollToCentre(figure)
  await figure.getByRole('button', { name: 'Read when dirty' }).click()
  await figure.getByText('What will the reader get?').waitFor()
  expect(await isMoving(figure)).toBe(false)
  await figure.getByRole('button', { name: 'Reveal' }).press('Enter')
  await figure.getByText('The reader gets A').waitFor()
})

test('"A is clean everywhere" is hidden before B is drawn, and the figure keeps its height', async () => {
  const page = await open({ hash: '#five-minutes', reducedMotion: false, ...PHONE })
  const figure = figureWith(page, 'Answer with the old clean value')
  await scrollToCentre(figure)
  await figure.getByRole('button', { name: 'Answer with the old clean value' }).click()
  await figure.getByText('link back to the head').waitFor()
  const heightAtStop = (await figure.boundingBox())?.height
  await figure.locator('.value.is-dirty').first().waitFor()
  expect(await figure.getByText('A is clean everywhere').isVisible()).toBe(false)
  expect((await figure.boundingBox())?.height).toBe(heightAtStop)
  await figure.getByText('The write of B is done').waitFor()
})

test('the race against a quorum shows no result before the reader has guessed', async () => {
  const page = await open({ hash: '#five-minutes', reducedMotion: false, ...PHONE })
  const figure = figureWith(page, 'One slow server')
  await scrollToCentre(figure)
  await page.locator('figure[aria-busy=false]', { hasText: 'Which one answers them sooner?' }).waitFor()
  expect(await isMoving(figure)).toBe(false)
  expect(await figure.textContent()).not.toMatch(/wins|takes/)
  await figure.getByRole('button', { name: 'I guess CRAQ' }).press('Enter')
  await figure.getByText('a read takes').first().waitFor()

  // The second race asks for a new guess. With reduced motion, its result is shown without an animation.
  await page.emulateMedia({ reducedMotion: 'reduce' })
  await figure.getByRole('button', { name: 'A few writes' }).click()
  await figure.getByText('Whose writes are done sooner?').waitFor()
  await figure.getByRole('button', { name: 'I guess Raft' }).click()
  await figure.getByText('You were right: Raft wins narrowly').waitFor()
})

test('the keyboard moves the slider, and more writes make more reads dirty and the gain smaller', async () => {
  const page = await open({ hash: '#five-minutes', ...PHONE })
  const figure = page.locator('figure.gain')
  /** Presses a key on the slider. The gain is how many times faster CRAQ is than the plain chain. */
  const resultAfter = async (key: string) => {
    await figure.getByRole('slider', { name: 'Writes' }).press(key)
    const text = (await page.locator('figure.gain[aria-busy=false]').textContent()) ?? ''
    const [craqMs = 0, chainMs = 0] = [...text.matchAll(/mean read: (\d+) ms/g)].map(([, ms]) => Number(ms))
    return { text, dirtyPercent: Number(/(\d+) %/.exec(text)?.[1]), gain: chainMs / craqMs }
  }
  await scrollToCentre(figure)
  // The slider starts at 2 writes a second. Home selects no writes, and End the most.
  const fewWrites = await resultAfter('ArrowRight')
  const noWrites = await resultAfter('Home')
  const manyWrites = await resultAfter('End')
  expect(fewWrites.text).toContain('3 a second')
  expect(noWrites.dirtyPercent).toBe(0)
  expect(fewWrites.dirtyPercent).toBeGreaterThan(0)
  expect(manyWrites.dirtyPercent).toBe(100)
  expect(fewWrites.gain).toBeLessThan(noWrites.gain)
  expect(manyWrites.gain).toBeLessThan(fewWrites.gain)
  expect(await figure.locator('.letter.is-query').count()).toBeGreaterThan(0)
  expect(await figure.locator('[data-node="0"] .value').textContent(), 'the head').toBe('dirty')

  // The curve also gets the rates that End has skipped. It falls, so each dot is lower than the one before.
  const dots = figure.locator('.gain-curve circle')
  await expect.poll(() => dots.count()).toBe(GAIN_WRITE_RATES.length)
  const boxes = await Promise.all((await dots.all()).map((dot) => dot.boundingBox()))
  const centres = boxes.flatMap((box) => (box ? { x: box.x + box.width / 2, y: box.y + box.height / 2 } : []))
  expect(centres.toSorted((a, b) => a.x - b.x)).toEqual(centres.toSorted((a, b) => a.y - b.y))
  expect(await isMoving(figure), 'with reduced motion').toBe(false)
})

test('on a phone with reduced motion, nothing moves, and the keyboard steps to a stale read', async () => {
  const page = await open({ hash: '#five-minutes', ...PHONE })
  // The opening figure offers Play, so it is paused.
  expect(await page.locator('.opening button').textContent()).toBe('Play')
  const load = figureWith(page, '100 reads a second')
  await scrollToCentre(load)
  await load.getByText('The tail keeps up').waitFor()
  expect(await isMoving(load)).toBe(false)

  // In this figure, a server answers with its old clean value. So A is read after B was written.
  const figure = figureWith(page, 'Answer with the old clean value')
  await scrollToCentre(figure)
  await figure.getByText('link to the tail').waitFor()
  expect(await isMoving(figure)).toBe(false)
  await figure.getByRole('button', { name: 'Answer with the old clean value' }).press('Space')
  await figure.getByText('link back to the head').waitFor()
  await figure.getByRole('button', { name: 'step 3' }).press('Enter')
  await figure.getByText('gone back in time').waitFor()
  expect(await figure.locator('.client .is-bad text').allTextContents()).toEqual(['wrote B', 'got A'])
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width)
})

test('the essay links to the labs and the store, which open within the same page', async () => {
  const page = await open({ hash: '#five-minutes', ...PHONE })
  await page.getByRole('link', { name: 'The store' }).click()
  await page.getByText('npx catenary dev').waitFor()
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width)
  await page.goBack()
  await page.getByRole('link', { name: 'The labs' }).click()
  await page.getByRole('link', { name: '2 CRAQ reads' }).click()
  await page.getByRole('heading', { name: 'Lab 2: CRAQ reads' }).waitFor()
})

test('the course opens with its contents, which lead to the top of a chapter, and to the board', async () => {
  const page = await open({ hash: '', ...PHONE })
  await page.getByRole('link', { name: 'The course' }).first().click()
  await page.getByRole('link', { name: 'Growing: a slot moves' }).click()
  await page.locator('.quiz').getByText('Chapter 16').waitFor()
  expect(await page.evaluate('scrollY')).toBe(0)
  await page.goBack()
  await page.getByRole('link', { name: 'the board' }).click()
  await page.locator('.touch .drawing').waitFor()
})

test.each(PAGE_DOCUMENTS)('the address $fragment shows its document', async ({ fragment, title }) => {
  const page = await goTo(fragment)
  // The title must be followed by a body, for which 300 characters are enough evidence.
  expect(await page.locator('main').textContent()).toMatch(new RegExp(`^${title}.{300}`, 's'))
})
