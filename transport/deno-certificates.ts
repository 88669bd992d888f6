/**
 * Checks a server's certificate a second time under Deno. A login cannot be bound to the connection there, so
 * it rests on the certificate alone (docs/operating/SECURITY.md).
 */
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { PEM_CERTIFICATE } from './ca-fingerprint.ts'
import { DENO_NEEDS_CA, DENO_NEEDS_ISSUER, WrongCaError } from './tls-mistakes.ts'
import type { TlsOptions } from './tls-options.ts'

export const isDeno = (): boolean => 'deno' in process.versions

/** Destroys the socket unless a certificate in `ca` has itself signed that of the server. */
export function requireIssuerInCa(socket: TLSSocket, { ca }: TlsOptions): void {
  if (ca === undefined) socket.destroy(new WrongCaError(DENO_NEEDS_CA))
  else if (!isSignedByOneOf(socket, Buffer.from(ca).toString().match(PEM_CERTIFICATE) ?? []))
    socket.destroy(new WrongCaError(DENO_NEEDS_ISSUER))
}

function isSignedByOneOf(socket: TLSSocket, issuers: readonly string[]): boolean {
  try {
    const own = new X509Certificate(socket.getPeerCertificate().raw)
    if (!own.subjectAltName || !(Date.parse(own.validTo) >= Date.now())) return false
    return issuers
      .map((pem) => new X509Certificate(pem))
      .some((issuer) => issuer.subject === own.issuer && own.verify(issuer.publicKey))
  } catch {
    return false // a certificate cannot be read
  }
}
