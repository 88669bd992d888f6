/** The server's one write-ahead log, shared by its replicas: one fdatasync serves all chains. */
import type { ReplicaRecord } from '../../chain/events.ts'
import type { ChainId, LogPosition } from '../../protocol/ids.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import type { FsyncPolicy } from '../wal/wal.ts'
import {
  type ChainRecordWriter,
  type ChainWalRecord,
  type CopyMark,
  resolveCopyMarks,
} from './chain-records.ts'
import { estimateRecordBytes, UnflushedRecords } from './unflushed-records.ts'

/** A chain is *lagging* if the others have appended this much more than it has (see `#isLagging`). */
const LAG_BYTES = 64 * 1024 * 1024
/** Needed records are tracked in spans, each of which covers `LAG_BYTES / SPANS_PER_LAG` of the log. */
const SPANS_PER_LAG = 64

/**
 * The write-ahead log that all replicas of a server share. Positions are consecutive. The class `Wal`
 * documents the methods.
 */
export interface ServerWal {
  /** Every record up to here is durable, as the fsync policy defines it. */
  readonly durablePosition: number
  /** Every record up to here is synced. With the policy `never`, these records are only written. */
  readonly syncedPosition: number
  readonly lastPosition: number
  /** The fsync policy that applies now. If absent, the log still has the policy that it was opened with. */
  readonly policy?: FsyncPolicy
  /** Changes the policy while the server runs. */
  usePolicy?(policy: FsyncPolicy): void
  requireSync?(): void
  syncSoon?(): void
  write(): void
  writeHints(): void
  dropBefore(walPosition: number): void
  close(): PromiseLike<void>
}

/** The newest position of a chain that has become durable. */
export interface ChainDurablePosition {
  /** The position of the record in the shared log. */
  readonly walPosition: number
  /** The epoch and seq at which the chain's own log ends after that record. */
  readonly position: LogPosition
  /** The value of `ChainState.rewrites` after that record. */
  readonly rewrites: number
}

/** A position that is written, but not reported as durable yet. */
interface PendingPosition extends ChainDurablePosition {
  walPosition: number
  position: LogPosition
  rewrites: number
}

/** The state of one chain's part of the log. */
interface ChainState {
  /**
   * The positions of this chain that were written to the log but are not reported as durable yet. There is
   * one for each event loop iteration that wrote records.
   */
  pending: PendingPosition[]
  /**
   * The element of `pending` that belongs to the current event loop iteration, or null. Each further record
   * of the iteration updates it.
   */
  open: PendingPosition | null
  /**
   * How often this chain's log was truncated or reset since the process started. The replica uses the count
   * to ignore a sync from before the last such change.
   */
  rewrites: number
  /** The records that the chain still needs for its recovery. */
  needed: UnflushedRecords
}

type NonCommitRecord = Exclude<ReplicaRecord, { type: 'commit' }>

/**
 * Writes the replicas' records to the log, reports what has become durable, and drops records that the stores
 * have flushed. A `commit` record is only a hint for recovery, so only a chain's last one in each event loop
 * iteration is written.
 *
 * The log is trimmed only at its front, so one chain that is idle or stuck could keep the records of all the
 * others. If a chain is lagging, its store is asked for a flush. If the chain needs old records even
 * after that flush, they are copied to the end of the log.
 */
export class ChainLog {
  readonly #wal: ServerWal
  readonly #writer: ChainRecordWriter
  /** The records of this iteration, and earlier ones of the chains in `#heldChains`. */
  #queued: { readonly chain: ChainId; record: NonCommitRecord }[] = []
  readonly #heldChains = new Set<ChainId>()
  readonly #states = new Map<ChainId, ChainState>()
  /** The newest commit point that each chain has appended in this iteration. */
  readonly #commits = new ShortLivedMap<ChainId, LogPosition>()
  readonly #lagBytes: number
  readonly #askFlush: (chain: ChainId) => void
  /** The size of all records so far. Copies do not count, so that one copy never causes another. */
  #bytes = 0
  /** The position of the newest record that cancels earlier ones. Nothing is dropped until it is synced. */
  #lastCancellingWalPosition = 0

