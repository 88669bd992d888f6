import { constants } from 'node:buffer'
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { catenary } from './run-catenary.ts'

const example = (name: string) =>
  fileURLToPath(new URL(`../../docs/examples/lecture-${name}.ndjson`, import.meta.url))
// Each of these histories has four operations on one register.
const LINEARIZABLE = example('1-linearizable')
const NOT_LINEARIZABLE = example('2-cycle')

let folder = ''
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'catenary-check-'))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

test('a linearizable history exits with status 0', async () => {
  const { status, stdout } = await catenary(['check', LINEARIZABLE])
  expect(stdout).toContain('linearizable (register, 4 operations')
  expect(status).toBe(0)
})

test('a history that is not linearizable exits with status 1, an explanation and an HTML page', async () => {
  const page = join(folder, 'wrong.html')
  const { status, stdout } = await catenary(['check', NOT_LINEARIZABLE, '--html', page])
  expect(stdout).toContain('NOT linearizable')
  expect(stdout).toContain('had found the newer 2 before')
  expect(stdout).toContain('4 operations alone that cannot be explained')
  expect(readFileSync(page, 'utf8')).toContain('lecture-2-cycle.ndjson')
  expect(status).toBe(1)
})

test('the history can come from standard input, and the verdict can be JSON', async () => {
  const { status, stdout } = await catenary(['check', '--json', '-'], {
    input: readFileSync(NOT_LINEARIZABLE),
  })
  expect(JSON.parse(stdout)).toMatchObject({
    file: 'standard input',
    conclusion: 'not-linearizable',
    parts: [{ name: 'all', operations: 4 }],
  })
  expect(status).toBe(1)
})

test('a malformed history exits with status 2 and the position of the error', async () => {
  // The example has nine lines. The added tenth answers an operation that was never invoked.
  const input = `${readFileSync(LINEARIZABLE, 'utf8')}{"type":"ok","op":9,"time":20,"output":{}}\n`
  const { status, stderr } = await catenary(['check', '-'], { input })
  expect(stderr).toContain('line 10, op: an answer to 9, which has no invoke')
  expect(status).toBe(2)
})

test('a history that is longer than the longest string is refused with the limit', async () => {
  const file = join(folder, 'huge.ndjson')
  writeFileSync(file, '')
  truncateSync(file, constants.MAX_STRING_LENGTH + 1)
  const { status, stderr } = await catenary(['check', file])
  expect(stderr).toContain('is too large: the limit is half a gigabyte')
  expect(status).toBe(2)
})

test.each([
  ['a file that does not exist', ['check', 'no-such-file'], 'there is no such file'],
  ['a folder', ['check', tmpdir()], 'is a directory'],
  [
    'a model that does not fit the history',
    ['check', LINEARIZABLE, '--model', 'znodes'],
    'cannot be checked as znodes',
  ],
  [
    'one HTML page for two histories',
    ['check', LINEARIZABLE, NOT_LINEARIZABLE, '--html', 'x.html'],
    '--html shows one history',
  ],
  ['a timeout that is not a duration', ['check', LINEARIZABLE, '--timeout', 'soon'], '--timeout "soon"'],
  ['a call without files', ['check'], 'Missing arguments'],
])('the command exits with status 2 for %s', async (_, args, message) => {
  const { status, stderr } = await catenary(args)
  expect(stderr).toContain(message)
  expect(status).toBe(2)
})

test('with several files, status 1 (not linearizable) outranks status 2 (unreadable), and that outranks 0', async () => {
  expect((await catenary(['check', LINEARIZABLE, 'no-such-file'])).status).toBe(2)
  expect((await catenary(['check', 'no-such-file', NOT_LINEARIZABLE, LINEARIZABLE])).status).toBe(1)
})

test('a check that reaches a limit exits with status 3, and names the limit', async () => {
  const header = '{"format":"catenary-history","version":1,"model":"register"}\n'
  // No write explains the read, so the checker must try all orders of the concurrent writes. There are so
  // many that no machine could do that before the timeout.
  const writes = Array.from({ length: 24 }, (_, op) => [
    { type: 'invoke', op, process: `p${op}`, time: 0, input: { f: 'write', value: op } },
    { type: 'ok', op, time: 10, output: {} },
  ]).flat()
  const read = [
    { type: 'invoke', op: 99, process: 'r', time: 11, input: { f: 'read' } },
    { type: 'ok', op: 99, time: 12, output: { value: 'none of these' } },
  ]
  const input = header + [...writes, ...read].map((event) => `${JSON.stringify(event)}\n`).join('')
  const { status, stdout } = await catenary(['check', '--timeout', '1ms', '-'], { input })
  expect(stdout).toContain('unknown')
  expect(stdout).toContain('the time limit was reached')
  expect(status).toBe(3)
})
