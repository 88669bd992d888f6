import { parseHostPort } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { isUrlOrLogin } from '../../protocol/url-login.ts'
import { CoordinatorError } from './errors.ts'

/** ZooKeeper's usual client port. */
const DEFAULT_PORT = 2181

/**
 * Parses the coordinators' addresses, given as a list or as one comma-separated string. An address is `host`,
 * `host:port` or `[::1]:port`. The last one may be followed by a chroot (a prefix for all paths), such as
 * `/app`.
 */
export function parseCoordinatorAddresses(coordinators: string | readonly string[]): {
  readonly addresses: readonly Address[]
  readonly chroot: string
} {
  const joined = typeof coordinators === 'string' ? coordinators : coordinators.join(',')
  // A chroot may contain `:` and `@`, so it is left out of this check. The `//` of a URL is not a chroot.
  const withoutChroot = joined.replace(/^([^/]*[^/:])\/.*/s, '$1')
  if (isUrlOrLogin(withoutChroot))
    throw new CoordinatorError('BAD_ARGUMENTS', 'write the coordinators as host:port,host:port, not as a URL')
  const slash = joined.indexOf('/')
  const list = slash < 0 ? joined : joined.slice(0, slash)
  const chroot = slash < 0 ? '' : joined.slice(slash)
  const addresses = list
    .split(',')
    .filter((one) => one.trim() !== '')
    .map((one) => parseAddress(one.trim()))
  if (addresses.length === 0) {
    throw new CoordinatorError(
      'BAD_ARGUMENTS',
      `no coordinator is named in "${joined}"; expected host:port,host:port`,
    )
  }
  return { addresses, chroot: normalizedChroot(chroot) }
}

/**
 * Normalizes a chroot, the prefix of all of a client's paths. `/app/` and `/app` both mean `/app`, and `/`
 * means no prefix.
 */
export function normalizedChroot(chroot: string): string {
  const trimmed = chroot.replace(/\/+$/, '')
  if (trimmed !== '' && !trimmed.startsWith('/')) {
    throw new CoordinatorError('BAD_ARGUMENTS', `a chroot must start with "/", but is "${chroot}"`)
  }
  return trimmed
}

function parseAddress(text: string): Address {
  const address = parseHostPort(text, DEFAULT_PORT)
  if (address !== null && address.port > 0) return address
  throw new CoordinatorError('BAD_ARGUMENTS', `"${text}" is not host:port, or [address]:port for IPv6`)
}
