import { expect, test } from 'vitest'
import { evaluateWriteCommand } from '../../chain/commands/evaluate.ts'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { type ProgramOutcome, readOnlyProgramAnswer } from '../../chain/extensions/programs/programs.ts'
import type { Mutation, ProgramCall } from '../../protocol/commands.ts'
import { asKey, asMillis, asVersion } from '../../protocol/ids.ts'

const KEY = asKey('k')
const CALL: ProgramCall = { type: 'call', keys: [KEY], payload: new Uint8Array() }
const VERSION = asVersion(7)
/** Returns a write of `KEY` with a value of this size. */
const put = (bytes: number): Mutation => ({
  type: 'put',
  key: KEY,
  value: new Uint8Array(bytes),
  expiry: { type: 'set', atWallMs: asMillis(0) },
})

/**
 * Evaluates a call of a program (such as a Redis script) as the head does. No program really runs: the test
 * supplies its `outcome`. `keepsResult` says whether the entry stores the reply for a retry. A call that is
 * accepted has a result of the type `read-back`, which holds the reply as its only read.
 */
const evaluateCall = (outcome: ProgramOutcome, { keepsResult = true } = {}) =>
  evaluateWriteCommand(CALL, {
    newest: () => null,
    version: VERSION,
    wallMs: asMillis(0),
    limits: CHAIN_LIMITS,
    keepsResult,
    call: () => outcome,
  })

test('the entry of a program holds its reply and its last write of each key', () => {
  const reply = new Uint8Array(3)
  const [firstBytes, lastBytes] = [1, 2]
  const evaluated = evaluateCall({ writes: [put(firstBytes), put(lastBytes)], reply })
  expect(evaluated.writes.map(({ value }) => value?.length)).toEqual([lastBytes])
  expect(evaluated.result).toMatchObject({ type: 'read-back', version: VERSION, reads: [{ value: reply }] })
})

test.each([
  { excess: 'a value that is too large', writes: [put(CHAIN_LIMITS.valueBytesMax + 1)], replyBytes: 3 },
  { excess: 'a reply that is too large', writes: [put(1)], replyBytes: 2 * CHAIN_LIMITS.valueBytesMax },
  {
    excess: 'too many writes',
    writes: Array(CHAIN_LIMITS.writesPerEntryMax + 1).fill(put(0)),
    replyBytes: 3,
  },
])('a program with $excess is refused, and changes nothing', ({ writes, replyBytes }) => {
  expect(evaluateCall({ writes, reply: new Uint8Array(replyBytes) })).toMatchObject({
    writes: [],
    result: { type: 'refused', code: 'TOO_LARGE' },
  })
})

test('a reply may be larger than the largest value if it is not stored in an entry', () => {
  const reply = new Uint8Array(2 * CHAIN_LIMITS.valueBytesMax)
  expect(evaluateCall({ writes: [], reply }, { keepsResult: false }).result.type).toBe('read-back')
})

test('a reply that is stored in an entry may hold the largest value with its Redis framing', () => {
  // GETSET returns such a reply. One more byte gives the type of the program's answer.
  const framing = `$${CHAIN_LIMITS.valueBytesMax}\r\n\r\n`
  const reply = new Uint8Array(CHAIN_LIMITS.valueBytesMax + framing.length + 1)
  expect(evaluateCall({ writes: [], reply }).result.type).toBe('read-back')
})

test('a program that runs as a read is refused if it writes', () => {
  const reply = new Uint8Array(1)
  const read = (writes: Mutation[]) => readOnlyProgramAnswer({ writes, reply }, VERSION, CHAIN_LIMITS)
  expect(read([])).toMatchObject({ type: 'values', values: [{ value: reply }], at: VERSION })
  expect(read([put(1)])).toMatchObject({ type: 'failure', code: 'BAD_ARGUMENT' })
})
