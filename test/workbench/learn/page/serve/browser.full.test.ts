/**
 * Tests two pages of the lab server in a browser: the live page, which shows a running cluster, and the page
 * on which a student tries out the solution of a lab.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { Client } from '../../../../../client/index.ts'
import { startLabServer } from '../../../../../workbench/console/lab-server.ts'
import { LabPageBackend } from '../../../../../workbench/learn/grade/lab-page-backend.ts'
import { startBrowser } from '../../../../support/browser.ts'
import { coordinatorStatus, fakeProcess, serverStatus } from '../../../console/fake-cluster.ts'
import { handIn, LONG_TIMEOUT_MS, solved } from '../../grade/students.ts'

// Import from dist/, because a student's module is run by a program that exists only in the build.
const { loadSubmission }: typeof import('../../../../../workbench/learn/grade/load-submission.ts') =
  await import(
    fileURLToPath(new URL('../../../../../dist/workbench/learn/grade/load-submission.js', import.meta.url))
  )

const PAGE_DIRECTORY = fileURLToPath(new URL('../../../../../dist/page/', import.meta.url))

/**
 * A browser script that records whether the page ever shows a process's state as unknown. Without the script,
 * the test could miss that text, because the page replaces it after a few more unanswered polls.
 */
const WATCH_FOR_UNKNOWN_STATE = `new MutationObserver(() => {
  window.hasShownUnknownState ||= document.querySelector('main')?.textContent.includes('Its state is unknown')
}).observe(document, { subtree: true, childList: true, characterData: true })`

let browser: Browser
beforeAll(async () => {
  if (!existsSync(PAGE_DIRECTORY)) throw new Error('the page is not built: npm run build')
  browser = await startBrowser()
})
afterAll(() => browser?.close())

/** Serves the page for a cluster of fake processes, of which the page may kill and restart only n2. */
async function serveFakeCluster() {
  const [n1, n2, n3, coordinator] = await Promise.all([
    fakeProcess(serverStatus('n1')),
    fakeProcess(serverStatus('n2')),
    fakeProcess(serverStatus('n3')),
    fakeProcess(coordinatorStatus('coordinator-1')),
  ])
  const processes = [n1, n2, n3, coordinator]
  const controlCalls: string[] = []
  const lab = await startLabServer({
    port: 0,
    pageDirectory: PAGE_DIRECTORY,
    everyMs: 50,
    watch: { addresses: processes.map(({ address }) => address) },
    health: async () => ({
      command: 'catenary health',
      head: ['process', 'state'],
      rows: [['n1', 'has a lease']],
      problems: ['n2 does not answer: start it'],
    }),
    // The Cluster tab reads no keys, but the server offers the table of clients only if `keys` is set.
    keys: { connect: async () => ({ close: async () => {} }) as Client, areOpen: true },
    activity: async () => ({
      unanswered: [],
      tables: [{ title: 'Busiest clients', head: ['name'], rows: [['checkout-7']], isCut: false }],
    }),
    controls: {
      busy: () => null,
      processes: () => [{ name: 'n2', runs: !controlCalls.includes('kill n2') }],
      kill: async (name) => {
        controlCalls.push(`kill ${name}`)
        await n2.kill()
      },
      restart: async (name) => void controlCalls.push(`restart ${name}`),
    },
  })
  onTestFinished(async () => {
    await lab.close().catch(() => {}) // the test may have closed it already
    for (const fake of processes) await fake.kill()
  })
  return { lab, coordinator, controlCalls }
}

async function openLivePage(url: string) {
  const errors: string[] = []
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 } })
  page.setDefaultTimeout(LONG_TIMEOUT_MS)
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') errors.push(message.text())
  })
  await page.addInitScript(WATCH_FOR_UNKNOWN_STATE)
  await page.goto(url)
  return { page, errors }
}

async function expectHealthyClusterIsShown(page: Page): Promise<void> {
  await page.getByRole('group', { name: 'server n2, middle' }).waitFor()
  await page.getByRole('button', { name: 'Details' }).click()
  await page.getByRole('group', { name: 'coordinator-1, leader' }).waitFor()
  await page.getByRole('img', { name: /Requests answered: reads/ }).waitFor()
  await page.getByRole('row', { name: 'checkout-7' }).waitFor()
}

async function expectLegendHidesLine(page: Page): Promise<void> {
  const legend = page.getByRole('img', { name: /Requests answered/ }).locator('.u-legend')
  await expect.poll(() => legend.textContent()).toMatch(/reads[\d.,]+ per second/)
  await legend.getByText('reads').click()
  await expect.poll(() => legend.locator('.u-off').count(), { message: 'the legend hides a line' }).toBe(1)
}

test('the page shows a live cluster, reports a death, and kills a process by its button', async () => {
  const { lab, coordinator, controlCalls } = await serveFakeCluster()
  const { page, errors } = await openLivePage(lab.url)
  await expectHealthyClusterIsShown(page)
  if (process.env['SCREENSHOT'] !== undefined) await page.screenshot({ path: process.env['SCREENSHOT'] })
  await expectLegendHidesLine(page)

  // Only n2 has buttons, because `controls` lists no other process.
  expect(await page.getByRole('button', { name: 'kill n1' }).count()).toBe(0)
  await page.getByRole('button', { name: 'kill n2' }).click()
  await page.getByRole('group', { name: 'server n2, does not answer' }).waitFor()
  await page.getByText('n2 no longer answers').waitFor()
  await page.getByRole('button', { name: 'restart n2' }).click()
  await expect.poll(() => controlCalls).toEqual(['kill n2', 'restart n2'])

  // The page first calls the state of a hanging process unknown, and then counts the process as dead.
  coordinator.hangs = true
  await page.getByText('no coordinator leads').first().waitFor()
  expect(await page.evaluate('window.hasShownUnknownState')).toBe(true)
  coordinator.hangs = false

  await page.getByRole('tab', { name: 'Health' }).click()
  await page.getByText('n2 does not answer: start it').waitFor()
  await page.getByRole('row', { name: 'n1 has a lease' }).waitFor()

  await lab.close()
  await page.getByRole('tab', { name: 'Cluster' }).click()
  await page.getByRole('alert').getByText('The server of this page does not answer').waitFor()
  // Ignore the browser's own network errors, which appear because the server has stopped.
  expect(errors.filter((text) => !text.includes('net::ERR_'))).toEqual([])
  await page.close()
})

