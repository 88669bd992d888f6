/** Tests that files give the right result in the forms in which people save them, or an error with the cause. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { openDataFile } from '../../cli/files/data-file.ts'
import { readConfigFile } from '../../cli/options/config-file.ts'
import { readNewPassword } from '../../cli/options/read-password.ts'
import { detectFormat } from '../../cli/records/file-format.ts'
import { readRecords } from '../../cli/records/read-records.ts'
import { withBuffers } from '../../cli/records/record.ts'
import { RecordFilter } from '../../cli/records/record-filter.ts'
import { parseRowMapping } from '../../cli/records/row-mapping.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-files-'))
afterAll(() => rmSync(directory, { recursive: true }))

type Content = string | Buffer
type Options = { key?: string; value?: string; columns?: string; name?: string; chunkBytes?: number }

function save(content: Content, name = 'input') {
  writeFileSync(join(directory, name), content)
  return join(directory, name)
}

async function* cut(chunks: AsyncIterable<Buffer>, bytes: number) {
  for await (const chunk of chunks)
    for (let i = 0; i < chunk.length; i += bytes) yield chunk.subarray(i, i + bytes)
}

/** Returns the keys and values that `import` would store. */
async function read(content: Content, { key, value, columns, name, chunkBytes = 65_536 }: Options = {}) {
  const mapping = parseRowMapping({ key: key === undefined ? key : [key], value, columns })
  const input = await openDataFile(save(content, name), 9)
  using _ = { [Symbol.dispose]: input.close }
  const { format, file } = await detectFormat(input, { hasKeyOption: mapping !== null })
  const source = { name: 'f', format, mapping, prefix: '', fromLine: 1 }
  const filter = new RecordFilter(source, 'fail')
  const stored: Record<string, string> = {}
  for await (const batch of readRecords(cut(file.chunks, chunkBytes), source))
    for (const record of batch.map((item) => filter.take(item)).map((taken) => taken && withBuffers(taken)))
      if (record !== null && 'value' in record) stored[record.key.toString()] = record.value.toString()
  filter.requireValidLine()
  return stored
}

const utf16 = (text: string) => Buffer.from(text, 'utf16le')

describe('a table', () => {
  const CLEAN = 'sku,name,price\n007,"Bolt, 5"" long",1.50\nb,Zoë,\n'
  const STORED = {
    '007': '{"sku":"007","name":"Bolt, 5\\" long","price":"1.50"}',
    b: '{"sku":"b","name":"Zoë","price":""}',
  }

  test.each(
    Object.entries({
      clean: CLEAN,
      'byte-order mark and CRLF': `\uFEFF${CLEAN.replaceAll('\n', '\r\n')}`,
      'mixed line ends': CLEAN.replace('\n', '\r').replace('\n', '\r\n').trimEnd(),
      semicolons: 'sku;name;price\n007;"Bolt, 5"" long";1.50\nb;Zoë;\n',
      tabs: 'sku\tname\tprice\n007\tBolt, 5" long\t1.50\nb\tZoë\t\n',
      'a line for Excel': `sep=,\n${CLEAN}`,
      'empty rows': `\n${CLEAN.replace('\nb', '\n  \n,,\nb')}\n,,\n`,
      'a title': `Prices, 2030\nSorted by,sku\n\n${CLEAN}`,
      'a header in another case': CLEAN.replace('sku,name,price', 'SKU,Name,PRICE'),
      spaces: 'sku , name , price \n007, "Bolt, 5"" long" , 1.50\n b , Zoë, \n',
      'a separator at the end of rows': CLEAN.replaceAll('\n', ',\n'),
      'a repeated header': CLEAN.replace('\nb', '\nsku,name,price\nb'),
      gzip: gzipSync(CLEAN),
      zstd: zstdCompressSync(CLEAN),
    }),
  )('gives the same result: %s', async (_, content) => {
    expect(await read(content, { key: 'sku' })).toEqual(STORED)
    expect(await read(content, { key: 'sku', chunkBytes: 1 })).toEqual(STORED)
  })

  test.each<[Content, RegExp]>([
    [utf16(`\uFEFF${CLEAN}`), /^f:1: .*UTF-16/],
    [utf16('sku\n1\n'), /^f:1: .*UTF-16/],
    [Buffer.from(CLEAN, 'latin1'), /^f:3: .*code page/],
    [Buffer.from('sku\në').subarray(0, -1), /^f:2: not UTF-8/],
    [gzipSync(CLEAN).subarray(0, -9), /gzip, and may be cut off/],
    [zstdCompressSync(CLEAN).subarray(0, -3), /zstd, and may be cut off/],
    [`${CLEAN}"c","two\r\nlines",1\n007,again,2\n`, /^f:6: duplicate key "007": line 2/],
    [`${CLEAN},nameless,2\n`, /^f:4: the key is empty/],
    [`${CLEAN}c,cut of`, /^f:4: the row has 2 cells/],
    [`${CLEAN}c,comma,1,50\n`, /^f:4: the row has 4 cells/],
    [`${CLEAN}c,"open,1\nd,x,2\n`, /^f:4: a quote is not closed/],
    [`${CLEAN}c,"a"b",1\n`, /^f:4: a quote/],
    [`${CLEAN}Total,,1.50\n`, /^f:4: .*totals/],
    [`${CLEAN}${'ë'.repeat(2049)},a,1`, /^f:4: the key has 4098 bytes/],
    ['id,name\n1,a\n', /^f:1: there is no column "sku" among "id", "name"/],
    ['sku,a,a\n1,2,3\n', /^f:1: two columns are named "a"/],
    ['sku,name\n', /no records/],
    ['', /no records/],
  ])('is refused with the cause: %#', async (content, cause) => {
    await expect(read(content, { key: 'sku' })).rejects.toThrow(cause)
  })

  test('is the same wherever a long file is cut into chunks', async () => {
    const rows = Array.from({ length: 4000 }, (_, i) => [`${i}`, ` ë,\n${i} `])
    const text = `k,v\n${rows.map(([key, value]) => `${key},"${value}"\n`).join('')}`
    const content = text.replaceAll('\n', '\r\n')
    expect(content.length).toBeGreaterThan(70_000) // the header is sought in the first 64 KiB
    expect(await read(content, { key: 'k', value: 'v', chunkBytes: 7 })).toEqual(Object.fromEntries(rows))
    await expect(read(`${content}5,x`, { key: 'k', chunkBytes: 7 })).rejects.toThrow(/^f:8002: .* line 12 /)
  })

  test('keeps the names of its header, unless that is in another case than --key', async () => {
    expect(await read('ID,Name\n1,a', { key: 'ID' })).toEqual({ 1: '{"ID":"1","Name":"a"}' })
    expect(await read(',ID,unitPrice\n0,1,2', { key: 'id' })).toEqual({
      1: '{"column1":"0","id":"1","unitPrice":"2"}',
    })
  })

  test('may have no header, and keys of several padded columns', async () => {
    const options = { columns: 'net,from,to', key: 'net,from:4', value: 'to' }
    expect(await read('a;7;1,5\nb;1000;2\n', options)).toEqual({ 'a:0007': '1,5', 'b:1000': '2' })
    for (const from of ['10000', '-1', '1.5'])
      await expect(read(`a,${from},x`, options)).rejects.toThrow('up to 4 digits')
    await expect(read('a;1,5\n', { columns: 'k,v', key: 'k' })).rejects.toThrow('may be "," or ";"')
    expect(await read('sep=;\na;1,5\n', { columns: 'k,v', key: 'k', value: 'v' })).toEqual({ a: '1,5' })
  })
})

