import { X509Certificate } from 'node:crypto'
import { PEM_CERTIFICATE } from '../../transport/ca-fingerprint.ts'

/**
 * Returns the certificate that expires first in a certificate chain, from a process's own certificate up to
 * its root CA. Other CAs are ignored. If a certificate has two possible issuers, the one that expires later
 * is used. So a renewal may leave the old CA in the file.
 *
 * @param pem - the process's certificate first, and then its intermediates and the CAs in any order.
 */
export function firstToExpire(pem: string): X509Certificate {
  const all = (pem.match(PEM_CERTIFICATE) ?? []).map((text) => new X509Certificate(text))
  const own = all.shift() ?? new X509Certificate(pem)
  const candidates = all.sort((a, b) => expiryMs(b) - expiryMs(a))
  let earliest = own
  // Follow the issuers up to a self-signed certificate. Each candidate is used once, so the loop ends.
  for (let current = own; !current.checkIssued(current);) {
    const at = candidates.findIndex((other) => current.checkIssued(other) && current.verify(other.publicKey))
    const [issuer] = at < 0 ? [] : candidates.splice(at, 1)
    if (issuer === undefined) break
    if (expiryMs(issuer) < expiryMs(earliest)) earliest = issuer
    current = issuer
  }
  return earliest
}

const expiryMs = ({ validTo }: X509Certificate): number => Date.parse(validTo)
