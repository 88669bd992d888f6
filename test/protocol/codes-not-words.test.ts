/** Programs tell failures and notes apart by their fields, which must survive each hop. */
import { expect, test } from 'vitest'
import { createPrettyLogStream } from '../../cli/output/pretty-log.ts'
import { OVERDUE_MESSAGE, StoreError } from '../../protocol/errors.ts'
import { asChainId } from '../../protocol/ids.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { decodeProgramAnswer, encodeProgramRefusal } from '../../protocol/programs.ts'
import { chainStatusNoteSchema } from '../../protocol/status.ts'
import { chainStatusNotesFromJson, chainStatusNotesToJson } from '../../runtime/cluster-znodes.ts'
import { httpStatusOfError } from '../../runtime/json-records.ts'

test('the kind of an overload decides its HTTP status, and its words do not', () => {
  expect(httpStatusOfError(new StoreError('OVERLOADED', 'any words', { kind: 'overdue' }))).toBe(503)
  expect(httpStatusOfError(new StoreError('OVERLOADED', OVERDUE_MESSAGE))).toBe(429)
})

test.each([
  { limit: undefined, words: 'ERR 5 units of work', kind: 2 },
  { limit: 'size', words: 'any words', kind: 6 },
  { limit: 'lua', words: 'any words', kind: 7 },
] as const)('the refusal of a program has the limit $limit, whatever its words', ({ limit, words, kind }) => {
  const reason = new TextEncoder().encode(words)
  const bytes = Uint8Array.of(kind, ...reason)
  expect(encodeProgramRefusal(reason, limit)).toEqual(bytes)
  expect(decodeProgramAnswer(bytes)).toEqual({ type: 'refused', reason, limit })
})

test('the fields of a note survive its znode and a status', () => {
  const note = { chain: asChainId('c0'), reason: 'any words', isShortage: true, needsServers: true }
  const [stored] = chainStatusNotesFromJson(chainStatusNotesToJson([note]))
  expect(parseJsonWithSchema(chainStatusNoteSchema, JSON.stringify(stored))).toEqual(note)
})

test('the log of a node leaves out the notes that only ask for more servers', () => {
  const printed: string[] = []
  const log = createPrettyLogStream((line) => printed.push(line))
  log.write(JSON.stringify({ level: 40, time: '', msg: 'first', needsServers: true }))
  log.write(JSON.stringify({ level: 40, time: '', msg: 'second' }))
  log.flush()
  expect(printed).toEqual(['warning: second\n'])
})
