/** Redis's protocol as a client speaks it. Each character of a text is one byte. */

/** A command with its arguments. */
export type CommandWords = readonly string[]

/**
 * A reply of RESP2 or RESP3. A single value begins with the character of its type: `+OK`, `:1`, `$text`,
 * `-ERR ...`. Null is `_`. Arrays, sets, maps and pushes are lists.
 */
export type RespReply = string | readonly RespReply[]

export const RESP_NULL = '_'
const CRLF = '\r\n'
/** The first characters of a bulk string and a verbatim string. */
const BULK_TYPES = ['$', '=']
const MAP_TYPE = '%'
/** The first characters of an array, a set, a push and a map. */
const AGGREGATE_TYPES = ['*', '~', '>', MAP_TYPE]
/**
 * Matches the errors of requests that had no effect. The last alternative is the error about a damaged row.
 * A proxy begins that error with the name of its request.
 */
const RETRYABLE_ERROR =
  /^-(MOVED|TRYAGAIN|CLUSTERDOWN|CROSSSLOT|EXECABORT|NOSCRIPT|OOM|READONLY|ERR WAIT cannot|ERR (.+: )?a row that) /

export const encodeRequest = (words: CommandWords): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`

/** Reads the reply that begins at `from`. @returns null if it is not complete yet. */
export function readReply(
  text: string,
  from: number,
): { readonly reply: RespReply; readonly end: number } | null {
  const lineEnd = text.indexOf(CRLF, from)
  if (lineEnd < 0) return null
  const type = text.charAt(from)
  const isBulk = BULK_TYPES.includes(type)
  let end = lineEnd + CRLF.length
  if (!isBulk && !AGGREGATE_TYPES.includes(type)) return { reply: text.slice(from, lineEnd), end }

  const size = Number(text.slice(from + 1, lineEnd))
  if (size < 0) return { reply: RESP_NULL, end }
  if (isBulk) {
    const bulkEnd = end + size + CRLF.length
    return bulkEnd > text.length ? null : { reply: `$${text.slice(end, end + size)}`, end: bulkEnd }
  }

  const itemCount = type === MAP_TYPE ? 2 * size : size
  const reply: RespReply[] = []
  for (let i = 0; i < itemCount; i++) {
    const item = readReply(text, end)
    if (item === null) return null
    reply.push(item.reply)
    end = item.end
  }
  return { reply, end }
}

export const isErrorReply = (reply: RespReply | null | undefined): reply is `-${string}` =>
  typeof reply === 'string' && reply.startsWith('-')

/** Whether an error says that nothing has happened, and that a retry may succeed. */
export const isRetryableError = (reply: RespReply | null): boolean =>
  isErrorReply(reply) && RETRYABLE_ERROR.test(reply)

/** Whether a request's outcome is unknown. A null reply means that the connection closed first. */
export const isOutcomeUnknown = (reply: RespReply | null): boolean =>
  reply === null || (isErrorReply(reply) && reply.startsWith('-UNCERTAIN '))

/** Returns the address in a `MOVED`; null for any other reply. */
export const parseMovedAddress = (reply: RespReply | null): string | null =>
  (isErrorReply(reply) ? /^-MOVED \d+ (\S+)$/.exec(reply)?.[1] : null) ?? null

/** Returns the strings in a list reply, without their type prefixes. */
export const stringsInArrayReply = (reply: RespReply | null | undefined): string[] =>
  Array.isArray(reply) ? reply.flatMap((item) => (typeof item === 'string' ? [item.slice(1)] : [])) : []
