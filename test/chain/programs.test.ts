import { expect, test } from 'vitest'
import { evaluateWriteCommand } from '../../chain/commands/evaluate.ts'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { type ProgramOutcome, readOnlyProgramAnswer } from '../../chain/extensions/programs/programs.ts'
import type { Mutation, ProgramCall } from '../../protocol/commands.ts'
import { asKey, asMillis, asSeq } from '../../protocol/ids.ts'

const KEY = asKey('k')
const CALL: ProgramCall = { type: 'call', keys: [KEY], payload: new Uint8Array() }
const put = (bytes: number): Mutation => ({
  type: 'put',
  key: KEY,
  value: new Uint8Array(bytes),
  expiry: { type: 'set', atWallMs: asMillis(0) },
})

/**
 * Evaluates a call of a program (such as a Redis script) as the head does. No program really runs: the test
 * supplies its `outcome`.
 */
const evaluateCall = (outcome: ProgramOutcome, { keepsResult = true } = {}) =>
  evaluateWriteCommand(CALL, {
    newest: () => null,
    seq: asSeq(7),
    wallMs: asMillis(0),
    limits: CHAIN_LIMITS,
    keepsResult,
    call: () => outcome,
  })

test('the changes of a program become one entry', () => {
  const reply = new Uint8Array(3)
  const small = evaluateCall({ writes: [put(1), put(2)], reply })
  expect(small.writes.map(({ value }) => value?.length)).toEqual([2])
  expect(small.result).toMatchObject({ type: 'read-back', version: 7, reads: [{ value: reply }] })
})

test('the changes of a program are dropped if they do not fit into one entry', () => {
  const reply = new Uint8Array(3)
  const tooMuch = [
    { writes: [put(CHAIN_LIMITS.valueBytesMax + 1)], reply },
    { writes: [put(1)], reply: new Uint8Array(2 * CHAIN_LIMITS.valueBytesMax) },
    { writes: Array(CHAIN_LIMITS.writesPerEntryMax + 1).fill(put(0)), reply },
  ]
  for (const outcome of tooMuch)
    expect(evaluateCall(outcome)).toMatchObject({
      writes: [],
      result: { type: 'refused', code: 'TOO_LARGE' },
    })
})

test('a reply may be larger than the largest value if it is not stored in an entry', () => {
  const reply = new Uint8Array(2 * CHAIN_LIMITS.valueBytesMax)
  expect(evaluateCall({ writes: [], reply }, { keepsResult: false }).result.type).toBe('read-back')
})

test('a reply that an entry holds has room for the largest value, as GETSET through a proxy needs', () => {
  const reply = new Uint8Array(CHAIN_LIMITS.valueBytesMax + '$8388608\r\n\r\n'.length + 1)
  expect(evaluateCall({ writes: [], reply }).result.type).toBe('read-back')
})

test('a read cannot change anything', () => {
  const reply = new Uint8Array(1)
  const read = (writes: Mutation[]) => readOnlyProgramAnswer({ writes, reply }, asSeq(7), CHAIN_LIMITS)
  expect(read([])).toMatchObject({ type: 'values', values: [{ value: reply }], at: 7 })
  expect(read([put(1)])).toMatchObject({ type: 'failure', code: 'BAD_ARGUMENT' })
})
