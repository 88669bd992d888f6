/** Tests students' replicas that run as real processes, and the grader's messages when they misbehave. */
import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatGrade } from '../../../../workbench/learn/grade/grade.ts'
import { gradeFile, handIn } from './students.ts'

const grade = (file: string, timeoutMs?: number) => gradeFile(file, 2, timeoutMs)

/** Creates a program that runs this code when its first event arrives. */
const script = (text: string) =>
  handIn('replica', `#!/bin/sh\necho '{"type":"hello","lab":1}'\nread event\n${text}\nsleep 600\n`)

test.each([
  ['crashes', 'echo oh no >&2; exit 3', /n1 prints: oh no\n.*n1 ended with status 3/],
  ['is killed', 'kill -KILL $$', /ended with SIGKILL/],
  ['prints to standard output', 'echo here I am', /not JSON: here I am\n.*standard error/],
  ['writes bytes', String.raw`printf '\033[2J\377\n'`, /not JSON: \?\[2J/],
  ['writes an unknown effect', 'echo null', /"type" must be one of/],
  ['forgets a field', `echo '{"type":"done"}'`, /"log" must be a list of request numbers/],
  ['prints for ever', 'yes >&2', /lines are left out.*more than a million characters/s],
  ['writes a line without an end', 'cat /dev/zero', /more than a million characters/],
])('a program that %s is told so', async (_, text, message) => {
  const result = await grade(script(text))
  expect(result).toMatchObject({ points: 0, runs: 1 })
  expect(formatGrade(result)).toMatch(message)
})

test('a program that hangs is told so', async () => {
  expect(formatGrade(await grade(script(''), 50))).toMatch(/did not finish the event "start".*flush/s)
})

test('the processes that a program has started end with it', async () => {
  const file = script('sleep 600 & echo $! > "$0.pid"; echo garbage')
  await grade(file)
  const pid = readFileSync(`${file}.pid`, 'utf8').trim()
  const isRunning = () => existsSync(`/proc/${pid}`) && readFileSync(`/proc/${pid}/cmdline`, 'utf8') !== ''
  await expect.poll(isRunning).toBe(false)
})

test('a file that cannot be started is not graded', async () => {
  await expect(grade('none.ts')).rejects.toThrow('there is no file')
  await expect(grade('docs')).rejects.toThrow('there is no file')
  await expect(grade(handIn('replica', '#!/no/such/interpreter\n'))).rejects.toThrow('cannot be started')
  await expect(grade(handIn('replica', `#!/bin/sh\necho '{"type":"hello","lab":9}'`))).rejects.toThrow(
    '1, 2, 3 or 4',
  )
  const unfinished = handIn('open.ts', 'export const lab: number = 1\nexport function createReplica() {')
  await expect(grade(unfinished)).rejects.toThrow(/TypeScript cannot read it|open.ts cannot be loaded/)
})
