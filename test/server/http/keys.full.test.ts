/** Tests the HTTP key API of a store in this process. test/cluster/http.full.test.ts uses real nodes. */

import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { connect as dial } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pino } from 'pino'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import { percentEncode } from '../../../protocol/percent-encoding.ts'
import { KEY_API_LIMITS } from '../../../server/http/key-api.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { unidentifiedConnectionsMax } from '../../../transport/descriptor-limits.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-http-'))
let store: DevStore
let client: Client

beforeAll(async () => {
  KEY_API_LIMITS.streams = 512 // a machine with many open files would need thousands to reach the limit
  store = await startDevStore({ directory, logger: pino({ level: 'silent' }) })
  client = await connect(`catenary://127.0.0.1:${store.ports.native}`, { timeoutMs: 60_000 })
})

afterAll(async () => {
  await client.close()
  await store.stop()
  rmSync(directory, { recursive: true })
})

type Headers = Record<string, string>

/** Sends a request on a new connection, without normalizing its path. @returns the unread response. */
async function open(method: string, path: string, headers: Headers = {}, body?: string | Buffer) {
  const sent = request({ host: '127.0.0.1', port: store.ports.http, method, path, headers, agent: false })
  const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage]
  sent.on('error', () => {})
  onTestFinished(() => void sent.destroy())
  return response
}

async function send(...call: Parameters<typeof open>) {
  const response = await open(...call)
  const bytes = Buffer.concat(await response.toArray())
  return {
    status: response.statusCode,
    headers: response.headers,
    bytes,
    json: () => JSON.parse(String(bytes)),
  }
}

/** Parses server-sent events. An event has lines of the form `name: value`, and ends with an empty line. */
async function* eventsOf(response: IncomingMessage): AsyncGenerator<Record<string, string>> {
  let rest = ''
  for await (const part of response.setEncoding('utf8')) {
    const blocks = (rest + part).split('\n\n')
    rest = blocks.pop() ?? ''
    for (const block of blocks)
      yield Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s, 2)))
  }
}

/**
 * Opens a stream of changes (server-sent events). If an event id is given, the stream resumes after it.
 * `ready` is the first event. `nextWithData` skips the events that have only an id.
 */
async function openChangeStream(query: string, id?: string) {
  const events = eventsOf(await open('GET', `/changes?${query}`, id ? { 'last-event-id': id } : {}))
  const next = async () => (await events.next()).value ?? {}
  const nextWithData = async (): Promise<Record<string, string>> => {
    const event = await next()
    return Object.keys(event).join() === 'id' ? nextWithData() : event
  }
  return { ready: await next(), next, nextWithData }
}

test('keys and values are any bytes, up to their limits', async () => {
  const allBytes = Buffer.from(Array.from({ length: 256 }, (_, i) => 255 - i))
  const cases = [
    { key: allBytes, value: allBytes },
    { key: Buffer.alloc(KEY_BYTES_MAX, 0xfe), value: Buffer.alloc(VALUE_BYTES_MAX, 7) },
    { key: Buffer.from('..'), value: Buffer.alloc(0) },
  ]
  for (const { key, value } of cases) {
    const path = `/kv/${percentEncode(key)}`
    expect((await send('PUT', path, {}, value)).status).toBe(200)
    expect(value.equals((await client.get(key))?.value ?? Buffer.from('absent'))).toBe(true)
    expect((await send('GET', path)).bytes.equals(value)).toBe(true)
    // A listing accepts the key twice in its query, even at the greatest length.
    const afterOnlyKey = `prefix=${percentEncode(key)}&after=${percentEncode(key)}`
    expect((await send('GET', `/kv?${afterOnlyKey}`)).json()).toEqual({ items: [], next: null })
    await send('DELETE', path)
    expect((await send('GET', path)).status).toBe(404)
  }
})

test('a server that has a lease forwards no GET of a clean key', async () => {
  await client.put('local', 'here')
  // The server runs in this process, and forwards a read through a client of the same class as ours.
  const forward = vi.spyOn(Object.getPrototypeOf(client), 'get')
  onTestFinished(() => forward.mockRestore())
  // An idle server has no lease, so the first read may be forwarded.
  await vi.waitFor(async () => {
    forward.mockClear()
    expect(String((await send('GET', '/kv/local')).bytes)).toBe('here')
    expect(forward).not.toHaveBeenCalled()
  }, 60_000)
})

test('a plus sign and a slash in the path are part of the key', async () => {
  await send('PUT', '/kv/a+b/c', {}, 'plus')
  expect(`${await client.get('a+b/c')}`).toBe('plus')
})

