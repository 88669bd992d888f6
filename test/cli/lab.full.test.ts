import { expect, test } from 'vitest'
import { handIn } from '../workbench/learn/grade/students.ts'
import { catenary } from './run-catenary.ts'

test('catenary lab grade fails a skeleton with a hint', async () => {
  const skeleton = await catenary([
    'lab',
    'grade',
    'docs/learning/labs/skeletons/4-log-backup.ts',
    '--timeout',
    '120s',
  ])
  expect(skeleton.status).toBe(1)
  // The unfinished functions of a skeleton throw an error with these words.
  expect(skeleton.stdout).toContain('your turn')
})

test('catenary lab grade gives no points for a file of another lab', async () => {
  const otherLab = await catenary([
    'lab',
    'grade',
    'docs/learning/labs/skeletons/replica.ts',
    '--lab',
    '2',
    '--json',
  ])
  expect(JSON.parse(otherLab.stdout)).toMatchObject({ points: 0, error: expect.stringContaining('is lab 1') })
})

test('catenary lab grade treats a missing file as a usage error', async () => {
  const missing = await catenary(['lab', 'grade', 'no-such-file.ts'])
  expect(missing.status).toBe(2)
  expect(missing.stderr).toContain('there is no file')
})

/** Grades a solution with this source text. */
const grade = (text: string) =>
  catenary(['lab', 'grade', handIn('a.mjs', text), '--json', '--timeout', '120s'])

test('catenary lab grade --json prints properties, points, and the output of each step', async () => {
  // A wrong solution of lab 4, which prints in both of its functions, and then ends its process.
  const code = `export const lab = 4
    export function onAppendEntries(log) {
      console.log('length %d', log.length)
      console.error({ ok: false })
      return { log, reply: { success: false } }
    }
    export function nextIndexAfter() {
      console.log('I give up')
      process.exit(7)
    }`

  const { status, stdout } = await grade(code)
  const { points, pointsMax, properties } = JSON.parse(stdout)
  expect(status).toBe(1)
  expect(points).toBe(0)
  expect(pointsMax).toBe(100)
  expect(properties).toHaveLength(8) // lab 4 checks eight properties
  // In the first property's run, the student's functions are not called before the third step.
  expect(properties[0].steps).toMatchObject([
    { printed: [] },
    { move: { type: 'logs' }, printed: [] },
    { printed: ['follower prints: length 3', 'follower prints: { ok: false }'] }, // onAppendEntries
    { printed: ['leader prints: I give up'] }, // nextIndexAfter
  ])
})

test('catenary lab grade --json reports a syntax error', async () => {
  const broken = await grade('export const lab = ')
  expect(broken.status).toBe(2)
  expect(JSON.parse(broken.stdout)).toEqual({
    passed: false,
    points: 0,
    error: expect.stringContaining('SyntaxError'),
  })
})

test('catenary lab treats a malformed address as a usage error', async () => {
  const badAddress = await catenary(['lab', '--connect', 'nobody'])
  expect(badAddress.status).toBe(2)
  expect(badAddress.stderr).toContain('host:port')
})

test('catenary lab treats a port that is out of range as a usage error', async () => {
  const badPort = await catenary(['lab', '--port', '70000'])
  expect(badPort.status).toBe(2)
  expect(badPort.stderr).toContain('--port')
})
