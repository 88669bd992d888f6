/** This test needs git, so it is not in the quick tier. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { describeCodeRevision } from '../../cli/sim/code-revision.ts'
import { packageVersion } from '../../runtime/package-version.ts'

test('the revision is a commit only if the package is the root of the repository', () => {
  const root = mkdtempSync(join(tmpdir(), 'catenary-revision-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const installed = join(root, 'node_modules', 'catenary')
  mkdirSync(installed, { recursive: true })
  const settings = ['-c', 'user.name=a', '-c', 'user.email=a@example.com', '-c', 'commit.gpgsign=false']
  const git = (...words: string[]) =>
    execFileSync('git', ['-C', root, ...settings, ...words], { encoding: 'utf8', stdio: 'pipe' }).trim()
  git('init')
  git('commit', '--allow-empty', '--message', 'first')

  expect(describeCodeRevision(installed)).toBe(`version ${packageVersion()}`)
  expect(describeCodeRevision(root)).toBe(git('rev-parse', '--short', 'HEAD'))
})
