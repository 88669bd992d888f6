/**
 * Tests how a client authenticates a server whose certificate it cannot verify. A client with a password and
 * without a CA relies on the server's SCRAM proof, which is bound to the TLS connection. An impostor is a man
 * in the middle: it has a certificate of `FOREIGN_CA`, and relays to the real server.
 */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createServer, TLSSocket } from 'node:tls'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Address } from '../../protocol/transport.ts'
import { ClusterCa } from '../../runtime/security/cluster-ca.ts'
import { createLinkAuthentication } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { certificatesOfClusterCa } from '../../runtime/security/tls.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { requireIssuerInCa } from '../../transport/deno-certificates.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { httpGet } from '../../transport/http-get.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport, type TcpTransportOptions } from '../../transport/tcp-outbound.ts'
import { DENO_NEEDS_CA, DENO_NEEDS_ISSUER } from '../../transport/tls-mistakes.ts'
import { FOREIGN_CA, openImpostor } from '../support/impostor.ts'

const HOST = '127.0.0.1'
const secret = new ClusterSecret(Buffer.from('the secret of this cluster'))
const authentication = createLinkAuthentication(secret, null)
const { credentials } = authentication
const noop = () => {}

async function openServer(): Promise<Address> {
  const secure = await certificatesOfClusterCa(secret, HOST, {
    debug: noop,
    info: noop,
    warn: noop,
    error: noop,
  })
  const server = await openTcpServerTransport({
    self: 'n1',
    cluster: 'test',
    host: HOST,
    port: 0,
    secure,
    authenticator: { ...authentication.authenticator, refusalMs: 0 },
    events: { onPayload: noop, onDown: noop },
  })
  onTestFinished(() => server.close().then(() => secure.close()))
  return server.address
}

/** Sends a payload. Returns `up`, or why the connection has failed. */
function dial(address: Address, options: Pick<TcpTransportOptions, 'tls' | 'credentials'>): Promise<string> {
  return new Promise((resolve) => {
    const events = {
      onPayload: noop,
      onUp: () => resolve('up'),
      onDown: (_: string, why: string) => resolve(why),
    }
    const client = openTcpClientTransport({
      self: 'client-1',
      cluster: 'test',
      connectTimeoutMs: 60_000,
      events,
      ...options,
    })
    onTestFinished(() => client.close())
    client.setAddress('@server', address)
    client.send('@server', Buffer.from('a payload'))
  })
}

test('a client with a password needs no CA, even if the certificate is for another name', async () => {
  const address = await openServer()
  expect(await dial(address, { credentials, tls: {} })).toBe('up')
  expect(await dial(address, { credentials, tls: { servername: 'alias.example' } })).toBe('up')
})

test('without a password, or with a CA, NODE_TLS_REJECT_UNAUTHORIZED=0 has no effect', async () => {
  const address = await openServer()
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(await dial(address, { tls: {} })).toContain('not signed by a trusted CA')
  expect(await dial(address, { credentials, tls: { ca: FOREIGN_CA.pem } })).toContain(
    'not signed by a trusted CA',
  )
  // Any process that has the secret can derive the cluster's CA from it.
  expect(await dial(address, { credentials, tls: { ca: new ClusterCa(secret).pem } })).toBe('up')
})

test('an impostor cannot relay the proof of a client with or without TLS, and gets no payload', async () => {
  const { address, seen } = await openImpostor({ host: HOST, port: 0 }, await openServer())
  expect(await dial(address, { credentials, tls: {} })).toContain('something intercepts the connection')
  expect(await dial(address, { credentials })).toContain('something intercepts the connection')
  // In SCRAM, `p=` carries the client's proof.
  expect(seen.text).toContain(',p=')
  expect(seen.text).not.toContain('a payload')
  // The relay itself works: a client that trusts the impostor's CA gets through.
  expect(await dial(address, { credentials, tls: { ca: FOREIGN_CA.pem } })).toBe('up')
})

test('an unverified server without TLS 1.3 gets no proof', async () => {
  const { address, seen } = await openImpostor({ host: HOST, port: 0 }, await openServer(), {
    maxVersion: 'TLSv1.2',
  })
  expect(await dial(address, { credentials, tls: {} })).toContain('no TLS 1.3')
  // The first SCRAM message would name the user after `n=`.
  expect(seen.text).not.toContain('n=member')
})

const fingerprintOf = (pem: string) => clusterCaFingerprint(pem) ?? expect.fail('the CA has no fingerprint')
const ownCa = new ClusterCa(secret).pem
const fingerprint = fingerprintOf(ownCa)