/** Serves and opens the page on which a student tries out this file. */
async function openStudentPage(file: string) {
  const seedCount = 2
  const backend = new LabPageBackend(() => loadSubmission(file, LONG_TIMEOUT_MS), seedCount)
  const lab = await startLabServer({
    port: 0,
    pageDirectory: `${PAGE_DIRECTORY}../student-page`,
    student: (body) => backend.answer(body),
  })
  onTestFinished(() => lab.close().finally(() => backend.close()))
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 } })
  page.setDefaultTimeout(LONG_TIMEOUT_MS)
  await page.goto(lab.url)
  const box = (name: string) => page.getByRole('group', { name: `replica ${name}` })
  const press = (name: string) => page.getByRole('button', { name }).click()
  return { lab, page, box, press }
}

test('a student delivers messages one by one, sees a stale read, corrects the file, and sees it pass', async () => {
  // The bug: a replica with a dirty value never asks the tail.
  const file = handIn('replica.py', solved('lab-2.py').replace('if is_dirty:', 'if False:'))
  const { lab, page, box, press } = await openStudentPage(file)
  await page.getByText('55 of 100 points').waitFor()

  await box('n1').getByRole('button', { name: 'put x' }).click()
  await press('Deliver from n1')
  await box('n2').locator('.value.is-dirty', { hasText: 'x=v1' }).waitFor()
  await box('n2').getByText('#1 x=v1').waitFor()
  await page.getByRole('row', { name: /n1 -> n2: .* n2 prints: stored v1$/ }).waitFor()
  await press('Next')
  await box('n3').locator('.value.is-clean', { hasText: 'x=v1' }).waitFor()

  // The write has committed at n3, but n1 still has it as dirty, and answers with the old value.
  await box('n1').getByRole('button', { name: 'get x' }).click()
  await page.getByText('Step 4 violates “The history is linearizable”: get x (#2)').waitFor()

  // Undo the read. Then open the failing run that the grader has found.
  await page.keyboard.press('ArrowLeft')
  await page.getByText('violated no property').waitFor()
  await press('Show the run that fails')
  await page.getByText('violates “The history is linearizable”').waitFor()

  writeFileSync(file, solved('lab-2.py'))
  await press('Load the file again')
  await page.getByText('100 of 100 points').waitFor()
  await page.getByText('violated no property').waitFor()

  const foreignPost = await fetch(`${lab.url}student`, { method: 'POST', body: '{"type":"load"}' })
  expect(foreignPost.status, 'a form of another site cannot start the file').toBe(403)
})

/** A wrong solution: its leader backs up one entry at a time, and its follower accepts stale messages. */
const WRONG_LAB_4_SOLUTION = `export const lab: number = 4
export const nextIndexAfter = (log, nextIndex) => nextIndex - 1
export function onAppendEntries(log, { prevIndex, prevTerm, entries }) {
  console.log('asked for', prevIndex)
  console.log('I have', log.length)
  const success = prevIndex === 0 || log[prevIndex - 1]?.term === prevTerm
  return { log: success ? [...log.slice(0, prevIndex), ...entries] : log, reply: { success } }
}`

test('lab 4 can be stepped through, and each line of console.log is beside the step that printed it', async () => {
  const { page, box, press } = await openStudentPage(handIn('backup.ts', WRONG_LAB_4_SOLUTION))
  // The numbers are the terms of the entries. The leader has 4 6 6 6, so its `nextIndex` begins at 5.
  await press('the follower has 4 5 5')
  await press('Deliver from the leader')
  await press('Deliver from the follower')
  await box('leader').getByText('nextIndex 4').waitFor()
  // `.open` marks an entry that differs from the leader's. Its title has its index and its term.
  expect(await box('follower').locator('.entry.open title').allTextContents()).toEqual([
    '2: term 5',
    '3: term 5',
  ])
  // The table lists the newest step first.
  expect(await page.locator('td code').allTextContents()).toEqual([
    '', // the leader gets the reply
    'follower prints: asked for 4\nfollower prints: I have 3', // the follower gets the request
    '', // the logs are chosen
    '', // the leader is elected
  ])

  // Five more deliveries repair the follower's log. The next one repeats an old message.
  for (let i = 0; i < 5; i++) await page.keyboard.press('ArrowRight')
  await box('follower').locator('.entry', { hasText: '4: term 6' }).waitFor()
  await press('Next')
  await page.getByText('Step 9 violates “An old message removes nothing').waitFor()

  await press('Random run')
  await page.getByText('Step 1 of').waitFor()
})

test('a file with a syntax error is reported, and not graded', async () => {
  // Cut off the closing brace.
  const { page } = await openStudentPage(handIn('backup.ts', WRONG_LAB_4_SOLUTION.slice(0, -1)))
  // A grade would be in an `h2`, and Playwright fails if a locator finds two elements.
  expect(await page.locator('.notice, h2').textContent()).toContain('cannot be loaded')
})
