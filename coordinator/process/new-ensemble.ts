/**
 * Turns the data of one coordinator into a new ensemble with that coordinator as its only member. An operator
 * uses this after a majority is permanently lost. The coordinator must be stopped.
 *
 * Its whole log is treated as committed, because any entry may have been committed. Entries that only the
 * lost members had are lost. The ensemble gets a new id and secret, so a lost member that returns is ignored,
 * and no session is valid in both ensembles.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ZK_ERRORS } from '../../protocol/zookeeper/errors.ts'
import { ANY_VERSION, CREATE_FLAGS } from '../../protocol/zookeeper/ops.ts'
import { openDataDirectory } from '../../storage/directory/data-directory.ts'
import { IDENTITY_FILE } from '../../storage/directory/directory-identity.ts'
import { admitsDirectories } from '../raft/directories.ts'
import type { LogEntry } from '../raft/entry.ts'
import { asDiskWriteId, asLogIndex, asRaftMemberId, asTerm } from '../raft/ids.ts'
import { encodeMembership, type RaftMember } from '../raft/membership.ts'
import { encodeZnodeCommand, NO_SESSION, type ZnodeCommandOp } from '../znodes/command.ts'
import { parentPath } from '../znodes/paths.ts'
import { znodeAt } from '../znodes/tree.ts'
import { NODEJS_ENSEMBLE_CRYPTO } from './ensemble-crypto.ts'
import { parseMemberNumber } from './options.ts'
import type { StoredSnapshot } from './raft-host.ts'
import { openRaftWal } from './raft-wal.ts'
import { SnapshotFiles, snapshotsDirectoryIn } from './snapshot-files.ts'
import { CoordinatorStateMachine } from './state-machine.ts'

/** The timeout of the session in which the tree is edited. Any value would do: nothing expires it. */
const EDIT_SESSION_TIMEOUT_MS = 1000

/** Reads and writes the znodes in the data directory of a coordinator that is not running. */
export interface OfflineZnodeTree {
  /** Returns a znode's data, or null if the znode does not exist or has no data. */
  read(path: string): string | null
  /** Returns the names of a znode's children, or no names if the znode does not exist. */
  childrenOf(path: string): readonly string[]
  /** Writes a znode. A missing znode is created with its parent's ACL. */
  write(path: string, data: string): void
}

/** The result of a recovery. `--json` prints it, so the field names must not change. */
interface NewEnsemble {
  /** The only member of the new ensemble. */
  readonly member: RaftMember
  /** The ids of the old ensemble's other members. Their messages are ignored from now on. */
  readonly left: readonly string[]
  /** The number of znodes in the tree. */
  readonly znodes: number
}

interface NewEnsembleOptions {
  /** The id of the surviving coordinator. */
  readonly id: string
  readonly dataPath: string
  /** May change the tree before anything is written. If it throws, the directory is left unchanged. */
  readonly editTree: (tree: OfflineZnodeTree) => Promise<void>
}

/**
 * Rewrites a coordinator's data directory, so that it starts as the only member of a new ensemble.
 *
 * @throws if the directory is in use or holds no data of this coordinator, or if its log or snapshots cannot
 * be opened.
 */
export async function createEnsembleFromDataDirectory(options: NewEnsembleOptions): Promise<NewEnsemble> {
  const { id, dataPath } = options
  if (!existsSync(join(dataPath, IDENTITY_FILE)))
    throw new Error(`${dataPath} is not a data directory: name the directory of a surviving coordinator`)
  const directory = openDataDirectory({ path: dataPath, kind: 'coordinator', id })
  try {
    const snapshots = new SnapshotFiles(snapshotsDirectoryIn(dataPath))
    const snapshot = snapshots.load()
    let failure: Error | null = null
    const { storage, stored, wal } = openRaftWal(
      {
        ...directory.wal,
        fsync: 'sync',
        onDurable: () => {},
        onFailure: (error) => {
          failure = error
        },
      },
      snapshots.newest,
    )
    try {
      const state = new OfflineState({ memberNumber: parseMemberNumber(id), term: stored.hardState.term + 1 })
      state.replay(snapshot, stored.entries)
      const { member, left, ensemble } = await makeSoleMember(state, { ...options, dataId: directory.dataId })

      const { meta, slices } = state.encodeSnapshot()
      await snapshots.write(meta, slices)
      // If this function crashes after this point, a coordinator will refuse to start with the half-changed
      // directory. The operator can then run the command again.
      // The ids of the two writes do not matter, because `wal.flush` waits for both.
      storage.persist({ write: asDiskWriteId(1), hardState: { term: meta.lastTerm, votedFor: null } })
      storage.persistSnapshotInstalled(asDiskWriteId(2), meta)
      await wal.flush()
      if (failure !== null) throw failure
      directory.moveToCluster(ensemble.id)

      return { member, left, znodes: state.machine.tree.nodes.size }
    } finally {
      snapshots.close()
      await wal.close()
    }
  } finally {
    directory.close()
  }
}

