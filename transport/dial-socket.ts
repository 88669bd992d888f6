import { connect, isIP, type Socket, type TcpSocketConnectOpts } from 'node:net'
import type { Duplex } from 'node:stream'
import {
  checkServerIdentity,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  TLSSocket,
  connect as tlsConnect,
} from 'node:tls'
import type { Address } from '../protocol/transport.ts'
import { signingClusterCaOf } from './ca-fingerprint.ts'
import { isDeno, requireIssuerInCa } from './deno-certificates.ts'
import { lookupForSocket as lookup } from './name-lookup.ts'
import { sharedReadOptions } from './receive-buffers.ts'
import { MISSING_UNIT_PREFIX, WrongCaError } from './tls-mistakes.ts'
import { MEMBER_ALPN_PROTOCOL, type TlsOptions, type TlsSource } from './tls-options.ts'

/**
 * Caches TLS contexts, because parsing certificates takes milliseconds and the same options are used often.
 */
const contexts = new WeakMap<TlsOptions, SecureContext>()

/**
 * Returns the cached TLS context for these options, or creates it.
 *
 * @throws if the files hold no certificate or key, or the two do not belong together.
 */
export function cachedTlsContext(options: TlsOptions): SecureContext {
  const known = contexts.get(options)
  if (known !== undefined) return known
  const { ca, cert, key } = options
  const context = createSecureContext({
    minVersion: 'TLSv1.2',
    ...(ca !== undefined && { ca: Buffer.from(ca) }),
    ...(cert !== undefined && { cert: Buffer.from(cert) }),
    ...(key !== undefined && { key: Buffer.from(key) }),
  })
  contexts.set(options, context)
  return context
}

/**
 * A `catenary` command sets `open` to send its TLS connections through tunnels (tunnel.ts). `open` returns
 * the stream to use, or undefined to dial the address directly.
 * @internal
 */
export const dialRoute: { open?: (address: Address) => Duplex | undefined } = {}

/**
 * Opens a connection. With TLS, the server's certificate must be signed by the `ca` and contain the host's
 * name or address (RFC 9525), or be signed by the CA of the `fingerprint`. Otherwise the socket fails before
 * any data is sent. Data written before the connection is established is buffered.
 *
 * @param tls - null for a connection without TLS.
 * @param options.acceptsUnverified - whether a certificate that cannot be verified is let through. The caller
 * must then send no credential until the server has proved itself in another way. Deno lets none through.
 * @param options.borrowsChunks - whether the chunk of a `data` event may be overwritten after the event. The
 * caller must then add its `data` handler at once, and may still get some chunks after `pause`.
 */
export function dialSocket(
  { host, port }: Address,
  tls: TlsSource | null,
  { acceptsUnverified = false, borrowsChunks = false } = {},
): Socket {
  const reading = borrowsChunks ? sharedReadOptions((chunk) => socket.emit('data', chunk)) : {}
  const target = { host, port, lookup, ...reading }
  const socket: Socket =
    tls === null ? connect({ noDelay: true, ...target }) : dialTls(target, tls, acceptsUnverified)
  return socket
}

function dialTls(target: Address & TcpSocketConnectOpts, tls: TlsSource, acceptsUnverified: boolean): Socket {
  const { host, port } = target
  const options = typeof tls === 'function' ? tls() : tls
  const servername = options.servername ?? (isIP(host) === 0 ? host : undefined)
  const secureContext = cachedTlsContext(options)
  const { fingerprint, ca } = options
  // With a fingerprint and no `ca`, Node.js cannot verify the server. The handler below does that instead.
  const rejectUnauthorized = fingerprint === undefined ? !acceptsUnverified : ca !== undefined
  const socket = tlsConnect({
    ...target,
    socket: dialRoute.open?.({ host, port }),
    secureContext,
    // Always set this, or NODE_TLS_REJECT_UNAUTHORIZED could make us send credentials to any server.
    rejectUnauthorized,
    checkServerIdentity: createServerIdentityChecker(options),
    ...(servername !== undefined && { servername }),
    // A proxy that ends TLS may refuse a caller that offers no protocol which it knows.
    ...(options.isMember && { ALPNProtocols: [MEMBER_ALPN_PROTOCOL, 'http/1.1'] }),
  })
  // This handler is the first. It runs in the same call as Node's own check, before buffered data is sent.
  if (fingerprint !== undefined)
    socket.once('secureConnect', () => {
      if (signingClusterCaOf(socket) !== fingerprint.toLowerCase()) socket.destroy(new WrongCaError())
    })
  else if (isDeno()) socket.once('secureConnect', () => requireIssuerInCa(socket, options))
  return socket.setNoDelay(true)
}

