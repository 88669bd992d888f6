import { expect, test } from 'vitest'
import { ClusterCa } from '../../../runtime/security/cluster-ca.ts'
import { ClusterSecret, formatSecretFileText, parseSecretFileText } from '../../../runtime/security/secret.ts'

const ca = new ClusterCa(new ClusterSecret(Buffer.from('a secret'))).pem

test('a secret of several lines is read as a whole, and does not ask for TLS', () => {
  expect(parseSecretFileText(' one\ntwo\n')).toEqual({ secretText: 'one\ntwo', tls: null })
})

test.each(['tls.word', 'word'])(
  'the file of a node with the secret %s asks for TLS, even if the file is truncated',
  (secretText) => {
    const text = formatSecretFileText(secretText, { ca })
    expect(parseSecretFileText(text)).toEqual({ secretText, tls: { ca } })
    const cutInsideCertificate = text.slice(0, text.indexOf(ca.trim()) + ca.length / 2)
    expect(parseSecretFileText(cutInsideCertificate)).toEqual({ secretText, tls: { ca: null } })
  },
)

test('a secret with the prefix "tls." asks for TLS, even without the rest of its file', () => {
  expect(parseSecretFileText('tls.word\n')).toEqual({ secretText: 'tls.word', tls: { ca: null } })
  expect(parseSecretFileText(`tls.word\n${ca}`)).toEqual({ secretText: 'tls.word', tls: { ca } })
})
