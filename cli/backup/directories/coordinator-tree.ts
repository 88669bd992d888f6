/** Rebuilds the znodes of a stopped coordinator from its newest snapshot and all of its Raft log. */

import { RaftStorage } from '../../../coordinator/process/raft-storage.ts'
import { readNewestSnapshot, snapshotsDirectoryIn } from '../../../coordinator/process/snapshot-files.ts'
import { CoordinatorStateMachine } from '../../../coordinator/process/state-machine.ts'
import type { LogEntry, SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import { NO_SESSION } from '../../../coordinator/znodes/command.ts'
import { ENSEMBLE_CONFIG_PATH } from '../../../coordinator/znodes/reconfig.ts'
import type { SavedZnode } from '../../../server/data/backup/format.ts'
import type { StoppedProcess } from './find-processes.ts'
import { readLog } from './read-log.ts'

export interface CoordinatorTree extends SnapshotMeta {
  readonly id: string
  /** The znodes that a backup holds. Parents come before their children. */
  readonly znodes: readonly SavedZnode[]
  /** The ids of the ensemble's voters, or null if the log names none. */
  readonly voters: readonly string[] | null
}

const refuseWrite = (): never => {
  throw new Error('the log of a stopped coordinator is only read')
}

/** @throws if the log or the snapshot is damaged. */
export function readTree(coordinator: StoppedProcess): CoordinatorTree {
  const machine = new CoordinatorStateMachine()
  const snapshot = readNewestSnapshot(snapshotsDirectoryIn(coordinator.path))
  if (snapshot !== null) machine.restore(snapshot)
  const { stored } = RaftStorage.recover({
    log: { lastPosition: 0, append: refuseWrite, dropBefore: refuseWrite },
    logName: `in ${coordinator.path}`,
    records: readLog(coordinator),
    snapshot: machine.applied,
  })
  applyEntries(machine, stored.entries)

  const znodes = [...machine.tree.nodes]
    .filter(
      ([path, znode]) => znode.ephemeralOwner === NO_SESSION && !['/', ENSEMBLE_CONFIG_PATH].includes(path),
    )
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([path, { data, acl, dataVersion, createCount }]) => ({
      path,
      acl: [...acl],
      version: dataVersion,
      creates: createCount,
      data: data?.toBase64() ?? '',
    }))
  const voters = machine.membership?.members.flatMap(({ id, voter }) => (voter ? id : [])) ?? null
  return { ...machine.applied, id: coordinator.id, znodes, voters }
}

/**
 * The first releases made a session's id of its coordinator's number and its zxid. Their commands name that
 * id, and would be refused. So each session is also listed under its old id, for as long as it lives.
 */
function applyEntries(machine: CoordinatorStateMachine, entries: readonly LogEntry[]): void {
  const { sessions } = machine.tree
  const oldIds = new Map<bigint, bigint>()
  for (const entry of entries) {
    if (entry.index <= machine.applied.lastIndex) continue
    const { command, result } = machine.apply(entry)
    const session = sessions.get(result.opened)
    if (command.op.type === 'create-session' && session !== undefined) {
      const oldId = BigInt.asIntN(64, (BigInt(session.owner.member) << 56n) | BigInt(entry.index))
      sessions.set(oldId, session)
      oldIds.set(session.id, oldId)
    }
    for (const id of result.closed) sessions.delete(oldIds.get(id) ?? id)
  }
}
