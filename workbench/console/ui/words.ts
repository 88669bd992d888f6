/** Puts counts, times and errors into words. */

/** Returns `1 key`, or `1,000 keys`. */
export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`

/** Returns the local time of day, such as `14:05:09`. */
export const formatTimeOfDay = (atMs: number): string => new Date(atMs).toLocaleTimeString('en-GB')

/** Turns an error message into a sentence. */
export const toSentence = (message: string): string =>
  `${message.charAt(0).toUpperCase()}${message.slice(1)}.`

/** Returns the local date and time, such as `09/01/2027, 14:05:09`. */
export const formatDateAndTime = (at: number | string): string => new Date(at).toLocaleString('en-GB')
