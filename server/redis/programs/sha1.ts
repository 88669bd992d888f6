import { createHash } from 'node:crypto'

export const SHA1_HEX_LENGTH = 40

/** Returns the SHA-1 of some bytes, or of a text in UTF-8, as hexadecimal digits. */
export const sha1 = (content: Uint8Array | string): string => createHash('sha1').update(content).digest('hex')
