/** The server's one write-ahead log, shared by its replicas: one fdatasync serves all chains. */
import type { LogRecord } from '../../chain/events.ts'
import { type ClusterOptions, DURABILITIES, type Durability } from '../../protocol/cluster.ts'
import { entryBytes } from '../../protocol/entry.ts'
import type { ChainId, Epoch, Position } from '../../protocol/ids.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import type { FsyncPolicy } from '../../runtime/storage/wal/wal.ts'
import type { RecordWriter, ServerWal, StoredRecord } from '../ports.ts'

/**
 * After this many records of a chain, a *mark* is saved: the chain's seq and its position in the shared
 * write-ahead log. Once the chain's store has flushed that seq, the chain no longer needs the log before the
 * mark.
 */
const MARK_EVERY = 1024
/** An `encoded` record may hold many writes. It counts as one more record for each this many bytes. */
const ENCODED_RECORD_BYTES = 1024

interface Mark {
  readonly seq: number
  readonly walPosition: number
}

/** The newest position of a chain that has become durable. */
export interface Durable {
  readonly walPosition: number
  readonly position: Position
  readonly rewrites: number
}

interface Pending extends Durable {
  walPosition: number
  position: Position
  rewrites: number
}

interface ChainTrack {
  /**
   * The positions of this chain that were written to the log but are not reported as durable yet. There is
   * one for each event loop iteration that wrote records.
   */
  pending: Pending[]
  /**
   * The element of `pending` that belongs to the current event loop iteration, or null. Each further record
   * of the iteration updates it.
   */
  open: Pending | null
  /**
   * How often this chain's log was truncated or reset since the process started. The replica uses the count
   * to ignore a sync from before the last such change.
   */
  rewrites: number
  marks: Mark[]
  sinceMark: number
  lastSeq: number
  flushedSeq: number
  /**
   * The newest `member` record, which says in which epoch the replica was a serving member. The log must keep
   * that record until the store has the same epoch on the disk. After that, this field is null.
   */
  member: { readonly epoch: Epoch; readonly walPosition: number } | null
}

type Wanted = Exclude<LogRecord, { type: 'commit' }>

/** Records that are written together: consecutive entries of one chain, or one record of another type. */
interface Run {
  readonly chain: ChainId
  readonly records: Wanted[]
  bytes: number
}

const RUN_BYTES_MAX = 256 * 1024

/**
 * Writes the replicas' records to the log, reports what has become durable, and drops records that the stores
 * have flushed. A `commit` record is only a hint for recovery, so only a chain's last one in each event loop
 * iteration is written.
 */
export class ChainLog {
  readonly #wal: ServerWal
  readonly #writer: RecordWriter
  /** The records of this iteration, and earlier ones of the chains in `#held`. */
  #runs: Run[] = []
  readonly #held = new Set<ChainId>()
  readonly #tracks = new Map<ChainId, ChainTrack>()
  readonly #commits = new ShortLivedMap<ChainId, Position>()

  constructor(wal: ServerWal, writer: RecordWriter) {
    this.#wal = wal
    this.#writer = writer
  }

  /**
   * Queues a record. It is encoded at the end of the iteration, after the entries have been sent to the
   * successor.
   */
  append(chain: ChainId, record: LogRecord): void {
    if (record.type === 'commit') {
      this.#commits.set(chain, record.position)
      return
    }
    if (record.type === 'reset') this.#commits.delete(chain) // that commit point is in the discarded log
    const bytes = record.type === 'entry' ? entryBytes(record.entry) : RUN_BYTES_MAX
    const run = this.#runs.at(-1)
    if (run?.chain === chain && record.type === 'entry' && run.bytes < RUN_BYTES_MAX) {
      run.records.push(record)
      run.bytes += bytes
    } else this.#runs.push({ chain, records: [record], bytes })
  }

