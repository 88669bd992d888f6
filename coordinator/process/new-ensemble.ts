/**
 * Makes what one coordinator holds the beginning of a new ensemble, whose only member it is: for an operator
 * who has lost a majority for good. The process must be stopped.
 *
 * All of its log is taken for committed, because any of it may have been. What only the lost members held is
 * lost. The ensemble gets another id and another secret: a lost member that comes back is not heard, and no
 * session goes on at both.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { asLogIndex, asMemberId, asTerm, asWriteId } from '../raft/ids.ts'
import { encodeMembership, type MemberRow } from '../raft/membership.ts'
import { type CommandOp, encodeCommand } from '../znodes/command.ts'
import { parentOf } from '../znodes/paths.ts'
import { nodeAt } from '../znodes/tree.ts'
import { openCoordinatorDirectory, raftWalOf } from './coordinator-directory.ts'
import { memberNumberOf } from './options.ts'
import { openRaftWal } from './raft-wal.ts'
import { SECRETS } from './secrets.ts'
import { SnapshotFiles } from './snapshot-files.ts'
import { StateMachine } from './state-machine.ts'

/** The tree of a stopped coordinator. */
export interface StoppedTree {
  /** Null: there is no such znode, or it has no data. */
  read(path: string): string | null
  childrenOf(path: string): readonly string[]
  /** Creates the znode where it is missing, with the access list of its parent. */
  write(path: string, data: string): void
}

interface NewEnsemble {
  readonly member: MemberRow
  /** The other members of the old ensemble. They are no longer heard. */
  readonly left: readonly string[]
  readonly znodes: number
}

/**
 * @param options.revise - may change the tree before anything is written. What it throws leaves the directory
 * as it was.
 * @throws the directory is in use, or holds no coordinator's data of that id; and what opening its log and
 * snapshots throws.
 */
export async function foundNewEnsemble(options: {
  readonly id: string
  readonly dataPath: string
  readonly revise: (tree: StoppedTree) => Promise<void>
}): Promise<NewEnsemble> {
  const { id, dataPath, revise } = options
  if (!existsSync(join(dataPath, 'identity.json')))
    throw new Error(`${dataPath} is no data directory: name that of a coordinator that was not lost`)
  const data = openCoordinatorDirectory({ path: dataPath, id })
  try {
    const snapshots = new SnapshotFiles(join(dataPath, 'snapshots'))
    const snapshot = snapshots.load()
    let failure: Error | null = null
    const { storage, stored, wal } = openRaftWal(
      {
        ...raftWalOf(id, data),
        fsync: 'sync',
        onDurable: () => {},
        onFailure: (error) => {
          failure = error
        },
      },
      snapshots.newest,
    )
    try {
      const state = new StoppedState(memberNumberOf(id), stored.hardState.term + 1)
      if (snapshot !== null) state.machine.restore(snapshot)
      for (const entry of stored.entries)
        if (entry.index > state.machine.applied.lastIndex) state.machine.apply(entry)
      const before = state.machine.membership?.members ?? []
      const own = before.find((member) => member.id === id)
      if (own === undefined || state.machine.ensemble === null)
        throw new Error(`${dataPath} has never belonged to an ensemble: name the directory of another member`)
      await state.edit(revise)
      const member: MemberRow = { ...own, id: asMemberId(id), voter: true }
      state.append(encodeMembership([member]))
      const ensemble = SECRETS.newEnsemble()
      state.machine.refound(ensemble)
      const { meta, parts } = state.snapshot()
      await snapshots.write(meta, parts)
      // A crash before the end leaves a directory that no process starts with: this command can be repeated.
      storage.persist({ write: asWriteId(1), hardState: { term: meta.lastTerm, votedFor: null } })
      storage.installed(asWriteId(2), meta)
      await wal.flush()
      if (failure !== null) throw failure
      data.moveToCluster(ensemble.id)
      const left = before.filter((one) => one !== own).map((one) => one.id)
      return { member, left, znodes: state.machine.tree.nodes.size }
    } finally {
      snapshots.close()
      await wal.close()
    }
  } finally {
    data.close()
  }
}

/** The state after the last entry. It goes on without an ensemble. */
class StoppedState {
  readonly machine = new StateMachine()
  readonly #member: number
  readonly #term: number

  constructor(member: number, term: number) {
    this.#member = member
    this.#term = term
  }

  append(command: Uint8Array): ReturnType<StateMachine['apply']> {
    const index = asLogIndex(this.machine.applied.lastIndex + 1)
    return this.machine.apply({ index, term: asTerm(this.#term), command })
  }

  /** Changes belong to a session, as everywhere, and the session ends with them. */
  async edit(work: (tree: StoppedTree) => Promise<void>): Promise<void> {
    const { machine } = this
    const owner = { member: this.#member, connection: Number.MAX_SAFE_INTEGER }
    let session = 0n
    let order = 0
    const run = (op: CommandOp) =>
      this.append(
        encodeCommand({ timeWallMs: Date.now(), session, owner, order: order++, identities: null, op }),
      )
    session = run({ type: 'create-session', timeoutMs: 1000 }).result.opened
    await work({
      read: (path) => {
        const { data = null } = nodeAt(machine.tree, path) ?? {}
        return data === null ? null : new TextDecoder().decode(data)
      },
      childrenOf: (path) => [...(nodeAt(machine.tree, path)?.children ?? [])],
      write: (path, text) => {
        const data = new TextEncoder().encode(text)
        const acl = nodeAt(machine.tree, parentOf(path))?.acl ?? []
        const isThere = nodeAt(machine.tree, path) !== undefined
        const { err } = run(
          isThere
            ? { type: 'setData', path, data, version: -1 }
            : { type: 'create', path, data, acl, flags: 0 },
        ).result
        if (err !== 0) throw new Error(`${path} could not be written: ZooKeeper's error ${err}`)
      },
    })
    run({ type: 'closeSession' })
    session = 0n
    run({ type: 'abandon-reconfig' })
  }

  snapshot() {
    const { meta, next } = this.machine.beginSnapshot()
    const parts: Uint8Array[] = []
    for (let part = next(); part !== null; part = next()) if (part !== 'void') parts.push(part)
    return { meta, parts }
  }
}
