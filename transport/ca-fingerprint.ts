/**
 * Recognises a cluster's own CA by a hash of its public key. The CA's certificate may be signed anew, but its
 * key changes only with the cluster's secret. Every server sends the CA's certificate after its own.
 */
import { createHash, X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'

export const CA_FINGERPRINT_BYTES = 16
/** Matches each certificate of a file in PEM. */
export const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Returns the first 128 bits of the SHA-256 of a certificate's public key, in hex. */
const caFingerprintOf = ({ publicKey }: X509Certificate): string =>
  createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest()
    .toString('hex', 0, CA_FINGERPRINT_BYTES)

/** Returns the common name of a cluster's own CA. */
export const clusterCaName = (fingerprint: string): string => `Catenary CA ${fingerprint.slice(0, 8)}`

/**
 * Returns the fingerprint of a cluster's own CA, or null for anything else. Another CA may also sign the
 * certificates of others, so its signature alone does not identify a server.
 */
export function clusterCaFingerprint(certificate: string | Uint8Array): string | null {
  try {
    const ca = new X509Certificate(certificate)
    const fingerprint = caFingerprintOf(ca)
    return ca.subject === `CN=${clusterCaName(fingerprint)}` && ca.verify(ca.publicKey) ? fingerprint : null
  } catch {
    return null
  }
}

/**
 * Returns the fingerprint of the cluster's CA that has signed a server's certificate. Returns null if the
 * certificate has another signer, or has expired. No host name is checked, because only a holder of the
 * secret can sign.
 */
export function signingClusterCaOf(socket: TLSSocket): string | null {
  try {
    const { raw, issuerCertificate: issuer } = socket.getPeerCertificate(true)
    const server = new X509Certificate(raw)
    const isValid =
      server.verify(new X509Certificate(issuer.raw).publicKey) && Date.parse(server.validTo) >= Date.now()
    return isValid ? clusterCaFingerprint(issuer.raw) : null
  } catch {
    return null // the server has sent no CA, or a certificate that cannot be read
  }
}
