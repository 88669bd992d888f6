/** The child process of store-check.ts. It opens each store that it is sent, reads rows, and writes once. */
import { CORE_LIMITS } from '../../../chain/limits.ts'
import { DamagedRowError } from '../../../chain/store/clean-store.ts'
import type { RowId } from '../../../protocol/ids.ts'
import { asError } from '../../../runtime/as-error.ts'
import { isDiskFull } from '../../../storage/files/disk-space.ts'
import { openLmdbStore } from '../../../storage/lmdb/lmdb-store.ts'
import type { StoreCheckMessage, StoreCheckRequest } from './store-check.ts'

const send = (message: StoreCheckMessage) => new Promise((resolve) => process.send?.(message, resolve))

/** Damaged rows are only recorded, for a later repair. Any other damage makes the verdict `damaged`. */
async function check({ path, near }: StoreCheckRequest): Promise<StoreCheckMessage> {
  try {
    const storeDamageReasons: string[] = []
    const newDamagedRows = new Set<RowId>()
    const store = openLmdbStore({
      path,
      onDamage: (reason, where) => {
        if (where?.row == null) storeDamageReasons.push(reason)
        else if (newDamagedRows.size <= CORE_LIMITS.damagedRowsMax) newDamagedRows.add(where.row)
      },
    })
    try {
      for (const _ of store.checkRows(near)) await send({ type: 'progress' })
      // Only a write reads LMDB's list of free pages. So write once, without changing a row: record which
      // rows are damaged. The server repairs them later.
      const damagedRows = [...new Set([...(store.meta.damagedRows ?? []), ...newDamagedRows])]
      if (store.meta.applied.seq > 0 && !isDiskFull(path)) store.setMeta({ damagedRows })
    } finally {
      await store.close()
    }
    const [reason] = storeDamageReasons
    return reason === undefined ? { type: 'sound' } : { type: 'damaged', reason }
  } catch (error) {
    return { type: error instanceof DamagedRowError ? 'damaged' : 'unknown', reason: asError(error).message }
  }
}

process.on('message', (request: StoreCheckRequest) => void check(request).then(send))
process.on('disconnect', () => process.exit())
