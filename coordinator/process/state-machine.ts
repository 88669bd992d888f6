/**
 * This member's copy of the replicated state: the znode tree, the members, and the ensemble's id and secret.
 * Entries are applied in log order.
 */

import { invariant } from '../../protocol/invariants.ts'
import {
  defineRecordLayout,
  JuteError,
  JuteReader,
  JuteWriter,
  readRecord,
  writeRecord,
} from '../../protocol/zookeeper/jute.ts'
import { ZXID_FLOOR_MIN } from '../../runtime/cluster-znodes.ts'
import { admitsDirectories } from '../raft/directories.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import { asLogIndex } from '../raft/ids.ts'
import { decodeMembership, encodeMembership, type Membership } from '../raft/membership.ts'
import { EMPTY_SNAPSHOT_META } from '../raft/state.ts'
import { applyCommandToTree, type ZnodeCommandResult } from '../znodes/apply.ts'
import { decodeZnodeCommand, NO_SESSION, type ZnodeCommand } from '../znodes/command.ts'
import { formatEnsembleRows } from '../znodes/ensemble-rows.ts'
import { IncrementalSnapshot } from '../znodes/incremental-snapshot.ts'
import { applyEnsembleMembership } from '../znodes/reconfig.ts'
import { decodeTreeSnapshot } from '../znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes, type ZnodeTree } from '../znodes/tree.ts'
import { decodeFoundingEntry, type EnsembleIdentity } from './ensemble.ts'
import { toEnsembleRows } from './member-addresses.ts'
import type { StoredSnapshot } from './raft-host.ts'

/**
 * A command that does nothing. It is applied in place of log entries that are not znode commands: a leader's
 * no-op, the founding entry with the ensemble's id and secret, and membership changes.
 */
const NO_OP_COMMAND: ZnodeCommand = {
  timeWallMs: 0,
  session: NO_SESSION,
  owner: null,
  order: 0,
  identities: null,
  op: { type: 'noop' },
}

// A snapshot's payload is the length of its header, the header with its two records, and then the tree.
const HEADER_LENGTH_BYTES = 4
const SNAPSHOT_FORMAT = 2
/** The first record of the header: the format, and the ensemble's id and secret. */
const ENSEMBLE_RECORD = defineRecordLayout('StateHeader', [
  ['format', 'int'],
  ['ensembleId', 'ustring'],
  ['secret', 'buffer'],
])
/** The second record of the header: the membership, and the members that a running `reconfig` requests. */
const MEMBERS_RECORD = defineRecordLayout('Members', [
  ['index', 'long'],
  ['members', 'buffer'],
  ['reconfig', 'ustring'],
])

type SnapshotStep =
  | { readonly type: 'slice'; readonly bytes: Uint8Array }
  | { readonly type: 'end' }
  /** The snapshot must be discarded, because the state was replaced meanwhile. */
  | { readonly type: 'cancelled' }

/** A snapshot that is being encoded. */
export interface StateMachineSnapshot {
  readonly meta: SnapshotMeta
  /** Encodes the next slice of the snapshot, which takes a few milliseconds. */
  next(): SnapshotStep
}

export class CoordinatorStateMachine {
  #tree: ZnodeTree = newTreeWithBuiltInZnodes()
  #ensemble: EnsembleIdentity | null = null
  #applied: SnapshotMeta = EMPTY_SNAPSHOT_META
  #membership: Membership | null = null
  /** The snapshot that is being taken. */
  #runningSnapshot: IncrementalSnapshot | null = null
  #entriesSinceSnapshot = 0
  #bytesSinceSnapshot = 0

  get tree(): ZnodeTree {
    return this.#tree
  }

  /** The ensemble's id and secret, or `null` until the log entry that sets them has been applied. */
  get ensemble(): EnsembleIdentity | null {
    return this.#ensemble
  }

  /** The index and term of the last applied entry. */
  get applied(): SnapshotMeta {
    return this.#applied
  }

  /** The last applied membership, or null if none has been applied yet. */
  get membership(): Membership | null {
    return this.#membership
  }

