import { afterAll, expect, test } from 'vitest'
import { firstToExpire } from '../../../runtime/security/certificate-chain.ts'
import { CertificateAuthority, pemOf } from '../../support/certificates.ts'

/** Both CAs expire in two days, and have the subject `CN=ca`. */
const [own, other] = [new CertificateAuthority(), new CertificateAuthority()]
afterAll(() => {
  for (const authority of [own, other]) authority.remove()
})

/** Lets `own` sign a certificate for n1, and returns the subject that expires first: n1 or one of the CAs. */
function firstSubjectToExpire({ days, authorities }: { days: number; authorities: CertificateAuthority[] }) {
  const { cert } = pemOf(own.sign('/CN=n1', { days }))
  return firstToExpire(cert + authorities.map(({ pem }) => pem).join('')).subject
}

test('a certificate expires first if its CA lasts longer', () => {
  expect(firstSubjectToExpire({ days: 1, authorities: [own] })).toBe('CN=n1')
})

test('the CA expires first if the certificate lasts longer', () => {
  expect(firstSubjectToExpire({ days: 365, authorities: [other, own] })).toBe('CN=ca')
})

test('a CA that has not signed the certificate does not count', () => {
  expect(firstSubjectToExpire({ days: 365, authorities: [other] })).toBe('CN=n1')
})
