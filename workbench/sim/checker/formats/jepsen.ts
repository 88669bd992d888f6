/**
 * Reads histories that Jepsen recorded: `history.edn`, `history.txt` or `jepsen.log`. They hold operations on
 * one register, or on many registers with one key each. Lines that are not client operations, such as
 * injected faults, are ignored.
 */
import type { KvInput, KvOutput, RegisterInput, RegisterOutput } from '../operations.ts'
import { CallAnswerMatcher, type OperationAnswer } from './call-answer-matcher.ts'
import { type EdnMap, EdnReader, EdnSymbol, type EdnValue, TruncatedEdnError } from './edn-reader.ts'
import { HistoryError, type HistoryLine, type ParsedHistory, truncateForErrorMessage } from './history.ts'

/**
 * The meaning of a read with the answer `nil`. `absent`: the register was empty. `unknown`: the result of the
 * read is unknown, as Jepsen's checker Knossos assumes.
 */
export type JepsenNilReadMeaning = 'absent' | 'unknown'

/** A call or an answer of one client, in the form that all formats share. */
interface JepsenEvent {
  readonly line: number
  readonly process: string
  /** `invoke` for a call. `ok`, `fail` or `info` for an answer. */
  readonly type: string
  /** The function that was called, such as `read`. */
  readonly f: string
  /** The key, or null if the history has a single register. */
  readonly key: string | null
  readonly value: EdnValue
}

/**
 * Matches the start of an operation in Jepsen's log, such as `3 :ok :read 5`: process, type and function. The
 * value and an optional error follow. The logger's prefix varies and is skipped.
 */
