/**
 * Explains TLS configuration errors: only one side uses TLS, or the two sides do not trust each other. The
 * cause is recognised from the first bytes or from the socket's error, and the text says what to change.
 */

/** The types of TLS records (RFC 8446 §5.1). */
export const TLS_ALERT = 0x15
export const TLS_HANDSHAKE = 0x16

/**
 * Whether a chunk begins like a TLS record: with the record's type and the major version, 3. Our own
 * protocols never begin like that, but with a small length or with the name of a command.
 */
const beginsTlsRecord = (chunk: Uint8Array, type: number) => chunk[0] === type && chunk[1] === 3

/**
 * Checks the first bytes that arrive on a connection without TLS.
 * @returns advice if the peer uses TLS, otherwise null.
 */
export function adviceIfPeerUsesTls(firstChunk: Uint8Array): string | null {
  if (beginsTlsRecord(firstChunk, TLS_HANDSHAKE))
    return 'it uses TLS, but this port does not: --tls-cert and --tls-key turn TLS on'
  if (beginsTlsRecord(firstChunk, TLS_ALERT))
    return 'the server speaks TLS: begin the URL with catenarys://, or give --tls-ca'
  return null
}

// A transport reports why a link is down only as text. The code that writes such a text, and the code that
// recognises it, share these constants.
/** This text is followed by the organizational unit (`TlsOptions.unit`) that the certificate lacks. */
export const MISSING_UNIT_PREFIX = 'the server’s certificate has no OU='
export const UNTRUSTED_CA = 'the server’s certificate is not signed by a trusted CA'
export const WRONG_CA_FINGERPRINT = 'the server’s certificate is not signed by the pinned CA'

// Messages of a `WrongCaError` under Deno.
export const DENO_NEEDS_CA = 'under Deno, the server’s CA must be given: ?fingerprint=HEX or ?ca=FILE'
export const DENO_NEEDS_ISSUER =
  'under Deno, the server’s certificate must be valid, have a subjectAltName, and be signed directly by a certificate in ?ca=FILE'

/** The server's certificate could not be verified with the expected CA. A retry would fail too. */
export class WrongCaError extends Error {
  constructor(message = WRONG_CA_FINGERPRINT) {
    super(message)
  }
}

/** A configuration error, which is recognised by the code or the message that OpenSSL or Node.js reports. */
interface TlsMistake {
  readonly pattern: RegExp
  readonly advice: string
}

interface SocketError {
  readonly code?: string
  readonly message: string
}

/** Explains the error of an outgoing connection. */
export const outboundTlsFailureText = (error: SocketError): string => withAdvice(error, OUTBOUND_MISTAKES)

/** Whether a retry would fail too, because the cause is the TLS configuration and not the network. */
export const isPermanentTlsError = (error: SocketError): boolean =>
  error instanceof WrongCaError ||
  OUTBOUND_MISTAKES.some(({ pattern, isPermanent }) => isPermanent && pattern.test(codeAndMessage(error)))

/**
 * Explains the handshake error of an incoming connection.
 * @param certificateProblem - what is wrong with the peer's certificate, if anything.
 */
export function inboundTlsFailureText(
  error: SocketError,
  certificateProblem: Error | string | null | undefined,
): string {
  if (certificateProblem) return `its certificate is not accepted: ${String(certificateProblem)}`
  return withAdvice(error, INBOUND_MISTAKES)
}

const codeAndMessage = ({ code = '', message }: SocketError) => `${code} ${message}`

function withAdvice(error: SocketError, mistakes: readonly TlsMistake[]): string {
  const found = mistakes.find(({ pattern }) => pattern.test(codeAndMessage(error)))
  return found === undefined ? error.message : `${found.advice} (${error.code ?? error.message})`
}

/** The first match counts. `isPermanent` says that a retry would fail too. */
const OUTBOUND_MISTAKES: readonly (TlsMistake & { readonly isPermanent: boolean })[] = [
  {
    pattern: /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/,
    advice: 'the server does not speak TLS: begin the URL with catenary://, and leave --tls-ca out',
    isPermanent: true,
  },
  {
    pattern: /before secure TLS connection/,
    advice: 'the server closed the connection during the handshake: perhaps it does not speak TLS',
    isPermanent: false,
  },
  { pattern: /CERT_HAS_EXPIRED/, advice: 'the server’s certificate has expired', isPermanent: true },
  {
    pattern: /UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE/,
    advice: `${UNTRUSTED_CA}: check --tls-ca`,
    isPermanent: true,
  },
  {
    pattern: /BAD_SIGNATURE/,
    advice: 'the server does not have the key of its certificate',
    isPermanent: true,
  },
  {
    pattern: /ALTNAME_INVALID/,
    advice: 'the server’s certificate is not valid for the host name or address that was used',
    isPermanent: true,
  },
  {
    pattern: new RegExp(MISSING_UNIT_PREFIX),
    advice: 'the server’s certificate is not that of a process of the cluster',
    isPermanent: true,
  },
  {
    pattern: /CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE/,
    advice: 'the server asks for a certificate: give --tls-cert and --tls-key',
    isPermanent: true,
  },
  {
    pattern: /ALERT_UNKNOWN_CA/,
    advice: 'the server does not trust the CA of our certificate',
    isPermanent: true,
  },
  { pattern: /ALERT_CERTIFICATE_EXPIRED/, advice: 'our certificate has expired', isPermanent: true },
]

/** The first match counts. In the advice, "it" is the peer that has connected to us. */
const INBOUND_MISTAKES: readonly TlsMistake[] = [
  {
    pattern: /WRONG_VERSION_NUMBER|HTTP_REQUEST|PACKET_LENGTH_TOO_LONG|UNSUPPORTED_PROTOCOL/,
    advice: 'it does not speak TLS, but this port does: the client needs catenarys:// or --tls-ca',
  },
  {
    pattern: /DID_NOT_RETURN_A_CERTIFICATE/,
    advice: 'it has no certificate: the client needs --tls-cert and --tls-key',
  },
  { pattern: /ALERT_UNKNOWN_CA/, advice: 'it does not trust the CA of our certificate' },
  { pattern: /ALERT_(BAD_CERTIFICATE|CERTIFICATE_)/, advice: 'it does not accept our certificate' },
]
