/**
 * Tests the teaching page's controls, share links and chapters in a browser. The board is the simulated
 * cluster that a visitor operates. In its drawing, `.machine` is a server, a coordinator or a client, and
 * `.letter` is a message. `press` clicks buttons by name, and `step` simulates a number of events.
 */
import type { Page } from 'playwright-core'
import { describe, expect, test } from 'vitest'
import { Board } from '../../../../workbench/learn/page/board/board.ts'
import { recordToBoardRun } from '../../../../workbench/learn/page/board/board-run.ts'
import { parseRunRecord } from '../../../../workbench/learn/page/board/run-record.ts'
import { CHAPTERS } from '../../../../workbench/learn/page/chapters/chapters.ts'
import { encodeRunTraceForUrl } from '../../../../workbench/learn/page/slideshow/trace.ts'
import { initialRun } from '../../../../workbench/learn/page/touch/initial-run.ts'
import { act, hashOf, pagesFromDisk, press, ready, step } from './open-page.ts'

const { open, goTo } = pagesFromDisk()

/** Builds the action with which a visitor lets client 1 write x. */
const put = (value: string) => ({ type: 'client', client: 'client-1', op: { type: 'put', key: 'x', value } })

/** A browser script that finds the controls without an accessible name for screen readers. */
const FIND_UNNAMED_CONTROLS = `[...document.querySelectorAll('button, input, select, textarea, summary, canvas, [role=button], [role=img]')]
  .filter((element) => !(element.getAttribute('aria-label') || element.textContent.trim() || element.labels?.length))
  .map((element) => element.outerHTML)`

/**
 * A browser script that clicks every button of four dialogs, and every choice of every fault menu. It returns
 * the number of clicks. The page refuses some choices with a message, because they would change nothing.
 */
const CLICK_ALL = `(async () => {
  const nextTask = () => new Promise((resolve) => setTimeout(resolve))
  const seekToEnd = async () => {
    await nextTask()
    await window.catenary.player.seek(Infinity)
    await nextTask()
  }
  let clicked = 0
  const click = async (element) => { element.click(); clicked++; await seekToEnd() }
  for (const dialog of ['setup', 'share', 'shortcuts', 'source']) {
    window.catenary.set({ dialog })
    await nextTask()
    for (const button of [...document.querySelectorAll('dialog button')].reverse()) await click(button)
    window.catenary.set({ dialog: null })
    await nextTask()
  }
  const openers = '[aria-label$=": faults"], [aria-label="faults of the cluster"]'
  for (const ariaLabel of [...document.querySelectorAll(openers)].map((opener) => opener.ariaLabel)) {
    const toggle = () => {
      document.querySelector('[aria-label="' + ariaLabel + '"]').dispatchEvent(new MouseEvent('click', { bubbles: true }))
      return nextTask()
    }
    for (let i = 0; ; i++) {
      await toggle()
      const choice = document.querySelectorAll('[data-closes]')[i]
      if (choice === undefined) break
      await click(choice)
    }
    await toggle()
  }
  return clicked
})()`

/** A browser script that finds labels that overlap a box or another label. */
const FIND_OVERLAPS = `(() => {
  const rects = (selector) => [...document.querySelectorAll(selector)]
    .map((element) => [element.dataset.node ?? element.textContent, element.getBoundingClientRect()])
  const labels = rects('.letter .label').filter(([, { width }]) => width > 0)
  const overlap = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1
  const boxes = rects('.figure .box')
  return labels.flatMap(([text, rect], i) =>
    [...boxes, ...labels.slice(i + 1)].filter(([, other]) => overlap(rect, other)).map(([other]) => text + ' on ' + other))
})()`

async function expectFaultMenusHaveNames(page: Page): Promise<void> {
  for (const name of ['n2: faults', 'coordinator-1: faults', 'faults of the cluster']) {
    await press(page, name)
    expect(await page.evaluate(FIND_UNNAMED_CONTROLS)).toEqual([])
    await page.keyboard.press('Escape')
  }
}

async function sendCasAndBoundedRead(page: Page): Promise<void> {
  await page.getByLabel('operation', { exact: true }).selectOption('cas')
  await page.getByLabel('expect').fill('1')
  await page.getByRole('button', { name: 'Send', exact: true }).click()
  await page.getByLabel('operation', { exact: true }).selectOption('get')
  await page.getByLabel('consistency').selectOption('bounded-age')
  await press(page, 'Send')
}

