/**
 * Notes the keys that LMDB is about to read or write, so that the next start can find out whether their pages
 * crashed the process. Each note costs a system call. So a store notes keys only while its directory has the
 * file for them, which the launcher creates when the server seems to be in a crash loop.
 *
 * The file has a *cell* for each sub-database, first for the main thread and then for the writer thread. A
 * cell holds the length of its last key plus one (2 bytes), and that key. The file is never synced.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { SUB_DATABASE_NAMES, type SubDatabaseName } from './encoded-write-batch.ts'
import type { PhysicalKey } from './physical-keys.ts'

export interface LastKey {
  readonly database: SubDatabaseName
  readonly key: PhysicalKey
}

const FILE_NAME = 'last-keys'
const CELL_BYTES = 2048
const LENGTH_BYTES = 2
const CELL_DATABASES = [...SUB_DATABASE_NAMES, ...SUB_DATABASE_NAMES]
/** The longest key that LMDB accepts, without its constant first byte. */
const KEY_BYTES_MAX = 1977
/** After this many notes, the main thread checks whether the file still exists. */
const CHECK_EVERY_NOTES = 1024

/** Makes a store note its keys, from the next time that it is opened. */
export const beginNotingKeys = (path: string): void =>
  fs.writeFileSync(join(path, FILE_NAME), Buffer.alloc(CELL_DATABASES.length * CELL_BYTES))

/** Returns the keys that a store has noted last. It deletes the file, so the store stops noting keys. */
export function takeLastKeys(path: string): LastKey[] {
  const file = join(path, FILE_NAME)
  if (!fs.existsSync(file)) return []
  const bytes = fs.readFileSync(file)
  fs.rmSync(file)
  return CELL_DATABASES.flatMap((database, cell) => {
    const at = cell * CELL_BYTES + LENGTH_BYTES
    if (at > bytes.length) return []
    const length = bytes.readUInt16LE(at - LENGTH_BYTES) - 1 // -1 in an unused cell
    if (length < 0 || length > KEY_BYTES_MAX) return []
    return [{ database, key: bytes.toString('latin1', at, at + length) }]
  })
}

interface KeyWriter {
  write(cell: number, key: Buffer): void
  close(): void
}

/** Opens the file, or returns null if the store does not note its keys. No failure reaches the caller. */
export function createKeyWriter(path: string): KeyWriter | null {
  const file = join(path, FILE_NAME)
  if (!fs.existsSync(file)) return null
  const note = Buffer.alloc(CELL_BYTES)
  let fd: number
  try {
    fd = fs.openSync(file, 'r+')
  } catch {
    return null
  }
  return {
    write(cell, key) {
      note.writeUInt16LE(key.length + 1)
      try {
        const keyBytes = key.copy(note, LENGTH_BYTES)
        fs.writeSync(fd, note, 0, LENGTH_BYTES + keyBytes, cell * CELL_BYTES)
      } catch {
        // A read must not fail because the disk is full or read-only.
      }
    },
    close: () => fs.closeSync(fd),
  }
}

/** The notes of the main thread. */
export class LastKeys {
  readonly #file: string
  #writer: KeyWriter | null
  #count = 0

  /** Returns null if the store in this directory does not note its keys. */
  static openIfWanted(path: string): LastKeys | null {
    const lastKeys = new LastKeys(path)
    return lastKeys.#writer === null ? null : lastKeys
  }

  private constructor(path: string) {
    this.#file = join(path, FILE_NAME)
    this.#writer = createKeyWriter(path)
  }

  /** @param databaseIndex - an index in `SUB_DATABASE_NAMES`. */
  note(databaseIndex: number, key: PhysicalKey): void {
    if (this.#writer === null) return
    this.#writer.write(databaseIndex, Buffer.from(key, 'latin1'))
    if (++this.#count % CHECK_EVERY_NOTES === 0 && !fs.existsSync(this.#file)) this.close()
  }

  close(): void {
    this.#writer?.close()
    this.#writer = null
  }
}
