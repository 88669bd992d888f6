import type { Server as TlsServer, TlsOptions as TlsServerOptions } from 'node:tls'

/** The TLS options for outgoing connections. Certificates and keys are in PEM. */
export interface TlsOptions {
  /**
   * The certificate authorities that may sign the server's certificate. Default: those that Node.js trusts.
   */
  readonly ca?: string | Uint8Array
  /**
   * The fingerprint of the cluster's own CA, which `catenary login` prints. It replaces `ca`. Nothing is sent
   * to a server unless that CA has signed its certificate. The server's name is not checked. Default: none.
   */
  readonly fingerprint?: string
  /** Our own certificate, for servers that ask for one. It needs `key`. */
  readonly cert?: string | Uint8Array
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array
  /** The name that the server's certificate must have. Default: the host that is dialled. */
  readonly servername?: string
  /**
   * An organizational unit (OU) that the server's certificate must have. Use `member` if the same CA also
   * signs users' certificates. Default: any.
   */
  readonly unit?: string
  /**
   * True if the CAs to trust are pinned: they come from a saved login profile or from the cluster's secret,
   * and not from the user's options. This has two effects:
   * 1. The server's certificate is always verified. Without `ca`, the CAs that Node.js trusts are used.
   * 2. With `ca`, the SCRAM login is still bound to the TLS connection (RFC 9266). A profile has learnt
   *    that CA from a server during a password login, so we trust it less than a CA that the user has named.
   * @internal
   */
  readonly isPinned?: boolean
  /**
   * True if the dialling process is one of the cluster's own. It then offers `MEMBER_ALPN_PROTOCOL`.
   * @internal
   */
  readonly isMember?: boolean
}

/**
 * A process of the cluster offers this protocol name (ALPN, RFC 7301), which a listener can read before any
 * cryptography. A listener that queues TLS handshakes gives such a connection priority. The name grants no
 * rights, and no listener selects it as the protocol.
 * @internal
 */
export const MEMBER_ALPN_PROTOCOL = 'catenary-member'

/**
 * TLS options, or a function that is called for every connection, so that certificates can be replaced while
 * a process runs.
 */
export type TlsSource = TlsOptions | (() => TlsOptions)

/** The certificates of a process that listens. They may be replaced while it runs. */
export interface ListenerTlsCertificates {
  /** Returns the TLS options for outgoing connections. It is called for each connection. */
  readonly dial: () => TlsOptions
  serverOptions(): TlsServerOptions
  /** Keeps the certificates of a TLS server up to date, and logs its failed handshakes. */
  registerServer(server: TlsServer): void
  /** Undoes `registerServer`. Call it when the server no longer listens. */
  unregisterServer(server: TlsServer): void
}
