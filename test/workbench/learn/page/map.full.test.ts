/** Checks chapter 15's map of workloads in a browser, and runs the commands that it shows. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { flawsAt, SCREENS } from './flaws.ts'
import { pagesFromDisk } from './open-page.ts'

const { open } = pagesFromDisk()

const CLI_MAIN = join(import.meta.dirname, '../../../../dist/cli/main.js')
/** The command prints these words below the table of its estimate. */
const END_OF_ESTIMATE = 'The formulas count only the network'

/** Runs a command that the page shows until it has printed its estimate. Returns the cells of each row. */
async function printedEstimate(command: string): Promise<string[][]> {
  const cwd = mkdtempSync(join(tmpdir(), 'catenary-map-'))
  const words = command.replace(/^npx catenary /, '').split(' ')
  const child = spawn(process.execPath, [CLI_MAIN, ...words], { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  let output = ''
  for await (const text of child.stdout.setEncoding('utf8')) {
    output += text
    if (output.includes(END_OF_ESTIMATE)) child.kill('SIGKILL')
  }
  await ended
  rmSync(cwd, { recursive: true })
  expect(output, command).toContain(END_OF_ESTIMATE)
  return output.split('\n').map((line) =>
    line
      .split('│')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )
}

/** Checks that the page's command prints all rows of the page's estimate, and returns that command. */
async function expectEstimateOfCommand(page: Page): Promise<string> {
  const command = (await page.locator('.estimate code').textContent()) ?? ''
  const shownRows = (await page.locator('.estimate tbody tr').allInnerTexts()).map((row) => row.split('\t'))
  expect(shownRows, 'the rows of the page’s estimate').toHaveLength(3)
  expect(await printedEstimate(command)).toEqual(expect.arrayContaining(shownRows))
  return command
}

test('the estimate is what its command prints, for a published workload and at both ends of the sliders', async () => {
  const page = await open({ hash: '#15/map' })
  await page.getByLabel('region 3').selectOption('Virginia')
  await page.getByLabel('workload', { exact: true }).selectOption('twitter-2')
  // The default regions begin with us-east-1 and eu-west-1, and Virginia is us-east-1.
  expect(await expectEstimateOfCommand(page)).toContain(
    '--workload twitter-2 --regions us-east-1,eu-west-1,us-east-1',
  )
  await page.getByLabel('workload', { exact: true }).selectOption('Your own workload')
  for (const slider of await page.getByRole('slider').all()) await slider.press('Home')
  expect(await expectEstimateOfCommand(page)).toContain('--rate 100 --reads 50 --skew 0 ')
  for (const slider of await page.getByRole('slider').all()) await slider.press('End')
  expect(await expectEstimateOfCommand(page)).toContain('--rate 20000 --reads 99 --skew 2.8 ')
  await page.waitForFunction("location.hash.startsWith('#15/map?rate=20000&reads=99&skew=2.8&regions=')")
})

test('the map counts the wins of CRAQ against the chosen rival, and a click on a dot selects its workload', async () => {
  const page = await open({ hash: '#15/map' })
  const resultsOfCraq = async () => {
    await page.locator('.map .figure[aria-busy=false]').waitFor()
    const legend = (await page.locator('.map-legend').textContent()) ?? ''
    const [wins, ties, losses] = legend.match(/(?<=: )\d+/g)?.map(Number) ?? []
    return { wins, ties, losses }
  }
  // Each workload counts once. docs/comparing/MAP.md has both results in the first row of its table.
  expect(await resultsOfCraq(), 'against Raft').toEqual({ wins: 31, ties: 6, losses: 14 })
  await page.getByLabel('rival').selectOption('raft-quorum-leases')
  expect(await resultsOfCraq()).toEqual({ wins: 0, ties: 50, losses: 1 })
  await page.locator('.workload', { hasText: /^twitter-17$/ }).click()
  await page.locator('.estimate code', { hasText: '--workload twitter-17' }).waitFor()
})

test('the map fits a projector and a phone', async () => {
  const page = await open({ hash: '#15/map' })
  for (const screen of SCREENS) expect(await flawsAt(page, ['15/map'], screen)).toEqual([])
})
