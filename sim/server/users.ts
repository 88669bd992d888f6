/**
 * The users of a simulated data server. Each client is a separate user, and an intruder tries to use their
 * sessions.
 */
import type { Principal } from '../../protocol/access.ts'
import type { ClientMessage } from '../../protocol/client-messages.ts'
import { asKey } from '../../protocol/ids.ts'
import type { Rng } from '../kernel/rng.ts'

const EVERYTHING = [{ role: 'write', prefix: asKey('') }] as const

/**
 * The intruder has the same write permissions as all other users, so only the session check can refuse it.
 */
export const INTRUDER = 'mallory'

export const userNamed = (name: string): Principal => ({ name, member: false, grants: EVERYTHING })

/**
 * Share of the writes that the intruder precedes with its own write, with the same session and request
 * number.
 */
const GUESSED = 0.02

/** @returns the intruder's request, or null if it does not attack this message. */
export function borrowed(rng: Rng, message: ClientMessage): ClientMessage | null {
  if (message.type !== 'write' || message.identity === null || !('key' in message.command)) return null
  if (!rng.chance(GUESSED)) return null
  return { ...message, command: { type: 'delete', key: message.command.key, condition: null } }
}
