import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { tree, write } from './tree.ts'

const SCRIPT = join(import.meta.dirname, '../../scripts/long-checks.mjs')

/** Stands in for every check. The environment says which one fails, and which one is interrupted. */
const CHECK = `
  const command = process.argv.join(' ')
  if (command.includes(process.env.FAILS)) throw new Error('the reason of the failure')
  if (command.includes(process.env.INTERRUPTS)) {
    process.on('SIGTERM', () => process.exit(0))
    process.kill(process.ppid, 'SIGTERM')
    setTimeout(() => {}, 60_000)
  }`

/**
 * Creates a git repository with five fake long checks: redis/a, storage/b, mutants, seeds/slots
 * and seeds/large. `run` runs the script there, and its `begun` lists the checks that were started.
 */
function createProject() {
  const cwd = tree({
    '.gitignore': '.long-checks',
    'package.json': '{ "type": "module" }',
    'test/redis/a.long.test.ts': '',
    'test/redis/in-ci.full.test.ts': '', // not a long check
    'test/storage/b.long.test.ts': '',
    'dist/workbench/sim/profiles.js': "export const PROFILE_NAMES = ['slots']",
    'dist/cli/main.js': CHECK,
    'dist/test/mutants/main.js': CHECK,
    'node_modules/vitest/vitest.mjs': CHECK,
  })
  const git = (args: string) => execFileSync('git', args.split(' '), { cwd, encoding: 'utf8' }).trim()
  const commit = () => {
    git('add --all')
    git('-c user.name=test -c user.email=test@example.org commit --no-gpg-sign --allow-empty -m test')
    return git('rev-parse --short=8 HEAD')
  }
  const run = (args: readonly string[] = [], env = {}) => {
    const options = { cwd, env: { ...process.env, ...env }, encoding: 'utf8' } as const
    const { status, stdout, stderr } = spawnSync(process.execPath, [SCRIPT, ...args], options)
    return { status, output: stdout + stderr, begun: stdout.match(/^\S+(?= begins)/gm) ?? [] }
  }
  git('init --quiet')
  return { cwd, firstCommit: commit(), commit, run }
}

test('a second run repeats what has failed, and goes on where the first was interrupted', () => {
  const { run, firstCommit } = createProject()
  const first = run([], { FAILS: 'storage/b', INTERRUPTS: '--profile slots' })
  expect(first.status).toBe(1)
  expect(first.output).toContain('Error: the reason of the failure')
  expect(first.output).toContain(`passed on ${firstCommit}: redis/a, mutants\n`)
  expect(first.output).toContain(`FAILED on ${firstCommit}: storage/b\n`)
  expect(first.output).toContain('not run: seeds/slots, seeds/large\n')
  const second = run()
  expect(second).toMatchObject({ status: 0, begun: ['storage/b', 'seeds/slots', 'seeds/large'] })
  expect(second.output).toContain(`5 of all 5 long checks have passed on ${firstCommit}.`)
})

test('a result is reused only until the code changes', () => {
  const { cwd, run, commit } = createProject()
  expect(run(['redis']).begun).toEqual(['redis/a'])
  // The result is reused while the code stays the same, also if the check is named by its path.
  expect(run(['test/redis/'])).toMatchObject({ status: 0, begun: [] })
  const changes = {
    'a new file': () => write(cwd, 'x.ts', '1'),
    'an edit of an untracked file': () => write(cwd, 'x.ts', '2'),
    'a commit': commit,
    'an edit of a tracked file': () => write(cwd, 'x.ts', '3'),
  }
  for (const [what, change] of Object.entries(changes)) {
    change()
    expect(run(['redis']).begun, `after ${what}`).toEqual(['redis/a'])
  }
})

test('a seed search that --minutes has shortened does not count as the full search', () => {
  const { run } = createProject()
  expect(run(['seeds/large', '--minutes', '10'])).toMatchObject({ status: 0, begun: ['seeds/large'] })
  // The default is 60 minutes, so the search runs again.
  expect(run(['seeds/large']).begun).toEqual(['seeds/large'])
})

// `red` is the name of no check, although `redis` begins with it.
test.each(['redis red', '--minutes 0', '--quick'])('"%s" is refused, and nothing runs', (args) => {
  expect(createProject().run(args.split(' '))).toMatchObject({ status: 2, begun: [] })
})
