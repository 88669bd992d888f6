/** Finds what a stopped server holds of each chain: its store, and the entries of its log that follow it. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { ReplicaRecord } from '../../../chain/events.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asChainId, asEpoch, type ChainId, type Epoch, NO_SEQ } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { withLogEntries } from '../../../server/data/backup/with-log-entries.ts'
import { decodeWalRecord, resolveCopyMarks } from '../../../storage/chain-log/chain-records.ts'
import { MARKS_FOLDER } from '../../../storage/damage-files.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import { namesIn } from '../../../storage/files/directories.ts'
import { nodeFiles } from '../../../storage/files/node-storage.ts'
import type { StoppedProcess } from './find-processes.ts'
import { readLog } from './read-log.ts'
import { openStoppedStore, type StoppedStore } from './read-store.ts'

/** What one server holds of one chain. */
export interface ChainCopy {
  readonly chain: ChainId
  readonly server: StoppedProcess
  /** The highest epoch in which the server was a member of the chain. */
  readonly memberEpoch: Epoch
  /** Whether the server knew that it has lost some of this data. */
  readonly isMarkedAsDamaged: boolean
  readonly snapshot: UncountedSnapshot
}

const NO_POSITION = { epoch: asEpoch(0), seq: NO_SEQ }
const EMPTY_STORE: StoppedStore = {
  meta: { applied: NO_POSITION, memberEpoch: asEpoch(0), receivingSnapshot: false },
  applied: NO_POSITION,
  get: () => null,
  *runs() {},
  close() {},
}

/**
 * Returns one function for each chain of a server. It opens that chain's copy, and throws if the copy is
 * damaged or incomplete.
 *
 * @param stack - closes the stores.
 * @throws if the log is damaged.
 */
export function listCopies(server: StoppedProcess, stack: DisposableStack): (() => ChainCopy)[] {
  const { byChain } = resolveCopyMarks(readLog(server).flatMap(decodeWalRecord), (record) => record)
  const folders = namesIn(nodeFiles, join(server.path, 'chains')).filter((name) => /^c\d+$/.test(name))
  return [...new Set([...byChain.keys(), ...folders.map(asChainId)])].map((chain) => () => {
    const store = openStoppedStore(join(server.path, 'chains', chain), stack) ?? EMPTY_STORE
    const log = replay(byChain.get(chain) ?? [])
    const { applied, receivingSnapshot } = store.meta
    const entries = log.entries.filter(({ seq }) => seq > applied.seq)
    const memberEpoch = asEpoch(Math.max(log.memberEpoch, store.meta.memberEpoch))
    const hasGap = log.base > applied.seq || entries.some(({ seq }, i) => seq !== applied.seq + 1 + i)
    if (receivingSnapshot || hasGap || memberEpoch === 0)
      throw new Error(`its copy of ${chain} is incomplete`)
    const isMarkedAsDamaged = existsSync(join(server.path, MARKS_FOLDER, chain))
    return { chain, server, memberEpoch, isMarkedAsDamaged, snapshot: withLogEntries(store, entries) }
  })
}

/** Returns the entries that a chain's records leave. The store must hold all entries up to `base`. */
function replay(records: readonly ReplicaRecord[]): { entries: Entry[]; base: number; memberEpoch: number } {
  const log = { entries: [] as Entry[], base: 0, memberEpoch: 0 }
  for (const record of records) {
    switch (record.type) {
      case 'entries':
        if (record.unreadable !== undefined) throw new Error(record.unreadable)
        for (const entry of record.entries) log.entries.push(entry)
        break
      case 'truncate':
        log.entries = log.entries.filter(({ seq }) => seq <= record.to.seq)
        break
      case 'reset':
        log.entries = []
        log.base = record.to.seq
        break
      case 'member':
        log.memberEpoch = Math.max(log.memberEpoch, record.epoch)
        break
      case 'commit':
        break // an acknowledged entry need not be marked as committed yet
      case 'encoded':
        throw new Error('it was replicated by a quorum protocol, which has no backups')
      default:
        unreachable(record)
    }
  }
  return log
}
