/** Tests the command line of the tool that runs the mutants, which are deliberately broken protocol rules. */
import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { builtEntry } from '../support/cluster.ts'

const main = join(builtEntry(), '..', '..', 'test', 'mutants', 'main.js')

test('the help names the options and the rules', () => {
  const help = execFileSync(process.execPath, [main, '--help'], { encoding: 'utf8' })
  expect(help).toContain('--keep')
  expect(help).toContain('share-query-in-flight')
})

test.each(['--nope', 'no-such-rule'])('the unknown argument %s is a usage error', (word) => {
  const { status, stderr } = spawnSync(process.execPath, [main, word], { encoding: 'utf8' })
  expect(stderr).toContain(word)
  expect(status).toBe(2)
})
