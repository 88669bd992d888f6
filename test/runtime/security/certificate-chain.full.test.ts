import { afterAll, expect, test } from 'vitest'
import { firstToExpire } from '../../../runtime/security/certificate-chain.ts'
import { CertificateAuthority, pemOf } from '../../support/certificates.ts'

/** Both CAs expire in two days, and have the subject `CN=ca`. */
const [own, other] = [new CertificateAuthority(), new CertificateAuthority()]
afterAll(() => {
  for (const authority of [own, other]) authority.remove()
})

const firstSubjectToExpire = (days: number, authorities: string) =>
  firstToExpire(pemOf(own.sign('/CN=n1', { days })).cert + authorities).subject

test('a certificate expires with its CA, but not with one that has not signed it', () => {
  expect(firstSubjectToExpire(1, own.pem)).toBe('CN=n1')
  expect(firstSubjectToExpire(365, other.pem + own.pem)).toBe('CN=ca')
  expect(firstSubjectToExpire(365, other.pem)).toBe('CN=n1')
})
