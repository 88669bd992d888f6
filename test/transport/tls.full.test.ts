/**
 * Tests links over TLS: which peers are accepted, which are refused and with what reason, and that data
 * arrives intact.
 */
import { createHash } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { type TLSSocket, connect as tlsConnect } from 'node:tls'
import { afterAll, afterEach, beforeEach, describe, expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../protocol/access.ts'
import type { Transport } from '../../protocol/transport.ts'
import { createLinkAuthentication } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { ProcessTlsCertificates, type TlsFilePaths } from '../../runtime/security/tls.ts'
import { type ListeningTransport, openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { CertificateAuthority, pemOf } from '../support/certificates.ts'
import { EventRecorder, numbered, PATIENT_HANDSHAKE } from './fabrics.ts'

const [trustedCa, foreignCa] = [new CertificateAuthority(), new CertificateAuthority()]
// Each of these constants has the paths of a certificate and its key.
const MEMBER = trustedCa.sign('/OU=member/CN=n1')
const NEWER = trustedCa.sign('/OU=member/CN=n1-newer')
const FOR_OTHER_HOST = trustedCa.sign('/OU=member/CN=elsewhere', { names: 'subjectAltName=DNS:n1.example' })
const FOREIGN = foreignCa.sign('/OU=member/CN=foreign')
const EXPIRED = trustedCa.sign('/OU=member/CN=expired', { days: -1 })

const logLines: { level: string; text: string }[] = []
const logAt = (level: string) => (fields: object | string, text?: string) =>
  void logLines.push({ level, text: `${text ?? ''} ${JSON.stringify(fields)}` })
const log = { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') }

const open: { close(): unknown }[] = []
afterEach(async () => {
  await Promise.all(open.splice(0).map((closable) => closable.close()))
})
afterAll(() => {
  trustedCa.remove()
  foreignCa.remove()
})

/** Returns the TLS settings of a server. By default, it has the certificate `MEMBER` and the trusted CA. */
const files = (more: Partial<TlsFilePaths> = {}): TlsFilePaths => ({
  ...MEMBER,
  ca: trustedCa.cert,
  mutual: false,
  ...more,
})

/** Opens the listener n1, which uses no TLS if `tls` is null. */
async function listen(
  tls: TlsFilePaths | null,
  recorder: EventRecorder,
  { helloTimeoutMs = PATIENT_HANDSHAKE.helloTimeoutMs } = {},
): Promise<ListeningTransport & { certificates: ProcessTlsCertificates | null }> {
  const secure = tls === null ? null : new ProcessTlsCertificates(tls, log)
  if (secure !== null) open.push(secure)
  const transport = await openTcpServerTransport({
    self: 'n1',
    cluster: 'test',
    host: '127.0.0.1',
    port: 0,
    events: recorder,
    secure,
    ...PATIENT_HANDSHAKE,
    helloTimeoutMs,
  })
  open.push(transport)
  return Object.assign(transport, { certificates: secure })
}

/** Opens a client, which immediately sends a payload to n1. */
function dial(
  to: ListeningTransport,
  tls: TlsSource | null,
): { transport: Transport; recorder: EventRecorder } {
  const recorder = new EventRecorder()
  const options = { self: 'client-1', cluster: 'test', events: recorder, ...PATIENT_HANDSHAKE }
  const transport = openTcpClientTransport({ ...options, ...(tls !== null && { tls }) })
  open.push(transport)
  transport.setAddress('n1', to.address)
  transport.send('n1', numbered(1))
  return { transport, recorder }
}

let recorder: EventRecorder
beforeEach(() => {
  recorder = new EventRecorder()
  logLines.length = 0
})

/** The TLS options of a client that trusts `trustedCa`, and has no certificate itself. */
const TRUSTING = { ca: trustedCa.pem }
const logged = () => logLines.map(({ text }) => text).join('\n')

describe('links over TLS', () => {
  test('payloads of many sizes arrive unchanged', async () => {
    const n1 = await listen(files(), recorder)
    const client = dial(n1, TRUSTING)
    await recorder.until('the first payload', () => recorder.payloads.length === 1)
    const sentHash = createHash('sha256')
    const receivedHash = createHash('sha256')
    const PAYLOADS = 600
    // A connection copies payloads of up to 32 KiB into a shared buffer, and writes larger ones directly.
    const sizes = [7, 300, 5000, 32 * 1024, 33 * 1024, 90_000]

    for (let i = 0; i < PAYLOADS; i++) {
      const payload = new Uint8Array(sizes[i % sizes.length] ?? 0).fill(i)
      sentHash.update(payload)
      n1.send('client-1', payload)
      // Vary how many payloads share one write, and one iteration of the event loop.
      if (i % 7 === 0) n1.flush()
      if (i % 50 === 0) await new Promise(setImmediate)
    }

    await client.recorder.until('all of them', () => client.recorder.payloads.length === PAYLOADS)
    for (const { payload } of client.recorder.payloads) receivedHash.update(payload)
    expect(receivedHash.digest('hex')).toBe(sentHash.digest('hex'))
    expect(client.recorder.downs).toEqual([])
  })

  test('two servers authenticate each other as members', async () => {
    const secret = new ClusterSecret(Buffer.from('the secret of this cluster'))
    const authentication = createLinkAuthentication(secret, null)
    const recorders = { n1: new EventRecorder(), n2: new EventRecorder() }
    const openMember = async (self: 'n1' | 'n2') => {
      const secure = new ProcessTlsCertificates(files({ mutual: true }), log)
      const transport = await openTcpServerTransport({
        self,
        cluster: 'test',
        host: '127.0.0.1',
        port: 0,
        events: recorders[self],
        secure,
        ...authentication,
      })
      open.push(secure, transport)
      return transport
    }
    const [n1, n2] = await Promise.all([openMember('n1'), openMember('n2')])

    n1.setAddress('n2', n2.address)
    n2.setAddress('n1', n1.address)
    n1.send('n2', numbered(1))
    n2.send('n1', numbered(2))
    await recorders.n1.until('a payload', () => recorders.n1.payloads.length === 1)
    await recorders.n2.until('a payload', () => recorders.n2.payloads.length === 1)
    expect(recorders.n1.payloads[0]).toMatchObject({ from: 'n2', principal: CLUSTER_MEMBER_PRINCIPAL })
    expect(recorders.n2.payloads[0]).toMatchObject({ from: 'n1', principal: CLUSTER_MEMBER_PRINCIPAL })
  })

  test.each([
    ['signed by somebody else', FOREIGN, /not signed by a trusted CA/],
    ['for another name', FOR_OTHER_HOST, /not valid for the host name/],
  ])('a server whose certificate is %s gets no payload', async (_, certificate, reason) => {
    const n1 = await listen(files({ ...certificate, ca: null }), recorder)
    const client = dial(n1, TRUSTING)
    await client.recorder.until('a refusal', () => client.recorder.refusals.length > 0)
    expect(client.recorder.refusals[0]?.reason).toMatch(reason)
    expect(recorder.payloads).toEqual([])
  })

  test('`servername` sets the host name that the certificate must have', async () => {
    const n1 = await listen(files(FOR_OTHER_HOST), recorder)
    dial(n1, { ...TRUSTING, servername: 'n1.example' })
    await recorder.until('the payload', () => recorder.payloads.length === 1)
  })

  test('if only the server uses TLS, the error says so', async () => {
    const n1 = await listen(files(), recorder)
    const plain = dial(n1, null)
    await plain.recorder.until('a refusal', () => plain.recorder.refusals.length > 0)
    expect(plain.recorder.refusals[0]?.reason).toMatch(/the server speaks TLS: .* give --tls-ca/)
    await expect.poll(logged).toMatch(/it does not speak TLS, but this port does/)
  })

  test('if only the client uses TLS, the error says so', async () => {
    const plainServer = await listen(null, recorder)
    const client = dial(plainServer, TRUSTING)
    await client.recorder.until('the link breaks', () => client.recorder.downs.length > 0)
    expect(client.recorder.downs[0]?.reason).toMatch(/does not speak TLS/)
    await recorder.until('the server reports it', () =>
      recorder.errors.some(({ reason }) => /uses TLS/.test(reason)),
    )
  })

  test('with --tls-mutual no client is accepted without a certificate of the CA', async () => {
    const n1 = await listen(files({ mutual: true }), recorder)
    const [none, foreign] = [dial(n1, TRUSTING), dial(n1, { ...TRUSTING, ...pemOf(FOREIGN) })]
    await none.recorder.until('the link breaks', () => none.recorder.downs.length > 0)
    await foreign.recorder.until('the link breaks', () => foreign.recorder.downs.length > 0)
    expect(none.recorder.downs[0]?.reason).toMatch(/asks for a certificate/)
    expect(recorder.payloads).toEqual([])

    dial(n1, { ...TRUSTING, ...pemOf(MEMBER) })
    await recorder.until('the payload', () => recorder.payloads.length === 1)
  })

  test('a listener closes without waiting for the timeout of a silent client', async () => {
    // The test would time out long before the silent connection does.
    const n1 = await listen(files(), recorder, { helloTimeoutMs: 3_600_000 })
    const socket = connect({ ...n1.address })
    open.push({ close: () => socket.destroy() })
    await new Promise((resolve) => socket.once('connect', resolve))
    await n1.close()
  })
})

describe('certificates', () => {
  test.each([
    ['an expired certificate', EXPIRED, /has expired on/],
    ['the key of another certificate', { ...MEMBER, key: NEWER.key }, /does not belong to --tls-cert/],
    ['an invalid key', { cert: trustedCa.cert, key: trustedCa.cert }, /--tls-key .* is not a valid PEM/],
    ['a wrong path', { ...MEMBER, cert: join(trustedCa.directory, 'none') }, /--tls-cert .* cannot be read/],
  ])('%s is refused at the start', (_, certificate, reason) => {
    expect(() => new ProcessTlsCertificates(files(certificate), log)).toThrow(reason)
  })

  test('a reload gives new connections the new certificate, unless its key does not match', async () => {
    const [cert, key] = [join(trustedCa.directory, 'live.pem'), join(trustedCa.directory, 'live.key')]
    const install = (from: { cert: string; key: string }) => {
      copyFileSync(from.cert, cert)
      copyFileSync(from.key, key)
    }
    install(MEMBER)
    const n1 = await listen(files({ cert, key }), recorder)
    const client = dial(n1, TRUSTING)
    await recorder.until('the payload', () => recorder.payloads.length === 1)
    expect(await commonNameAt(n1)).toBe('n1')

    install(NEWER)
    n1.certificates?.reload()
    expect(await commonNameAt(n1)).toBe('n1-newer')

    // Now the files have the newer certificate with the older key.
    copyFileSync(MEMBER.key, key)
    n1.certificates?.reload()
    expect(logged()).toMatch(/certificates could not be reloaded.*does not belong to/)
    expect(await commonNameAt(n1)).toBe('n1-newer')
    expect(client.recorder.downs).toEqual([])
  })
})

/** Connects over TLS, and returns the common name (CN) in the listener's certificate. */
function commonNameAt({ address }: ListeningTransport): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const socket: TLSSocket = tlsConnect({ ...address, ...TRUSTING }, () => {
      const { CN } = socket.getPeerCertificate().subject
      socket.destroy()
      resolve(Array.isArray(CN) ? CN[0] : CN)
    })
    socket.on('error', reject)
  })
}
