import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { readNumberedLines } from '../../cli/files/numbered-lines.ts'
import { type ImportDestination, RecordImporter } from '../../cli/records/importer.ts'
import { type ImportExportRecord, parseImportRecord, recordToJsonLine } from '../../cli/records/record.ts'
import type { WriteOutcome } from '../../client/index.ts'
import type { Mutation } from '../../protocol/commands.ts'
import { StoreError } from '../../protocol/errors.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX, whyKeysExceedCommandLimit } from '../../protocol/limits.ts'

async function* chunks(...texts: string[]): AsyncGenerator<Buffer, void, void> {
  for (const text of texts) yield Buffer.from(text)
}

/** Reads the lines of a stream with these chunks. The text of a line that is too long is null. */
async function readLines(texts: readonly string[], { lineBytesMax = 10 } = {}) {
  const found: { number: number; text: string | null }[] = []
  for await (const lines of readNumberedLines(chunks(...texts), lineBytesMax))
    for (const { number, bytes } of lines)
      found.push({ number, text: bytes === null ? null : bytes.toString() })
  return found
}

describe('lines', () => {
  test('are the same wherever the stream is cut into chunks', async () => {
    const expected = [
      { number: 1, text: 'ab' },
      { number: 2, text: '' },
      { number: 3, text: 'c' },
      { number: 4, text: 'de' },
    ]
    expect(await readLines(['ab\n\nc\r\nde'])).toEqual(expected)
    expect(await readLines([...'ab\n\nc\r\nde\n'])).toEqual(expected)
    expect(await readLines([])).toEqual([])
  })

  test('that are too long are counted, but their text is dropped', async () => {
    expect(await readLines(['abc\nab', 'cd', 'e\nf\n'], { lineBytesMax: 3 })).toEqual([
      { number: 1, text: 'abc' },
      { number: 2, text: null },
      { number: 3, text: 'f' },
    ])
  })
})

describe('records', () => {
  const parse = (text: string) => parseImportRecord(Buffer.from(text))

  test('may have keys and values as text or as base64', () => {
    expect(parse('{"key":"ä","value":""}')).toEqual({
      key: Buffer.from('ä'),
      value: Buffer.alloc(0),
      expiresAt: null,
    })
    expect(parse('{"keyBase64":"/w==","valueBase64":"AA==","expiresAt":"2030-01-01T00:00:00Z"}')).toEqual({
      key: Buffer.from([0xff]),
      value: Buffer.from([0]),
      expiresAt: new Date('2030-01-01T00:00:00Z'),
    })
  })

  test.each([
    ['{"key":"a"', /^not JSON/],
    ['["a","b"]', /not a JSON object/],
    ['{"key":"a"}', /neither "value" nor "valueBase64"/],
    ['{"value":"a"}', /neither "key" nor "keyBase64"/],
    ['{"key":"","value":"a"}', /key is empty/],
    ['{"key":1,"value":"a"}', /"key" must be a string, not a number/],
    ['{"key":"a","value":null}', /"value" must be a string, not null/],
    ['{"key":"a","valueBase64":{}}', /"valueBase64" must be a string, not an object/],
    ['{"key":"a","value":"b","valueBase64":"AA=="}', /both/],
    ['{"key":"a","valueBase64":"A"}', /not base64/],
    ['{"key":"a","value":"b","ttl":3}', /unknown field "ttl"/],
    ['{"key":"a","value":"b","fields":{"f":"v"}}', /"fields" needs a "type"/],
    ['{"key":"a","type":"hash","fields":{"f":"v"},"fieldsBase64":{"AA==":""}}', /has both/],
    ['{"key":"a","value":"b","expiresAt":"soon"}', /must be a time/],
    [`{"key":"${'k'.repeat(4097)}","value":"b"}`, /4097 bytes; the limit is 4096/],
  ])('%s is refused', (text, expectedError) => {
    expect(() => parse(text)).toThrow(expectedError)
  })

  const parseExpiry = (expiresAt: unknown) =>
    parse(JSON.stringify({ key: 'a', value: 'b', expiresAt })).expiresAt

  test.each([
    ['2030-01-31T12:00Z', Date.UTC(2030, 0, 31, 12)],
    ['2030-01-31T12:00:00.123456Z', Date.UTC(2030, 0, 31, 12, 0, 0, 123)],
    ['2030-03-01T00:30:00+01:00', Date.UTC(2030, 1, 28, 23, 30)],
    ['2030-01-31T12:00:00-0530', Date.UTC(2030, 0, 31, 17, 30)],
    ['2032-02-29T00:00:00Z', Date.UTC(2032, 1, 29)],
  ])('may expire at %s', (text, expectedMs) => {
    expect(parseExpiry(text)).toEqual(new Date(expectedMs))
  })

  // The last two times have years of six digits. The last one is the latest that a `Date` can hold.
  test.each([1, Date.UTC(2030, 0, 31), Date.UTC(10_000, 1, 29), 8.64e15])(
    'keep the expiry %d through an export and an import',
    (expiresAt) => {
      const line = recordToJsonLine({ key: Buffer.from('a'), value: Buffer.from('b'), expiresAt })
      expect(parse(line).expiresAt).toEqual(new Date(expiresAt))
    },
  )

  test.each([
    '10',
    1_900_000_000_000,
    'Jan 31 2030 12:00 GMT',
    '2030-01-31',
    '2030-01-31T12:00:00',
    '2030-02-30T12:00:00Z',
    '2030-02-29T12:00:00Z',
    '2030-13-01T12:00:00Z',
    '2030-01-31T25:00:00Z',
    '2030-01-31T12:00:00+25:00',
    '1969-12-31T12:00:00Z',
  ])('are refused if they expire at %j', (expiresAt) => {
    expect(() => parseExpiry(expiresAt)).toThrow(/ISO 8601 with a time zone/)
  })

  test('may hold the largest value in base64', () => {
    const value = Buffer.alloc(VALUE_BYTES_MAX, 0xff)
    const record = parse(`{"key":"a","valueBase64":"${value.toString('base64')}"}`)
    expect('value' in record && record.value.equals(value)).toBe(true)
  })

  test('are refused if they are not UTF-8', () => {
    expect(() => parseImportRecord(Buffer.from([0x22, 0xff, 0x22]))).toThrow(/not UTF-8/)
  })
})

