/**
 * Gives the small JSON files of a data directory a field `checksum`, because a flipped bit may leave valid
 * JSON with another epoch or id. A file without that field is accepted, so that an operator can correct one.
 */
import { crc32 } from './crc32.ts'

export const withChecksum = (content: object): object => ({ ...content, checksum: checksumOf(content) })

/** Whether a text is a JSON object whose checksum is wrong. Any other text is left to the caller's parser. */
export function hasWrongChecksum(json: string): boolean {
  try {
    const { checksum, ...content } = JSON.parse(json) as Record<string, unknown>
    return checksum !== undefined && checksum !== checksumOf(content)
  } catch {
    return false
  }
}

function checksumOf(content: object): number {
  return crc32(new TextEncoder().encode(JSON.stringify({ ...content, checksum: undefined })))
}
