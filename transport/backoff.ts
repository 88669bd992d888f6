import { withJitter } from '../protocol/jitter.ts'

const RECONNECT_MS_MIN = 50
const RECONNECT_MS_MAX = 1000

/**
 * Returns the delay in ms before connection attempt number `failures + 1`. The first attempt has no delay,
 * because a restarted peer is often back at once. Then the delay is 50 ms, and doubles each time up to 1 s.
 * Jitter shortens it by up to half.
 *
 * @param random - from 0 to below 1.
 */
export function reconnectBackoffMs(failures: number, random: number): number {
  if (failures <= 0) return 0
  const full = Math.min(RECONNECT_MS_MAX, RECONNECT_MS_MIN * 2 ** (failures - 1))
  return withJitter(full, random)
}

const REFUSED_LOGIN_MS_MIN = 1000
const REFUSED_LOGIN_MS_MAX = 30_000

/**
 * Returns the delay in ms after a server has refused a password `refusals` times. Only an operator can fix
 * that, and each attempt costs the server a handshake and counts as a guess. So these delays are far longer.
 */
export const refusedLoginBackoffMs = (refusals: number, random: number): number =>
  withJitter(Math.min(REFUSED_LOGIN_MS_MAX, REFUSED_LOGIN_MS_MIN * 2 ** (refusals - 1)), random)
