/** Tests students' replicas that run as real processes, and the grader's messages when they misbehave. */
import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatGrade } from '../../../../workbench/learn/grade/grade.ts'
import { gradeFile, handIn } from './students.ts'

const SEED_COUNT = 2
const grade = (file: string, timeoutMs?: number) => gradeFile(file, SEED_COUNT, timeoutMs)

/**
 * Writes a student's program for lab 1, and returns its path. The program greets the grader, runs these shell
 * commands when its first event arrives, and then sleeps.
 */
const shellProgram = (commands: string) =>
  handIn('replica', `#!/bin/sh\necho '{"type":"hello","lab":1}'\nread event\n${commands}\nsleep 600\n`)

test.each([
  ['crashes', 'echo oh no >&2; exit 3', /n1 prints: oh no\n.*n1 ended with status 3/],
  ['is killed', 'kill -KILL $$', /ended with SIGKILL/],
  ['prints to standard output', 'echo here I am', /not JSON: here I am\n.*standard error/],
  ['writes unprintable bytes', String.raw`printf '\033[2J\377\n'`, /not JSON: \?\[2J/],
  ['writes an unknown effect', 'echo null', /"type" must be one of/],
  ['forgets a field', `echo '{"type":"done"}'`, /"log" must be a list of request numbers/],
  ['prints for ever', 'yes >&2', /lines are left out.*more than a million characters/s],
  ['writes a line without an end', 'cat /dev/zero', /more than a million characters/],
])('the grade of a program that %s names the problem', async (_, commands, message) => {
  const result = await grade(shellProgram(commands))
  expect(result, 'the grading ends after the first run').toMatchObject({ points: 0, runs: 1 })
  expect(formatGrade(result)).toMatch(message)
})

test('the grade of a program that hangs names the unfinished event', async () => {
  const timeoutMs = 50
  expect(formatGrade(await grade(shellProgram(''), timeoutMs))).toMatch(
    /did not finish the event "start".*flush/s,
  )
})

test('a background process that a program has started ends with the program', async () => {
  // The program saves the pid of its child. Its invalid output then ends the grading.
  const file = shellProgram('sleep 600 & echo $! > "$0.pid"; echo garbage')
  await grade(file)
  const pid = readFileSync(`${file}.pid`, 'utf8').trim()
  const isRunning = () => existsSync(`/proc/${pid}`) && readFileSync(`/proc/${pid}/cmdline`, 'utf8') !== ''
  await expect.poll(isRunning).toBe(false)
})

test('a file that is missing, cannot start, has an unknown lab or a syntax error is not graded', async () => {
  await expect(grade('none.ts')).rejects.toThrow('there is no file')
  await expect(grade('docs'), 'a folder').rejects.toThrow('there is no file')
  await expect(grade(handIn('replica', '#!/no/such/interpreter\n'))).rejects.toThrow('cannot be started')
  await expect(grade(handIn('replica', `#!/bin/sh\necho '{"type":"hello","lab":9}'`))).rejects.toThrow(
    '1, 2, 3 or 4',
  )
  const unfinished = handIn('open.ts', 'export const lab: number = 1\nexport function createReplica() {')
  await expect(grade(unfinished)).rejects.toThrow('open.ts cannot be loaded')
})
