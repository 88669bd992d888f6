/**
 * Replaces a store's file by an empty one, and keeps or deletes the old one. An open store can do that only
 * between two batches. So the request is first saved in a small file, called the *order*. If the process dies
 * before the store has carried the order out, the next start does.
 */

import fs from 'node:fs'
import { join, relative } from 'node:path'
import type { ChainId } from '../../protocol/ids.ts'
import type { StoreFiles } from '../damage-files.ts'
import { writeFileAtomically } from '../files/atomic-file.ts'
import { syncPath } from '../files/directories.ts'
import { removePath } from '../files/large-files.ts'
import { createDirectoryDurably, nodeFiles, nodeStorage } from '../files/node-storage.ts'
import { createStoreDirectory, DATA_FILE, LOCK_FILE, storeFileBytes } from './file-options.ts'

/** The order names the folder for the old file, relative to the store's. An empty order deletes that file. */
const ORDER_FILE = 'replace'

/** @param startOver - makes the chain's store carry out the order, if that store is open. */
export const lmdbStoreFiles = (
  storePath: (chain: ChainId) => string,
  startOver: (chain: ChainId) => void,
): StoreFiles => ({
  bytes: (chain) => storeFileBytes(storePath(chain)),
  replace: (chain, keepIn) => {
    orderFileReplacement(storePath(chain), keepIn)
    startOver(chain)
  },
})

/**
 * Saves the order durably. A pending earlier order is kept, because it is about the same file.
 *
 * @param keepIn - the folder for the old file, or null to delete it.
 */
export function orderFileReplacement(path: string, keepIn: string | null): void {
  const order = join(path, ORDER_FILE)
  createStoreDirectory(path)
  if (!fs.existsSync(order))
    writeFileAtomically(nodeStorage, order, keepIn === null ? '' : relative(path, keepIn))
}

/** Carries out the order in a store's directory, if there is one. The file must not be open. */
export function replaceFileIfOrdered(path: string): void {
  const order = join(path, ORDER_FILE)
  const file = join(path, DATA_FILE)
  if (!fs.existsSync(order)) return
  const keepIn = fs.readFileSync(order, 'utf8')
  if (keepIn !== '' && fs.existsSync(file)) {
    const folder = join(path, keepIn)
    createDirectoryDurably(folder)
    fs.renameSync(file, join(folder, DATA_FILE))
    syncPath(nodeFiles, folder)
  }
  for (const name of [DATA_FILE, LOCK_FILE, ORDER_FILE]) {
    removePath(join(path, name))
    // The order must outlast the old file, and must be gone before the new one exists.
    syncPath(nodeFiles, path)
  }
}
