/**
 * The URL of a store, which the client and all commands accept:
 *
 *     catenary://[user[:password]@]host[:port][,host[:port]...][/cluster-name][?option=value&...]
 *
 * `catenarys://` is the same with TLS. The `URL` class cannot parse a list of hosts, so it is not used here.
 *
 * No error quotes the text between `://` and `?`. In a URL with a mistake, any part of it may be a password.
 */
import { formatAddress, parseHostPort } from '../protocol/address.ts'
import { StoreError } from '../protocol/errors.ts'

/** The parts of a store's URL, without percent-encoding. A part that the URL omits is absent. */
export interface StoreUrl {
  /** Addresses of data servers, each as `host:port`. */
  readonly servers: readonly string[]
  readonly cluster?: string
  readonly clusterId?: string
  readonly user?: string
  readonly password?: string
  /** The TLS options. They are present, but may be empty, if the scheme is `catenarys`. */
  readonly tls?: UrlTlsOptions
}

/** The TLS options of a URL. `ca`, `cert` and `key` are paths of files in PEM. */
export type UrlTlsOptions = { readonly [Name in (typeof TLS_OPTIONS)[number]]?: string }

export const DEFAULT_NATIVE_PORT = 7001
/** The address at which `catenary dev` listens by default. */
export const DEFAULT_STORE_URL = `catenary://127.0.0.1:${DEFAULT_NATIVE_PORT}`