describe('JSON', () => {
  const ROW = '{"id":12345678901234567890,"tags":["a"]}'

  test.each([
    `[${ROW}]`,
    `\uFEFF[\r\n  ${ROW}\r\n]\r\n`,
    ROW,
    `\uFEFF${ROW}\r\n \r\n`,
    ROW.replaceAll(',', ',\n'),
  ])('gives rows, and rounds no number: %j', async (content) => {
    expect(await read(content, { key: 'id' })).toEqual({ '12345678901234567890': ROW })
  })

  test.each([
    '{"a":"text","b":{"n":1e400}}',
    '{\n  "a": "text",\n  "b": { "n": 1e400 }\n}\n',
    '\uFEFF{"key":"a","value":"old"}\r\n  \n{"key":"a","value":"text"}\n{"key":"b","value":{"n":1e400}}',
    '{"value":"text","key":"a"}\n{"value":{"n":1e400},"key":"b"}',
    '[\n{"key":"a","value":"text"},\n{"key":"b","value":{"n":1e400}}\n]',
  ])('gives keys and values: %j', async (content) => {
    expect(await read(content)).toEqual({ a: 'text', b: '{"n":1e400}' })
  })

  test.each<[Content, Options, RegExp]>([
    ['{"id":1}\n{"id":2}\n', {}, /^f:1: .*give --key/],
    ['{"id":1}\n{"id":"1"}\n', { key: 'id' }, /^f:2: duplicate key/],
    ['[{"id":1},{"id":null}]', { key: 'id' }, /^f, item 2: the key is empty/],
    ['{"items":[{"id":1}]}', { key: 'id' }, /no field "id" among "items"/],
    ['[{"id":1},', { key: 'id' }, /^f is not JSON/],
    [utf16('\uFEFF{"key":"a","value":"b"}'), {}, /UTF-16/],
    ['key,value\na,b\n', {}, /CSV.*--key/],
  ])('is refused with the cause: %#', async (content, options, cause) => {
    await expect(read(content, options)).rejects.toThrow(cause)
  })
})

describe('a .env file', () => {
  test('is read with its comments, quotes and line ends', async () => {
    const text = '\uFEFF# it\'s a note\nexport A = 007 # why\n\nB="two\nlines #1" \nC=\nD=\'say "x"\'\nE=a=b'
    const stored = { A: '007', B: 'two\nlines #1', C: '', D: 'say "x"', E: 'a=b' }
    expect(await read(text)).toEqual(stored)
    expect(await read(text.replaceAll('\n', '\r\n'), { name: '.env.local' })).toEqual(stored)
  })

  test.each(['no assignment', 'B="open', 'B="a\\"b"', 'B=pass#word', 'B=#fff'])(
    'is refused at %s',
    async (line) => {
      await expect(read(`A=1\n${line}\n`)).rejects.toThrow(/^f:2: /)
    },
  )
})

test('a password file sets the password that it shows, or is refused', async () => {
  const passwordOf = (content: Content) => readNewPassword({ user: 'ann', file: save(content) })
  expect(await passwordOf('\uFEFFhörse 1\r\n\r\n')).toBe('hörse 1')
  for (const content of [utf16('\uFEFFhorse'), utf16('horse'), Buffer.from('hörse', 'latin1')])
    await expect(passwordOf(content)).rejects.toThrow('UTF-16, in a Windows code page')
  await expect(passwordOf('horse \r\n')).rejects.toThrow('a space')
})

test('the file of --config may have a byte-order mark', () => {
  expect(readConfigFile(save('\uFEFF{"timeout":"2s"}'))).toEqual({ timeout: '2s' })
  expect(() => readConfigFile(save(utf16('\uFEFF{}')))).toThrow('UTF-16')
  expect(() => readConfigFile(save('{"a":1,\n}'))).toThrow('line 2')
})
