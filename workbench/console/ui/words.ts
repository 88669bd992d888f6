/** Puts counts and times into words. */

/** Returns `1 key`, or `1,000 keys`. */
export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`

/** Returns the local time of day, such as `14:05:09`. */
export const formatTimeOfDay = (atMs: number): string => new Date(atMs).toLocaleTimeString('en-GB')
