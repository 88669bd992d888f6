import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { expect, test } from 'vitest'
import { ClusterCa } from '../../../runtime/security/cluster-ca.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'

/** Creates the CA of a secret. `ca` is the CA certificate that comes with the secret, in PEM. */
const caOf = (secret: string, ca: string | null = null) =>
  new ClusterCa(new ClusterSecret(Buffer.from(secret), { ca }))
const isSignedBy = (cert: unknown, { pem }: ClusterCa) =>
  new X509Certificate(String(cert)).verify(new X509Certificate(pem).publicKey)

test('the key of the CA depends only on the secret', () => {
  const ca = caOf('one')
  expect(isSignedBy(caOf('one').issue('n1').cert, ca)).toBe(true)
  expect(isSignedBy(caOf('other').issue('n1').cert, ca)).toBe(false)
})

test('a given CA certificate is kept, but replaced if it is truncated or of another secret', () => {
  const ca = caOf('one')
  expect(caOf('one', ca.pem).pem).toBe(ca.pem)
  for (const unusablePem of [caOf('other').pem, ca.pem.slice(0, 200)]) {
    const { pem } = caOf('one', unusablePem)
    expect(isSignedBy(pem, ca)).toBe(true)
    expect(pem).not.toBe(unusablePem)
  }
})

test.each([
  '10.0.0.1',
  '::1',
  'fd00::1:2',
  '2001:db8:0:0:1::',
  '::ffff:10.0.0.1',
  'n1',
  'my_node.example.org',
])('a certificate that is issued for %s names that host, and is not a CA', (host) => {
  const certificate = new X509Certificate(String(caOf('one').issue(host).cert))
  expect(isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host)).toBe(host)
  expect(certificate.ca).toBe(false)
})
