import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import { HistoryError } from '../../../../workbench/sim/checker/formats/history.ts'
import { parseHistoryInAnyFormat } from '../../../../workbench/sim/checker/formats/parse-history.ts'

// Our format has a header, and then one line for each call (`invoke`) and each answer. `op` pairs the two.
const HEADER = '{"format":"catenary-history","version":1,"model":"key-value"}'
const PUT = '{"type":"invoke","op":0,"process":"a","time":1,"input":{"f":"put","key":"k","value":"v"}}'
const DONE = '{"type":"ok","op":0,"time":2,"output":{"version":1}}'
const invoke = (input: object) => JSON.stringify({ type: 'invoke', op: 0, process: 'a', time: 1, input })
const catenaryHistory = (...lines: string[]) => `${[HEADER, ...lines].join('\n')}\n`
const withModel = (model: string, ...lines: string[]) =>
  `${[HEADER.replace('key-value', model), ...lines].join('\n')}\n`
/** Builds a log of Jepsen. A line is `process type function value`, separated by tabs or spaces. */
const jepsen = (...lines: string[]) => lines.map((line) => `INFO  jepsen.util - ${line}\n`).join('')

describe('our format', () => {
  test('drops failed operations, and keeps indefinite and unanswered ones open', () => {
    const history = parseHistoryInAnyFormat(
      catenaryHistory(
        PUT,
        DONE,
        PUT.replace('"op":0', '"op":1'),
        '{"type":"fail","op":1,"time":3,"reason":"NOT_HEAD"}',
        PUT.replace('"op":0', '"op":2'),
        '{"type":"info","op":2,"time":4,"reason":"TIMEOUT"}',
        PUT.replace('"op":0', '"op":3'),
      ),
    )
    expect(history).toMatchObject({
      format: 'catenary',
      model: 'key-value',
      initial: null,
      isTruncated: false,
    })
    expect(history.operations).toMatchObject([
      { id: 0, return: 2, output: { version: 1 } },
      { id: 2, return: Number.POSITIVE_INFINITY, output: null },
      { id: 3, return: Number.POSITIVE_INFINITY, output: null },
    ])
  })

  test('has the initial value and the origin of the history in its header', () => {
    const header = HEADER.replace('}', ',"initial":"","about":{"seed":7,"command":"catenary sim --seed 7"}}')
    expect(parseHistoryInAnyFormat(header)).toMatchObject({
      initial: '',
      about: { seed: 7, command: 'catenary sim --seed 7' },
      operations: [],
    })
  })

  test('a last line that was cut off is left out and reported', () => {
    const history = parseHistoryInAnyFormat(catenaryHistory(PUT) + DONE.slice(0, 20))
    expect(history.isTruncated).toBe(true)
    expect(history.operations).toMatchObject([{ id: 0, output: null }])
  })

  test('accepts Windows line ends, a byte order mark and empty lines', () => {
    const text = `\uFEFF${catenaryHistory(PUT, '', DONE).replaceAll('\n', '\r\n')}`
    expect(parseHistoryInAnyFormat(text).operations).toMatchObject([{ id: 0, output: { version: 1 } }])
  })

  test.each([
    [
      'text that is not JSON',
      catenaryHistory('{"type":"inv', DONE),
      'line 2: not valid JSON: "{\\"type\\":\\"inv"',
    ],
    ['no header', `${PUT}\n${DONE}\n`, 'line 1, format: is missing'],
    ['the header of another format', '{"format":"x"}', 'line 1, format: "x" is not catenary-history'],
    [
      'a newer version',
      HEADER.replace('"version":1', '"version":2'),
      'line 1, version: 2 is not 1, the only supported version',
    ],
    [
      'an unknown model',
      withModel('queue'),
      'line 1, model: "queue" is not one of register, key-value, transactions, znodes',
    ],
    ['an answer without its call', catenaryHistory(DONE), 'line 2, op: an answer to 0, which has no invoke'],
    [
      'two answers',
      catenaryHistory(PUT, DONE, DONE),
      'line 4, op: an answer to 0, which has no open invoke; its answer was in line 3',
    ],
    ['an id used twice at once', catenaryHistory(PUT, PUT), 'line 3, op: 0 was invoked before, in line 2'],
    [
      'an id used again',
      catenaryHistory(PUT, DONE, PUT),
      'line 4, op: 0 is used a second time; it was answered in line 3',
    ],
    [
      'an answer before its call',
      catenaryHistory(PUT, DONE.replace('"time":2', '"time":0')),
      'line 3, time: 0 is before its invoke at 1',
    ],
    ['an event without a time', catenaryHistory(PUT.replace('"time":1,', '')), 'line 2, time: is missing'],
    [
      'a time that is a string',
      catenaryHistory(PUT.replace('"time":1', '"time":"1"')),
      'line 2, time: "1" is not a number',
    ],
    [
      'an unknown type',
      catenaryHistory(PUT.replace('invoke', 'call')),
      'line 2, type: "call" is not one of invoke, ok, fail, info',
    ],
    [
      'an unknown function',
      catenaryHistory(PUT.replace('"put"', '"push"')),
      'line 2, input.f: "push" is not one of get, put, append, delete, increment, cas, multi-get, txn',
    ],
    [
      'a key that is not a string',
      catenaryHistory(PUT.replace('"k"', '7')),
      'line 2, input.key: 7 is not a string',
    ],
    [
      'an output that is not an object',
      catenaryHistory(PUT, DONE.replace('{"version":1}', '5')),
      'line 3, output: 5 is not an object',
    ],
    [
      'a fractional version',
      catenaryHistory(PUT, DONE.replace('{"version":1}', '{"version":1.5}')),
      'line 3, output.version: 1.5 is not a whole number from 0 on',
    ],
    ['a line that is not an object', catenaryHistory('[]'), 'line 2: [] is not an object'],
    [
      'several keys in a model of single keys',
      catenaryHistory(invoke({ f: 'multi-get', keys: ['a'] })),
      'line 2, input.f: multi-get uses several keys, so the model must be "transactions"',
    ],
    [
      'a list with an invalid item',
      withModel(
        'transactions',
        invoke({ f: 'txn', compares: [{ key: 'a', expect: { version: '1' } }], reads: [], writes: [] }),
      ),
      'line 2, input.compares.0.expect.version: "1" is not a whole number from 0 on',
    ],
    [
      'fewer values than keys',
      withModel(
        'transactions',
        invoke({ f: 'multi-get', keys: ['a', 'b'] }),
        '{"type":"ok","op":0,"time":2,"output":{"values":[null]}}',
      ),
      'line 3, output.values: 1 values for 2 keys',
    ],
    [
      'an invalid znode path',
      withModel('znodes', invoke({ f: 'read', path: 'a' })),
      'line 2, input.path: "a" is not a path: it begins with /',
    ],
  ])('refuses %s', (_, text, message) => {
    expect(() => parseHistoryInAnyFormat(text)).toThrow(HistoryError)
    expect(() => parseHistoryInAnyFormat(text)).toThrow(message)
  })
})

