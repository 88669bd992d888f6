import { existsSync, statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runScript, tree, write } from './tree.ts'

const BUILD = `
  const { mkdirSync, writeFileSync } = require('node:fs')
  mkdirSync('dist', { recursive: true })
  writeFileSync('dist/.tsbuildinfo', '')`

/**
 * Creates a package with a fake build command. Like the compiler, the command writes the file that marks the
 * time of the build. Then the command exits with `buildStatus`.
 */
function packageTree({ buildStatus }: { buildStatus: number }): string {
  const root = tree({ 'chain/a.ts': '', 'build.cjs': `${BUILD}; process.exitCode = ${buildStatus}` })
  write(root, 'package.json', JSON.stringify({ name: 'x', scripts: { build: 'node build.cjs' } }))
  return root
}

const run = (root: string) => runScript('build-if-needed.mjs', '--root', root)

/** Sets a file's modification time to `seconds` ago, so that the test need not wait. */
function backdate(root: string, path: string, seconds: number): void {
  const time = Date.now() / 1000 - seconds
  utimesSync(join(root, path), time, time)
}

test('the script builds if dist is absent, and not a second time', () => {
  const root = packageTree({ buildStatus: 0 })
  expect(run(root)).toEqual({ status: 0, lines: ['building: there is no dist/ yet'] })
  expect(existsSync(join(root, 'dist/.tsbuildinfo'))).toBe(true)
  expect(run(root)).toEqual({ status: 0, lines: [] })
})

test('the script builds if a source is newer than the build', () => {
  const root = packageTree({ buildStatus: 0 })
  run(root)
  backdate(root, 'dist/.tsbuildinfo', 60)
  backdate(root, 'package.json', 120) // older than the build
  backdate(root, 'chain/a.ts', 30) // newer than the build
  expect(run(root)).toEqual({ status: 0, lines: ['building: chain/a.ts is newer than dist/'] })
  expect(run(root).lines).toEqual([])
})

test('a failed build fails the script, and does not count as up to date', () => {
  const root = packageTree({ buildStatus: 3 })
  expect(run(root).status).toBe(3)
  // The script dates the build back to 1970, so the next run builds again.
  expect(statSync(join(root, 'dist/.tsbuildinfo')).mtimeMs).toBe(0)
  expect(run(root)).toEqual({ status: 3, lines: [expect.stringMatching(/^building: .* is newer than dist/)] })
})
