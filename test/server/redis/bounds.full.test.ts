/**
 * Tests the limits on the resources that one client, and all clients together, can use at the Redis listener.
 */

import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { type AccessGrant, grantFromText, type Principal } from '../../../protocol/access.ts'
import type { RedisAuthenticator } from '../../../server/redis/access/authenticator.ts'
import { connectionCountsOf } from '../../../transport/connection-counts.ts'
import { ADMIN_RESERVE } from '../../../transport/descriptor-limits.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

useCountedTime()

const MIB = 1024 * 1024
const toClose: { close(): unknown }[] = []
afterEach(async () => {
  for (const closable of toClose.splice(0).reverse()) await closable.close()
})

async function start(options: Parameters<typeof startSoloServer>[0]): Promise<SoloServer> {
  const solo = await startSoloServer(options)
  toClose.push(solo)
  return solo
}

function dial({ listener }: SoloServer): { socket: Socket; closed: Promise<void> } {
  const socket = connect(listener.port, '127.0.0.1')
  toClose.push({ close: () => socket.destroy() })
  socket.on('error', () => {})
  return { socket, closed: new Promise((resolve) => socket.once('close', () => resolve())) }
}

/** Waits until at least `bytes` bytes have arrived, and returns all that has arrived. */
function receive(socket: Socket, bytes: number): Promise<string> {
  return new Promise((resolve) => {
    let text = ''
    socket.on('data', (chunk: Buffer) => {
      text += chunk.toString('latin1')
      if (text.length >= bytes) resolve(text)
    })
  })
}

async function expectReply(socket: Socket, expected: string): Promise<void> {
  expect(await receive(socket, expected.length)).toBe(expected)
}

/** Encodes one command as text, so that it can be joined and repeated. */
const request = (...words: string[]) => encodeRequest(words).toString('latin1')

test('clients that leave too many replies unread are disconnected, and a client that reads is not', async () => {
  const solo = await start({ bounds: { unreadBytesMax: 6 * MIB } })
  const reader = dial(solo)
  const value = 'v'.repeat(2 * MIB)
  reader.socket.write(request('SET', 'k', value))
  await expectReply(reader.socket, '+OK\r\n')

  // Each of these clients asks for 40 MiB, which is more than the buffers of its socket can take.
  const nonReaders = Array.from({ length: 8 }, () => dial(solo))
  for (const { socket } of nonReaders) {
    socket.pause()
    socket.write('GET k\r\n'.repeat(20))
  }
  // A socket that is not read does not notice a close, so wait until the listener reports one as an error.
  await expect.poll(() => solo.protocolErrors.count).toBeGreaterThan(0)
  expect(solo.listener.memoryLimit.total).toBeLessThanOrEqual(6 * MIB)

  reader.socket.write('GET k\r\n')
  const header = `$${value.length}\r\n`
  expect((await receive(reader.socket, value.length)).slice(0, header.length)).toBe(header)
})

test('one address cannot take all connections', async () => {
  const solo = await start({ bounds: { connectionsPerAddressMax: 2 } })
  dial(solo)
  dial(solo)
  const { socket, closed } = dial(solo)
  await expectReply(socket, '-ERR max number of clients reached\r\n')
  await closed
})

describe('connections that never log in', () => {
  const ann: Principal = { name: 'ann', member: false, grants: [grantFromText('admin:') as AccessGrant] }
  const access: RedisAuthenticator = {
    initial: null,
    users: () => [ann],
    onChange: () => {},
    login: async (_, password) => (password === 'right' ? ann : 'refused'),
  }
  const login = async ({ socket }: ReturnType<typeof dial>) => {
    socket.write('AUTH ann right\r\n')
    await expectReply(socket, '+OK\r\n')
  }
  const ping = async ({ socket }: ReturnType<typeof dial>) => {
    socket.write('PING\r\n')
    await expectReply(socket, '+PONG\r\n')
  }

  test('are closed after a timeout, while clients that have logged in or need no login may stay silent', async () => {
    const bounds = { unauthenticated: { countMax: 10, timeoutMs: 200 } }
    const needsNoLogin = dial(await start({ bounds }))
    const serverWithLogin = await start({ bounds, access })
    const loggedIn = dial(serverWithLogin)
    await login(loggedIn)
    await dial(serverWithLogin).closed // this connection never logs in

    const leaving = dial(serverWithLogin)
    await login(leaving)
    leaving.socket.write('RESET\r\n') // RESET logs the client out, so it counts as unauthenticated again.
    await leaving.closed
    await ping(loggedIn)
    await ping(needsNoLogin)
  })

  test('cannot keep out a client that can log in, even if they exceed their limit', async () => {
    const solo = await start({ bounds: { unauthenticated: { countMax: 3, timeoutMs: 600_000 } }, access })
    const loggedIn = dial(solo)
    await login(loggedIn)
    const refusedBefore = connectionCountsOf('redis').refused.limit
    // Three connections may wait for a login. So three new ones displace the five older ones.
    const older = Array.from({ length: 5 }, () => dial(solo))
    const newer = Array.from({ length: 3 }, () => dial(solo))
    await Promise.all(older.map(({ closed }) => closed))

    // The late client displaces one of the newer connections, and then logs in.
    const late = dial(solo)
    await login(late)
    await ping(loggedIn)
    expect(solo.listener.connectionCount).toBe([loggedIn, late].length + newer.length - 1)
    expect(connectionCountsOf('redis').refused.limit).toBe(refusedBefore + older.length + 1)
  })
})

