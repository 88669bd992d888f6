import * as v from 'valibot'
import { countSchema, recordSchema } from '../../../../protocol/json.ts'
import {
  FieldValidationError,
  finiteNumberSchema,
  stringOrNumberSchema,
  stringSchema,
  validateFields,
} from '../../field-schemas.ts'
import {
  KV_OUTPUT_SCHEMAS,
  kvInputSchema,
  REGISTER_OUTPUT_SCHEMAS,
  type RegisterInput,
  registerInputSchema,
  ZNODE_OUTPUT_SCHEMAS,
  type ZnodeInput,
  znodeInputSchema,
} from '../operation-schemas.ts'
import type { CheckerModelName, KvInput } from '../operations.ts'
import { CallAnswerMatcher } from './call-answer-matcher.ts'
import { HistoryError, type HistoryLine, type ParsedHistory, truncateForErrorMessage } from './history.ts'

export const CHECKER_MODEL_NAMES: readonly CheckerModelName[] = [
  'register',
  'key-value',
  'transactions',
  'znodes',
]

export const isNdjson = (line: string): boolean => /^\s*\{\s*("|\})/.test(line)

const SCHEMAS_BY_MODEL = {
  register: { input: registerInputSchema, outputs: REGISTER_OUTPUT_SCHEMAS },
  'key-value': { input: kvInputSchema, outputs: KV_OUTPUT_SCHEMAS },
  transactions: { input: kvInputSchema, outputs: KV_OUTPUT_SCHEMAS },
  znodes: { input: znodeInputSchema, outputs: ZNODE_OUTPUT_SCHEMAS },
} as const

const headerSchema = v.object({
  // The second argument of `literal` describes the expected value in an error message.
  format: v.literal('catenary-history', 'catenary-history'),
  version: v.literal(1, '1, the only supported version'),
  model: v.picklist(CHECKER_MODEL_NAMES),
  initial: v.exactOptional(v.nullable(stringSchema)),
  about: v.exactOptional(recordSchema(stringOrNumberSchema)),
})
const commonFields = { op: countSchema, time: finiteNumberSchema }
const eventSchema = v.variant('type', [
  v.object({ type: v.literal('invoke'), ...commonFields, process: stringSchema, input: v.unknown() }),
  v.object({ type: v.literal('ok'), ...commonFields, output: v.unknown() }),
  v.object({ type: v.literal('fail'), ...commonFields }),
  v.object({ type: v.literal('info'), ...commonFields }),
])

/** Reads our own format: a header, then one JSON object for each call and each answer. */
export function parseNdjsonHistory(lines: readonly HistoryLine[]): ParsedHistory {
  const [first, ...rest] = lines.flatMap(splitBetweenObjects)
  if (first === undefined) throw new HistoryError({ line: 1 }, 'the history is empty')
  const header = withLineNumber(first, () => validateFields(headerSchema, parseJsonLine(first)))
  const matcher = new CallAnswerMatcher('op')
  let isTruncated = false
  for (const line of rest) {
    let json: unknown
    try {
      json = parseJsonLine(line)
    } catch (error) {
      // A broken event must not hide the events after it in the same line.
      if (!line.isUnfinished || (line.text.match(/"op"\s*:/g)?.length ?? 0) > 1) throw error
      isTruncated = true
      continue
    }
    withLineNumber(line, () => onEvent(matcher, line, json, header.model))
  }
  return {
    format: 'catenary',
    model: header.model,
    initial: header.initial ?? null,
    operations: matcher.operations(),
    about: header.about ?? {},
    isTruncated,
    nilReads: null,
  }
}

/** Splits a line that has several JSON objects. The parts keep its number. */
function splitBetweenObjects(line: HistoryLine): HistoryLine[] {
  const { number, text } = line
  if (!/\}[\s,]*\{/.test(text)) return [line]
  const parts: HistoryLine[] = []
  let start = 0
  let depth = 0
  for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\.)*"|\{|\}[\s,]*/g)) {
    if (token === '{') depth++
    if (!token.startsWith('}') || --depth !== 0) continue
    parts.push({ number, text: text.slice(start, index + 1), isUnfinished: false })
    start = index + token.length
  }
  return start === text.length ? parts : [...parts, { ...line, text: text.slice(start) }]
}

function parseJsonLine(line: HistoryLine): unknown {
  try {
    return JSON.parse(line.text)
  } catch {
    throw new HistoryError({ line: line.number }, `not valid JSON: ${truncateForErrorMessage(line.text)}`)
  }
}

/** Runs a schema's parser, and adds the line number to its errors. */
function withLineNumber<Value>(line: HistoryLine, validate: () => Value): Value {
  try {
    return validate()
  } catch (error) {
    if (!(error instanceof FieldValidationError)) throw error
    const { where, what } = error
    throw new HistoryError(where === '' ? { line: line.number } : { line: line.number, field: where }, what)
  }
}

function onEvent(
  matcher: CallAnswerMatcher,
  { number }: HistoryLine,
  json: unknown,
  model: CheckerModelName,
): void {
  const event = validateFields(eventSchema, json)
  const { op, time } = event
  if (event.type === 'invoke') {
    const input = validateFields<RegisterInput | KvInput | ZnodeInput>(
      SCHEMAS_BY_MODEL[model].input,
      event.input,
      'input',
    )
    if (model === 'key-value' && (input.f === 'multi-get' || input.f === 'txn'))
      throw new FieldValidationError(
        'input.f',
        `${input.f} uses several keys, so the model must be "transactions"`,
      )
    matcher.invoke(number, op, { id: op, process: event.process, input, call: time })
    return
  }
  const input = matcher.invocationOf(number, op).input as KvInput
  if (event.type !== 'ok') return matcher.answer(number, op, time, { type: event.type })
  const output = validateFields(
    (SCHEMAS_BY_MODEL[model].outputs as typeof KV_OUTPUT_SCHEMAS)[input.f],
    event.output,
    'output',
  )
  requireOneValuePerKey('values', output.values, input.f === 'multi-get' ? input.keys : [])
  // The answer of a transaction whose conditions failed need not list the values that it read.
  const omitsReads = output.applied === false && output.reads?.length === 0
  requireOneValuePerKey('reads', output.reads, input.f === 'txn' && !omitsReads ? input.reads : [])
  matcher.answer(number, op, time, { type: 'ok', output })
}

function requireOneValuePerKey(name: string, values: readonly unknown[] = [], keys: readonly string[]): void {
  if (values.length !== keys.length)
    throw new FieldValidationError(`output.${name}`, `${values.length} values for ${keys.length} keys`)
}