/**
 * Lets `editTree` change the tree, makes this coordinator the only member, and gives the ensemble a new id
 * and secret. It changes only the state in memory.
 */
async function makeSoleMember(
  state: OfflineState,
  { id, dataPath, dataId, editTree }: NewEnsembleOptions & { readonly dataId: string },
) {
  const oldMembers = state.machine.membership?.members ?? []
  const own = oldMembers.find((member) => member.id === id)
  if (own === undefined || state.machine.ensemble === null)
    throw new Error(`${dataPath} has never belonged to an ensemble: name the directory of another member`)

  await state.editTree(editTree)
  const member: RaftMember = {
    ...own,
    id: asRaftMemberId(id),
    voter: true,
    ...(admitsDirectories(oldMembers) && { directory: dataId }),
  }
  state.append(encodeMembership([member]))
  const ensemble = NODEJS_ENSEMBLE_CRYPTO.newEnsemble()
  state.machine.replaceEnsemble(ensemble)
  const left = oldMembers.filter((other) => other !== own).map((other) => other.id)
  return { member, left, ensemble }
}

/** The state machine of a stopped coordinator. Entries are applied to it directly, without Raft. */
class OfflineState {
  readonly machine = new CoordinatorStateMachine()
  readonly #memberNumber: number
  /** The term of the entries that `append` adds. */
  readonly #term: number

  constructor({ memberNumber, term }: { memberNumber: number; term: number }) {
    this.#memberNumber = memberNumber
    this.#term = term
  }

  /** Loads the snapshot, and applies all entries after it. */
  replay(snapshot: StoredSnapshot | null, entries: readonly LogEntry[]): void {
    if (snapshot !== null) this.machine.restore(snapshot)
    for (const entry of entries) if (entry.index > this.machine.applied.lastIndex) this.machine.apply(entry)
  }

  /** Applies a command as if it were the next log entry. */
  append(command: Uint8Array): ReturnType<CoordinatorStateMachine['apply']> {
    const index = asLogIndex(this.machine.applied.lastIndex + 1)
    return this.machine.apply({ index, term: asTerm(this.#term), command })
  }

  /**
   * Runs `edit` in a temporary session, because every change of the tree needs a session. Then abandons any
   * `reconfig` of the old ensemble, which must not go on in the new one.
   */
  async editTree(edit: (tree: OfflineZnodeTree) => Promise<void>): Promise<void> {
    const { machine } = this
    // No real connection has this number.
    const owner = { member: this.#memberNumber, connection: Number.MAX_SAFE_INTEGER }
    let session: bigint = NO_SESSION
    let order = 0
    const run = (op: ZnodeCommandOp) =>
      this.append(
        encodeZnodeCommand({ timeWallMs: Date.now(), session, owner, order: order++, identities: null, op }),
      )
    session = run({ type: 'create-session', timeoutMs: EDIT_SESSION_TIMEOUT_MS }).result.opened
    await edit({
      read: (path) => {
        const data = znodeAt(machine.tree, path)?.data ?? null
        return data === null ? null : new TextDecoder().decode(data)
      },
      childrenOf: (path) => [...(znodeAt(machine.tree, path)?.children ?? [])],
      write: (path, text) => {
        const data = new TextEncoder().encode(text)
        const acl = znodeAt(machine.tree, parentPath(path))?.acl ?? []
        const exists = znodeAt(machine.tree, path) !== undefined
        const { err } = run(
          exists
            ? { type: 'setData', path, data, version: ANY_VERSION }
            : { type: 'create', path, data, acl, flags: CREATE_FLAGS.persistent },
        ).result
        if (err !== ZK_ERRORS.Ok) throw new Error(`${path} could not be written: ZooKeeper error ${err}`)
      },
    })
    run({ type: 'closeSession' })
    session = NO_SESSION
    run({ type: 'abandon-reconfig' })
  }

  /** Encodes a whole snapshot at once. */
  encodeSnapshot() {
    const { meta, next } = this.machine.beginSnapshot()
    const slices: Uint8Array[] = []
    for (let step = next(); step.type === 'slice'; step = next()) slices.push(step.bytes)
    return { meta, slices }
  }
}