test('at a full port an admin logs in, although silent connections wait, and another user is told why not', async () => {
  const grants = [grantFromText('admin:') as AccessGrant]
  const access: RedisAuthenticator = {
    initial: null,
    login: async (name) => ({ name, member: false, grants: name === 'root' ? grants : [] }),
    users: () => [],
    onChange: () => {},
  }
  const solo = await start({ bounds: { connectionsPerAddressMax: 1 }, access })
  const login = async (name: string) => {
    const { socket, closed } = dial(solo)
    socket.write(`AUTH ${name} x\r\n`)
    return { closed, reply: await receive(socket, '+OK\r\n'.length) }
  }
  expect((await login('ann')).reply).toBe('+OK\r\n')
  const refused = await login('ann')
  expect(refused.reply).toBe('-ERR max number of clients reached\r\n')
  await refused.closed

  const [oldestSilent] = Array.from({ length: ADMIN_RESERVE + 1 }, () => dial(solo))
  await oldestSilent?.closed
  for (let i = 0; i < ADMIN_RESERVE; i++) expect((await login('root')).reply).toBe('+OK\r\n')
  expect((await login('root')).reply).toBe(refused.reply)
})

test('one user cannot take the connections of others', async () => {
  const named = (name: string): Principal => ({ name, member: false, grants: [] })
  const users = new Map(['ann', 'bob'].map((name) => [name, named(name)]))
  const access: RedisAuthenticator = {
    initial: null,
    login: async (name) => users.get(name) ?? 'refused',
    users: () => [...users.values()],
    onChange: () => {},
  }
  const solo = await start({ bounds: { connectionsMax: 6, connectionsPerAddressMax: 6 }, access })
  const login = async (name: string) => {
    const { socket, closed } = dial(solo)
    socket.write(`AUTH ${name} x\r\n`)
    return { socket, closed, reply: await receive(socket, '+OK\r\n'.length) }
  }

  // A sole user may have nine tenths of the connections, rounded down: five of the six.
  const anns = []
  while (anns.length < 5) anns.push(await login('ann'))
  expect(anns.map(({ reply }) => reply)).toEqual(Array(5).fill('+OK\r\n'))

  const refusedBefore = connectionCountsOf('redis').refused.limit
  const refused = await login('ann')
  expect(connectionCountsOf('redis').refused.limit).toBe(refusedBefore + 1)
  expect(refused.reply).toBe('-ERR max number of clients of this user reached\r\n')
  refused.socket.destroy()
  await expect.poll(() => solo.listener.connectionCount).toBe(5)
  expect((await login('bob')).reply).toBe('+OK\r\n')

  // Ann may log in again after she has closed two of her connections.
  for (const { socket } of anns.slice(0, 2)) socket.destroy()
  await expect.poll(() => solo.listener.connectionCount).toBe(4) // three of ann, and one of bob
  expect((await login('ann')).reply).toBe('+OK\r\n')
})

test('a transaction whose replies would exceed 32 MiB is refused as a whole', async () => {
  const solo = await start({})
  const { socket } = dial(solo)
  socket.write(request('SET', 'k', 'v'.repeat(8 * MIB)))
  await expectReply(socket, '+OK\r\n')
  const gets = 260 // together more than 2 GiB, which the server must not try to build
  const queued = `+OK\r\n${'+QUEUED\r\n'.repeat(1 + gets)}`
  const refusal =
    `-ERR the replies have more than ${32 * MIB} bytes; no key was changed. ` +
    'Split the transaction into smaller ones\r\n'
  // The hash tag puts the key `{k}2` into the slot of `k`.
  socket.write(
    request('MULTI') + request('SET', '{k}2', 'x') + request('GET', 'k').repeat(gets) + request('EXEC'),
  )
  await expectReply(socket, queued + refusal)

  // The SET of the transaction has had no effect.
  socket.write(request('GET', '{k}2'))
  await expectReply(socket, '$-1\r\n')
  expect(solo.bugs).toEqual([])
})

