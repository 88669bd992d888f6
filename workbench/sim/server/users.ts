/** The users of a simulated data server. An intruder tries to use the sessions of the others. */
import type { Principal } from '../../../protocol/access.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { asKey } from '../../../protocol/ids.ts'
import type { Rng } from '../kernel/rng.ts'

const WRITE_ANY_KEY = [{ role: 'write', prefix: asKey('') }] as const

/**
 * The user who tries to write with other clients' sessions. It has the same write permissions as they have,
 * so only the check of the session's owner can refuse it.
 */
export const INTRUDER_USER_NAME = 'mallory'

export const createSimUserPrincipal = (name: string): Principal => ({
  name,
  member: false,
  grants: WRITE_ANY_KEY,
})

/**
 * Share of the writes that are attacked: another user first sends a write with the same session and request
 * number.
 */
const FORGED_SHARE = 0.02

/**
 * Sometimes forges a request that uses the session of `message`, for another user to send. Every request to
 * start listening is copied, because those are rare.
 *
 * @returns the forged request, or null.
 */
export function maybeForgeRequest(rng: Rng, message: ClientToServerMessage): ClientToServerMessage | null {
  if (message.type === 'listen') return message.isOn ? message : null
  if (message.type !== 'write' || message.identity === null || !('key' in message.command)) return null
  if (!rng.chance(FORGED_SHARE)) return null
  return { ...message, command: { type: 'delete', key: message.command.key, condition: null } }
}