describe('Jepsen’s logs', () => {
  test('reads that timed out and a failed cas do not constrain the history', () => {
    const text = jepsen(
      '0\t:invoke\t:read\tnil',
      '1\t:invoke\t:cas\t[1 2]',
      '0\t:fail\t:read\t:timed-out',
      '1\t:fail\t:cas\t[1 2]',
      '2\t:invoke\t:write\t3',
      '2\t:info\t:write\t:timed-out',
    )
    // Only the write is left. It stays open, because it may have happened.
    expect(parseHistoryInAnyFormat(text).operations).toMatchObject([
      { input: { f: 'write', value: '3' }, output: null },
    ])
  })

  test('operations have different ids, also after one has failed', () => {
    const text = jepsen('0 :invoke :write 1', '1 :invoke :write 2', '0 :fail :write 1', '2 :invoke :write 3')
    // The calls are numbered from 0. The first has failed, and is left out.
    expect(parseHistoryInAnyFormat(text).operations.map(({ id }) => id)).toEqual([1, 2])
  })

  test('a cas may fail although the register has the value that it expects', () => {
    const text = jepsen('0 :invoke :write 1', '0 :ok :write 1', '0 :invoke :cas [1 2]', '0 :fail :cas [1 2]')
    const { operations, model, initial } = parseHistoryInAnyFormat(text)
    expect(checkLinearizability(operations, { model, initial }).conclusion).toBe('linearizable')
  })

  test.each([
    [
      'an answer without its call',
      jepsen('0\t:ok\t:read\t1'),
      'line 1, process: an answer to 0, which has no invoke',
    ],
    [
      'a second call before the first is answered',
      jepsen('0\t:invoke\t:read\tnil', '0\t:invoke\t:read\tnil'),
      'line 2, process: 0 calls again, but the call of line 1 has no answer yet',
    ],
    [
      'an answer to another function',
      jepsen('0\t:invoke\t:read\tnil', '0\t:ok\t:write\t1'),
      'line 2, f: an answer to "write", but the process called "read"',
    ],
    [
      'a write without a value',
      jepsen('0\t:invoke\t:write\tnil'),
      'line 1, value: nil is not a value of a register',
    ],
    [
      'a cas without a pair of values',
      jepsen('0\t:invoke\t:cas\t3'),
      'line 1, value: a cas has [old new], not "3"',
    ],
    ['an unknown function', jepsen('0\t:invoke\t:pop\t3'), 'line 1, f: "pop" is not one of read, write, cas'],
  ])('refuses %s', (_, text, message) => expect(() => parseHistoryInAnyFormat(text)).toThrow(message))
})

