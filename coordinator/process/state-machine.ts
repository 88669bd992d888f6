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
import { decodeZnodeCommand, type ZnodeCommand } from '../znodes/command.ts'
import { formatEnsembleRows } from '../znodes/ensemble-rows.ts'
import { IncrementalSnapshot } from '../znodes/incremental-snapshot.ts'
import { applyEnsembleMembership } from '../znodes/reconfig.ts'
import { decodeTreeSnapshot } from '../znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes, type ZnodeTree } from '../znodes/tree.ts'
import { decodeFoundingEntry, type EnsembleIdentity } from './ensemble.ts'
import { toEnsembleRows } from './member-addresses.ts'

/**
 * A command that does nothing. It is applied in place of log entries that are not znode commands: a leader's
 * no-op, the entry with the ensemble's id, and membership changes.
 */
const NO_OP_COMMAND: ZnodeCommand = {
  timeWallMs: 0,
  session: 0n,
  owner: null,
  order: 0,
  identities: null,
  op: { type: 'noop' },
}

/** The first record of a snapshot's header. The encoded znodes come after the header. */
const HEADER = defineRecordLayout('StateHeader', [
  ['format', 'int'],
  ['ensembleId', 'ustring'],
  ['secret', 'buffer'],
])
const FORMAT = 2
const HEADER_LENGTH_BYTES = 4
/** The second record of the header: the membership, and the members that a running `reconfig` requests. */
const MEMBERS = defineRecordLayout('Members', [
  ['index', 'long'],
  ['members', 'buffer'],
  ['reconfig', 'ustring'],
])

