/**
 * Shortens the pause of a backoff by up to half, so that many clients do not retry at the same moment.
 *
 * @param random - from 0 to below 1.
 */
export const withJitter = (pauseMs: number, random: number): number => pauseMs * (0.5 + random / 2)
