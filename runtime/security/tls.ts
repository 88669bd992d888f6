/**
 * The certificates of a process. Those of an operator are loaded and checked at the start, and again on
 * SIGHUP. If the new files are broken, the process logs that and keeps the old ones. Those of the cluster's
 * own CA exist only in memory, and are renewed each day.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { TLSSocket, Server as TlsServer, TlsOptions as TlsServerOptions } from 'node:tls'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { decodeUserText } from '../../protocol/user-text.ts'
import { isClusterMemberCertificate, MEMBER_CERTIFICATE_OU } from '../../transport/certificates.ts'
import { cachedTlsContext } from '../../transport/dial-socket.ts'
import { inboundTlsFailureText } from '../../transport/tls-mistakes.ts'
import type { ListenerTlsCertificates, TlsOptions } from '../../transport/tls-options.ts'
import { asError } from '../as-error.ts'
import { createClosedConnectionLogger } from '../closed-connection-logger.ts'
import type { Logger } from '../logger.ts'
import { firstToExpire } from './certificate-chain.ts'
import type { ClusterSecret } from './secret.ts'

/** The paths of the operator's PEM files, and whether TLS is mutual. */
export interface TlsFilePaths {
  readonly cert: string
  readonly key: string
  /**
   * The CA certificates that peers' certificates are checked against. Null means those that Node.js trusts.
   */
  readonly ca: string | null
  /** Whether every client needs a certificate. */
  readonly mutual: boolean
}

/** A handshake that takes longer is cut off. */
const HANDSHAKE_TIMEOUT_MS = 10_000
const DAY_MS = 86_400_000
/** A warning is logged each day once a certificate has fewer days left than this. */
const EXPIRY_WARNING_DAYS = 14
/** How often to check whether a renewal is due. One timer per day would miss a jump of the wall clock. */
const RENEWAL_CHECK_MS = 5000

/** Makes a new key and its certificate. */
type IssueCertificate = () => TlsOptions

/**
 * Returns the certificates of a process that others reach at `host`: the operator's, or else those of the
 * cluster's own CA. Returns null if the process does not use TLS.
 * @param names - further names or addresses for a certificate from the cluster's own CA.
 * @throws if a file is invalid, or the secret needs TLS and there is no certificate.
 */
export async function openProcessTls(
  files: TlsFilePaths | null,
  {
    secret,
    host,
    names = [],
    logger,
  }: { secret: ClusterSecret | null; host: string; names?: readonly string[] | undefined; logger: Logger },
): Promise<ProcessTlsCertificates | null> {
  if (files !== null) return ProcessTlsCertificates.of(files, logger)
  if (!secret?.tls) return null
  if (secret.tls.ca === null)
    throw new Error(
      'the cluster of this secret uses TLS: give the whole cluster.secret of a node, or --tls-cert, --tls-key and --tls-ca',
    )
  return certificatesOfClusterCa(secret, host, logger, names)
}

/**
 * Returns certificates for `host` and `names` from the cluster's own CA, which is derived from the secret.
 */
export async function certificatesOfClusterCa(
  secret: ClusterSecret,
  host: string,
  logger: Logger,
  names: readonly string[] = [],
): Promise<ProcessTlsCertificates> {
  const ca = new (await import('./cluster-ca.ts')).ClusterCa(secret)
  return new ProcessTlsCertificates(() => ca.issue(host, ...names), logger)
}

/**
 * The TLS certificates and key of this process. They do not appear if this object is logged or turned into
 * JSON.
 */
export class ProcessTlsCertificates implements ListenerTlsCertificates {
  readonly mutual: boolean
  readonly #source: TlsFilePaths | IssueCertificate
  readonly #logger: Logger
  readonly #servers = new Set<TlsServer>()
  readonly #timer: NodeJS.Timeout
  #loadedAtMs = 0
  #requiresMemberCertificates = false
  #pem: TlsOptions