  /** @param options.askFlush - makes the store of a chain flush soon, even if nothing has changed. */
  constructor(
    wal: ServerWal,
    writer: ChainRecordWriter,
    options: { readonly askFlush?: (chain: ChainId) => void; readonly lagBytes?: number | undefined } = {},
  ) {
    this.#wal = wal
    this.#writer = writer
    this.#askFlush = options.askFlush ?? (() => {})
    this.#lagBytes = options.lagBytes ?? LAG_BYTES
  }

  /**
   * Queues a record. It is encoded at the end of the iteration, after the entries have been sent to the
   * successor.
   */
  append(chain: ChainId, record: ReplicaRecord): void {
    if (record.type === 'commit') {
      this.#commits.set(chain, record.position)
      return
    }
    if (record.type === 'reset') this.#commits.delete(chain) // that commit point is in the discarded log
    // Entries share a record where they can, because a record costs a header, a checksum and a dozen calls.
    const last = this.#queued.at(-1)
    const entries =
      last?.record.type === 'entries' && record.type === 'entries'
        ? last.record.entries.joinedWith(record.entries)
        : null
    if (last !== undefined && entries !== null) last.record = { type: 'entries', entries }
    else this.#queued.push({ chain, record })
  }

  /**
   * Writes this iteration's records to the disk (see `Wal.write`). The commit points follow the entries.
   */
  write(): void {
    if (this.#queued.some(({ chain }) => !this.#heldChains.has(chain))) {
      for (const { chain, record } of this.#queued) this.#writeRecord(chain, record)
      this.#queued = []
      for (const state of this.#states.values()) state.open = null
    }
    for (const [chain, position] of this.#commits)
      this.#writer.appendHint(chain, { type: 'commit', position })
    this.#commits.clear()
    this.#wal.write()
  }

  #writeRecord(chain: ChainId, record: NonCommitRecord): void {
    const walPosition = this.#writer.append(chain, record)
    const state = this.#stateOf(chain)
    state.needed.add(record, { walPosition, atBytes: this.#bytes })
    this.#bytes += estimateRecordBytes(record)
    if (record.type === 'truncate' || record.type === 'reset') this.#lastCancellingWalPosition = walPosition
    if (record.type === 'encoded' && record.needsSync === true) this.#wal.requireSync?.()
    // A `member` record is synced under every durability setting. After a power cut, the chain can restart
    // only if some server can prove that it was a member.
    if (record.type === 'member') this.#wal.syncSoon?.()
    else addPendingPosition(state, record, walPosition)
  }

  /**
   * Keeps a chain's records from causing a write and a sync, until `release`. They are still written when
   * another chain causes one.
   */
  hold(chain: ChainId): void {
    this.#heldChains.add(chain)
  }

  release(chain: ChainId): void {
    if (this.#heldChains.size > 0) this.#heldChains.delete(chain)
  }

  /** Forgets a removed chain, so that its records no longer prevent the deletion of old parts of the log. */
  forget(chain: ChainId): void {
    this.#states.delete(chain)
    this.#commits.delete(chain)
    this.#heldChains.delete(chain)
    this.#queued = this.#queued.filter((queued) => queued.chain !== chain)
  }

  /**
   * Writes the buffered `commit` records to the operating system's page cache. They are only hints for
   * recovery, so they need no sync.
   */
  writeHints(): void {
    this.#wal.writeHints()
  }

  #stateOf(chain: ChainId): ChainState {
    let state = this.#states.get(chain)
    if (state === undefined) {
      state = {
        pending: [],
        open: null,
        rewrites: 0,
        needed: new UnflushedRecords(this.#lagBytes / SPANS_PER_LAG),
      }
      this.#states.set(chain, state)
    }
    return state
  }

  /**
   * Returns, for each chain, the newest position that has become durable since the last call. It skips a
   * chain for which `mayConfirm` returns false.
   */
  takeDurable(mayConfirm: (chain: ChainId) => boolean): [ChainId, ChainDurablePosition][] {
    // Mutant: ack-before-durable
    const walPosition = this.#wal.durablePosition
    const durable: [ChainId, ChainDurablePosition][] = []
    for (const [chain, state] of this.#states) {
      if (state.pending.length === 0 || !mayConfirm(chain)) continue
      let count = 0
      while ((state.pending[count]?.walPosition ?? Infinity) <= walPosition) count++
      const newest = state.pending[count - 1]
      if (newest === undefined) continue
      state.pending.splice(0, count)
      durable.push([chain, newest])
    }
    return durable
  }

  /**
   * Called when the store of `chain` is on the disk up to `seq`, together with the epoch `memberEpoch`. It
   * drops the part of the shared log that no store needs any more, and asks lagging chains for a flush.
   */
  onStoreFlushed(chain: ChainId, seq: number, memberEpoch: number): void {
    this.#stateOf(chain).needed.forgetFlushed(seq, memberEpoch)
    let oldestNeeded = this.#wal.lastPosition
    for (const [other, { needed }] of this.#states) {
      oldestNeeded = Math.min(oldestNeeded, needed.oldest?.walPosition ?? oldestNeeded)
      if (other !== chain && this.#isLagging(needed)) this.#askFlush(other)
    }
    if (this.#wal.syncedPosition < this.#lastCancellingWalPosition) return
    this.#wal.dropBefore(oldestNeeded)
  }

  /**
   * Whether a chain keeps too much of the log from being dropped. Count from the oldest record that the chain
   * needs: it is lagging if the other chains have since appended `#lagBytes` more than the chain itself. So
   * copying its records forward never writes more than it frees.
   */
  #isLagging({ oldest, bytes }: UnflushedRecords): boolean {
    return oldest !== null && this.#bytes - oldest.atBytes >= this.#lagBytes + 2 * bytes
  }

  /**
   * Replaces all records of a chain by a copy at the end of the log, if the chain is lagging. The
   * copy causes no sync and no `durable` event. It counts only if it reaches the disk whole (see `recover`).
   *
   * @param buildRecords - returns the records of the copy, or null if there can be none now.
   */
  copyForward(chain: ChainId, buildRecords: () => readonly ReplicaRecord[] | null): void {
    const state = this.#stateOf(chain)
    if (!this.#isLagging(state.needed) || state.needed.hasMemberRecord) return
    // The copy would contain the queued records, and they would be written again after it.
    if (this.#queued.some((queued) => queued.chain === chain)) return
    const records = buildRecords()
    if (records === null) return
    state.needed = new UnflushedRecords(this.#lagBytes / SPANS_PER_LAG)
    this.#appendCopyMark(chain, 'begin')
    for (const record of records) {
      this.#writer.appendHint(chain, record)
      const location = { walPosition: this.#wal.lastPosition, atBytes: this.#bytes }
      state.needed.add(record, location)
    }
    this.#appendCopyMark(chain, 'end')
  }

  #appendCopyMark(chain: ChainId, step: CopyMark['step']): void {
    this.#writer.appendHint(chain, { type: 'copy', step })
    this.#lastCancellingWalPosition = this.#wal.lastPosition
  }

  /**
   * Sorts the records of the log by chain when the server starts, and remembers what they cover. A whole copy
   * replaces the chain's earlier records. A copy that a crash has cut off is ignored, and gets the mark
   * `abort`, so that later starts can tell it from the records that follow it.
   */
  recover(records: Iterable<ChainWalRecord>): Map<ChainId, ReplicaRecord[]> {
    const { byChain: located, cutOff } = resolveCopyMarks(records, (record, walPosition) => {
      const atBytes = this.#bytes
      this.#bytes += estimateRecordBytes(record)
      return { record, walPosition, atBytes }
    })
    for (const chain of cutOff) this.#appendCopyMark(chain, 'abort')

    const byChain = new Map<ChainId, ReplicaRecord[]>()
    for (const [chain, chainRecords] of located) {
      const { needed } = this.#stateOf(chain)
      for (const { record, ...location } of chainRecords) needed.add(record, location)
      byChain.set(
        chain,
        chainRecords.map(({ record }) => record),
      )
    }
    return byChain
  }
}

/** Remembers where a chain's log ends after a record, to report it as durable later. Counts rewrites too. */
function addPendingPosition(
  state: ChainState,
  record: Exclude<NonCommitRecord, { type: 'member' }>,
  walPosition: number,
): void {
  const position: LogPosition = record.type === 'entries' ? record.entries.lastPosition : record.to
  if (record.type === 'truncate' || record.type === 'reset') state.rewrites++
  if (state.open === null) {
    state.open = { walPosition, position, rewrites: state.rewrites }
    state.pending.push(state.open)
  } else {
    state.open.walPosition = walPosition
    state.open.position = position
    state.open.rewrites = state.rewrites
  }
}