test.each([
  { script: 'while true do end', advice: 'Let each call calculate less' },
  {
    script: "for i = 1, 1e6 do redis.call('SET', KEYS[1], i) end",
    advice: 'Let each call of the script handle fewer',
  },
])('a script that exceeds a limit gets the advice: $advice', async ({ script, advice }) => {
  const wire = await RedisWire.open((await start({})).listener.port)
  expect(await wire.ask('EVAL', script, '1', 'k')).toContain(`no key was changed. ${advice}`)
  wire.close()
})

test('a write that the store refuses as too large gets advice', async () => {
  const solo = await start({})
  const { socket } = dial(solo)
  const value = 'v'.repeat(5 * MIB)
  socket.write(request('MSET', '{t}a', value, '{t}b', value))
  await expectReply(
    socket,
    `-ERR transaction: its values have ${10 * MIB} bytes; the limit is ${8 * MIB}. ` +
      'One request may write about 23,000 short keys; split it into several commands\r\n',
  )
})

test('the replies of all connections share a memory limit, and a transaction beyond it gets an error', async () => {
  const solo = await start({ bounds: { pendingReplyBytesMax: 3 * MIB } })
  const { socket } = dial(solo)
  socket.write(request('SET', 'k', 'v'.repeat(MIB)))
  await expectReply(socket, '+OK\r\n')
  /** Runs a transaction of `gets` GETs. @returns at least `replyBytesMin` bytes of the reply to EXEC. */
  const execute = async ({ gets, replyBytesMin }: { gets: number; replyBytesMin: number }) => {
    socket.write(request('MULTI') + request('GET', 'k').repeat(gets) + request('EXEC'))
    const queued = `+OK\r\n${'+QUEUED\r\n'.repeat(gets)}`
    return (await receive(socket, queued.length + replyBytesMin)).slice(queued.length)
  }
  const refusal = `-OOM the replies of all clients together have more than ${3 * MIB} bytes`
  expect(await execute({ gets: 3, replyBytesMin: refusal.length })).toMatch(new RegExp(`^${refusal}`))
  await expect.poll(() => solo.listener.pendingReplyMemory.bytes).toBe(0)

  // The refused transaction has freed its memory, so a smaller one gets its value of 1 MiB.
  expect(await execute({ gets: 1, replyBytesMin: MIB })).toMatch(/^\*1\r\n\$1048576\r\n/)
  await expect.poll(() => solo.listener.pendingReplyMemory.bytes).toBe(0)
})

test('a client may send a whole pipeline before it reads the first reply', async () => {
  const solo = await start({})
  const { socket } = dial(solo)
  const value = 'v'.repeat(100)
  socket.write(`SET k ${value}\r\n`)
  await expectReply(socket, '+OK\r\n')

  socket.pause()
  // The requests have 16 MB together, which is more than the buffers of the socket can take.
  const rounds = 16
  const getsPerRound = 50_000
  const round = request('GET', 'k').repeat(getsPerRound)
  // Write everything before reading, as a blocking client does. The listener must accept all of it.
  for (let i = 0; i < rounds; i++)
    await new Promise<void>((resolve, reject) =>
      socket.write(round, (error) => (error ? reject(error) : resolve())),
    )

  const bytes = getsPerRound * rounds * `$100\r\n${value}\r\n`.length
  let read = 0
  await new Promise<void>((resolve) => {
    socket.removeAllListeners('data')
    socket.on('data', (chunk: Buffer) => {
      read += chunk.length
      if (read >= bytes) resolve()
    })
    socket.resume()
  })
  expect(read).toBe(bytes)
})

test('CONFIG GET and INFO report the configured connection limit', async () => {
  const { socket, closed } = dial(await start({ bounds: { connectionsMax: 6 } }))
  let replies = ''
  socket.on('data', (chunk) => {
    replies += chunk
  })
  socket.write('CONFIG GET maxclients\r\nINFO clients\r\nQUIT\r\n')
  await closed
  expect(replies).toContain('maxclients\r\n$1\r\n6\r\n')
  expect(replies).toContain('maxclients:6\r\n')
})