  /**
   * Loads the operator's files, or calls `source` to issue a certificate. `reload` repeats that. Until
   * `close`, a timer renews an issued certificate, or warns before the operator's expires.
   * @throws if a file cannot be read, the key belongs to another certificate, or a certificate has expired.
   * The message says what to do.
   */
  constructor(source: TlsFilePaths | IssueCertificate, logger: Logger) {
    const isIssued = typeof source === 'function'
    this.mutual = !isIssued && source.mutual
    this.#source = source
    this.#logger = logger
    this.#pem = this.#load()
    this.#warnOfExpiry()
    this.#timer = isIssued
      ? setInterval(() => this.#renewIfDue(), RENEWAL_CHECK_MS)
      : setInterval(() => this.#warnOfExpiry(), DAY_MS)
    this.#timer.unref()
  }

  /** Loads the files now and at every SIGHUP. */
  static of(files: TlsFilePaths, logger: Logger): ProcessTlsCertificates {
    const tls = new ProcessTlsCertificates(files, logger)
    process.on('SIGHUP', tls.#onHangup)
    return tls
  }

  /** The operator's files, or null if the certificate comes from the cluster's own CA. */
  get files(): TlsFilePaths | null {
    return typeof this.#source === 'function' ? null : this.#source
  }

  /** The CA that this process trusts, in PEM. Null means those that Node.js trusts. */
  get ca(): string | null {
    return this.#pem.ca === undefined ? null : bufferOf(this.#pem.ca).toString()
  }

  readonly #onHangup = () => this.reload()

  /**
   * Switches on authentication by certificate. A certificate belongs to a process of the cluster if its
   * subject has the organizational unit `OU=member`. From now on, every process that we connect to must
   * present such a certificate.
   * @throws if this process's own certificate lacks `OU=member`.
   */
  requireMemberCertificates(): void {
    this.#requiresMemberCertificates = true
    this.#pem = this.#load()
  }

  /** Renews the certificate after a day, or if the wall clock has been set back by more than a day. */
  #renewIfDue(): void {
    if (Math.abs(Date.now() - this.#loadedAtMs) > DAY_MS) this.reload()
  }

  #load(): TlsOptions {
    this.#loadedAtMs = Date.now()
    return { ...this.#readOrIssue(), isMember: true }
  }

  #readOrIssue(): TlsOptions {
    if (typeof this.#source === 'function') return this.#source()
    const pem = loadPemFiles(this.#source)
    if (!this.#requiresMemberCertificates) return pem
    if (isClusterMemberCertificate(pem.cert ?? '')) return { ...pem, unit: MEMBER_CERTIFICATE_OU }
    throw new Error(
      `--tls-cert ${this.#source.cert}: without --secret-file its subject must have OU=${MEMBER_CERTIFICATE_OU}, by which processes of the cluster know each other`,
    )
  }

  /**
   * Returns the TLS options for an outgoing connection. Call it for each connection, because the certificates
   * may be reloaded.
   */
  readonly dial = (): TlsOptions => this.#pem

  /** Returns the options for a TLS server. Pass that server to `registerServer` afterwards. */
  serverOptions(): TlsServerOptions {
    return {
      ...this.#contextOptions(),
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      requestCert: this.mutual,
      rejectUnauthorized: this.mutual,
    }
  }

  /** Registers a TLS server, so that it gets reloaded certificates and its failed handshakes are logged. */
  registerServer(server: TlsServer): void {
    this.#servers.add(server)
    const logRefusal = createClosedConnectionLogger(this.#logger, 'connection closed: no TLS')
    server.on('tlsClientError', (error: Error & { code?: string }, socket: TLSSocket) => {
      // A peer that merely hangs up has made no mistake. It may have reached another server first.
      if (error.code !== 'ECONNRESET' || socket.authorizationError)
        logRefusal(formatRemoteAddress(socket), inboundTlsFailureText(error, socket.authorizationError))
      socket.destroy()
    })
  }

  /** Forgets a TLS server that was closed. */
  unregisterServer(server: TlsServer): void {
    this.#servers.delete(server)
  }

  /** Reads the files again, or renews the certificate. Existing connections stay as they are. */
  reload(): void {
    const cert = this.files?.cert
    try {
      this.#pem = this.#load()
      for (const server of this.#servers) server.setSecureContext(this.#contextOptions())
      this.#logger.info({ cert, until: this.#validTo }, 'certificates reloaded')
      this.#warnOfExpiry()
    } catch (error) {
      const reason = asError(error).message
      this.#logger.error({ reason }, 'certificates could not be reloaded: the previous ones stay in use')
    }
  }

  close(): void {
    clearInterval(this.#timer)
    process.off('SIGHUP', this.#onHangup)
    this.#servers.clear()
  }

  toJSON(): string {
    return '[tls]'
  }

  #contextOptions() {
    const { ca, cert, key } = this.#pem
    return {
      minVersion: 'TLSv1.2' as const,
      cert: bufferOf(cert),
      key: bufferOf(key),
      ...(this.mutual && ca !== undefined && { ca: bufferOf(ca) }),
    }
  }

  /** The time until the first expiry among this process's certificate and those of its CAs. */
  get secondsLeft(): number {
    return Math.round((Date.parse(this.#validTo) - Date.now()) / 1000)
  }

  get #validTo(): string {
    return firstToExpire(certificatesOf(this.#pem)).validTo
  }

  #warnOfExpiry(): void {
    const { subject, validTo } = firstToExpire(certificatesOf(this.#pem))
    const days = Math.floor((Date.parse(validTo) - Date.now()) / DAY_MS)
    if (days >= EXPIRY_WARNING_DAYS) return
    this.#logger.warn(
      { cert: this.files?.cert, subject, until: validTo, days },
      'the certificate expires soon: replace it, then send SIGHUP',
    )
  }
}

const bufferOf = (pem: string | Uint8Array | undefined): Buffer => Buffer.from(pem ?? '')
/** Returns the certificate of a process, followed by those of its CAs, in PEM. */
const certificatesOf = ({ cert, ca }: TlsOptions): string => `${bufferOf(cert)}\n${bufferOf(ca)}`

/** @throws if a file is invalid. The message names the file, and never contains its content. */
function loadPemFiles({ cert, key, ca, mutual }: TlsFilePaths): TlsOptions {
  if (mutual && ca === null)
    throw new Error('--tls-mutual needs --tls-ca, the CA that signs the certificates of clients and peers')
  const pem: TlsOptions = {
    cert: readPemFile('--tls-cert', cert),
    key: readPemFile('--tls-key', key),
    ...(ca !== null && { ca: readPemFile('--tls-ca', ca) }),
  }
  const certificate = parseOrThrow('--tls-cert', cert, () => new X509Certificate(pem.cert ?? ''))
  const privateKey = parseOrThrow('--tls-key', key, () => createPrivateKey(bufferOf(pem.key)))
  if (ca !== null) parseOrThrow('--tls-ca', ca, () => new X509Certificate(pem.ca ?? ''))
  if (!certificate.checkPrivateKey(privateKey))
    throw new Error(
      `--tls-key ${key} does not belong to --tls-cert ${cert}: give the key that it was made with`,
    )
  if (Date.parse(certificate.validTo) < Date.now())
    throw new Error(`--tls-cert ${cert} has expired on ${certificate.validTo}: get a new one`)
  parseOrThrow('--tls-cert', cert, () => cachedTlsContext(pem))
  const { subject, validTo } = parseOrThrow('--tls-ca', ca ?? cert, () => firstToExpire(certificatesOf(pem)))
  if (Date.parse(validTo) < Date.now())
    throw new Error(`the CA ${subject}, which signed --tls-cert ${cert}, has expired on ${validTo}: renew it`)
  return pem
}

function readPemFile(option: string, path: string): string {
  try {
    return decodeUserText(readFileSync(path))
  } catch (error) {
    throw new Error(`${option} ${path} cannot be read: ${asError(error).message}`, { cause: error })
  }
}

function parseOrThrow<Result>(option: string, path: string, parse: () => Result): Result {
  try {
    return parse()
  } catch (error) {
    throw new Error(
      `${option} ${path} is not a valid PEM file of the expected kind: ${asError(error).message}`,
      { cause: error },
    )
  }
}
