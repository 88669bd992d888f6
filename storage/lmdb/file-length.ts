/**
 * Compares the length of a store's file with its header, because LMDB may crash on a file that is cut short.
 *
 * A short file alone proves nothing: LMDB does not write free pages at the end. So the file is padded after
 * each batch. The header describes the last two transactions, and the sync of the newer one has made the
 * padding of the older one durable. So after a crash, a sound file can lack only pages of the newer one.
 *
 * In this file, `path` is the directory of a store.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { DATA_FILE, HEADER_BYTES, PAGE_BYTES, storeFileBytes } from './file-options.ts'

/** The offsets at which LMDB's first two pages each hold a magic number and the number of the last page. */
const META_PAGE = { magicAt: 24, magic: 0xbeefc0de, lastPageAt: 144 }
/** A page number has eight bytes, little-endian. Six are the most that `readUIntLE` reads, and are enough. */
const PAGE_NUMBER_BYTES = 6

/**
 * Tells whether a store's file is as long as its header says.
 * - `whole`: it is, or it has no header yet, and so no rows.
 * - `unpadded`: the file lacks only pages of its last transaction, which may be free ones.
 * - `cut-short`: it lacks more, or its header is wrong. A sound file that release 0.3.0 has written may
 *   look like this, too.
 */
export function checkFileLength(path: string): 'whole' | 'unpadded' | 'cut-short' {
  const fileBytes = storeFileBytes(path)
  if (fileBytes < HEADER_BYTES) return 'whole'
  const lengths = lengthsInHeader(path)
  if (lengths === null || fileBytes < Math.min(...lengths)) return 'cut-short'
  if (fileBytes >= Math.max(...lengths)) return 'whole'
  return fileBytes % PAGE_BYTES === 0 ? 'unpadded' : 'cut-short'
}

/**
 * Makes a file as long as its header says. The padding takes no disk space. Nothing may write meanwhile.
 *
 * @returns whether the file was shorter.
 */
export function padToLastPage(path: string): boolean {
  const fileBytes = storeFileBytes(path)
  if (fileBytes < HEADER_BYTES) return false
  const lengths = lengthsInHeader(path)
  if (lengths === null) return false
  const bytes = Math.max(...lengths)
  if (bytes > fileBytes) fs.truncateSync(join(path, DATA_FILE), bytes)
  return bytes > fileBytes
}

/** Returns the length of the file after each of its last two transactions, or null if the header is wrong. */
function lengthsInHeader(path: string): number[] | null {
  const header = Buffer.alloc(HEADER_BYTES)
  const fd = fs.openSync(join(path, DATA_FILE), 'r')
  try {
    fs.readSync(fd, header)
  } finally {
    fs.closeSync(fd)
  }
  const pages = [0, PAGE_BYTES]
  if (pages.some((page) => header.readUInt32LE(page + META_PAGE.magicAt) !== META_PAGE.magic)) return null
  return pages.map(
    (page) => (header.readUIntLE(page + META_PAGE.lastPageAt, PAGE_NUMBER_BYTES) + 1) * PAGE_BYTES,
  )
}
