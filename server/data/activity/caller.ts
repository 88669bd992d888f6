import type { Principal } from '../../../protocol/access.ts'
import { ACTIVITY_LIMITS, type ClientIdentity } from '../../../protocol/activity.ts'

/**
 * One connection of a client, at any listener. Its name and its principal may change while it is open.
 * Reports group the callers of one client by `clientGroupId`.
 */
export interface Caller {
  readonly listenerName: ClientIdentity['listener']
  /** The client's address and port. */
  readonly remote: string
  /** The name that the client has given itself. It may be empty. */
  readonly name: string
  /** The principal is null until the client has logged in. */
  readonly principal: Principal | null
}

/** Describes a caller as it is now. */
export const identifyCaller = ({ listenerName, remote, name, principal }: Caller): ClientIdentity => ({
  listener: listenerName,
  address: remote,
  user: principal?.name ?? '',
  name: truncatedCopy(name, ACTIVITY_LIMITS.nameBytesMax),
  usesOldPassword: principal?.usesOldPassword === true,
})

/**
 * Returns a copy of the first `lengthMax` characters of a text. V8 makes a slice point into the original
 * string, so a slice alone would keep the whole text in memory.
 */
export const truncatedCopy = (text: string, lengthMax: number): string =>
  text.slice(0, lengthMax).split('').join('')