test.each<{ method: string; path: string; headers?: Headers; status: number }>([
  // These parameters are unknown, invalid, repeated, or in conflict.
  { method: 'PUT', path: '/kv/kept?ifVersion=1', status: 400 },
  { method: 'PUT', path: '/kv/kept?expiresInMs=0', status: 400 },
  { method: 'PUT', path: '/kv/kept?expiresInMs=5&expiresInMs=6', status: 400 },
  { method: 'PUT', path: '/kv/kept?expiresInMs=5&keepExpiry', status: 400 },
  { method: 'PUT', path: '/kv/kept?keepExpiry=yes', status: 400 },
  // A write may have one condition: `If-Match` with one valid ETag or `*`, or `If-None-Match: *`.
  { method: 'PUT', path: '/kv/kept', headers: { 'if-match': '' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-match': 'none' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-none-match': '' }, status: 400 },
  { method: 'DELETE', path: '/kv/kept', headers: { 'if-match': '' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-match': '"0"' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-match': '"1", "2"' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-none-match': '"1"' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'if-match': '*', 'if-none-match': '*' }, status: 400 },
  {
    method: 'PUT',
    path: '/kv/kept',
    headers: { 'if-unmodified-since': 'Thu, 01 Jan 1970 00:00:00 GMT' },
    status: 400,
  },
  // The body is only a part of a value, or is compressed.
  { method: 'PUT', path: '/kv/kept', headers: { 'content-range': 'bytes 0-2/9' }, status: 400 },
  { method: 'PUT', path: '/kv/kept', headers: { 'transfer-encoding': 'gzip, chunked' }, status: 400 },
  // The key is badly encoded, or empty.
  { method: 'PUT', path: '/kv/kept%2', status: 400 },
  { method: 'PUT', path: '/kv/', status: 400 },
  { method: 'GET', path: '/kv/', status: 400 },
  // A deletion has no such parameter, and no such condition.
  { method: 'DELETE', path: '/kv/kept?recurse', status: 400 },
  { method: 'DELETE', path: '/kv/kept', headers: { 'if-none-match': '*' }, status: 400 },
  // The path does not have this method.
  { method: 'DELETE', path: '/kv', status: 405 },
  { method: 'POST', path: '/kv/kept', status: 405 },
  { method: 'OPTIONS', path: '/kv/kept', status: 405 },
  // The key or the page is just above its limit.
  { method: 'PUT', path: `/kv/${'k'.repeat(KEY_BYTES_MAX + 1)}`, status: 413 },
  { method: 'GET', path: '/kv?limit=1001', status: 400 },
  // An event id begins with the id of its cluster. The id `lost` is that of a stream that could not resume.
  { method: 'GET', path: '/changes', headers: { 'last-event-id': 'c0:1' }, status: 400 },
  { method: 'GET', path: '/changes', headers: { 'last-event-id': 'elsewhere,c0:1' }, status: 410 },
  {
    method: 'GET',
    path: '/changes',
    headers: { 'last-event-id': 'lost', accept: 'text/event-stream' },
    status: 410,
  },
  // A browser sends these headers for a page of another origin.
  { method: 'PUT', path: '/kv/kept', headers: { origin: 'http://site.example' }, status: 403 },
  { method: 'GET', path: '/kv/kept', headers: { origin: 'null' }, status: 403 },
  { method: 'GET', path: '/kv/kept', headers: { 'sec-fetch-site': 'same-site' }, status: 403 },
  { method: 'GET', path: '/changes', headers: { 'sec-fetch-site': 'cross-site' }, status: 403 },
])(
  'refusal %#: $method $path gets $status, and changes nothing',
  async ({ method, path, headers, status }) => {
    await client.put('kept', 'old')
    const answer = await send(method, path, headers, method === 'PUT' ? 'new' : undefined)
    expect(answer.status).toEqual(status)
    expect(answer.json().error.outcome).toBe('definite')
    // No CORS header lets a page of another origin read the answer.
    expect(Object.keys(answer.headers).join()).not.toContain('access-control')
    expect(`${await client.get('kept')}`).toBe('old')
  },
)

test('a value is never served as a web page', async () => {
  await send('PUT', '/kv/page.html', { 'content-type': 'text/html' }, '<p>hello</p>')
  expect((await send('GET', '/kv/page.html', { accept: 'text/html' })).headers).toMatchObject({
    'content-type': 'application/octet-stream',
    'x-content-type-options': 'nosniff',
    'cross-origin-resource-policy': 'same-origin',
  })
})

test('the host name of another site is refused', async () => {
  expect((await send('GET', '/kv/page.html', { host: 'site.example' })).status).toBe(403)
})

test('a body that is too long, or is cut short, stores nothing', async () => {
  for (const headers of [{}, { 'transfer-encoding': 'chunked' }]) {
    const alive = { ...headers, connection: 'keep-alive' }
    expect((await send('PUT', '/kv/whole', alive, Buffer.alloc(VALUE_BYTES_MAX + 1))).status).toBe(413)
  }

  // This client announces nine bytes, and closes the connection after four.
  const socket = dial(store.ports.http, '127.0.0.1').resume()
  await once(
    socket.end('PUT /kv/whole HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nhalf'),
    'close',
  )
  // If the server stored the incomplete body, it would do so before this later write.
  await send('PUT', '/kv/later', {}, '')
  expect(await client.get('whole')).toBeNull()
})

test('pipelined requests run in their order', async () => {
  const socket = dial(store.ports.http, '127.0.0.1')
  const put = 'PUT /kv/piped HTTP/1.1\r\nhost: localhost\r\ncontent-length: 5\r\n\r\nfirst'
  const get = 'GET /kv/piped HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n'
  socket.write(put + get)
  // The body of the last answer is the value that the PUT has written.
  expect(await text(socket)).toMatch(/\r\n\r\nfirst$/)
})

test('If-Match and If-None-Match guard a request, and a header shows the expiry', async () => {
  const statusOf = async (...call: Parameters<typeof send>) => (await send(...call)).status

  // `*` demands that the key exists.
  expect(await statusOf('PUT', '/kv/c', { 'if-match': '*' }, '')).toBe(412)
  expect(await statusOf('DELETE', '/kv/c', { 'if-match': '*' })).toBe(412)

  // The current ETag matches, also in a list, as a weak tag, and without its quotes.
  const { etag = '' } = (await send('PUT', '/kv/c?expiresInMs=600000', {}, 'one')).headers
  expect(await statusOf('GET', '/kv/c', { 'if-none-match': `"1", W/${etag}` })).toBe(304)
  expect(await statusOf('PUT', '/kv/c?keepExpiry', { 'if-match': etag.slice(1, -1) }, 'two')).toBe(200)

  // That write has changed the ETag, and has kept the expiry.
  expect(await statusOf('GET', '/kv/c', { 'if-match': etag })).toBe(412)
  expect(await statusOf('DELETE', '/kv/c', { 'if-match': etag })).toBe(412)
  const { headers, bytes } = await send('GET', '/kv/c', { 'if-none-match': etag })
  expect(String(bytes)).toBe('two')
  expect(headers['catenary-expires-at']).toMatch(/Z$/) // an ISO time in UTC
  expect(await statusOf('DELETE', '/kv/c', { 'if-match': headers.etag ?? '' })).toBe(200)
})

test('a bare version and the ETag of another cluster match nothing', async () => {
  const { version } = (await send('PUT', '/kv/role', {}, 'revoked')).json()
  for (const etag of [`"${version}"`, `"restored-${version}"`]) {
    expect((await send('GET', '/kv/role', { 'if-none-match': etag })).status).toBe(200)
    for (const method of ['GET', 'PUT', 'DELETE'])
      expect((await send(method, '/kv/role', { 'if-match': etag })).status).toBe(412)
  }
  // The right ETag, as a listing shows it, does match.
  const [{ etag }] = (await send('GET', '/kv?prefix=role')).json().items
  expect((await send('DELETE', '/kv/role', { 'if-match': etag })).status).toBe(200)
})

test('a collection is listed with its size, and a changed field makes its old ETag fail', async () => {
  await client.hash('team').set({ a: '1', b: '2' })
  expect((await send('GET', '/kv/team')).json().error.code).toBe('WRONG_TYPE')
  const [item] = (await send('GET', '/kv?prefix=team')).json().items
  expect(item).toEqual({
    key: 'team',
    type: 'hash',
    size: 2,
    version: expect.any(Number),
    etag: expect.any(String),
  })
  await client.hash('team').set({ a: '3' })
  expect((await send('DELETE', '/kv/team', { 'if-match': `"${item.etag}"` })).status).toBe(412)
  expect((await send('DELETE', '/kv/team', { 'if-match': '*' })).status).toBe(200)
})

test('the pages of a listing have each key and each group once', async () => {
  const many = Array.from({ length: 200 }, (_, i) => `tree/big:${i}`)
  const keys = ['tree', 'tree/', 'tree/a', 'tree/a/1', 'tree/a/2', 'tree/a0', ...many, 'tree/z &', 'tree0']
  await Promise.all(keys.map((key) => client.put(key, '')))
  /** Lists the keys and groups of this page, and of all pages after it. */
  const namesAt = async (path: string | null): Promise<string[]> => {
    if (path === null) return []
    const { items, next } = (await send('GET', path)).json()
    return [
      ...items.map((item: Record<string, string>) => item['key'] ?? `group ${item['prefix']}`),
      ...(await namesAt(next)),
    ]
  }
  // `after=a` lies before the prefix, so it skips no key.
  expect(await namesAt('/kv?prefix=tree/&limit=7&after=a')).toEqual(
    keys.filter((key) => key.startsWith('tree/')).sort(),
  )
  // The next pages keep the range, and a group is listed if the range has one of its keys.
  const range = 'prefix=tree/&start=tree/a0&end=tree/z&limit=1'
  expect(await namesAt(`/kv?${range}&separators=:`)).toEqual(['tree/a0', 'group tree/big:'])
  // Keys that have a separator after the prefix are merged into groups. The size of a page changes nothing.
  for (const limit of [1, 2, 100])
    expect(await namesAt(`/kv?prefix=tree/&separators=:/&limit=${limit}`)).toEqual([
      'tree/',
      'tree/a',
      'group tree/a/',
      'tree/a0',
      'group tree/big:',
      'tree/z &',
    ])
})

test('a stream resumes after any event, and repeats only an unfinished transaction', async () => {
  // The hash tag `{s}` puts all keys into one slot, so that one transaction can write them.
  const first = await openChangeStream('prefix={s}')
  const valueLikeAnEvent = 'line\n\ndata: x'
  await client.put('{s}1', valueLikeAnEvent)
  await client.transaction({ write: ['{s}2', '{s}3'].map((key) => ({ key, value: '' })) })
  await client.delete('{s}1')
  const put = await first.nextWithData()
  const firstHalfOfTransaction = await first.nextWithData()
  const secondHalfOfTransaction = await first.nextWithData()

  /** Resumes a new stream after an event, and returns its first change. */
  const changeAfter = async (event: Record<string, string>) => {
    const stream = await openChangeStream('prefix={s}', event['id'])
    const { data = '' } = await stream.nextWithData()
    return JSON.parse(data)
  }
  expect(await changeAfter(first.ready)).toMatchObject({ value: valueLikeAnEvent })
  expect(await changeAfter(put)).toMatchObject({ key: '{s}2' })
  expect(await changeAfter(firstHalfOfTransaction)).toMatchObject({ key: '{s}2' }) // it is repeated
  expect(await changeAfter(secondHalfOfTransaction)).toMatchObject({ deleted: true })
})

test('the event id of a stream advances when keys outside its prefix are written', async () => {
  const { ready, next } = await openChangeStream('prefix=quiet')
  await client.put('loud', '')
  let id = ready['id']
  // The stream may first repeat the old id a few times.
  for (let i = 0; i < 10 && id === ready['id']; i++) id = (await next())['id']
  expect(id).toBeDefined()
  expect(id).not.toBe(ready['id'])
})

test('a stream that cannot resume ends with a failure event, whose id is refused', async () => {
  // An event id ends with a seq. This one lies beyond the end of the log.
  const beyond = (await openChangeStream('')).ready['id']?.replace(/:\d+$/, ':99999999')
  const { event, data, id = '' } = await (await openChangeStream('', beyond)).nextWithData()
  expect(event).toBe('failure')
  expect(JSON.parse(data ?? '').error.code).toBe('POSITION_LOST')
  expect((await send('GET', '/changes', { 'last-event-id': id })).status).toBe(410)
})

test('streams have a quota that does not block other requests, and a closed stream makes room for a new one', async () => {
  const max = unidentifiedConnectionsMax(KEY_API_LIMITS.streams)
  const streams: IncomingMessage[] = []
  const tryOpenStream = async () => {
    const response = await open('GET', '/changes?prefix=none')
    if (response.statusCode === 200) streams.push(response)
    return response.statusCode
  }
  while (streams.length < max) await expect.poll(tryOpenStream).toBe(200)
  expect(await tryOpenStream()).toBe(429)

  // An EventSource gives up at any status but 200, so it gets the refusal as an event, and retries. That
  // event repeats the id that the request has sent, so that the EventSource keeps its position.
  const toEventSource = await send('GET', '/changes', {
    accept: 'text/event-stream',
    'last-event-id': 'ab,c0:7',
  })
  expect(toEventSource.status).toBe(200)
  expect(String(toEventSource.bytes)).toMatch(
    /^retry: \d+\nevent: failure\nid: ab,c0:7\ndata: .*"OVERLOADED".*\n\n$/,
  )

  // Other requests still pass, and a new stream does once an old one is closed.
  expect((await send('GET', '/healthz')).status).toBe(200)
  expect((await send('PUT', '/kv/beside', {}, '')).status).toBe(200)
  streams.pop()?.destroy()
  await expect.poll(tryOpenStream).toBe(200)
})

test('unread large answers use up a quota of bytes, which small requests do not need', async () => {
  await client.put('large', Buffer.alloc(VALUE_BYTES_MAX))
  const unread: IncomingMessage[] = []
  // Give up at four times the number of answers that fit the limit.
  const readsMax = 4 * (KEY_API_LIMITS.bytes / VALUE_BYTES_MAX)
  while (unread.length < readsMax && unread.at(-1)?.statusCode !== 429)
    unread.push(await open('GET', '/kv/large'))
  expect(unread.at(-1)?.statusCode).toBe(429)
  expect((await send('PUT', '/kv/small', {}, 'value')).status).toBe(200)
  for (const response of unread) response.destroy()
  await expect.poll(async () => (await send('GET', '/kv/large')).status).toBe(200)
})

test('an unread listing counts against the limit with the bytes of its values, not those of their JSON', async () => {
  // Eight values of 8 MiB fit into the limit of 128 MiB. But JSON needs six bytes for each zero byte, so if
  // the JSON counted, some of these pages would get 429.
  await client.put('zeros', Buffer.alloc(VALUE_BYTES_MAX))
  const pages = await Promise.all(Array.from({ length: 8 }, () => open('GET', '/kv?prefix=zeros')))
  expect(pages.map((page) => page.statusCode)).toEqual(Array(8).fill(200))
})

test.each([
  // Both values fill several pieces of 64 KiB. Text is sent as `value`, and other bytes as `valueBase64`.
  ['value', 'utf8', Buffer.from('€"\n\0'.repeat(50_001))],
  ['valueBase64', 'base64', Buffer.alloc(200_003, 0xfe)],
] as const)('a %s that is sent in pieces arrives whole', async (name, encoding, value) => {
  const stream = await openChangeStream('prefix=pieces')
  await client.put('pieces', value)
  const { data = '' } = await stream.nextWithData()
  const { items } = (await send('GET', '/kv?prefix=pieces')).json()
  expect(JSON.parse(data)[name]).toBe(value.toString(encoding))
  expect(items[0][name]).toBe(value.toString(encoding))
})

test('the OpenAPI file has the methods and the parameters that the server names in its refusals', async () => {
  const { paths, components } = JSON.parse(
    readFileSync(new URL('../../../docs/using/openapi.json', import.meta.url), 'utf8'),
  )
  const resolveReference = (parameter: Record<string, string>) => {
    const name = parameter['$ref']?.replace('#/components/parameters/', '')
    return name === undefined ? parameter : components.parameters[name]
  }

  expect(Object.keys(paths)).toContain('/kv/{key}')
  for (const [template, { parameters: _, ...methods }] of Object.entries<Record<string, never>>(paths)) {
    const path = template.replace('{key}', 'k')
    // No path has PATCH, so the refusal lists its methods. The file leaves HEAD out.
    const allowed = (await send('PATCH', path)).headers.allow?.replace(', HEAD', '')
    expect(allowed).toBe(Object.keys(methods).join(', ').toUpperCase())
    for (const [method, { parameters }] of Object.entries<{ parameters: Record<string, string>[] }>(
      methods,
    )) {
      const documented = parameters
        .map(resolveReference)
        .filter((parameter) => parameter.in === 'query')
        .map(({ name }) => name)
      const { message } = (await send(method, `${path}?unknown`)).json().error
      const suggested = /; use (.*)/.exec(message)?.[1]?.split(', ') ?? []
      expect(suggested.sort()).toEqual(documented.sort())
    }
  }
})

const BURST_REQUESTS = 300
// With a low limit on open files, the server refuses a part of such a burst on purpose.
const hasDescriptorsForBurst = unidentifiedConnectionsMax(BURST_REQUESTS) === BURST_REQUESTS

test.runIf(hasDescriptorsForBurst)('every request of a burst from one address is answered', async () => {
  await client.put('burst', 'answer')
  const read = async () => (await fetch(`http://127.0.0.1:${store.ports.http}/kv/burst`)).text()
  const answers = await Promise.all(Array.from({ length: BURST_REQUESTS }, read))
  expect(new Set(answers)).toEqual(new Set(['answer']))
})
