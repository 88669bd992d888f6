/** Checks the examples in client/README.md, TASKS.md and DATA-SETS.md, and the table of expiries, against a real server. */
import { readFileSync } from 'node:fs'
import { format } from 'node:util'
import * as msgpackr from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Client, connect, type ExpiryOptions, StoreError } from '../../client/index.ts'
import { startSoloServer } from '../support/solo-server.ts'

const README = readFileSync('client/README.md', 'utf8')
const JS_BLOCK = /^```js\n(.*?)^```/gms
const IMPORT_LINE = /^import .*/gm
/** Captures the comment in a line such as `console.log(sum) // 3`. */
const OUTPUT_COMMENT = /console\.log.* \/\/ (.*)/g
/** Captures the cells of a row such as "| `append`, `prepend` | it is kept | remarks |". */
const EXPIRY_ROW = /^\| (`.*`) \| it is (.*?) \|(.*)\|$/gm
/** The reply of Redis's `TTL` for a key that never expires. */
const TTL_WITHOUT_EXPIRY = -1

const findAll = (text: string, pattern: RegExp) =>
  Array.from(text.matchAll(pattern), ([, captured]) => captured)

/** Runs example code with this checkout in place of its imports. Returns the printed lines. */
async function runExamples(code: string): Promise<string[]> {
  const printed: string[] = []
  const console = { log: (...values: unknown[]) => printed.push(format(...values)) }
  const globals = { connect, StoreError, msgpackr, console }
  const body = `return (async () => {${code.replace(IMPORT_LINE, '')}})()`
  const run = new Function(...Object.keys(globals), body)
  await run(...Object.values(globals))
  return printed
}

test.each(['client/README.md', 'docs/using/TASKS.md', 'docs/using/DATA-SETS.md'])(
  'the examples of %s print what their comments say',
  async (page) => {
    const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
    vi.stubEnv('CATENARY_URL', `catenary://127.0.0.1:${solo.server.address?.port}`)
    onTestFinished(async () => {
      vi.unstubAllEnvs()
      await solo.close()
    })
    const code = findAll(readFileSync(page, 'utf8'), JS_BLOCK).join('')

    const printed = await runExamples(code)

    expect(printed).toEqual(findAll(code, OUTPUT_COMMENT))
    expect(printed).not.toEqual([])
  },
)

type Write = (client: Client, key: string, options: ExpiryOptions) => Promise<unknown>

/** One call of each method in the README's table of expiries. */
const WRITES: Record<string, Write> = {
  put: (client, key, options) => client.put(key, '2', options),
  compareAndSet: (client, key, options) => client.compareAndSet(key, '1', '2', options),
  getAndSet: (client, key, options) => client.getAndSet(key, '2', options),
  transaction: (client, key, options) => client.transaction({ write: [{ key, value: '2', ...options }] }),
  update: (client, key, options) => client.update(key, () => '2', options),
  append: (client, key) => client.append(key, '2'),
  prepend: (client, key) => client.prepend(key, '2'),
  increment: (client, key) => client.increment(key),
  decrement: (client, key) => client.decrement(key),
  'hash.set': (client, key) => client.hash(key).set('f', '2'),
  'hash.increment': (client, key) => client.hash(key).increment('f'),
  'hash.delete': (client, key) => client.hash(key).delete('f'),
  'hash.replace': (client, key) => client.hash(key).replace({ f: '2' }),
}

/** Returns, for each method, whether it keeps an expiry, and whether `keepExpiry` can reverse that. */
function readExpiryTable() {
  return [...README.matchAll(EXPIRY_ROW)].flatMap(([, methodCell = '', effect, remarks = '']) => {
    const methods = methodCell.replaceAll('`', '').split(', ')
    const keepsByDefault = effect === 'kept'
    const canOverride = remarks.includes(`keepExpiry: ${!keepsByDefault}`)
    return methods.map((method) => ({ method, keepsByDefault, canOverride }))
  })
}

/** Creates a key with an expiry, writes it with `method`, and returns whether it still has an expiry. */
async function keepsExpiry(client: Client, method: string, options: ExpiryOptions): Promise<boolean> {
  const write = WRITES[method] ?? expect.fail(`WRITES lacks ${method}`)
  const key = `key-of-${method}`
  // The field `g` keeps the hash from vanishing when `hash.delete` removes `f`.
  if (method.startsWith('hash.')) await client.hash(key).replace({ f: '1', g: '1' })
  else await client.put(key, '1')
  await client.expire(key, { inMs: 3_600_000 })

  await write(client, key, options)

  const ttl = await client.script("return redis.call('TTL', KEYS[1])", { keys: [key] })
  return ttl !== TTL_WITHOUT_EXPIRY
}

test('the table of client/README.md says what each write does to an expiry', async () => {
  const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  const client = await connect(`catenary://127.0.0.1:${solo.server.address?.port}`)
  onTestFinished(() => client.close().then(() => solo.close()))
  const table = readExpiryTable()
  expect(table.map(({ method }) => method)).toEqual(Object.keys(WRITES))

  for (const { method, keepsByDefault, canOverride } of table) {
    expect(await keepsExpiry(client, method, {}), method).toBe(keepsByDefault)
    if (canOverride) {
      const keepExpiry = !keepsByDefault
      expect(await keepsExpiry(client, method, { keepExpiry }), method).toBe(keepExpiry)
    }
  }
})
