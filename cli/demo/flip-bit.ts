import fs from 'node:fs'
import { join } from 'node:path'
import { DATA_FILE } from '../../storage/lmdb/file-options.ts'

/** The bit that is flipped. In ASCII, that turns the digit 1 into a 9. */
const BIT_MASK = 0x08

/**
 * Flips one bit in a store's file, as a bad disk might. The file may hold old copies of a row in its free
 * pages, so the bit is flipped at each occurrence of `text`. The store may be open.
 *
 * @param offset - the byte to change, counted from the beginning of `text`.
 * @returns false if the file does not have the text yet.
 */
export function flipBitInStore(storePath: string, text: string, offset: number): boolean {
  const path = join(storePath, DATA_FILE)
  if (!fs.existsSync(path)) return false
  const fd = fs.openSync(path, 'r+')
  try {
    const content = fs.readFileSync(fd)
    for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1))
      fs.writeSync(fd, Uint8Array.of(content.readUInt8(at + offset) ^ BIT_MASK), 0, 1, at + offset)
    return content.includes(text)
  } finally {
    fs.closeSync(fd)
  }
}
