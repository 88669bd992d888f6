import type { Principal } from '../../../protocol/access.ts'
import { ACTIVITY_LIMITS, type ClientIdentity } from '../../../protocol/activity.ts'

/** A client's connection, at any listener. Its name and its principal may change while it is open. */
export interface Caller {
  readonly listenerName: ClientIdentity['listener']
  /** The client's address and port. */
  readonly remote: string
  readonly name: string
  /** The principal is null until the client has logged in. */
  readonly principal: Principal | null
}

/** Describes a caller as it is now. */
export const identifyCaller = ({ listenerName, remote, name, principal }: Caller): ClientIdentity => ({
  listener: listenerName,
  address: remote,
  user: principal?.name ?? '',
  name: copyStart(name, ACTIVITY_LIMITS.nameBytesMax),
  usesOldPassword: principal?.usesOldPassword === true,
})

/** Copies the first bytes of a text. A mere slice would keep the whole text, or its request, in memory. */
export const copyStart = (text: string, bytesMax: number): string =>
  text.slice(0, bytesMax).split('').join('')