describe('the variants of Jepsen’s files', () => {
  const events = [
    { process: '0', type: ':invoke', f: ':write', value: '3' },
    { process: ':nemesis', type: ':info', f: ':start', value: 'nil' },
    { process: '1', type: ':invoke', f: ':read', value: 'nil' },
    { process: '0', type: ':ok', f: ':write', value: '3' },
    { process: '1', type: ':ok', f: ':read', value: '3' },
    { process: '1', type: ':invoke', f: ':cas', value: '[3 4]' },
    { process: '2', type: ':invoke', f: ':cas', value: '[3 5]' },
    { process: '1', type: ':fail', f: ':cas', value: '[3 4]' },
    { process: '2', type: ':fail', f: ':cas', value: '[3 5]', error: ':timed-out' },
  ]
  /** Writes each event as a row of columns. */
  const rows = (separator: string) =>
    events.map(({ process, type, f, value, error = '' }) => [process, type, f, value, error].join(separator))
  /** Each event as an EDN map, without its braces. */
  const maps = events.map(({ process, type, f, value, error }, i) => {
    const when = `:index ${i}, :time ${i}000000000000`
    const errorField = error === undefined ? '' : `, :error ${error}`
    return `${when}, :type ${type}, :process ${process}, :f ${f}, :value ${value}${errorField}`
  })
  /** Builds a log in which the events stand between other lines. */
  const log = (prefix: string, { separator = '\t' } = {}) => {
    const eventLines = rows(separator).map((row) => `${prefix}jepsen.util: ${row}`)
    return [`${prefix}jepsen.core: Running test`, ...eventLines, 'Analysis invalid!', ''].join('\n')
  }

  test.each([
    ['history.txt', `${rows('\t').join('\n')}\n`],
    ['jepsen.log of 2026', log('2026-01-02 03:04:05,678{GMT}\tINFO\t[jepsen worker 0] ')],
    ['jepsen.log of 2018', log('INFO [2018-06-07 13:14:12,057] jepsen worker 0 - ')],
    ['a log with spaces instead of tabs', log('INFO  ', { separator: ' '.repeat(3) })],
    ['history.edn', maps.map((map) => `{${map}}\n`).join('')],
    ['one vector', `[${maps.map((map) => `{${map}}`).join('\n ')}]\n`],
    ['records', maps.map((map) => `#jepsen.history.Op{${map}}\n`).join('')],
    ['pretty-printed', `[${maps.map((map) => `{${map.replaceAll(', ', ',\n  ')}}`).join('\n')}]`],
  ])('the same operations are read from: %s', (_, text) => {
    const { model, operations, isTruncated } = parseHistoryInAnyFormat(text)
    expect({ model, isTruncated }).toEqual({ model: 'register', isTruncated: false })
    // The event of the nemesis and the two failed cas operations are left out.
    expect(operations.map(({ process, input, output }) => ({ process, input, output }))).toEqual([
      { process: '0', input: { f: 'write', value: '3' }, output: {} },
      { process: '1', input: { f: 'read' }, output: { value: '3' } },
    ])
  })

  test('a history of several registers is read as a key-value history', () => {
    // Each value is a pair: the register (7 or 8), and what it would be in a history of one register.
    const text =
      '0\t:invoke\t:cas\t[7 [4 1]]\n' +
      '0\t:ok\t:cas\t[7 [4 1]]\n' +
      '0\t:invoke\t:read\t[8 nil]\n' +
      '0\t:ok\t:read\t[8 2]\n'
    const { model, operations } = parseHistoryInAnyFormat(text)
    expect(model).toBe('key-value')
    expect(operations.map(({ input, output }) => ({ input, output }))).toEqual([
      { input: { f: 'cas', key: '7', expect: { value: '4' }, value: '1' }, output: { matched: true } },
      { input: { f: 'get', key: '8' }, output: { found: { value: '2' } } },
    ])
  })

  test('a read of nil means an absent value, unless the caller says that it means an unknown one', () => {
    const text = jepsen('0\t:invoke\t:read\tnil', '0\t:ok\t:read\tnil')
    expect(parseHistoryInAnyFormat(text)).toMatchObject({
      operations: [{ output: { value: null } }],
      nilReads: { count: 1, taken: 'absent' },
    })
    expect(parseHistoryInAnyFormat(text, 'unknown')).toMatchObject({
      operations: [],
      nilReads: { count: 1, taken: 'unknown' },
    })
  })
})

