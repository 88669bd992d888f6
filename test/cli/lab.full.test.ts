import { expect, test } from 'vitest'
import { handIn } from '../workbench/learn/grade/students.ts'
import { catenary } from './run-catenary.ts'

test('catenary lab grade fails a skeleton with a hint, and treats bad arguments as a usage error', async () => {
  const skeleton = await catenary([
    'lab',
    'grade',
    'docs/learning/labs/skeletons/4-log-backup.ts',
    '--timeout',
    '120s',
  ])
  expect(skeleton.status).toBe(1)
  expect(skeleton.stdout).toContain('your turn')
  const other = await catenary([
    'lab',
    'grade',
    'docs/learning/labs/skeletons/replica.ts',
    '--lab',
    '2',
    '--json',
  ])
  expect(JSON.parse(other.stdout)).toMatchObject({ points: 0, error: expect.stringContaining('is lab 1') })
  const none = await catenary(['lab', 'grade', 'no-such-file.ts'])
  expect(none.status).toBe(2)
  expect(none.stderr).toContain('there is no file')
})

test('catenary lab grade --json prints properties, points, and the output of each step', async () => {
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
  const grade = (text: string) =>
    catenary(['lab', 'grade', handIn('a.mjs', text), '--json', '--timeout', '120s'])
  const { status, stdout } = await grade(code)
  const { points, pointsMax, properties } = JSON.parse(stdout)
  expect(status).toBe(1)
  expect(points).toBe(0)
  expect(pointsMax).toBe(100)
  expect(properties).toHaveLength(8)
  expect(properties[0].steps).toMatchObject([
    { printed: [] },
    { move: { type: 'logs' }, printed: [] },
    { printed: ['follower prints: length 3', 'follower prints: { ok: false }'] },
    { printed: ['leader prints: I give up'] },
  ])
  const broken = await grade('export const lab = ')
  expect(broken.status).toBe(2)
  expect(JSON.parse(broken.stdout)).toEqual({
    passed: false,
    points: 0,
    error: expect.stringContaining('SyntaxError'),
  })
})

test('catenary lab treats a malformed address as a usage error', async () => {
  const wrong = await catenary(['lab', '--connect', 'nobody'])
  expect(wrong.status).toBe(2)
  expect(wrong.stderr).toContain('host:port')
  const port = await catenary(['lab', '--port', '70000'])
  expect(port.status).toBe(2)
})