type SnapshotStep =
  | { readonly type: 'slice'; readonly bytes: Uint8Array }
  | { readonly type: 'end' }
  /** The snapshot must be discarded, because the state was replaced meanwhile. */
  | { readonly type: 'cancelled' }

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
  #snapshot: IncrementalSnapshot | null = null
  #entriesSinceSnapshot = 0
  #bytesSinceSnapshot = 0

  get tree(): ZnodeTree {
    return this.#tree
  }

  /** The ensemble's id and secret, or `null` until the log entry that sets them has been applied. */
  get ensemble(): EnsembleIdentity | null {
    return this.#ensemble
  }

  get applied(): SnapshotMeta {
    return this.#applied
  }

  /** The committed members of the ensemble, or null if the log has no membership yet. */
  get membership(): Membership | null {
    return this.#membership
  }

  /** Counts the entries that a restart would have to apply again. */
  get sinceSnapshot(): { readonly entries: number; readonly bytes: number } {
    return { entries: this.#entriesSinceSnapshot, bytes: this.#bytesSinceSnapshot }
  }

  /**
   * Applies one committed entry. Every entry advances the zxid (ZooKeeper's transaction number), even if it
   * changes nothing else.
   */
  apply({ index, term, command: bytes }: LogEntry): {
    readonly command: ZnodeCommand
    readonly result: ZnodeCommandResult
  } {
    const founding = bytes === null ? null : decodeFoundingEntry(bytes)
    this.#ensemble ??= founding
    const members = decodeMembership(bytes)
    const isInternal = bytes === null || founding !== null || members !== null
    const command = isInternal ? NO_OP_COMMAND : decodeZnodeCommand(bytes)
    this.#snapshot?.saveBeforeApplying(command)
    // The zxid is the log index plus the numbers that earlier `raise-zxid` entries have skipped.
    // Mutant: zxid-falls-back
    const skipped = this.#tree.zxid - this.#applied.lastIndex
    const next = index + skipped
    const zxid = command.op.type === 'raise-zxid' ? Math.max(next, command.op.floor) : next
    let result = applyCommandToTree(this.#tree, zxid, command)
    if (members !== null) result = { ...result, ...this.#applyMembership({ index, members }, zxid) }
    this.#applied = { lastIndex: index, lastTerm: term }
    this.#entriesSinceSnapshot += 1
    this.#bytesSinceSnapshot += bytes?.length ?? 0
    return { command, result }
  }

  /** Adopts a committed membership, and shows it in `/zookeeper/config`. */
  #applyMembership(membership: Membership, zxid: number): ReturnType<typeof applyEnsembleMembership> {
    const before = toEnsembleRows(this.#membership?.members ?? [])
    const rows = toEnsembleRows(membership.members)
    this.#membership = membership
    // An admission only records which data directory a member uses (raft/directories.ts). The list of
    // members that clients see is unchanged, so it keeps its version. Otherwise a client's `reconfig` that
    // names this version would fail for no visible reason.
    const isAdmission =
      admitsDirectories(membership.members) && formatEnsembleRows(rows) === formatEnsembleRows(before)
    return isAdmission ? {} : applyEnsembleMembership(this.#tree, { rows, zxid })
  }

  /**
   * Replaces the ensemble's id and secret. This is used on a stopped coordinator, to start a new ensemble
   * from its data after a majority was lost.
   */
  refound(ensemble: EnsembleIdentity): void {
    this.#ensemble = ensemble
  }

  /**
   * Begins a snapshot of the present state. It is read in slices, and further entries may be applied in
   * between. A snapshot that was begun earlier is cancelled. The count of entries since the last snapshot is
   * reset.
   */
  beginSnapshot(): StateMachineSnapshot {
    const snapshot = new IncrementalSnapshot(this.#tree)
    this.#snapshot = snapshot
    this.#entriesSinceSnapshot = 0
    this.#bytesSinceSnapshot = 0
    const header = this.#encodeHeader()
    let isHeaderDone = false
    return {
      meta: this.#applied,
      next: () => {
        if (this.#snapshot !== snapshot) return { type: 'cancelled' }
        if (!isHeaderDone) {
          isHeaderDone = true
          return { type: 'slice', bytes: header }
        }
        const slice = snapshot.next()
        if (slice !== null) return { type: 'slice', bytes: slice }
        this.#snapshot = null
        return { type: 'end' }
      },
    }
  }

  /** Encodes the header: its length, and then all state outside the tree. */
  #encodeHeader(): Uint8Array {
    const header = new JuteWriter()
    writeRecord(header, HEADER, {
      format: FORMAT,
      ensembleId: this.#ensemble?.id ?? '',
      secret: this.#ensemble?.secret ?? null,
    })
    writeRecord(header, MEMBERS, {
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
  restore({ meta, payload }: { readonly meta: SnapshotMeta; readonly payload: Uint8Array }): void {
    const headerBytes = new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getUint32(0)
    const reader = new JuteReader(payload.subarray(HEADER_LENGTH_BYTES, HEADER_LENGTH_BYTES + headerBytes))
    const { format, ensembleId, secret } = readRecord(reader, HEADER)
    if (format !== FORMAT) throw new JuteError(`unknown snapshot format: ${format}`)
    const stored = readRecord(reader, MEMBERS)
    const members = decodeMembership(stored.members)
    const tree = decodeTreeSnapshot(payload.subarray(HEADER_LENGTH_BYTES + headerBytes))
    // The zxid equals the log index, unless it was raised to a floor (zxid-floor.ts).
    invariant(
      'StateMachineSafety',
      tree.zxid === meta.lastIndex || tree.zxid >= ZXID_FLOOR_MIN,
      () => `snapshot of ${meta.lastIndex} holds the state at ${tree.zxid}`,
    )
    tree.reconfig = stored.reconfig || null
    this.#tree = tree
    this.#snapshot = null
    this.#membership = members === null ? null : { index: asLogIndex(stored.index), members }
    this.#ensemble = secret === null ? null : { id: ensembleId, secret: secret.slice() }
    this.#applied = meta
    this.#entriesSinceSnapshot = 0
    this.#bytesSinceSnapshot = 0
  }
}
