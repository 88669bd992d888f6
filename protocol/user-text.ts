/**
 * Turns the files that users save into text. The cluster's secret does not come through here: a node that
 * dropped a byte-order mark from it could no longer talk to the others.
 */

/** The bytes are not UTF-8. The message names the likely causes. */
export class NotUtf8Error extends Error {
  constructor() {
    super('not UTF-8: it may be in UTF-16, in a Windows code page, or not text at all. Save it as UTF-8')
  }
}

/** UTF-16 can pass as UTF-8 if it has no byte-order mark, or if a lenient decoder has already replaced that. */
const START_OF_UTF16 = /^(\uFFFD|.?\0)/s

/**
 * Returns a function that decodes UTF-8, and drops a byte-order mark. With `stream`, more bytes of the same
 * text follow. The function throws `NotUtf8Error`, and never replaces a character.
 */
export function createUserTextDecoder(): (bytes?: Uint8Array, options?: { stream: boolean }) => string {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  let isAtStart = true
  return (bytes, options) => {
    let text: string
    try {
      text = decoder.decode(bytes, options)
    } catch (error) {
      throw error instanceof TypeError ? new NotUtf8Error() : error
    }
    if (isAtStart && START_OF_UTF16.test(text)) throw new NotUtf8Error()
    isAtStart = options?.stream !== true
    return text
  }
}

/** Decodes a whole file, or one line. @throws {NotUtf8Error} */
export const decodeUserText: (bytes: Uint8Array) => string = createUserTextDecoder()