/** Checks that a server's certificate has the right name and, if `unit` is given, the right OU. */
const createServerIdentityChecker =
  ({ unit }: TlsOptions) =>
  (name: string, certificate: PeerCertificate): Error | undefined => {
    const mismatch = checkServerIdentity(name, certificate)
    if (mismatch !== undefined || unit === undefined) return mismatch
    if (organizationalUnits(certificate.subject).includes(unit)) return undefined
    return new Error(`${MISSING_UNIT_PREFIX}${unit}`)
  }

/** Returns the OUs of a certificate's subject, which may have several. */
export const organizationalUnits = ({
  OU = [],
}: {
  readonly OU?: string | readonly string[]
}): readonly string[] => [OU].flat()

/**
 * Returns the name of the event that a socket emits once it is connected and, with TLS, has verified the
 * server.
 */
export const socketConnectEventName = (tls: TlsSource | null) => (tls === null ? 'connect' : 'secureConnect')

/** Whether this is a TLS connection whose server has shown a certificate that could not be verified. */
const isUnverified = (socket: Socket): boolean => socket instanceof TLSSocket && !socket.authorized

/** Whether a cluster's own CA has signed the server's certificate, and we trust that CA. */
export const isProvedByClusterCa = (socket: Socket, tls: TlsOptions | null): boolean =>
  socket instanceof TLSSocket &&
  (socket.authorized || tls?.fingerprint !== undefined) &&
  signingClusterCaOf(socket) !== null

/** Whether this runtime can bind a login to a TLS connection. Deno 2.9 cannot. No peer can influence this. */
export const canBindToTls = (): boolean => typeof TLSSocket.prototype.exportKeyingMaterial === 'function'

/** Whether a login may be sent over this socket only if the login is bound to the TLS connection. */
export function needsTlsBinding(socket: Socket, tls: TlsOptions | null): boolean {
  if (tls?.isPinned === true && tls.ca !== undefined) return true
  // A verified server needs no binding, so a proxy with a trusted certificate may end TLS for it.
  if (!isUnverified(socket)) return false
  // A fingerprint identifies the CA as safely as the CA's file does. So the binding is optional then.
  return canBindToTls() || !isProvedByClusterCa(socket, tls)
}

/** The TLS state of a connection, which a login checks. */
export interface ConnectionTls {
  readonly isEncrypted: boolean
  /**
   * Bytes that only the two ends of this connection share (RFC 9266). Null without TLS 1.3, because with
   * older versions an attacker may give two connections the same keys. Also null unless `canBindToTls`.
   */
  readonly tlsBinding: Uint8Array | null
}

/** The parameters of the channel binding `tls-exporter` (RFC 9266 §2). */
const TLS_EXPORTER = { bytes: 32, label: 'EXPORTER-Channel-Binding' }

export const connectionTlsOf = (socket: Socket): ConnectionTls => ({
  isEncrypted: socket instanceof TLSSocket,
  tlsBinding:
    socket instanceof TLSSocket && canBindToTls() && socket.getProtocol() === 'TLSv1.3'
      ? socket.exportKeyingMaterial(TLS_EXPORTER.bytes, TLS_EXPORTER.label, Buffer.alloc(0))
      : null,
})