const TLS_OPTIONS = ['ca', 'cert', 'key', 'servername', 'fingerprint'] as const
const OPTIONS: readonly string[] = [...TLS_OPTIONS, 'clusterId']
/** Captures the scheme, the authority (login and servers), and the rest. */
const URL_PARTS = /^([a-z][a-z\d+.-]*):\/\/([^/?#]*)(.*)$/is
/** Matches a host name, an IPv4 address, or an IPv6 address with an optional zone. */
const HOST = /^(?:[\p{L}\p{N}._-]+|[\dA-Fa-f.]*:[\dA-Fa-f:.]+(?:%[\w.-]+)?)$/u

/**
 * Parses the URL of a store. It reads no file.
 *
 * @param source - names the origin of the URL in an error, such as `--url` or `CATENARY_URL`.
 * @throws {StoreError} `BAD_ARGUMENT`. The message never contains the password.
 *
 * @example
 * parseStoreUrl('catenary://ann:secret@db1,db2:7002')
 * // { servers: ['db1:7001', 'db2:7002'], user: 'ann', password: 'secret' }
 */
export function parseStoreUrl(url: string | URL, source = 'URL'): StoreUrl {
  try {
    return parse(String(url).trim())
  } catch (error) {
    if (error instanceof StoreError) throw urlError(`${source}: ${error.message}`)
    if (error instanceof URIError)
      throw urlError(`${source}: its percent-encoding is invalid; write % as %25`)
    throw error
  }
}

/** Formats a URL that `parseStoreUrl` reads back. Omit `password` if the URL goes into a message. */
export function formatStoreUrl({ servers, cluster, clusterId, user, password, tls }: StoreUrl): string {
  const secret = password === undefined ? '' : `:${encode(password)}`
  const login = user === undefined ? '' : `${encode(user)}${secret}@`
  const hosts = servers.join(',').replaceAll('%', '%25')
  const path = cluster === undefined ? '' : `/${encode(cluster)}`
  const query = Object.entries({ ...tls, clusterId })
    .flatMap(([name, value]) =>
      value === undefined ? [] : `${name}=${encode(value).replaceAll('%2F', '/')}`,
    )
    .join('&')
  return `${tls === undefined ? 'catenary' : 'catenarys'}://${login}${hosts}${path}${query && `?${query}`}`
}

/** Percent-encodes a text, also the characters that `encodeURIComponent` keeps but a shell interprets. */
const encode = (text: string) =>
  encodeURIComponent(text).replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)

function parse(url: string): StoreUrl {
  const [, name, authority = '', rest = ''] = URL_PARTS.exec(url) ?? []
  const scheme = name?.toLowerCase()
  if (scheme !== 'catenary' && scheme !== 'catenarys') throw urlError(helpForScheme(scheme))
  if (/[@#]/.test(rest))
    throw urlError('write / as %2F, ? as %3F, # as %23 and @ as %40 in a user name, a password or an option')
  const at = authority.lastIndexOf('@')
  const servers = authority.slice(at + 1).split(',')
  const [path, query = ''] = splitAt(rest, '?')
  const cluster = path.replace(/^\/|\/$/g, '')
  if (cluster.includes('/')) throw urlError('the path is the name of the cluster, so it has only one part')
  const { clusterId, ...tls } = parseQuery(query)
  const [tlsOption] = Object.keys(tls)
  if (scheme === 'catenary' && tlsOption !== undefined)
    throw urlError(`the option ${tlsOption} is for TLS, so begin with catenarys://`)
  return {
    servers: servers.map(parseServer),
    ...(cluster !== '' && { cluster: decodeURIComponent(cluster) }),
    ...(clusterId !== undefined && { clusterId }),
    ...(at >= 0 && parseLogin(authority.slice(0, at))),
    ...(scheme === 'catenarys' && { tls }),
  }
}

function helpForScheme(scheme: string | undefined): string {
  const usage = `catenary://host:port, as in ${DEFAULT_STORE_URL}, or catenarys://host:port for TLS`
  if (scheme === undefined) return `it has no scheme; use ${usage}`
  if (scheme === 'redis' || scheme === 'rediss')
    return `${scheme}:// is for Redis clients, such as ioredis; give the native port instead: ${usage}`
  if (scheme === 'nats')
    return 'nats:// names a broker; give it as the transport, and server ids as the servers'
  return `the scheme ${scheme}:// is unknown; use ${usage}`
}

function parseServer(text: string): string {
  const address = parseHostPort(decodeURIComponent(text), DEFAULT_NATIVE_PORT)
  if (address !== null && address.port > 0 && HOST.test(address.host)) return formatAddress(address)
  throw urlError('write each server as host, host:port or [IPv6 address]:port, with a port from 1 to 65535')
}

function parseLogin(text: string): Pick<StoreUrl, 'user' | 'password'> {
  const [user, password] = splitAt(text, ':')
  if (user === '') throw urlError('the user name is missing; write user:password@ before the host')
  return {
    user: decodeURIComponent(user),
    ...(password !== undefined && { password: decodeURIComponent(password) }),
  }
}

function parseQuery(query: string): UrlTlsOptions & Pick<StoreUrl, 'clusterId'> {
  const options: Record<string, string> = {}
  for (const pair of query.split('&')) {
    if (pair === '') continue
    const [name, value = ''] = splitAt(pair, '=')
    if (!OPTIONS.includes(name))
      throw urlError(`there is no option ${JSON.stringify(name)} in a URL; use any of ${OPTIONS.join(', ')}`)
    if (value === '' || name in options) throw urlError(`give the option ${name} exactly one value`)
    options[name] = decodeURIComponent(value)
  }
  if ('cert' in options !== 'key' in options) throw urlError('cert and key must be given together')
  const problem = 'fingerprint' in options ? whyInvalidCaFingerprint(options['fingerprint'] ?? '') : null
  if (problem !== null) throw urlError(problem)
  return options
}

/** Returns why a text is not the fingerprint of a CA, or null if it is one. */
export const whyInvalidCaFingerprint = (text: string): string | null =>
  /^[\da-f]{32}$/i.test(text) ? null : 'fingerprint: give the 32 hex digits that `catenary login` prints'

/** Splits a text at the first separator, if it has one. */
function splitAt(text: string, separator: string): [before: string, after?: string] {
  const at = text.indexOf(separator)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}

const urlError = (message: string) => new StoreError('BAD_ARGUMENT', message)
