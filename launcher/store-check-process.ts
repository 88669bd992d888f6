/** The child process of store-check.ts. It reads every row of each store whose path it is sent. */
import { DamagedRowError } from '../chain/store/clean-store.ts'
import { asError } from '../runtime/as-error.ts'
import { openLmdbStore } from '../server/storage/lmdb-store.ts'
import type { StoreCheckMessage } from './store-check.ts'

const send = (message: StoreCheckMessage) => new Promise((resolve) => process.send?.(message, resolve))

async function check(path: string): Promise<StoreCheckMessage> {
  try {
    const store = openLmdbStore({ path })
    try {
      for (const _ of store.snapshot().checkRows()) await send({ type: 'progress' })
    } finally {
      await store.close()
    }
    return { type: 'sound' }
  } catch (error) {
    return { type: error instanceof DamagedRowError ? 'damaged' : 'unknown', reason: asError(error).message }
  }
}

process.on('message', (path) => void check(String(path)).then(send))
process.on('disconnect', () => process.exit())
