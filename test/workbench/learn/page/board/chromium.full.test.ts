import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { expect, test } from 'vitest'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import { startBrowser } from '../../../../support/browser.ts'

type Bundle = typeof import('../../../../../workbench/learn/page/board/board.ts')

const ENTRY = fileURLToPath(new URL('../../../../../workbench/learn/page/board/board.ts', import.meta.url))

/** Bundles the board without the rest of the page, as one script that defines `page.Board`. */
async function bundle(): Promise<string> {
  const outDir = mkdtempSync(join(tmpdir(), 'page-board-'))
  try {
    await build({
      configFile: false,
      logLevel: 'error',
      build: {
        outDir,
        minify: false,
        lib: { entry: ENTRY, formats: ['iife'], name: 'page', fileName: 'page' },
      },
    })
    return readFileSync(join(outDir, 'page.iife.js'), 'utf8')
  } finally {
    rmSync(outDir, { recursive: true })
  }
}

test('a run has the same trace hash and the same view in Chromium as in Node', async () => {
  const inNode = await Board.open({ seed: 11, workload: true })
  await inNode.runFor(700)
  expect(await inNode.act({ type: 'crash', node: 'n3' }), 'the action is accepted').toBeNull()
  await inNode.runFor(6_000)

  // Chromium replays the run from its setup and its actions, which are what an address holds.
  const run = { options: inNode.options, actions: inNode.actions, untilMs: inNode.view.atMs }
  const source = await bundle()
  const browser = await startBrowser()
  try {
    const tab = await browser.newPage()
    await tab.addScriptTag({ content: source })
    const inChromium = await tab.evaluate(async ({ options, actions, untilMs }) => {
      const BundledBoard = (globalThis as unknown as { page: Bundle }).page.Board
      const board = await BundledBoard.open(options, actions, { untilMs })
      return { hash: board.hash, view: JSON.stringify(board.view) }
    }, run)
    expect(inChromium.hash).toBe(inNode.hash)
    expect(JSON.parse(inChromium.view)).toEqual(JSON.parse(JSON.stringify(inNode.view)))
  } finally {
    await browser.close()
  }
})