  /**
   * Writes this iteration's records to the disk (see `Wal.write`). The commit watermarks follow the entries.
   */
  write(): void {
    if (this.#runs.some(({ chain }) => !this.#held.has(chain))) {
      for (const { chain, records } of this.#runs) {
        const walPosition = this.#writer.append(chain, records)
        const track = this.#track(chain)
        for (const record of records) note(track, record, walPosition)
      }
      this.#runs = []
      for (const track of this.#tracks.values()) track.open = null
    }
    for (const [chain, position] of this.#commits)
      this.#writer.appendHint(chain, { type: 'commit', position })
    this.#commits.clear()
    this.#wal.write()
  }

  /**
   * Keeps a chain's records from causing a write and a sync, until `release`. They are still written when
   * another chain causes one.
   */
  hold(chain: ChainId): void {
    this.#held.add(chain)
  }

  release(chain: ChainId): void {
    if (this.#held.size > 0) this.#held.delete(chain)
  }

  /** Forgets a removed chain, so that its records no longer prevent the deletion of old parts of the log. */
  forget(chain: ChainId): void {
    this.#tracks.delete(chain)
  }

  /**
   * Writes the buffered `commit` records to the operating system's page cache. They are only hints for
   * recovery, so they need no sync.
   */
  writeHints(): void {
    this.#wal.writeHints()
  }

  #track(chain: ChainId): ChainTrack {
    let track = this.#tracks.get(chain)
    if (track === undefined) {
      track = {
        pending: [],
        open: null,
        rewrites: 0,
        marks: [],
        sinceMark: 0,
        lastSeq: 0,
        flushedSeq: 0,
        member: null,
      }
      this.#tracks.set(chain, track)
    }
    return track
  }

  /**
   * Returns, for each chain, the newest position that has become durable since the last call. It skips a
   * chain for which `mayConfirm` returns false.
   */
  takeDurable(mayConfirm: (chain: ChainId) => boolean): [ChainId, Durable][] {
    // Rule: ack-before-durable
    const walPosition = this.#wal.durablePosition
    const durable: [ChainId, Durable][] = []
    for (const [chain, track] of this.#tracks) {
      if (track.pending.length === 0 || !mayConfirm(chain)) continue
      let count = 0
      while ((track.pending[count]?.walPosition ?? Infinity) <= walPosition) count++
      const newest = track.pending[count - 1]
      if (newest === undefined) continue
      track.pending.splice(0, count)
      const { epoch, seq } = newest.position // copy the two fields, because `position` may be a whole entry
      durable.push([chain, { ...newest, position: { epoch, seq } }])
    }
    return durable
  }

  /**
   * Called when the store of `chain` is on the disk up to `seq`, together with the epoch `memberEpoch`. It
   * drops the part of the shared log that no store needs any more.
   *
   * A `member` record with a newer epoch stays in the log. It proves that the replica was a serving member,
   * and without that proof the replica could not restart the chain after all members have failed.
   */
  onStoreFlushed(chain: ChainId, seq: number, memberEpoch: number): void {
    const flushed = this.#track(chain)
    flushed.flushedSeq = seq
    if (flushed.member !== null && flushed.member.epoch <= memberEpoch) flushed.member = null
    let safe = this.#wal.lastPosition
    for (const track of this.#tracks.values()) {
      if (track.member !== null) safe = Math.min(safe, track.member.walPosition)
      if (track.flushedSeq >= track.lastSeq) continue // the store has flushed all records of this chain
      let marked = 0
      while (track.marks[0] !== undefined && track.marks[0].seq <= track.flushedSeq) {
        marked = track.marks[0].walPosition
        if (track.marks[1] === undefined || track.marks[1].seq > track.flushedSeq) break
        track.marks.shift()
      }
      safe = Math.min(safe, marked)
    }
    if (safe > 0) this.#wal.dropBefore(safe)
  }

  /** Sorts the records of the log by chain when the server starts, and remembers what they cover. */
  collect(records: Iterable<StoredRecord>): Map<ChainId, LogRecord[]> {
    const byChain = new Map<ChainId, LogRecord[]>()
    for (const { chain, record, walPosition } of records) {
      const list = byChain.get(chain)
      if (list === undefined) byChain.set(chain, [record])
      else list.push(record)
      const track = this.#track(chain)
      if (record.type === 'entry') track.lastSeq = record.entry.seq
      else if ('to' in record) track.lastSeq = record.to.seq
      else if (record.type === 'member') track.member = { epoch: record.epoch, walPosition }
      mark(track, record, walPosition)
    }
    return byChain
  }
}

/** Records the log position of a record, so that it can be reported as durable and later be dropped. */
function note(track: ChainTrack, record: Wanted, walPosition: number): void {
  if (record.type === 'member') {
    track.member = { epoch: record.epoch, walPosition }
    return
  }
  const position: Position = record.type === 'entry' ? record.entry : record.to
  if (record.type === 'truncate' || record.type === 'reset') {
    track.rewrites++
    track.marks = track.marks.filter((mark) => mark.seq <= position.seq)
  }
  if (track.open === null) {
    track.open = { walPosition, position, rewrites: track.rewrites }
    track.pending.push(track.open)
  } else {
    track.open.walPosition = walPosition
    track.open.position = position
    track.open.rewrites = track.rewrites
  }
  track.lastSeq = position.seq
  mark(track, record, walPosition)
}

function mark(track: ChainTrack, record: LogRecord, walPosition: number): void {
  track.sinceMark += record.type === 'encoded' ? 1 + record.payload.length / ENCODED_RECORD_BYTES : 1
  if (track.sinceMark < MARK_EVERY) return
  track.sinceMark = 0
  track.marks.push({ seq: track.lastSeq, walPosition })
}

/** The log's fsync policy for each durability setting of the cluster. */
export const FSYNC: Readonly<Record<Durability, FsyncPolicy>> = {
  sync: 'sync',
  interval: 'interval',
  memory: 'never',
}

/** The durability setting of one server's log. An operator may change it while the server runs. */
export class LogDurability {
  readonly #wal: Pick<ServerWal, 'policy' | 'usePolicy'>
  readonly #first: FsyncPolicy

  constructor(wal: Pick<ServerWal, 'policy' | 'usePolicy'>, first: FsyncPolicy) {
    this.#wal = wal
    this.#first = first
  }

  get policy(): FsyncPolicy {
    return this.#wal.policy ?? this.#first
  }

  /** The durability that applies to new writes now. */
  get present(): Durability {
    return DURABILITIES.find((durability) => FSYNC[durability] === this.policy) ?? 'memory'
  }

  /** Switches to the cluster's durability setting, as soon as all earlier records are synced. */
  follow({ durability }: ClusterOptions): void {
    this.#wal.usePolicy?.(FSYNC[durability])
  }
}