test('a fingerprint admits a server of its CA, even if the certificate is for another name', async () => {
  const tls = { fingerprint: fingerprint.toUpperCase(), servername: 'alias.example' }
  expect(await dial(await openServer(), { credentials, tls })).toBe('up')
})

test.for([
  ['its own CA', FOREIGN_CA.pem],
  ['a copy of the pinned CA', ownCa],
  ['no CA', ''],
] as const)('with a fingerprint, an impostor that shows %s gets no byte', async ([, shown]) => {
  const { cert, key } = FOREIGN_CA.issue(HOST)
  let received = ''
  const server = createServer(
    { cert: String(cert).replace(FOREIGN_CA.pem, shown), key: String(key) },
    (socket) => socket.on('error', noop).on('data', (chunk) => (received += chunk)),
  )
  await once(server.listen(0, HOST), 'listening')
  const address = { host: HOST, port: (server.address() as AddressInfo).port }
  const tls = { fingerprint }
  expect(await dial(address, { credentials, tls })).toContain('not signed by the pinned CA')
  const [error] = await once(
    httpGet({ ...address, path: '/', authorization: 'a ticket', tls }, noop),
    'error',
  )
  expect(error.message).toContain('not signed by the pinned CA')
  await once(server.close(), 'close')
  expect(received).toBe('')
})

// `isPinned` says that the CA was not given by the user, but learnt and stored in the client's profile.
test('an impostor cannot relay a proof even if the profile has pinned its CA', async () => {
  const { address } = await openImpostor({ host: HOST, port: 0 }, await openServer())
  const tls = { ca: FOREIGN_CA.pem, isPinned: true }
  expect(await dial(address, { credentials, tls })).toContain('something intercepts the connection')
})

test('a pinned profile without its CA verifies the certificate, although it has a password', async () => {
  const { address } = await openImpostor({ host: HOST, port: 0 }, await openServer())
  expect(await dial(address, { credentials, tls: { isPinned: true } })).toContain(
    'not signed by a trusted CA',
  )
})

test('an impostor cannot relay a proof even if the client has the fingerprint of its CA', async () => {
  const { address } = await openImpostor({ host: HOST, port: 0 }, await openServer())
  const tls = { fingerprint: fingerprintOf(FOREIGN_CA.pem) }
  expect(await dial(address, { credentials, tls })).toContain('something intercepts the connection')
})

describe('in a runtime that cannot bind a login to TLS', () => {
  beforeEach(() => {
    const { exportKeyingMaterial } = TLSSocket.prototype
    Object.assign(TLSSocket.prototype, { exportKeyingMaterial: undefined })
    return () => void Object.assign(TLSSocket.prototype, { exportKeyingMaterial })
  })

  test('a CA or its fingerprint is enough', async () => {
    const address = await openServer()
    expect(await dial(address, { credentials, tls: { ca: ownCa } })).toBe('up')
    expect(await dial(address, { credentials, tls: { fingerprint } })).toBe('up')
  })

  test.for([
    ['no CA', {}, 'this runtime cannot bind a login'],
    [
      'a CA that a profile has pinned',
      { ca: FOREIGN_CA.pem, isPinned: true },
      'this runtime cannot bind a login',
    ],
    ['the right CA', { ca: ownCa }, 'not signed by a trusted CA'],
    ['the right fingerprint', { fingerprint }, 'not signed by the pinned CA'],
  ] as const)('with %s, an impostor gets no part of the login', async ([, tls, reason]) => {
    const { address, seen } = await openImpostor({ host: HOST, port: 0 }, await openServer())
    expect(await dial(address, { credentials, tls })).toContain(reason)
    expect(seen.text).not.toContain('n=member')
  })
})

test.for([
  { what: 'accepts any CA of the file', tls: { ca: FOREIGN_CA.pem + ownCa }, error: undefined },
  { what: 'refuses another CA', tls: { ca: FOREIGN_CA.pem }, error: DENO_NEEDS_ISSUER },
  { what: 'refuses every server if no CA is given', tls: {}, error: DENO_NEEDS_CA },
])('the check for Deno $what', async ({ tls, error }) => {
  // This server relays nothing. It only shows a certificate of the cluster's own CA.
  const certificate = new ClusterCa(secret).issue(HOST)
  const { address } = await openImpostor({ host: HOST, port: 0 }, undefined, certificate)
  const socket = dialSocket(address, {}, { acceptsUnverified: true }).on('error', noop)
  onTestFinished(() => void socket.destroy())
  await once(socket, 'secureConnect')
  requireIssuerInCa(socket as TLSSocket, tls)
  expect(socket.errored?.message).toBe(error)
  expect(socket.destroyed).toBe(error !== undefined)
})
