/**
 * Writes and recognises the messages that say that a limit was exceeded. On the wire, a failure has only a
 * code and a message, so the text is the only way to tell these failures apart. This release also exchanges
 * them with release 0.5.0, so the words must not change.
 */

const LIMIT_IS = '; the limit is '
const VALUE_WOULD_HAVE = 'value would have'
const ENDS_WITH_LIMIT = new RegExp(`^.*${LIMIT_IS}\\d+$`)

/** @param excess - says what is too large, such as "the key has 600 bytes". */
export const overLimitMessage = (excess: string, limit: number): string => `${excess}${LIMIT_IS}${limit}`

export const isOverLimitMessage = (message: string): boolean => ENDS_WITH_LIMIT.test(message)

/** Says that a command, such as an append, would make a stored value too long. */
export const valueGrowthMessage = (
  command: string,
  { bytes, bytesMax }: { readonly bytes: number; readonly bytesMax: number },
): string => overLimitMessage(`${command}: the ${VALUE_WOULD_HAVE} ${bytes} bytes`, bytesMax)

export const isValueGrowthMessage = (message: string): boolean => message.includes(VALUE_WOULD_HAVE)

/** Says that a request was refused, without any effect, because it had waited too long in a server's queue. */
export const OVERDUE_MESSAGE = 'the request has waited too long in the queue of this server; try again later'

export const isOverdueMessage = (message: string): boolean => message.endsWith(OVERDUE_MESSAGE)