  /** The entries applied since the last snapshot began, and the size of their commands. */
  get sinceSnapshot(): { readonly entries: number; readonly bytes: number } {
    return { entries: this.#entriesSinceSnapshot, bytes: this.#bytesSinceSnapshot }
  }

  /**
   * Applies one committed entry. Every entry advances the zxid (ZooKeeper's transaction number), even if it
   * changes nothing else.
   *
   * @throws {JuteError} if the command cannot be decoded.
   */
  apply({ index, term, command: bytes }: LogEntry): {
    readonly command: ZnodeCommand
    readonly result: ZnodeCommandResult
  } {
    const founding = bytes === null ? null : decodeFoundingEntry(bytes)
    this.#ensemble ??= founding // only the first founding entry counts
    const members = decodeMembership(bytes)
    const isNoOp = bytes === null || founding !== null || members !== null
    const command = isNoOp ? NO_OP_COMMAND : decodeZnodeCommand(bytes)
    this.#runningSnapshot?.saveBeforeApplying(command)
    // The zxid is the log index plus the numbers that earlier `raise-zxid` entries have skipped.
    // Mutant: zxid-falls-back
    const skipped = this.#tree.zxid - this.#applied.lastIndex
    const nextZxid = index + skipped
    const zxid = command.op.type === 'raise-zxid' ? Math.max(nextZxid, command.op.floor) : nextZxid
    let result = applyCommandToTree(this.#tree, zxid, command)
    if (members !== null) result = { ...result, ...this.#applyMembership({ index, members }, zxid) }
    this.#applied = { lastIndex: index, lastTerm: term }
    this.#entriesSinceSnapshot += 1
    this.#bytesSinceSnapshot += bytes?.length ?? 0
    return { command, result }
  }

  /** Adopts a committed membership, and shows it in `/zookeeper/config`. */
  #applyMembership(membership: Membership, zxid: number): ReturnType<typeof applyEnsembleMembership> {
    const oldRows = toEnsembleRows(this.#membership?.members ?? [])
    const rows = toEnsembleRows(membership.members)
    this.#membership = membership
    // An admission only records which data directory a member uses (raft/directories.ts). The list of
    // members that clients see is unchanged, so it keeps its version. Otherwise a client's `reconfig` that
    // names this version would fail for no visible reason.
    const isAdmission =
      admitsDirectories(membership.members) && formatEnsembleRows(rows) === formatEnsembleRows(oldRows)
    return isAdmission ? {} : applyEnsembleMembership(this.#tree, { rows, zxid })
  }

  /**
   * Replaces the ensemble's id and secret. This is used on a stopped coordinator, to start a new ensemble
   * from its data after a majority was lost.
   */
  replaceEnsemble(ensemble: EnsembleIdentity): void {
    this.#ensemble = ensemble
  }

  /**
   * Begins a snapshot of the present state. It is encoded in slices, and further entries may be applied in
   * between. A snapshot that was begun earlier is cancelled. The count of entries since the last snapshot is
   * reset.
   */
  beginSnapshot(): StateMachineSnapshot {
    const snapshot = new IncrementalSnapshot(this.#tree)
    this.#runningSnapshot = snapshot
    this.#entriesSinceSnapshot = 0
    this.#bytesSinceSnapshot = 0
    const header = this.#encodeHeader()
    let isHeaderDone = false
    return {
      meta: this.#applied,
      next: () => {
        if (this.#runningSnapshot !== snapshot) return { type: 'cancelled' }
        if (!isHeaderDone) {
          isHeaderDone = true
          return { type: 'slice', bytes: header }
        }
        const slice = snapshot.next()
        if (slice !== null) return { type: 'slice', bytes: slice }
        this.#runningSnapshot = null
        return { type: 'end' }
      },
    }
  }

  /** Encodes the header: its length, and then all state outside the tree. */
  #encodeHeader(): Uint8Array {
    const header = new JuteWriter()
    writeRecord(header, ENSEMBLE_RECORD, {
      format: SNAPSHOT_FORMAT,
      ensembleId: this.#ensemble?.id ?? '',
      secret: this.#ensemble?.secret ?? null,
    })
    writeRecord(header, MEMBERS_RECORD, {
      index: this.#membership?.index ?? 0,
      members: this.#membership === null ? null : encodeMembership(this.#membership.members),
      reconfig: this.#tree.reconfig ?? '',
    })
    const bytes = new Uint8Array(HEADER_LENGTH_BYTES + header.length)
    new DataView(bytes.buffer).setUint32(0, header.length)
    bytes.set(header.take(), HEADER_LENGTH_BYTES)
    return bytes
  }

  /**
   * Replaces the state with a snapshot.
   * @throws {JuteError} if the snapshot cannot be decoded.
   */
  restore({ meta, payload }: StoredSnapshot): void {
    const headerBytes = new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getUint32(0)
    const reader = new JuteReader(payload.subarray(HEADER_LENGTH_BYTES, HEADER_LENGTH_BYTES + headerBytes))
    const { format, ensembleId, secret } = readRecord(reader, ENSEMBLE_RECORD)
    if (format !== SNAPSHOT_FORMAT) throw new JuteError(`unknown snapshot format: ${format}`)
    const membersRecord = readRecord(reader, MEMBERS_RECORD)
    const members = decodeMembership(membersRecord.members)
    const tree = decodeTreeSnapshot(payload.subarray(HEADER_LENGTH_BYTES + headerBytes))
    // The zxid equals the log index, unless it was raised to a floor (zxid-floor.ts).
    invariant(
      'StateMachineSafety',
      tree.zxid === meta.lastIndex || tree.zxid >= ZXID_FLOOR_MIN,
      () => `the snapshot of entry ${meta.lastIndex} holds a tree with zxid ${tree.zxid}`,
    )
    tree.reconfig = membersRecord.reconfig || null
    this.#tree = tree
    this.#runningSnapshot = null
    this.#membership = members === null ? null : { index: asLogIndex(membersRecord.index), members }
    this.#ensemble = secret === null ? null : { id: ensembleId, secret: secret.slice() }
    this.#applied = meta
    this.#entriesSinceSnapshot = 0
    this.#bytesSinceSnapshot = 0
  }
}
