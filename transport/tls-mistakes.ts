/**
 * Explains TLS configuration errors: only one side uses TLS, or the two sides do not trust each other. The
 * cause is recognised from the first bytes or from the socket's error, and the text says what to change.
 */
const [ALERT, HANDSHAKE] = [0x15, 0x16]

/**
 * Every TLS record begins with its type and the byte 3. Our own protocols never do: they begin with a small
 * length or with the name of a command.
 */
const begins = (chunk: Uint8Array, type: number) => chunk[0] === type && chunk[1] === 3

/**
 * Checks the first bytes that arrive on a connection without TLS. @returns advice if the peer uses TLS,
 * otherwise null.
 */
export function adviceIfPeerUsesTls(firstChunk: Uint8Array): string | null {
  if (begins(firstChunk, HANDSHAKE))
    return 'it uses TLS, but this port does not: --tls-cert and --tls-key turn TLS on'
  if (begins(firstChunk, ALERT))
    return 'the server speaks TLS: begin the URL with catenarys://, or give --tls-ca'
  return null
}

export const WRONG_CA_FINGERPRINT = 'the server’s certificate is not signed by the pinned CA'

interface SocketError {
  readonly code?: string
  readonly message: string
}

/** Explains the error of an outgoing connection. */
export const outboundTlsFailureText = (error: SocketError): string => withAdvice(error, DIALLED)

/** Whether a retry would fail too, because the cause is the TLS configuration and not the network. */
export const isPermanentTlsError = (error: SocketError): boolean =>
  error.message === WRONG_CA_FINGERPRINT ||
  DIALLED.some(([pattern, , lasts]) => lasts && pattern.test(wordsOf(error)))

/**
 * Explains the handshake error of an incoming connection. @param untrusted - what is wrong with the peer's
 * certificate.
 */
export function inboundTlsFailureText(
  error: SocketError,
  untrusted: Error | string | null | undefined,
): string {
  if (untrusted) return `its certificate is not accepted: ${String(untrusted)}`
  return withAdvice(error, LISTENED)
}

const wordsOf = ({ code = '', message }: SocketError) => `${code} ${message}`

function withAdvice(error: SocketError, table: readonly (readonly [RegExp, string, boolean?])[]): string {
  const found = table.find(([pattern]) => pattern.test(wordsOf(error)))
  return found === undefined ? error.message : `${found[1]} (${error.code ?? error.message})`
}

const DIALLED: readonly (readonly [pattern: RegExp, advice: string, lasts: boolean])[] = [
  [
    /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/,
    'the server does not speak TLS: begin the URL with catenary://, and leave --tls-ca out',
    true,
  ],
  [
    /before secure TLS connection/,
    'the server closed the connection during the handshake: perhaps it does not speak TLS',
    false,
  ],
  [/CERT_HAS_EXPIRED/, 'the server’s certificate has expired', true],
  [
    /UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE/,
    'the server’s certificate is not signed by a trusted CA: check --tls-ca',
    true,
  ],
  [
    /ALTNAME_INVALID/,
    'the server’s certificate is not valid for the host name or address that was used',
    true,
  ],
  [/has no OU=/, 'the server’s certificate is not that of a process of the cluster', true],
  [
    /CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE/,
    'the server asks for a certificate: give --tls-cert and --tls-key',
    true,
  ],
  [/ALERT_UNKNOWN_CA/, 'the server does not trust the CA of our certificate', true],
  [/ALERT_CERTIFICATE_EXPIRED/, 'our certificate has expired', true],
]

const LISTENED: readonly (readonly [pattern: RegExp, advice: string])[] = [
  [
    /WRONG_VERSION_NUMBER|HTTP_REQUEST|PACKET_LENGTH_TOO_LONG|UNSUPPORTED_PROTOCOL/,
    'it does not speak TLS, but this port does: the client needs catenarys:// or --tls-ca',
  ],
  [/DID_NOT_RETURN_A_CERTIFICATE/, 'it has no certificate: the client needs --tls-cert and --tls-key'],
  [/ALERT_UNKNOWN_CA/, 'it does not trust the CA of our certificate'],
  [/ALERT_(BAD_CERTIFICATE|CERTIFICATE_)/, 'it does not accept our certificate'],
]