describe('EDN, the data notation of Clojure, in which Jepsen writes histories', () => {
  const call = '{:process 0, :type :invoke, :f :get, :key "a", :value nil}\n'

  test('strings may contain quotes, commas, colons and backslashes', () => {
    const text = `{:process 0, :type :invoke, :f :put, :key "a b", :value "say \\"x, :y\\" \\\\"}\n`
    expect(parseHistoryInAnyFormat(text)).toMatchObject({
      format: 'edn',
      initial: '',
      operations: [{ input: { f: 'put', key: 'a b', value: 'say "x, :y" \\' } }],
    })
  })

  test.each(['1/2', '12abc', '9007199254740993', '1e999'])('the value %s keeps its text', (value) => {
    const text = `{:process 0, :type :invoke, :f :write, :value ${value}}\n`
    expect(parseHistoryInAnyFormat(text).operations).toMatchObject([{ input: { f: 'write', value } }])
  })

  test('an event whose key is nil has no key, so the history is that of one register', () => {
    expect(parseHistoryInAnyFormat(call.replace('"a"', 'nil'))).toMatchObject({
      model: 'register',
      initial: null,
      operations: [{ input: { f: 'read' } }],
    })
  })

  test('a last line that is cut off marks the history as truncated', () => {
    expect(parseHistoryInAnyFormat(`${call}{:process 0, :ty`)).toMatchObject({
      isTruncated: true,
      operations: [{ output: null }],
    })
  })

  test.each([
    ['an event without a process', call.replace(':process 0, ', ''), 'line 1, process: is missing'],
    ['a process that is a string', call.replace('0', '"0"'), 'line 1, process: "0" is not a number'],
    [
      'an answer about another key',
      `${call}{:process 0, :type :ok, :f :get, :key "b", :value ""}\n`,
      'line 2, key: "b", but the process called "a"',
    ],
    [
      'an unknown function',
      call.replace('get', 'pop'),
      'line 1, f: "pop" is not one of read, write, cas; with a key also get, put, append',
    ],
    ['an event that is not a map', `${call}7\n`, 'line 2: an event of a history is a map of keywords'],
    ['a map with a key but no value', `${call}{:process}\n`, 'line 2: a map has a key without a value'],
    ['a stray closing bracket', `${call}{:process ]}\n`, 'line 2: ] has no matching opening bracket'],
  ])('refuses %s', (_, text, message) => expect(() => parseHistoryInAnyFormat(text)).toThrow(message))
})

describe('a stale read', () => {
  const events = [
    [0, 'invoke', 'write', 1],
    [0, 'ok', 'write', 1],
    [0, 'invoke', 'write', 2],
    [0, 'ok', 'write', 2],
    [1, 'invoke', 'read', 'nil'],
    [1, 'ok', 'read', 1],
  ] as const
  const edn = events.map(
    ([p, type, f, value]) => `{:process ${p}, :type :${type}, :f :${f}, :value ${value}}`,
  )
  const rows = events.map(([p, type, f, value]) => `${p}\t:${type}\t:${f}\t${value}`)
  const header = HEADER.replace('key-value', 'register')
  const objects = events.map(([p, type, f, value], time) => {
    const fields = { value: String(value) }
    const details =
      type === 'invoke'
        ? { process: `${p}`, input: { f, ...(f === 'write' && fields) } }
        : { output: f === 'read' ? fields : {} }
    return JSON.stringify({ type, op: Math.floor(time / 2), time, ...details })
  })
  const quotingError = '"after 7 :invoke :write 1 }{"'

  describe.each([
    ['EDN', edn],
    ['EDN that quotes a log', edn.map((map) => map.replace('}', `, :error ${quotingError}}`))],
    ['history.txt', rows],
    ['a log', rows.map((row) => `INFO jepsen.util - ${row}\t${quotingError}`)],
    ['our format', [header, ...objects.map((text) => text.replace('{', `{"reason":${quotingError},`))]],
  ])('in %s', (_, parts) =>
    test.each(['\n', '\r', ' '])('is found if %j separates the events', (separator) => {
      const { operations, model, initial, isTruncated } = parseHistoryInAnyFormat(parts.join(separator))
      expect({ count: operations.length, isTruncated }).toEqual({ count: 3, isTruncated: false })
      expect(checkLinearizability(operations, { model, initial }).conclusion).toBe('not-linearizable')
    }),
  )

  test('is not hidden by an earlier event that is not closed', () => {
    expect(() => parseHistoryInAnyFormat(edn.with(2, '{:process 0').join('\n'))).toThrow(
      'line 3: a bracket or a quote of this event is not closed',
    )
    expect(() => parseHistoryInAnyFormat(`${header}\n${objects.with(2, '{"op":1').join(' ')}`)).toThrow(
      'line 2: not valid JSON',
    )
  })
})

test.each([
  ['an empty text', '', 'line 1: the history is empty'],
  ['a poem', 'Roses are red\n', 'line 1: no known format begins like this: "Roses are red"'],
])('%s is refused as a history', (_, text, message) =>
  expect(() => parseHistoryInAnyFormat(text)).toThrow(message),
)
