/** Addresses as people write and read them: `host:port`, and `[::1]:port` for IPv6. */
import type { Address } from './transport.ts'

/**
 * Returns a host to which `:port` can be appended: `::1` becomes `[::1]`, and any other host stays as it is.
 */
export const bracketedHost = (host: string): string =>
  host.includes(':') && !host.startsWith('[') ? `[${host}]` : host

/** Returns a host without brackets, as sockets need it. */
export const unbracketedHost = (host: string): string => host.replace(/^\[(.*)\]$/, '$1')

export const formatAddress = ({ host, port }: Address): string => `${bracketedHost(host)}:${port}`

/**
 * Formats the remote address of a socket, for logs and monitors. An IPv4 address mapped to IPv6 is printed as
 * IPv4.
 */
export const formatRemoteAddress = (socket: {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
}): string =>
  `${bracketedHost((socket.remoteAddress ?? '').replace(/^::ffff:(?=[\d.]+$)/, ''))}:${socket.remotePort}`

/** Whether a host stands for all addresses of a machine. */
export const isWildcardHost = (host: string): boolean => host === '0.0.0.0' || host === '::'

/**
 * Replaces a wildcard in an advertised address with the host at which the client has reached the server. A
 * server that listens on all addresses cannot know which of them a client can reach.
 */
export const resolveWildcard = <Advertised extends Address>(
  advertised: Advertised,
  reached: Address | null | undefined,
): Advertised =>
  reached && isWildcardHost(advertised.host) ? { ...advertised, host: reached.host } : advertised

/** Matches `[ipv6]` or `name`, and then an optional `:digits`. */
const HOST_AND_PORT = /^(?:\[(?<ipv6>[^[\]]+)\]|(?<name>[^:[\]]+))(?::(?<digits>\d{1,5}))?$/
export const PORT_MAX = 65_535

/**
 * Parses one address.
 *
 * @param defaultPort - used if the text has no port. Without a default, the port is required.
 * @returns null if the text is not an address. The port may be 0.
 */
export function parseHostPort(text: string, defaultPort?: number): Address | null {
  const { ipv6, name, digits } = HOST_AND_PORT.exec(text)?.groups ?? {}
  const host = ipv6 ?? name
  const port = digits === undefined ? defaultPort : Number(digits)
  return host === undefined || port === undefined || port > PORT_MAX ? null : { host, port }
}