describe('controls', () => {
  test('of the board can be clicked without an error, and have accessible names', async () => {
    const page = await open({ reducedMotion: false })
    await page.getByRole('button', { name: 'Write B' }).click()
    await page.getByRole('button', { name: 'Details' }).click()
    await page.getByRole('button', { name: 'pause', exact: true }).click()
    await expectFaultMenusHaveNames(page)

    await page.getByRole('button', { name: 'Step', exact: true }).click()
    await page.getByLabel('speed').selectOption('100')
    await press(page, 'dirty read', 'Znodes and sessions', 'Ask')
    await sendCasAndBoundedRead(page)

    await press(page, 'What happened')
    // Go back to an event in the list, and then return to the present.
    await page.locator('.story button').last().click()
    await page.getByRole('button', { name: 'To now' }).click()

    // The button for the colours is named after the current theme, and each press selects the next one.
    await press(
      page,
      'Space and time',
      'closer',
      'farther',
      'earlier',
      'later',
      'colours: system',
      'colours: light',
    )
    expect(await page.evaluate('document.documentElement.dataset.theme')).toBe('dark')

    await page.locator('.source').click()
    await press(page, 'close', 'Lecture')
    expect(await page.locator('.presenting').count()).toBe(1)
    await press(page, 'End the lecture')
    expect(await page.evaluate(FIND_UNNAMED_CONTROLS)).toEqual([])
    expect(await page.locator('.notice').allTextContents()).toEqual([])
  })

  test('send a request to the coordinators, and show the answer', async () => {
    const page = await open({ details: true })
    await press(page, 'Znodes and sessions')
    await page.getByLabel('znode operation', { exact: true }).selectOption('get')
    await press(page, 'Ask')
    const answers = () => page.getByLabel('answers of the coordinators').textContent()
    await expect.poll(() => step(page, 20).then(answers)).toMatch(/get \/mine.*: NO_NODE/)
  })

  test('in the fault menus and in four dialogs can all be clicked, and the run goes on', async () => {
    const page = await open({ details: true })
    const clicked = await page.evaluate<number>(CLICK_ALL)
    expect(clicked, 'the script has found the controls').toBeGreaterThan(50)
    await step(page, 3)
    expect(await page.locator('.machine.server').count(), 'a choice has added a server').toBeGreaterThan(3)
  })

  test('for a new run refuse 999 servers, and start a large cluster that leaves out a rule', async () => {
    const width = 820
    const page = await open({ dark: true, width, details: true })
    await press(page, 'New run')
    await page.locator('input[name=servers]').fill('999')
    await page.getByRole('button', { name: 'Start', exact: true }).click()
    expect(await page.locator('dialog').isVisible(), 'the dialog stays open').toBe(true)

    await page.locator('input[name=servers]').fill('5')
    await page.locator('input[name=replicationFactor]').fill('5')
    await page.locator('input[name=clients]').fill('6')
    expect(await page.evaluate(FIND_UNNAMED_CONTROLS)).toEqual([])
    await press(page, 'Start')
    await page.waitForSelector('[data-node=n5]')
    await page.getByLabel('leave out a rule').selectOption('Answer with the dirty value')
    await page.locator('.comparison[aria-busy=false]').waitFor()
    expect(await page.evaluate<number>('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width)

    // Even with six writes in flight, no label is covered.
    await ready(page)
    for (let i = 1; i <= 6; i++) await act(page, { ...put(String(i)), client: `client-${i}` })
    for (const steps of [3, 10, 10]) {
      await step(page, steps)
      expect(await page.evaluate(FIND_OVERLAPS)).toEqual([])
    }
    expect(await page.locator('.letter.several').count(), 'stacks of messages').toBeGreaterThan(0)
  })
})

async function tabToFirstMessage(page: Page): Promise<void> {
  await page.getByRole('link', { name: 'Catenary' }).focus()
  for (let i = 0; i < 80; i++) {
    await page.keyboard.press('Tab')
    if (await page.evaluate<boolean>("document.activeElement.matches('.letter')")) break
  }
}

describe('messages', () => {
  test('are reached, read, pinned, held and dropped by keyboard alone', async () => {
    const page = await goTo('#board', { details: true })
    await act(page, put('1'))
    await step(page, 2)
    await tabToFirstMessage(page)
    expect(await page.locator('.inspector').textContent()).toMatch(/Click it, or press Enter/)
    await page.keyboard.press('Enter')

    const hold = page.getByRole('button', { name: 'Hold', exact: true })
    await hold.focus()
    await page.keyboard.press('Enter')
    await page.waitForSelector('.letter.held')

    await page.getByRole('button', { name: 'Drop' }).focus()
    await page.keyboard.press('Enter')
    await page.waitForFunction("document.querySelector('.inspector') === null")

    // Without a focused control, the keys step, play, pause and open the help.
    await page.evaluate('document.activeElement.blur()')
    await page.keyboard.press('.')
    await page.keyboard.press(' ')
    await page.getByRole('button', { name: 'pause', exact: true }).waitFor()
    await page.keyboard.press(' ')
    await page.keyboard.press('?')
    await page.getByRole('heading', { name: 'Keys' }).waitFor()
    await page.keyboard.press('Escape')
    await page.waitForFunction("document.querySelector('dialog') === null")
  })
})

describe('a share link', () => {
  test('replays to the same trace hash in the browser and in Node', async () => {
    const page = await goTo('#board', { details: true })
    await act(page, put('1'))
    await step(page, 6)
    await act(page, { type: 'crash', node: 'n3' })
    await act(page, { type: 'client', client: 'client-2', op: { type: 'get', key: 'x', at: 'n1' } })
    // This button runs on until the chain is reconfigured.
    await page.getByRole('button', { name: 'reconfiguration' }).click()
    await page.waitForFunction(
      "window.catenary.player.timeline.marks.some(({ kind }) => kind === 'reconfiguration')",
    )

    await page.getByRole('button', { name: 'Share' }).click()
    const link = await page.getByLabel('link to this run').inputValue()
    const traceHash = await hashOf(page)

    const { options, actions, untilMs } = recordToBoardRun(
      parseRunRecord(link.replace('#board?', '')),
      initialRun(),
    )
    const board = await Board.open(options, actions, { untilMs })
    expect(board.hash).toBe(traceHash)

    await press(page, 'close')
    const secondPage = await open({ hash: link })
    expect(await hashOf(secondPage)).toBe(traceHash)
  })

  test('that is broken shows a message and a usable run', async () => {
    const page = await goTo('#run=1.W3t9LFtdLDBd')
    const dismissExplanation = async (hasText: string) => {
      await page.getByRole('alert').filter({ hasText }).waitFor()
      await page.getByRole('button', { name: 'All right' }).click()
    }
    await dismissExplanation('is of an older version of the page')
    for (const { hash, explanation } of [
      { hash: '#board?do=W1sw', explanation: 'its actions are damaged' },
      { hash: '#12/live?at=soon', explanation: '“at” must be a number' },
      { hash: '#12/your-logs?S1=x', explanation: 'The run of this link cannot be shown' },
      { hash: '#7/ask?without=nothing', explanation: 'its rule must be one of' },
      { hash: '#99', explanation: 'There is no such chapter' },
      { hash: '#7/nothing', explanation: 'Chapter 7 has no such slide' },
      { hash: '#trace=1.x', explanation: 'This link to a run is damaged' },
    ]) {
      await page.evaluate(`location.hash = ${JSON.stringify(hash)}`)
      await dismissExplanation(explanation)
    }

    await step(page, 1)
    expect(await page.locator('.machine.server').count()).toBe(3)
  })

  test('of a graded file shows the run that failed', async () => {
    const steps = ['client-1 asks n1: put x=v1 (#1)', '  n1 answers #1']
    const trace = encodeRunTraceForUrl({ title: 'lab 1', failure: 'too early', steps })
    const page = await goTo(`#trace=${trace}`)
    // The trace has two steps, and the failure is shown at its end.
    const next = page.getByRole('button', { name: 'Next ›' })
    await next.click()
    await next.click()
    expect(await page.locator('.sentence').textContent()).toContain('too early')
    expect(await page.locator('.machine').allTextContents(), 'client-1 and n1').toHaveLength(2)
    await page.getByRole('img', { name: 'space-time diagram' }).waitFor()
  })
})

/**
 * A browser script that opens the first scenario of each kind in each chapter. It throws if one is not drawn,
 * and returns the error notices that the page has shown.
 */
const OPEN_ALL = `(async (chapters) => {
  const until = async (what, isThere) => {
    for (let i = 0; i < 2000; i++) {
      if (isThere()) return
      await new Promise((resolve) => setTimeout(resolve, 4))
    }
    throw new Error(what + ' did not appear')
  }
  const find = (selector) => document.querySelector(selector)
  const notices = []
  for (const { id, number, kinds } of chapters) {
    const choose = (name, value) => {
      const choice = find('select[aria-label=' + name + ']')
      choice.value = value
      choice.dispatchEvent(new Event('change', { bubbles: true }))
    }
    const link = () => find('.prose a[href="#' + number + '"]')
    find('.top-bar a[href="#contents"]').click()
    await until('the link to ' + id, () => find('[data-document=contents]') && link())
    link().click()
    await until(id, () => find('.quiz small')?.textContent === 'Chapter ' + number)
    for (const [i, kind] of kinds.entries()) {
      if (kinds.indexOf(kind) !== i) continue
      choose('slide', String(i + 1))
      await until(id + ' ' + i, () => find('.quiz') === null)
      const { player } = window.catenary
      await until(id + ' ' + i, () =>
        kind === 'board' ? !player.loading && find('.figure') !== null : find('.stage, .bars, .lane, .map') !== null)
      notices.push(...[...document.querySelectorAll('.notice')].map((notice) => id + ': ' + notice.textContent))
    }
  }
  return notices
})`

test('every chapter opens, with a scenario of each kind that it has', async () => {
  const page = await goTo('#board')
  const chapters = CHAPTERS.map(({ id, number, scenarios }) => ({
    id,
    number,
    kinds: scenarios.map(({ kind }) => kind),
  }))
  expect(await page.evaluate(`${OPEN_ALL}(${JSON.stringify(chapters)})`)).toEqual([])
})

test('the text that continues chapter 13 is a part of the page', async () => {
  const page = await goTo('13')
  await page.getByText('Read chapter 13').click()
  await page.getByRole('link', { name: 'ZooKeeper in depth' }).click()
  await page.getByRole('heading', { name: 'The calls on znodes' }).waitFor()
})
