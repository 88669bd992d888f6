/**
 * Checks a server's certificate a second time under Deno. A login cannot be bound to the connection there, so
 * its safety depends on the certificate alone (docs/operating/SECURITY.md).
 */
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { PEM_CERTIFICATE } from './ca-fingerprint.ts'
import { DENO_NEEDS_CA, DENO_NEEDS_ISSUER, WrongCaError } from './tls-mistakes.ts'
import type { TlsOptions } from './tls-options.ts'

export const isDeno = (): boolean => 'deno' in process.versions

/**
 * Destroys the socket unless the server's certificate is unexpired, has a subjectAltName, and is signed
 * directly by a certificate in `ca`.
 */
export function requireIssuerInCa(socket: TLSSocket, { ca }: TlsOptions): void {
  if (ca === undefined) socket.destroy(new WrongCaError(DENO_NEEDS_CA))
  else if (!isValidAndSignedByOneOf(socket, Buffer.from(ca).toString().match(PEM_CERTIFICATE) ?? []))
    socket.destroy(new WrongCaError(DENO_NEEDS_ISSUER))
}

function isValidAndSignedByOneOf(socket: TLSSocket, issuers: readonly string[]): boolean {
  try {
    const server = new X509Certificate(socket.getPeerCertificate().raw)
    const isUnexpired = Date.parse(server.validTo) >= Date.now()
    if (!server.subjectAltName || !isUnexpired) return false
    return issuers
      .map((pem) => new X509Certificate(pem))
      .some((issuer) => issuer.subject === server.issuer && server.verify(issuer.publicKey))
  } catch {
    return false // a certificate cannot be read
  }
}
