/** Tests `loadFlags` against a real server with two chains. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { loadFlags } from '../../client/openfeature.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

const FLAG = { state: 'ENABLED', variants: { on: true, off: false }, defaultVariant: 'off' }
const IS_PRO = { '==': [{ var: 'plan' }, 'pro'] }
const flagIf = (condition: object) => ({ ...FLAG, targeting: { if: [condition, 'on'] } })

let solo: SoloServer
let client: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  client = await connect(`catenary://127.0.0.1:${solo.server.address?.port}`)
})

afterAll(async () => {
  await client?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

async function namesUnder(prefix: string): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of client.scan({ prefix })) names.push(key.slice(prefix.length))
  return names
}

test('each flag gets the evaluators and the metadata of the file, whose object stays as it is', async () => {
  const file = {
    $evaluators: { isPro: IS_PRO, isFree: { '!': { $ref: 'isPro' } } },
    metadata: { team: 'shop', version: 1 },
    flags: { a: { ...flagIf({ $ref: 'isFree' }), metadata: { team: 'ads' } }, b: FLAG },
  }
  const before = structuredClone(file)
  await loadFlags(client, 'shared/', file)
  expect(await client.view('shared/').getMany(['a', 'b'])).toEqual([
    { ...flagIf({ '!': IS_PRO }), metadata: { team: 'ads', version: 1 } },
    { ...FLAG, metadata: file.metadata },
  ])
  expect(file).toEqual(before)
})

test('only changed flags are written, and only flags are deleted', async () => {
  const view = client.view('diff/')
  const { state, ...rest } = FLAG
  await view.put('same', { ...rest, state }) // its fields have another order
  await view.put('changed', FLAG)
  await view.put('expiring', FLAG, { expiresInMs: 3_600_000 })
  await client.put('diff/garbled', '{')
  await view.put('gone', { ...FLAG, defaultVariant: 'On' })
  await view.put('product', { state: 'sold out', variants: { red: 1 } })
  await client.put('diff/text', 'a note')
  await client.hash('diff/hash').set({ a: '1' })
  await client.view('').put('diff-other', FLAG)
  const same = await view.getEntry('same')

  const flags = { same: FLAG, changed: flagIf(IS_PRO), expiring: FLAG, garbled: FLAG, new: FLAG }
  const text = JSON.stringify({ flags })
  const written = ['changed', 'expiring', 'garbled', 'new']
  expect(await loadFlags(client, 'diff/', text)).toEqual({ written, deleted: ['gone'], atomic: false })
  expect(await view.getMany(Object.keys(flags))).toEqual(Object.values(flags))
  expect(await view.getEntry('same')).toEqual(same)
  expect(await namesUnder('diff/')).toEqual([...Object.keys(flags), 'hash', 'product', 'text'].sort())
  expect(await client.get('diff-other')).not.toBeNull()
  expect(await loadFlags(client, 'diff/', text)).toEqual({ written: [], deleted: [], atomic: true })
})

test('a key that stops being a flag during the load is not deleted', async () => {
  await client.view('race/').put('old', FLAG)
  const transaction = client.transaction.bind(client)
  const spy = vi.spyOn(client, 'transaction').mockImplementationOnce(async (...args) => {
    await client.put('race/old', 'a note')
    return transaction(...args)
  })
  onTestFinished(() => spy.mockRestore())
  expect(await loadFlags(client, 'race/', { flags: { new: FLAG } })).toMatchObject({
    written: ['new'],
    deleted: [],
  })
  expect(await namesUnder('race/')).toEqual(['new', 'old'])
})

test('a load that has failed deletes nothing, and the next one does the rest', async () => {
  await client.view('again/').put('old', FLAG)
  const flags = Object.fromEntries(Array.from({ length: 150 }, (_, n) => [`f${n}`, FLAG]))
  const spy = vi.spyOn(client, 'transaction').mockRejectedValueOnce(new Error('an outage'))
  onTestFinished(() => spy.mockRestore())
  await expect(loadFlags(client, 'again/', { flags })).rejects.toThrow('an outage')
  expect(await loadFlags(client, 'again/', { flags })).toMatchObject({ deleted: ['old'] })
  expect(await namesUnder('again/')).toEqual(Object.keys(flags).sort())
})

test('several instances may load the same file at once', async () => {
  const flags = Object.fromEntries(Array.from({ length: 30 }, (_, n) => [`f${n}`, FLAG]))
  await client.view('deploy/').put('old', FLAG)
  const results = await Promise.all([1, 2, 3].map(() => loadFlags(client, 'deploy/', { flags })))
  expect(results.flatMap(({ written }) => written).sort()).toEqual(Object.keys(flags).sort())
  expect(await namesUnder('deploy/')).toEqual(Object.keys(flags).sort())
  expect((await loadFlags(client, 'deploy/', { flags: {} })).deleted).toHaveLength(30)
})

test('a byte-order mark is dropped, and UTF-16 is named', async () => {
  const text = `\uFEFF${JSON.stringify({ flags: { zoë: FLAG } })}\r\n`
  expect(await loadFlags(client, 'text/', text)).toMatchObject({ written: ['zoë'] })
  expect(await loadFlags(client, 'bytes/', Buffer.from(text))).toMatchObject({ written: ['zoë'] })
  const utf16 = Buffer.from(text, 'utf16le')
  for (const file of [utf16, utf16.toString()])
    await expect(loadFlags(client, 'utf16/', file)).rejects.toThrow('UTF-16')
})

test('one error names all invalid flags, and nothing is written', async () => {
  const $evaluators = { loop: { '!': { $ref: 'loop' } } }
  const tolerated = { good: FLAG, unknown: flagIf({ $ref: 'toString' }), loop: flagIf({ $ref: 'loop' }) }
  const file = { $evaluators, flags: { ...tolerated, typo: { ...FLAG, defaultVariant: 'On' } } }
  await expect(loadFlags(client, 'invalid/', file)).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringMatching(/"unknown".*"toString".*\n.*"loop".*\n.*"typo".*"On"/),
  })
  await expect(loadFlags(client, 'invalid/', file, { strict: false })).rejects.toThrow('"typo"')
  expect(await namesUnder('invalid/')).toEqual([])
  await loadFlags(client, 'invalid/', { $evaluators, flags: tolerated }, { strict: false })
  expect(await namesUnder('invalid/')).toEqual(['good', 'loop', 'unknown'])
})

test.each([
  ['', { flags: {} }, 'not empty'],
  ['kept/', 'flags.json', 'not JSON'],
  ['kept/', { a: FLAG }, '"flags"'],
  ['kept/', { flags: [] }, '"flags"'],
  ['kept/', { flags: {}, metadata: 'shop' }, 'must be objects'],
  ['kept/', { flags: {}, metdata: {} }, 'unknown field "metdata"'],
  ['kept/', { flags: { a: FLAG, '': FLAG } }, 'name is empty'],
  ['kept/', { flags: { a: FLAG, ['x'.repeat(70_000)]: FLAG } }, 'the limit'],
  ['kept/', { flags: { a: FLAG, hash: FLAG } }, 'holds a hash'],
])('bad input %# changes nothing', async (prefix, file, message) => {
  await client.view('kept/').put('flag', FLAG)
  await client.hash('kept/hash').set({ a: '1' })
  await expect(loadFlags(client, prefix, file)).rejects.toThrow(message)
  expect(await namesUnder('kept/')).toEqual(['flag', 'hash'])
})
