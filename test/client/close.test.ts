/** Tests what `close` waits for, against a real server with two chains. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

useCountedTime()

const PATIENT = { timeoutMs: 600_000 }
const CLOSED = { code: 'CLOSED', outcome: 'definite' }
let solo: SoloServer
let observer: Client

const open = (limits = {}) =>
  connect({ servers: [`127.0.0.1:${solo.server.address?.port}`], limits, ...PATIENT })
const failureOf = (call: Promise<unknown>) => call.catch((error: unknown) => error)

/** Begins an update whose function waits for `resume`. */
function beginUpdate(client: Client, key: string) {
  let resume = () => {}
  const next = new Promise<string>((resolve) => {
    resume = () => resolve('updated')
  })
  return { resume, result: failureOf(client.update(key, () => next)) }
}

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  observer = await open()
})

afterAll(async () => {
  await observer?.close()
  await solo?.close()
})

test('close lets the earlier writes of every kind finish', async () => {
  const client = await open()
  const keys = Array.from({ length: 100 }, (_, n) => `late:${n}`)
  const writes = Promise.all([
    ...keys.map((key) => client.view('').put(key, 1)),
    client.hash('hash').set('f', '1'),
    client.increment('counter', 1, { expiresInMs: 3_600_000 }),
    ...[1, 2, 3].map(() => client.update('sum', (sum) => String(Number(sum ?? 0) + 1))),
  ])
  await client.close()
  await writes
  expect((await observer.getMany([...keys, 'counter', 'sum'])).join('')).toBe(`${'1'.repeat(101)}3`)
})

test('everything else ends while close still waits', async () => {
  const client = await open()
  const mirror = await client.view('mirrored:').mirror()
  const earlier = [client.get('k'), client.watch('k').next()].map(failureOf)
  const update = beginUpdate(client, 'slow')
  const closed = client.close(PATIENT)
  const later = [client.put('k', 'v'), client.update('k', () => 'v'), mirror.get('k')].map(failureOf)
  for (const error of await Promise.all([...earlier, ...later]))
    expect(error).toMatchObject({ code: 'CLOSED' })

  update.resume()
  await closed
  expect(await observer.getMany(['slow', 'k']).then(String)).toBe('updated,')
})

test('close gives locks back, but only after the earlier writes', async () => {
  const client = await open()
  const lock = await client.lock('lock', { expiresInMs: 3_600_000 })
  const update = beginUpdate(client, 'guarded')
  const closed = client.close(PATIENT)
  for (let round = 0; round < 5; round++) expect(await observer.get('lock')).not.toBeNull()
  expect(lock.signal.aborted).toBe(false)

  update.resume()
  await closed
  expect(lock.signal.reason).toMatchObject({ code: 'CLOSED' })
  expect(await observer.getMany(['guarded', 'lock']).then(String)).toBe('updated,')
})

test('close finishes the writes that have the signal of a lock', async () => {
  const client = await open()
  const { signal } = await client.lock('lock', { expiresInMs: 3_600_000 })
  const keys = Array.from({ length: 100 }, (_, n) => `locked:${n}`)
  const writes = Promise.all(keys.map((key) => client.put(key, '1', { signal })))
  await client.close(PATIENT)
  await writes
  expect((await observer.getMany([...keys, 'lock'])).join('')).toBe('1'.repeat(100))
})

test('a lock is renewed while close waits, although the client has no room for a request', async () => {
  const client = await open({ outstandingMax: 2 })
  const lock = await client.lock('renewed', { expiresInMs: 6000 })
  // A watch keeps one request waiting at each of the two chains.
  const watch = client.watch('nothing')
  const watched = failureOf(watch.next())
  await watch.ready()
  const untilRenewed = async () => {
    const version = async () => (await observer.get('renewed'))?.version
    await expect.poll(version, { timeout: 60_000 }).toBeGreaterThan((await version()) ?? Number.NaN)
  }
  await expect
    .poll(() => failureOf(client.get('k')), { timeout: 60_000 })
    .toMatchObject({ code: 'OVERLOADED' })
  await untilRenewed()

  watch.close()
  await watched
  const update = beginUpdate(client, 'long')
  const closed = client.close(PATIENT)
  await untilRenewed()
  await untilRenewed()
  expect(lock.signal.aborted).toBe(false)
  update.resume()
  await closed
})

test('a second close ends the wait, and nothing is written afterwards', async () => {
  const client = await open()
  const update = beginUpdate(client, 'cut')
  await Promise.all([client.close(PATIENT), client.close({ timeoutMs: 0 })])
  update.resume()
  expect(await update.result).toMatchObject(CLOSED)
  expect(await observer.get('cut')).toBeNull()
})

test.each([{ timeoutMs: -1 }, { timeoutMs: Number.NaN }, { waitMs: 1 }])(
  'close refuses %o',
  async (options) => {
    await expect(observer.close(options as object)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  },
)
