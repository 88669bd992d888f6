/** The child process of store-check.ts. It opens each store that it is sent, reads rows, and writes once. */
import { DamagedRowError } from '../chain/store/clean-store.ts'
import { asError } from '../runtime/as-error.ts'
import { isDiskFull } from '../storage/files/disk-space.ts'
import { openLmdbStore } from '../storage/lmdb/lmdb-store.ts'
import type { StoreCheckMessage, StoreCheckRequest } from './store-check.ts'

const send = (message: StoreCheckMessage) => new Promise((resolve) => process.send?.(message, resolve))

async function check({ path, near }: StoreCheckRequest): Promise<StoreCheckMessage> {
  try {
    const reasons: string[] = []
    const store = openLmdbStore({ path, onDamage: (reason) => reasons.push(reason) })
    try {
      for (const _ of store.checkRows(near)) await send({ type: 'progress' })
      // Only a write reads LMDB's list of free pages. This one stores the same position again.
      if (store.meta.applied.seq > 0 && !isDiskFull(path)) store.setMeta({})
    } finally {
      await store.close()
    }
    const [reason] = reasons
    return reason === undefined ? { type: 'sound' } : { type: 'damaged', reason }
  } catch (error) {
    return { type: error instanceof DamagedRowError ? 'damaged' : 'unknown', reason: asError(error).message }
  }
}

process.on('message', (request: StoreCheckRequest) => void check(request).then(send))
process.on('disconnect', () => process.exit())
