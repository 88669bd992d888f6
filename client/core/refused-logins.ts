/**
 * Handles servers that refuse the password of a running client. One refusal proves little: that server may
 * not have heard of a new password yet, or may be an impostor. So requests go on until most servers refuse.
 * The client keeps trying to log in, at the transport's pace, and recovers when a server answers.
 */
import type { Failure } from '../../protocol/commands.ts'
import type { ClientState } from './state.ts'

/**
 * Detects a *lockout*: most servers refuse the login, and none is connected. A client that has no map yet
 * is also locked out if the servers at its addresses refuse it for another reason.
 *
 * @returns the error with which all requests then fail, or null if there is no lockout.
 */
export function findLockout(state: ClientState): Omit<Failure, 'type'> | null {
  const { startFailure, loginRefusals, routing, health } = state
  if (startFailure !== null) return startFailure.code === 'TIMEOUT' ? null : startFailure
  if (loginRefusals.size === 0) return null
  const { servers } = routing
  if (loginRefusals.size <= servers.length / 2) return null
  if (servers.some((server) => health.contact(server) !== 'none')) return null
  const [first = null] = loginRefusals.values()
  return first
}
