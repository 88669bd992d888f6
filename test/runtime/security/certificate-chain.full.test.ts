import { afterAll, expect, test } from 'vitest'
import { firstToExpire } from '../../../runtime/security/certificate-chain.ts'
import { CertificateAuthority, pemOf } from '../../support/certificates.ts'

/** Both end in two days, and have the same name. */
const [own, other] = [new CertificateAuthority(), new CertificateAuthority()]
afterAll(() => {
  for (const authority of [own, other]) authority.remove()
})

const subjectOf = (days: number, authorities: string) =>
  firstToExpire(pemOf(own.sign('/CN=n1', { days })).cert + authorities).subject

test('a certificate ends with its CA, but not with one that has not signed it', () => {
  expect(subjectOf(1, own.pem)).toBe('CN=n1')
  expect(subjectOf(365, other.pem + own.pem)).toBe('CN=ca')
  expect(subjectOf(365, other.pem)).toBe('CN=n1')
})