// `importer.put` takes a line number and a record. `storedBelow` is the line at which an import can resume.
// A record with `more: true` adds its members to a collection, and one with `more: false` replaces it.
describe('the importer', () => {
  const record = (key: string): ImportExportRecord => ({
    key: Buffer.from(key),
    value: Buffer.from('v'),
    expiresAt: null,
  })

  /** A store whose puts stay pending until the test completes them. */
  class PendingStore {
    /** All puts that the importer has sent, in their order. */
    readonly puts: { key: string; complete(error?: Error): void }[] = []
    readonly client = {
      put: (key: string | Uint8Array): Promise<WriteOutcome> =>
        new Promise((resolve, reject) => {
          const complete = (error?: Error) => (error ? reject(error) : resolve({ applied: true, version: 1 }))
          this.puts.push({ key: Buffer.from(key as Uint8Array).toString(), complete })
        }),
      chainOf: () => null,
      writeAll: () => expect.fail('no keys share a chain'),
      putMembers: () => expect.fail('there are no collections'),
    }
    get sentKeys(): string[] {
      return this.puts.map(({ key }) => key)
    }
    /** Completes the latest put of a key. With an error, the put fails. */
    complete(key: string, error?: Error): void {
      const put = this.puts.findLast((sent) => sent.key === key) ?? expect.fail(`${key} was not sent`)
      put.complete(error)
    }
  }

  const nextIteration = () => new Promise((resolve) => setImmediate(resolve))

  test('limits the outstanding records, and advances `storedBelow` only over stored lines', async () => {
    const store = new PendingStore()
    const importer = new RecordImporter(store.client, { outstandingMax: 2, outstandingBytesMax: 1000 })
    await importer.put(1, record('a'))
    await importer.put(2, record('b'))
    const third = importer.put(3, record('c'))
    await nextIteration()
    expect(store.sentKeys).toEqual(['a', 'b'])

    // The end of line 2 makes room for line 3. But line 1 is still outstanding.
    store.complete('b')
    await third
    expect(store.sentKeys).toEqual(['a', 'b', 'c'])
    expect(importer.storedBelow).toBe(1)

    store.complete('a')
    await nextIteration()
    expect(importer.storedBelow).toBe(3)
    store.complete('c')
    await importer.drain()
    expect(importer.stored).toBe(3)
    expect(importer.storedBelow).toBe(4)
  })

  test('limits the outstanding bytes, but always lets one record through', async () => {
    const store = new PendingStore()
    const importer = new RecordImporter(store.client, { outstandingMax: 10, outstandingBytesMax: 1 })
    await importer.put(1, record('a'))
    const second = importer.put(2, record('b'))
    await nextIteration()
    expect(store.sentKeys).toEqual(['a'])
    store.complete('a')
    await second
    expect(store.sentKeys).toEqual(['a', 'b'])
    store.complete('b')
    await importer.drain()
  })

  test('puts a later line of a key only after the earlier one has ended', async () => {
    const store = new PendingStore()
    const importer = new RecordImporter(store.client, { outstandingMax: 10, outstandingBytesMax: 1000 })
    await importer.put(1, record('a'))
    const second = importer.put(2, record('a'))
    await nextIteration()
    expect(store.sentKeys).toEqual(['a'])
    store.complete('a')
    await second
    expect(store.sentKeys).toEqual(['a', 'a'])
    store.complete('a')
    await importer.drain()
  })

  // The lines 1 to 4 have the keys a1, b1, a2 and b2. `storedBelow: 5` means that all of them are stored.
  test.each([
    { outcome: 'succeeds', error: null, singlePuts: [], storedBelow: 5 },
    {
      outcome: 'is refused',
      error: new StoreError('CROSS_CHAIN', 'moved'),
      singlePuts: ['b1', 'b2'],
      storedBelow: 5,
    },
    {
      outcome: 'may have happened',
      error: new StoreError('CLOSED', 'no answer', { outcome: 'indefinite' }),
      singlePuts: [],
      storedBelow: 2, // the line of b1
    },
  ])(
    'puts the records of a chain singly only after a refusal: their transaction $outcome',
    async (scenario) => {
      const store = new PendingStore()
      const groups: string[] = []
      const client: ImportDestination = {
        ...store.client,
        // The first letter of a key names its chain.
        chainOf: (key) => String(key).charAt(0),
        async writeAll(writes) {
          groups.push(writes.map(({ key }) => key).join())
          if (groups.at(-1) === 'b1,b2' && scenario.error !== null) throw scenario.error
        },
      }
      const importer = new RecordImporter(client, { outstandingMax: 10, outstandingBytesMax: 1000 })
      for (const [i, key] of ['a1', 'b1', 'a2', 'b2'].entries()) await importer.put(i + 1, record(key))
      await nextIteration()
      for (const { complete } of store.puts) complete()
      await importer.drain()
      expect(groups).toEqual(['a1,a2', 'b1,b2'])
      expect(store.sentKeys).toEqual(scenario.singlePuts)
      expect(importer.storedBelow).toBe(scenario.storedBelow)
    },
  )

  test('groups keys of any bytes and values that expire, within the limits of a transaction', async () => {
    const groups: (readonly Mutation[])[] = []
    const client: ImportDestination = {
      ...new PendingStore().client,
      chainOf: () => 'c0',
      writeAll: async (writes) => groups.push(writes),
    }
    const importer = new RecordImporter(client, { outstandingMax: 8192 })
    const keyAt = (line: number) => `${line}`.padEnd(KEY_BYTES_MAX, '\xff')
    // The send window grows meanwhile, until it no longer limits the groups.
    for (let line = 1; line <= 3000; line++)
      await importer.put(line, {
        key: Buffer.from(keyAt(line), 'latin1'),
        value: Buffer.alloc(0),
        expiresAt: line,
      })
    await importer.drain()
    expect(importer.stored).toBe(3000)
    expect(groups[0]?.[6]).toMatchObject({ key: keyAt(7), expiry: { type: 'set', atWallMs: 7 } })
    expect(Math.max(...groups.map(({ length }) => length))).toBe(512)
    for (const writes of groups) expect(whyKeysExceedCommandLimit(writes.map(({ key }) => key))).toBeNull()
  })

  test('stops at a put that fails, and counts only the lines before it as stored', async () => {
    const store = new PendingStore()
    const importer = new RecordImporter(store.client, { outstandingMax: 10, outstandingBytesMax: 1000 })
    for (const [i, key] of ['a', 'b', 'c'].entries()) await importer.put(i + 1, record(key))
    store.complete('a')
    store.complete('b', new Error('no reply'))
    store.complete('c')
    await importer.drain()
    expect(importer.storedBelow).toBe(2)
    expect(importer.error?.message).toBe('line 2, key "b": no reply')
    await importer.put(4, record('d'))
    expect(store.sentKeys).toEqual(['a', 'b', 'c'])
  })

  test('halves a list that is too large for one write, and replaces the old list only with the first part', async () => {
    const written: string[] = []
    const client: ImportDestination = {
      ...new PendingStore().client,
      putMembers: async ({ members, more }) => {
        if (members.length > 2) throw new StoreError('TOO_LARGE', 'too much at once')
        written.push(`${more ? 'add' : 'replace'} ${members.map(([, value]) => value).join('')}`)
      },
    }
    const importer = new RecordImporter(client, { outstandingMax: 10 })
    // A member is a name and a value. The items of a list have no names.
    const members = [...'abcde'].map((item) => [Buffer.alloc(0), Buffer.from(item)] as const)
    await importer.put(1, { key: Buffer.from('list'), type: 'list', members, expiresAt: null, more: false })
    await importer.drain()
    expect(importer.error).toBeNull()
    expect(written).toEqual(['replace ab', 'add c', 'add de'])
  })

  test('retries each kind of write after OVERLOADED, TIMEOUT and CONNECTION_LOST', async () => {
    const failures = (['OVERLOADED', 'TIMEOUT', 'CONNECTION_LOST'] as const).map(
      (code) => new StoreError(code, 'not now'),
    )
    const tries = { put: 0, transaction: 0, putMembers: 0 }
    const attempt = async (kind: keyof typeof tries) => {
      const failure = failures[tries[kind]++]
      if (failure !== undefined) throw failure
      return { applied: true as const, version: 1, reads: [] }
    }
    const client: ImportDestination = {
      chainOf: (key) => String(key).charAt(0),
      put: () => attempt('put'),
      writeAll: () => attempt('transaction'),
      putMembers: () => attempt('putMembers'),
    }
    const importer = new RecordImporter(client, { outstandingMax: 10 })
    // a1 and a2 share a chain, and so a transaction. b1 is alone in its chain, and gets a put.
    for (const [i, key] of ['a1', 'a2', 'b1'].entries()) await importer.put(i + 1, record(key))
    await importer.put(4, { key: Buffer.from('h'), type: 'hash', members: [], expiresAt: null, more: true })
    await importer.drain()
    expect(importer.error).toBeNull()
    expect(importer.stored).toBe(4)
    // Each kind of write fails three times, and then succeeds.
    expect(tries).toEqual({ put: 4, transaction: 4, putMembers: 4 })
  })

  test('sends less at a time after slow answers, and stops waiting after `stop`', async () => {
    vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const store = new PendingStore()
    const importer = new RecordImporter(store.client, { outstandingMax: 1000 })
    const value = Buffer.alloc(50_000)
    const feeding = (async () => {
      for (let line = 1; line <= 100; line++) await importer.put(line, { ...record(`${line}`), value })
      await importer.drain()
    })()
    await nextIteration()

    // The first puts take five seconds, so only about half as many follow.
    const firstPuts = store.puts.splice(0)
    vi.advanceTimersByTime(5000)
    for (const { complete } of firstPuts) complete()
    await nextIteration()
    expect(store.puts.length).toBeGreaterThan(0)
    expect(store.puts.length).toBeLessThan(0.6 * firstPuts.length)

    // These puts never end, but the importer finishes a few seconds after `stop`.
    importer.stop()
    vi.advanceTimersByTime(5000)
    await feeding
    expect(importer.storedBelow).toBe(firstPuts.length + 1)
  })

  test('resumes at the first line of a list after a failure within the list', async () => {
    const client: ImportDestination = {
      ...new PendingStore().client,
      putMembers: async ({ more }) => {
        if (more) throw new StoreError('TIMEOUT', 'no answer')
      },
    }
    // The importer does not retry the failed write, because that could append its items twice.
    const importer = new RecordImporter(client, { outstandingMax: 10 })
    const list = { key: Buffer.from('list'), type: 'list', members: [], expiresAt: null } as const
    await importer.put(7, { ...list, more: false })
    await importer.put(8, { ...list, more: true })
    await importer.drain()
    expect(importer.error?.message).toContain('line 8')
    expect(importer.storedBelow).toBe(7)
  })
})
