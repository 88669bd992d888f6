import type { Server as TlsServer, TlsOptions as TlsServerOptions } from 'node:tls'

/** The TLS options for outgoing connections. Certificates and keys are in PEM. */
export interface TlsOptions {
  /**
   * The certificate authorities that may sign the server's certificate. Default: those that Node.js trusts.
   */
  readonly ca?: string | Uint8Array
  /**
   * The fingerprint of the cluster's own CA, which `catenary login` prints. It replaces `ca`: a server gets
   * nothing unless that CA has signed its certificate, for whichever name. Default: none.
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
   * True if a profile has chosen whom to trust. The certificate must then be verified, also without `ca`.
   * Only a password has vouched for such a `ca`, so a proof is still bound to its connection.
   * @internal
   */
  readonly isPinned?: boolean
}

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
  tend(server: TlsServer): void
  /** Stops updating the certificates of a server that was passed to `tend`, once it no longer listens. */
  leave(server: TlsServer): void
}
