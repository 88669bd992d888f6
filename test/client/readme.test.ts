/** Runs the JavaScript examples of the client's page as one program. */
import { readFileSync } from 'node:fs'
import { format } from 'node:util'
import * as msgpackr from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect, type ExpiryOptions, StoreError } from '../../client/index.ts'
import { startSoloServer } from '../support/solo-server.ts'

test('the examples of client/README.md print what their comments say', async () => {
  const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  vi.stubEnv('CATENARY_URL', `catenary://127.0.0.1:${solo.server.address?.port}`)
  onTestFinished(async () => {
    vi.unstubAllEnvs()
    await solo.close()
  })
  const page = readFileSync('client/README.md', 'utf8')
  const code = Array.from(page.matchAll(/^```js\n(.*?)^```/gms), (block) => block[1]).join('')
  const printed: string[] = []
  const console = { log: (...values: unknown[]) => printed.push(format(...values)) }
  const imported = { connect, StoreError, msgpackr, console }
  const run = new Function(
    ...Object.keys(imported),
    `return (async () => {${code.replace(/^import .*/gm, '')}})()`,
  )
  await run(...Object.values(imported))
  expect(printed).toEqual(Array.from(code.matchAll(/console\.log.* \/\/ (.*)/g), (line) => line[1]))
  expect(printed).not.toEqual([])
})

test('the table of client/README.md says what each write does to an expiry', async () => {
  const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  const client = await connect(`catenary://127.0.0.1:${solo.server.address?.port}`)
  onTestFinished(() => client.close().then(() => solo.close()))
  const writes: Record<string, (key: string, options: ExpiryOptions) => Promise<unknown>> = {
    put: (key, options) => client.put(key, '2', options),
    compareAndSet: (key, options) => client.compareAndSet(key, '1', '2', options),
    getAndSet: (key, options) => client.getAndSet(key, '2', options),
    transaction: (key, options) => client.transaction({ write: [{ key, value: '2', ...options }] }),
    update: (key, options) => client.update(key, () => '2', options),
    append: (key) => client.append(key, '2'),
    prepend: (key) => client.prepend(key, '2'),
    increment: (key) => client.increment(key),
    decrement: (key) => client.decrement(key),
    'hash.set': (key) => client.hash(key).set('f', '2'),
    'hash.increment': (key) => client.hash(key).increment('f'),
    'hash.delete': (key) => client.hash(key).delete('f'),
    'hash.replace': (key) => client.hash(key).replace({ f: '2' }),
  }
  async function keepsExpiry(key: string, options: ExpiryOptions): Promise<boolean> {
    await (key.startsWith('hash') ? client.hash(key).replace({ f: '1', g: '1' }) : client.put(key, '1'))
    await client.expire(key, { inMs: 3_600_000 })
    await writes[key]?.(key, options)
    return (await client.script("return redis.call('TTL', KEYS[1])", { keys: [key] })) !== -1
  }
  const rows = readFileSync('client/README.md', 'utf8').matchAll(/^\| (`.*`) \| it is (.*?) \|(.*)\|$/gm)
  const named: string[] = []
  for (const [, names = '', effect, options = ''] of rows)
    for (const name of names.replaceAll('`', '').split(', ')) {
      named.push(name)
      const keeps = effect === 'kept'
      expect(await keepsExpiry(name, {}), name).toBe(keeps)
      if (options.includes(`keepExpiry: ${!keeps}`))
        expect(await keepsExpiry(name, { keepExpiry: !keeps }), name).toBe(!keeps)
    }
  expect(named).toEqual(Object.keys(writes))
})
