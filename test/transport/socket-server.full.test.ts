/** Tests the admission of real connections at a port with TLS. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { pino } from 'pino'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import type { Address } from '../../protocol/transport.ts'
import { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { ADMISSION_LIMITS, AdmissionQueue } from '../../transport/admission.ts'
import { connectionCountsOf } from '../../transport/connection-counts.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { listen } from '../../transport/listen.ts'
import { lookUpName } from '../../transport/name-lookup.ts'
import { createSocketServer } from '../../transport/socket-server.ts'
import { MEMBER_ALPN_PROTOCOL, type TlsSource } from '../../transport/tls-options.ts'
import { CertificateAuthority } from '../support/certificates.ts'

const ca = new CertificateAuthority()
const files = { ...ca.sign('/OU=member/CN=n1'), ca: ca.cert, mutual: false }
const tls = new ProcessTlsCertificates(files, pino({ level: 'silent' }))
const CLIENT_TLS = { ca: ca.pem }
const counts = connectionCountsOf('native')

afterAll(() => {
  tls.close()
  ca.remove()
})

function listenOnFreePort(server: Server): Promise<Address> {
  onTestFinished(() => void server.close())
  return listen(server, { host: '127.0.0.1', port: 0 }, () => {})
}

/** Opens a port that sends "welcome" after each TLS handshake. */
const openGreetingPort = (options: { waitingMax?: number; memberHosts?: () => string[] } = {}) =>
  listenOnFreePort(
    createSocketServer({ listener: 'native', tls, onSocket: (socket) => socket.end('welcome'), ...options }),
  )

function closeAfterTest(socket: Socket): Socket {
  onTestFinished(() => void socket.destroy())
  return socket.on('error', () => {})
}

async function readGreeting(address: Address): Promise<string> {
  const [greeting] = await once(closeAfterTest(dialSocket(address, CLIENT_TLS)), 'data')
  return String(greeting)
}

/** Returns the first message of a TLS handshake. */
async function recordClientHello(options: TlsSource): Promise<Buffer> {
  const recorder = createServer()
  closeAfterTest(dialSocket(await listenOnFreePort(recorder), options))
  const [socket] = await once(recorder, 'connection')
  const [hello] = await once(closeAfterTest(socket), 'data')
  return hello
}

test('a member offers the ALPN protocol of members in its TLS hello, and a client does not', async () => {
  expect(String(await recordClientHello(tls.dial))).toContain(MEMBER_ALPN_PROTOCOL)
  expect(String(await recordClientHello(CLIENT_TLS))).not.toContain(MEMBER_ALPN_PROTOCOL)
})

test("a caller at the address of a member's host name is marked for priority in the admission queue", async () => {
  const add = vi.spyOn(AdmissionQueue.prototype, 'add')
  onTestFinished(() => add.mockRestore())
  const callerIfMemberIsAt = async (host: string) => {
    await readGreeting(await openGreetingPort({ memberHosts: () => [host] }))
    return add.mock.lastCall?.[0]
  }
  // A listener knows the address of a host name only from an earlier lookup.
  await lookUpName('localhost')
  expect(await callerIfMemberIsAt('elsewhere.test')).toMatchObject({ isAtMemberAddress: false })
  expect(await callerIfMemberIsAt('localhost')).toMatchObject({ isAtMemberAddress: true })
})

test('a caller that has left gets no handshake', async () => {
  const hello = await recordClientHello(CLIENT_TLS)
  const leftBefore = counts.refused.left
  const socket = connect(await openGreetingPort())
  await once(socket.end(hello).resume(), 'close')
  expect(socket.bytesRead).toBe(0)
  expect(counts.refused.left).toBe(leftBefore + 1)
})

test('a burst of callers is served although other callers stall in their handshakes', async () => {
  const hello = await recordClientHello(CLIENT_TLS)
  const address = await openGreetingPort()
  const count = 2 * ADMISSION_LIMITS.handshakesMax
  // These callers send the first message of a handshake, and then nothing more.
  for (let i = 0; i < count; i++) closeAfterTest(connect(address)).write(hello)
  const greetings = await Promise.all(Array.from({ length: count }, () => readGreeting(address)))
  expect(greetings).toEqual(Array(count).fill('welcome'))
})

test('if too many callers wait for a handshake, the oldest is disconnected', async () => {
  const address = await openGreetingPort({ waitingMax: 1 })
  const refusedBefore = counts.refused['queue-full']
  const silent = closeAfterTest(connect(address))
  await once(silent, 'connect')
  expect(await readGreeting(address)).toBe('welcome')
  await expect.poll(() => silent.closed).toBe(true)
  expect(counts.refused['queue-full']).toBe(refusedBefore + 1)
  await expect.poll(() => counts.waiting).toBe(0)
})