const OPERATION = /(?:^|\s)(\d+|:nemesis)\s+:(invoke|ok|fail|info)\s+:(\S+)/
/** Also matches a string, so that an operation which a value or an error only quotes can be skipped. */
const OPERATION_OR_STRING = new RegExp(`${OPERATION.source}|"(?:[^"\\\\]|\\\\.)*"`, 'g')
/** Matches the start of a map of keywords, which may be a record, and the first one in a vector. */
const EDN_MAP = /^[\s[(]*(?:#[\w./]+\s*)?\{\s*:/
/** Matches a line that ends in the middle of an operation, before its function. */
const CUT_OFF = /\s(?:\d+|:nemesis)(?:\s+:\w*)?$/

export const isJepsenLog = (lines: readonly HistoryLine[]): boolean =>
  !EDN_MAP.test(lines[0]?.text ?? '') && lines.some(({ text }) => OPERATION.test(text))
export const isEdn = (line: string): boolean => /^\s*[{[(#;]/.test(line)

/** Reads `history.txt` or a log. */
export function parseJepsenLog(lines: readonly HistoryLine[], nil: JepsenNilReadMeaning): ParsedHistory {
  const events: JepsenEvent[] = []
  for (const { number, text } of lines) {
    for (const { process, type, f, rest } of operationsInLine(text)) {
      if (process === ':nemesis') continue
      const value = new EdnReader(rest).next()?.value ?? null
      events.push(splitOffKey({ line: number, process, type, f, key: null, value }))
    }
  }
  const last = lines.at(-1)
  const isTruncated = last?.isUnfinished === true && !OPERATION.test(last.text) && CUT_OFF.test(last.text)
  return { ...buildHistory(events, null, nil), format: 'jepsen', isTruncated }
}

/** Returns the operations in a line of a log. `rest` is the text between an operation and the next one. */
function operationsInLine(line: string): { process: string; type: string; f: string; rest: string }[] {
  const first = line.search(OPERATION)
  if (first < 0) return []
  const text = line.slice(first)
  const matches = [...text.matchAll(OPERATION_OR_STRING)].filter(([, process]) => process !== undefined)
  return matches.map((match, i) => {
    const [start, process = '', type = '', f = ''] = match
    return { process, type, f, rest: text.slice(match.index + start.length, matches[i + 1]?.index) }
  })
}

/**
 * Reads `history.edn`: one map for each event, optionally inside a vector. If the maps have a `:key`, every
 * key starts with the value "".
 */
export function parseEdnHistory(text: string, nil: JepsenNilReadMeaning): ParsedHistory {
  const events: JepsenEvent[] = []
  const reader = new EdnReader(text)
  let isTruncated = false
  let initial: string | null = null
  try {
    for (let form = reader.nextInside(); form !== null; form = reader.nextInside()) {
      if (!(form.value instanceof Map))
        throw new HistoryError({ line: form.line }, 'an event of a history is a map of keywords')
      if ((form.value.get('key') ?? null) !== null) initial = ''
      const event = parseEvent(form.line, form.value)
      if (event !== null) events.push(event)
    }
  } catch (error) {
    if (!(error instanceof TruncatedEdnError)) throw error
    // A missing bracket or quote in the middle of the file must not hide the events after it.
    if ((reader.lastFormText().match(/:process\b/g)?.length ?? 0) > 1)
      throw new HistoryError(
        { line: reader.lastFormLine },
        'a bracket or a quote of this event is not closed',
      )
    isTruncated = true
  }
  return { ...buildHistory(events, initial, nil), format: 'edn', isTruncated }
}

/** Returns null for an event that is not a client's. */
function parseEvent(line: number, fields: EdnMap): JepsenEvent | null {
  const requireField = (name: string): EdnValue => {
    const value = fields.get(name)
    if (value === undefined) throw new HistoryError({ line, field: name }, 'is missing')
    return value
  }
  const requireKeyword = (name: string): string => {
    const value = requireField(name)
    if (value instanceof EdnSymbol) return value.name
    throw new HistoryError({ line, field: name }, `${describeValue(value)} is not a keyword`)
  }
  const process = requireField('process')
  if (process instanceof EdnSymbol) return null // an event of Jepsen's fault injector, not of a client
  if (typeof process !== 'number')
    throw new HistoryError({ line, field: 'process' }, `${describeValue(process)} is not a number`)
  const event = {
    line,
    process: String(process),
    type: requireKeyword('type'),
    f: requireKeyword('f'),
    value: fields.get('value') ?? null,
  }
  const key = fields.get('key') ?? null
  return key === null ? splitOffKey({ ...event, key: null }) : { ...event, key: valueToText(line, key) }
}

/**
 * Splits the key off an event's value, if the value has one. Jepsen's tests of many registers write
 * `[key value]`, and `[key [old new]]` for a cas.
 */
function splitOffKey(event: JepsenEvent): JepsenEvent {
  const { f, value, line } = event
  if (!Array.isArray(value) || value.length !== 2) return event
  const [key, innerValue] = value as readonly EdnValue[]
  if (key === undefined || innerValue === undefined || (f === 'cas' && !Array.isArray(innerValue)))
    return event
  return { ...event, key: valueToText(line, key), value: innerValue }
}

function buildHistory(events: readonly JepsenEvent[], initial: string | null, nil: JepsenNilReadMeaning) {
  const matcher = new CallAnswerMatcher('process')
  const calls = events.filter(({ type }) => type === 'invoke')
  const isKeyed = calls.some(({ key }) => key !== null)
  let nilReads = 0
  let nextId = 0
  let time = 0
  for (const event of events) {
    const { line, process, type, key } = event
    // The time of an event is its line number, unless it shares its line: equal times would mean "concurrent".
    time = Math.max(time + 1, line)
    if (type === 'invoke') {
      if (isKeyed && key === null)
        throw new HistoryError({ line }, 'has no key, but other operations have one')
      matcher.invoke(line, process, { id: nextId++, process, input: parseInput(event), call: time })
      continue
    }
    const answer = parseAnswer(event, matcher.invocationOf(line, process).input as KvInput | RegisterInput)
    const isNil = event.value === null && answer.type === 'ok' && FUNCTIONS.get(event.f) === 'read'
    if (isNil) nilReads++
    // A read with an unknown result constrains nothing, so drop it like a failed operation.
    matcher.answer(line, process, time, isNil && nil === 'unknown' ? { type: 'fail' } : answer)
  }
  return {
    model: isKeyed ? ('key-value' as const) : ('register' as const),
    initial,
    operations: matcher.operations(),
    about: {},
    nilReads: nilReads === 0 ? null : { count: nilReads, taken: nil },
  }
}

/** Maps each function name that Jepsen's tests use to its kind of operation. */
const FUNCTIONS = new Map<string, 'read' | 'write' | 'append' | 'cas'>([
  ['read', 'read'],
  ['get', 'read'],
  ['write', 'write'],
  ['put', 'write'],
  ['append', 'append'],
  ['cas', 'cas'],
])

function parseInput({ line, f, key, value }: JepsenEvent): KvInput | RegisterInput {
  switch (FUNCTIONS.get(f)) {
    case 'read':
      return key === null ? { f: 'read' } : { f: 'get', key }
    case 'write': {
      const written = valueToText(line, value)
      return key === null ? { f: 'write', value: written } : { f: 'put', key, value: written }
    }
    case 'append':
      if (key !== null) return { f: 'append', key, value: valueToText(line, value) }
      break
    case 'cas': {
      const [old, next] = Array.isArray(value) ? (value as readonly EdnValue[]) : []
      if (old === undefined || next === undefined)
        throw new HistoryError({ line, field: 'value' }, `a cas has [old new], not ${describeValue(value)}`)
      const expect = valueToText(line, old)
      const wanted = valueToText(line, next)
      return key === null
        ? { f: 'cas', expect, value: wanted }
        : { f: 'cas', key, expect: { value: expect }, value: wanted }
    }
  }
  const known = 'read, write, cas; with a key also get, put, append'
  throw new HistoryError({ line, field: 'f' }, `${truncateForErrorMessage(f)} is not one of ${known}`)
}

/**
 * Converts a Jepsen event into an answer. An operation marked as failed is treated as if it had never
 * happened. That includes a failed compare-and-set, which does not prove that the register had another value.
 */
function parseAnswer(
  { line, type, f, key, value }: JepsenEvent,
  input: KvInput | RegisterInput,
): OperationAnswer {
  if (FUNCTIONS.get(f) !== FUNCTIONS.get(input.f))
    throw new HistoryError(
      { line, field: 'f' },
      `an answer to ${truncateForErrorMessage(f)}, but the process called ${truncateForErrorMessage(input.f)}`,
    )
  if (key !== null && 'key' in input && key !== input.key)
    throw new HistoryError(
      { line, field: 'key' },
      `${truncateForErrorMessage(key)}, but the process called ${truncateForErrorMessage(input.key)}`,
    )
  const ok = (output: KvOutput | RegisterOutput): OperationAnswer => ({ type: 'ok', output })
  switch (type) {
    case 'ok': {
      if (input.f === 'cas') return ok({ matched: true })
      const found = value === null ? null : valueToText(line, value)
      if (input.f === 'read') return ok({ value: found })
      return input.f === 'get' ? ok({ found: found === null ? null : { value: found } }) : ok({})
    }
    case 'fail':
    case 'info':
      return { type }
    default:
      throw new HistoryError(
        { line, field: 'type' },
        `${truncateForErrorMessage(type)} is not one of invoke, ok, fail, info`,
      )
  }
}

/** Converts a value to text for comparison, so that the number 5 and the string "5" are equal. */
function valueToText(line: number, value: EdnValue): string {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
    return String(value)
  if (value instanceof EdnSymbol) return value.name
  throw new HistoryError({ line, field: 'value' }, `${describeValue(value)} is not a value of a register`)
}

function describeValue(value: EdnValue): string {
  if (value === null) return 'nil'
  if (value instanceof EdnSymbol) return truncateForErrorMessage(value.name)
  if (value instanceof Map) return 'a map'
  return truncateForErrorMessage(typeof value === 'string' ? value : JSON.stringify(value))
}
