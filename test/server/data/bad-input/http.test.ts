/** The HTTP listener must answer odd requests, and survive clients that misbehave. */
import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type HttpListener, openHttpListener } from '../../../../runtime/http/listener.ts'

let listener: HttpListener
/** Why the process is unhealthy, or null if it is healthy. */
let problem: string | null = null

beforeAll(async () => {
  listener = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => ({ well: true }),
    unhealthy: () => problem,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => '' },
  })
})
afterAll(() => listener.close())

/** Sends a raw request, and returns the first line of the answer. */
function sendRaw(request: string, port = listener.port): Promise<string> {
  return new Promise((resolve) => {
    let text = ''
    const socket = connect(port, '127.0.0.1')
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1')
    })
    socket.on('error', () => {})
    socket.on('close', () => resolve(text.split('\r\n')[0] ?? ''))
    socket.end(request)
  })
}

const get = (path: string, port = listener.port) =>
  sendRaw(`GET ${path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`, port)

test.each([
  { path: '/healthz', status: 200 },
  { path: '/status', status: 200 },
  { path: '/healthz?verbose=%zz', status: 200 },
  { path: 'http://anywhere/healthz', status: 200 },
  { path: '/', status: 404 },
  { path: '//', status: 404 },
  { path: '//healthz', status: 404 },
  { path: 'http://[', status: 404 },
  { path: '/%', status: 404 },
  { path: '/../../etc/passwd', status: 404 },
  { path: `/${'x'.repeat(10_000)}`, status: 404 },
])('GET $path is answered with $status, and the listener goes on', async ({ path, status }) => {
  expect(await get(path)).toMatch(new RegExp(`^HTTP/1.1 ${status} `))
  expect(await get('/healthz')).toMatch(/ 200 /)
})

test('the start of a TLS handshake is answered with 400', async () => {
  expect(await sendRaw('\x16\x03\x01\x02\x00')).toMatch(/^HTTP\/1\.1 400 /)
})

test('a method that the path does not support is answered with 405', async () => {
  expect(await sendRaw('PUT /status HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')).toMatch(
    / 405 /,
  )
})

test('a path that exceeds the size limit of the headers is answered with 431', async () => {
  expect(await get(`/${'x'.repeat(100_000)}`)).toMatch(/ 431 /)
})

test('an unhealthy process answers 503', async () => {
  problem = 'the disk is full'
  onTestFinished(() => {
    problem = null
  })
  expect(await get('/healthz')).toMatch(/ 503 /)
})

test('idle connections are closed to make room for a new request, and a busy connection is kept', async () => {
  const small = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    connectionsMax: 4,
    status: () => ({}),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: () => new Promise<string>(() => {}) },
  })
  // One address may use half of the listener's connections, which is two here. This request takes one of
  // them, because its answer never finishes.
  const busy = connect(small.port, '127.0.0.1')
  busy.write('GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n')
  // In each round, an idle connection takes the other one, and must then make room for a request.
  const idle: Socket[] = []
  for (let n = 0; n < 5; n++) {
    const socket = connect(small.port, '127.0.0.1').on('error', () => {})
    idle.push(socket.resume())
    await new Promise<void>((resolve) => socket.once('connect', () => resolve()))
    expect(await get('/healthz', small.port)).toBe('HTTP/1.1 200 OK')
  }
  await expect.poll(() => idle.every(({ destroyed }) => destroyed)).toBe(true)
  expect(busy.destroyed).toBe(false)
  busy.destroy()
  await small.close()
})

test('a client that sends many requests without waiting for their answers is disconnected', async () => {
  const socket = connect(listener.port, '127.0.0.1')
  socket.on('error', () => {})
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
  // A connection may have only eight unanswered requests.
  socket.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(50))
  await closed
  expect(await get('/healthz')).toBe('HTTP/1.1 200 OK')
})
