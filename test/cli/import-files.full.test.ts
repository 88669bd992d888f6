/** Tests `import` of tables, `import --replace` and `delete --prefix` against a real server. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { catenary, startCatenary } from './run-catenary.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-import-'))
let solo: SoloServer
let client: Client
let url = ''

beforeAll(async () => {
  solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  url = `catenary://127.0.0.1:${solo.server.address?.port}`
  client = await connect(url)
})

afterAll(async () => {
  await client?.close()
  await solo?.close()
  rmSync(directory, { recursive: true })
})

const run = (...args: string[]) => catenary([...args, '--url', url])

function importFile(content: string | Buffer, prefix: string, ...args: string[]) {
  writeFileSync(join(directory, 'input'), content)
  return run('import', join(directory, 'input'), '--key', 'sku', '--prefix', prefix, ...args)
}

const table = (count: number, price = '1') =>
  `sku,price\n${Array.from({ length: count }, (_, i) => `${i},${price}\n`).join('')}`
const valuesOf = (prefix: string) => Array.fromAsync(client.scan({ prefix }), (item) => item.text())
const ending = (status: number, text: string) => ({ status, stderr: expect.stringContaining(text) })

test('a file is checked as a whole before anything is stored', async () => {
  const bad = `${table(3000)}7,2\n`
  expect(await importFile(bad, 'checked:')).toMatchObject(ending(1, 'input:3002: duplicate key "7"'))
  expect(await importFile(table(5), 'checked:', '--dry-run')).toMatchObject(ending(0, 'checked 5 records'))
  expect(await importFile('sku,price\n,1\n', 'checked:', '--skip-bad')).toMatchObject(
    ending(1, 'no valid line'),
  )
  expect(await valuesOf('checked:')).toEqual([])

  const skipped = await importFile(gzipSync(bad), 'checked:', '--skip-bad')
  expect(skipped).toMatchObject(ending(0, 'imported 3000 records'))
  expect(skipped.stderr.match(/duplicate key/g)).toHaveLength(1)
  expect(await client.view('checked:').get('7')).toEqual({ sku: '7', price: '1' })
})

test('--replace makes a prefix equal to a file, but a cut-off file deletes nothing', async () => {
  const replace = (content: string, ...args: string[]) =>
    importFile(content, 'price:', '--value', 'price', '--replace', ...args)
  expect(await replace(table(30))).toMatchObject(ending(0, '30 written, 0 deleted, 0 unchanged; atomically'))
  expect(await replace(table(19, '2'))).toMatchObject(ending(1, '--delete-max'))
  expect(await replace(table(0), '--delete-max', '99')).toMatchObject(ending(1, 'no records'))
  expect(await replace(table(29), '--dry-run')).toMatchObject(ending(0, '0 written, 1 deleted, 29 unchanged'))
  expect(await valuesOf('price:')).toEqual(Array(30).fill('1'))
  expect(await replace(table(2, '2'), '--delete-max', '28', '--lock', 'price:lock')).toMatchObject({
    status: 0,
  })
  expect(await valuesOf('price:')).toEqual(['2', '2'])
})

test('--replace takes our own JSON lines from a pipe, where the last line of a key wins', async () => {
  await client.put('own:gone', '1')
  const lines = [
    { key: 'b', value: 'first' },
    { key: 'a', value: { n: 1 }, expiresAt: '2999-01-01T00:00:00Z' },
    { key: 'b', value: 'last' },
  ]
  const input = lines.map((line) => JSON.stringify(line)).join('\n')
  const { ended } = startCatenary(['import', '-', '--prefix', 'own:', '--replace', '--url', url], { input })
  expect(await ended).toMatchObject(ending(0, '2 written, 1 deleted, 0 unchanged'))
  expect(await valuesOf('own:')).toEqual(['{"n":1}', 'last'])
  expect((await client.get('own:a'))?.expiresAt).toEqual(new Date('2999-01-01T00:00:00Z'))
})

test.each([
  ['', ['--replace'], 'needs a --prefix'],
  ['p:', ['--replace', '--skip-bad'], '--skip-bad leaves rows out'],
  ['p:', ['--replace', '--from-line', '2'], '--from-line leaves rows out'],
  ['p:', ['--atomic'], 'needs --replace'],
])('the prefix "%s" with %j is refused', async (prefix, args, reason) => {
  expect(await importFile(table(1), prefix, ...args)).toMatchObject(ending(2, reason))
})

test('delete --prefix asks, and deletes keys with any bytes', async () => {
  await client.putMany(
    ['tmp:a\tb', Buffer.from('tmp:\xff', 'latin1'), 'tmp'].map((key) => [key, '1'] as const),
  )
  expect(await run('delete', '--prefix', 'tmp:')).toMatchObject(ending(2, 'give --yes'))
  expect(await run('delete', '--prefix', '', '--yes')).toMatchObject(ending(2, 'every key'))
  expect(await run('delete', '--prefix', 'tmp:', '--yes')).toMatchObject({
    status: 0,
    stdout: 'deleted 2 keys\n',
  })
  expect(await valuesOf('tmp')).toEqual(['1'])
})
