import { X509Certificate } from 'node:crypto'

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/**
 * Returns the certificate that ends first, of a process's own and those that vouch for it. A CA that has
 * signed none of them does not count, and of two that could vouch, the later one does. So a renewal may leave
 * the old CA in the file.
 *
 * @param pem - the process's certificate first, and then its intermediates and the CAs in any order.
 */
export function firstToExpire(pem: string): X509Certificate {
  const all = (pem.match(PEM_CERTIFICATE) ?? []).map((text) => new X509Certificate(text))
  const own = all.shift() ?? new X509Certificate(pem)
  const candidates = all.sort((a, b) => endOf(b) - endOf(a))
  let first = own
  for (let signed = own; !signed.checkIssued(signed); ) {
    const at = candidates.findIndex((other) => signed.checkIssued(other) && signed.verify(other.publicKey))
    const [issuer] = at < 0 ? [] : candidates.splice(at, 1)
    if (issuer === undefined) break
    if (endOf(issuer) < endOf(first)) first = issuer
    signed = issuer
  }
  return first
}

const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo)
