/** Tests the checks of runtime/http/guard.ts through a real listener: host names and connection limits. */
import { once } from 'node:events'
import { get } from 'node:http'
import { connect, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { type KeyRoutes, openHttpListener } from '../../../runtime/http/listener.ts'

/** Starts a listener for one test, and returns its port. */
async function startListener(more: Partial<Parameters<typeof openHttpListener>[0]> = {}): Promise<number> {
  const http = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => ({}),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: () => Promise.reject(new Error('no metrics')) },
    routes: { '/backup': (_, response) => response.end('all data') },
    ...more,
  })
  onTestFinished(() => http.close())
  return http.port
}

/** Sends a request to 127.0.0.1 with `host` as its Host header, and returns the status code. */
const statusOf = (port: number, path: string, host: string, method = 'GET') =>
  new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port, path, method, headers: { host }, agent: false }
    get(options, (response) => resolve(response.resume().statusCode)).on('error', reject)
  })

// Otherwise a web page could read the data, by letting its own host name resolve to 127.0.0.1.
test('a listener on loopback without logins refuses a Host header that names another host', async () => {
  const port = await startListener()
  for (const host of ['example.org', `example.org:${port}`, 'localhost.example.org', '127.0.0.1.example.org'])
    for (const path of ['/backup', '/status', '/metrics']) expect(await statusOf(port, path, host)).toBe(403)
})

test('a listener on loopback without logins accepts a Host header that names the loopback', async () => {
  const port = await startListener()
  for (const host of ['localhost', `LOCALHOST:${port}`, '127.0.0.1', '127.0.0.2:80', `[::1]:${port}`])
    expect(await statusOf(port, '/backup', host)).toBe(200)
})

test('health checks and joins are accepted under any host name', async () => {
  const port = await startListener({ posts: { '/join': (_, response) => response.end() } })
  for (const path of ['/healthz', '/readyz', '/syncedz'])
    expect(await statusOf(port, path, 'example.org')).toBe(200)
  expect(await statusOf(port, '/join', 'example.org', 'POST')).toBe(200)
})

test('a listener with logins accepts any host name, and asks for a login', async () => {
  const port = await startListener({ logins: { users: { find: () => null }, check: async () => 'refused' } })
  expect(await statusOf(port, '/backup', 'example.org')).toBe(401)
})

test('unfinished requests beyond the connection limit do not keep out a health check', async () => {
  let begunCount = 0
  const port = await startListener({ connectionsMax: 16, posts: { '/join': () => void begunCount++ } })
  for (let i = 1; i <= 20; i++) {
    const socket = await openConnection(port)
    // The body stays incomplete.
    socket.write('POST /join HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{')
    await expect.poll(() => begunCount, { interval: 2 }).toBe(i)
  }
  expect(await statusOf(port, '/readyz', 'localhost')).toBe(200)
})

const KEYS: KeyRoutes = {
  serves: (path) => path === '/kv/k',
  answer: async (_, response) => void response.end(),
}

async function openConnection(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')
  return socket
}

const readAnswer = async (socket: Socket) => String(await once(socket, 'data'))

function askForKey(socket: Socket): Promise<string> {
  socket.write('GET /kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n')
  return readAnswer(socket)
}

// At a listener that serves keys, one address may use 90% of the connection slots.
test('with ten connection slots, the tenth connection of one address closes its oldest', async () => {
  const port = await startListener({ keys: KEYS, connectionsMax: 10 })
  const oldestIsClosed = once(await openConnection(port), 'close')
  const sockets: Socket[] = []
  while (sockets.length < 9) sockets.push(await openConnection(port))
  await oldestIsClosed
  for (const socket of sockets) expect(await askForKey(socket)).toContain('200 OK')
})

test('a listener that is more than half full tells its clients to close', async () => {
  const port = await startListener({ keys: KEYS, connectionsMax: 2 })
  const answerWhenHalfFull = await askForKey(await openConnection(port))
  expect(answerWhenHalfFull).toMatch(/connection: keep-alive/i)
  const answerWhenFull = await askForKey(await openConnection(port))
  expect(answerWhenFull).toMatch(/connection: close/i)
})

test('streams, which have their own quota, do not make a listener tell its clients to close', async () => {
  const answer: KeyRoutes['answer'] = async (request, response, target) => {
    if (request.url !== '/changes') return void response.end()
    target.exemptFromLimit()
    response.flushHeaders()
  }
  const port = await startListener({ keys: { serves: () => true, answer }, connectionsMax: 2 })
  for (let i = 0; i < 3; i++) {
    const stream = await openConnection(port)
    stream.write('GET /changes HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await readAnswer(stream)
  }
  expect(await askForKey(await openConnection(port))).toMatch(/connection: keep-alive/i)
})
