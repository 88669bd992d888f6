/**
 * Tests how a client authenticates a server whose certificate it cannot verify. A client with a password and
 * without a CA relies on the server's SCRAM proof, which is bound to the TLS connection. An impostor is a man
 * in the middle: it has a certificate of `FOREIGN_CA`, and relays to the real server. Its `seen.text` is all
 * that clients have sent to it, decrypted.
 *
 * A client can be given a CA in three ways: the user names it (`ca`), the user gives its `fingerprint`, or
 * the client has learnt it at an earlier login and stored it in its profile (`ca` with `isPinned`).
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
/** Any process that has the secret can derive the cluster's CA from it. */
const CLUSTER_CA_PEM = new ClusterCa(secret).pem
/** The first message of a SCRAM login contains this text, which names the user of `credentials`. */
const SCRAM_USER_FIELD = 'n=member'
/** The error of a client whose `fingerprint` does not match the server's CA. */
const WRONG_FINGERPRINT = 'not signed by the pinned CA'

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
  expect(await dial(address, { credentials, tls: { ca: CLUSTER_CA_PEM } })).toBe('up')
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
  expect(seen.text).not.toContain(SCRAM_USER_FIELD)
})

const fingerprintOf = (pem: string) => clusterCaFingerprint(pem) ?? expect.fail('the CA has no fingerprint')
const fingerprint = fingerprintOf(CLUSTER_CA_PEM)

test('a fingerprint admits a server of its CA, even if the certificate is for another name', async () => {
  const tls = { fingerprint: fingerprint.toUpperCase(), servername: 'alias.example' }
  expect(await dial(await openServer(), { credentials, tls })).toBe('up')
})

test.for([
  ['its own CA', FOREIGN_CA.pem],
  ['a copy of the expected CA', CLUSTER_CA_PEM],
  ['no CA', ''],
] as const)('with a fingerprint, an impostor that shows %s gets no byte', async ([, shownCa]) => {
  // `cert` includes the certificate of its CA. The impostor shows `shownCa` in its place.
  const { cert, key } = FOREIGN_CA.issue(HOST)
  let received = ''
  const server = createServer(
    { cert: String(cert).replace(FOREIGN_CA.pem, shownCa), key: String(key) },
    (socket) => socket.on('error', noop).on('data', (chunk) => (received += chunk)),
  )
  await once(server.listen(0, HOST), 'listening')
  const address = { host: HOST, port: (server.address() as AddressInfo).port }
  const tls = { fingerprint }
  expect(await dial(address, { credentials, tls })).toContain(WRONG_FINGERPRINT)
  // An HTTPS request checks the fingerprint too, before it sends its authorization.
  const [error] = await once(
    httpGet({ ...address, path: '/', authorization: 'a ticket', tls }, noop),
    'error',
  )
  expect(error.message).toContain(WRONG_FINGERPRINT)
  await once(server.close(), 'close')
  expect(received).toBe('')
})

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

// The binding needs `exportKeyingMaterial`, which Deno lacks.
describe('in a runtime that cannot bind a login to TLS', () => {
  beforeEach(() => {
    const { exportKeyingMaterial } = TLSSocket.prototype
    Object.assign(TLSSocket.prototype, { exportKeyingMaterial: undefined })
    return () => void Object.assign(TLSSocket.prototype, { exportKeyingMaterial })
  })

  test('a CA or its fingerprint is enough', async () => {
    const address = await openServer()
    expect(await dial(address, { credentials, tls: { ca: CLUSTER_CA_PEM } })).toBe('up')
    expect(await dial(address, { credentials, tls: { fingerprint } })).toBe('up')
  })

  test.for([
    ['no CA', {}, 'this runtime cannot bind a login'],
    [
      'a CA that a profile has pinned',
      { ca: FOREIGN_CA.pem, isPinned: true },
      'this runtime cannot bind a login',
    ],
    ['the right CA', { ca: CLUSTER_CA_PEM }, 'not signed by a trusted CA'],
    ['the right fingerprint', { fingerprint }, WRONG_FINGERPRINT],
  ] as const)('with %s, an impostor gets no part of the login', async ([, tls, reason]) => {
    const { address, seen } = await openImpostor({ host: HOST, port: 0 }, await openServer())
    expect(await dial(address, { credentials, tls })).toContain(reason)
    expect(seen.text).not.toContain(SCRAM_USER_FIELD)
  })
})

// Under Deno, `requireIssuerInCa` checks the certificate again, and destroys the socket if it fails.
test.for([
  { what: 'accepts any of several CAs', tls: { ca: FOREIGN_CA.pem + CLUSTER_CA_PEM }, error: undefined },
  { what: 'refuses another CA', tls: { ca: FOREIGN_CA.pem }, error: DENO_NEEDS_ISSUER },
  { what: 'refuses every server if no CA is given', tls: {}, error: DENO_NEEDS_CA },
])('`requireIssuerInCa` $what', async ({ tls, error }) => {
  // This server relays nothing. It only shows a certificate of the cluster's CA.
  const certificate = new ClusterCa(secret).issue(HOST)
  const { address } = await openImpostor({ host: HOST, port: 0 }, undefined, certificate)
  const socket = dialSocket(address, {}, { acceptsUnverified: true }).on('error', noop)
  onTestFinished(() => void socket.destroy())
  await once(socket, 'secureConnect')
  requireIssuerInCa(socket as TLSSocket, tls)
  expect(socket.errored?.message).toBe(error)
  expect(socket.destroyed).toBe(error !== undefined)
})
