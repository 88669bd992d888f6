/**
 * A coordinator's Raft snapshots on a simulated disk: like coordinator/process/snapshot-files.ts, but without
 * files.
 */

import type { OpenedRaftStorageAndSnapshot } from '../../../coordinator/process/member-environment.ts'
import type { SnapshotStore } from '../../../coordinator/process/raft-host.ts'
import type { SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type { SnapshotChunkData } from '../../../coordinator/raft/events.ts'
import { EMPTY_SNAPSHOT_META } from '../../../coordinator/raft/state.ts'
import { concatBytes } from '../../../protocol/concat-bytes.ts'
import { crc32 } from '../../../storage/files/crc32.ts'
import type { SimDisk } from '../kernel/disk.ts'

/**
 * Number of snapshots that are kept: the newest, and the previous one, which may be in transfer to a
 * follower.
 */
const SNAPSHOTS_KEPT = 2
const CHECKSUM_BYTES = 4
/** The speed at which a healthy disk writes a snapshot: 200 MB/s. */
const WRITE_BYTES_PER_US = 200

/** A snapshot does not match its checksum. */
export class CorruptSimSnapshotError extends Error {}

class DiskFullError extends Error {}

interface StoredSnapshot {
  readonly meta: SnapshotMeta
  /** Checksum and payload. A follower receives the same bytes and verifies the checksum. */
  readonly bytes: Uint8Array
}

/**
 * A coordinator's snapshots, which survive restarts of its process. A crash loses only a snapshot that is
 * still being written or received.
 */
export class SimSnapshotStorage implements SnapshotStore {
  readonly #disk: SimDisk
  /** Sorted, newest first. */
  #stored: StoredSnapshot[] = []
  /** The chunks of the snapshot that is being received, or null if there is none. */
  #staged: Uint8Array[] | null = null

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  get newest(): SnapshotMeta {
    return this.#stored[0]?.meta ?? EMPTY_SNAPSHOT_META
  }

  /**
   * Loads the newest snapshot for a new incarnation, and discards one that was partly received.
   *
   * @throws {CorruptSimSnapshotError}
   */
  load(): OpenedRaftStorageAndSnapshot['snapshot'] {
    this.#staged = null
    const [newest] = this.#stored
    return newest === undefined ? null : { meta: newest.meta, payload: verifiedPayload(newest.bytes) }
  }

  /** Calls `done` once the snapshot would survive a crash, or with the disk's error. */
  write(meta: SnapshotMeta, parts: readonly Uint8Array[], done: (error: Error | null) => void): void {
    const { process } = this.#disk
    const bytes = withChecksum(parts)
    const durationUs = this.#disk.drawSyncUs() + (bytes.length / WRITE_BYTES_PER_US) * this.#disk.slowness
    process.timers.after(durationUs / 1000, () => {
      try {
        this.#publish({ meta, bytes })
        done(null)
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error
        done(error)
      }
    })
  }

  /** Stores a complete snapshot, and deletes the oldest if there are more than `SNAPSHOTS_KEPT`. */
  #publish(snapshot: StoredSnapshot): void {
    this.#throwIfDiskFull()
    const others = this.#stored.filter(({ meta }) => !isSameSnapshot(meta, snapshot.meta))
    this.#stored = [snapshot, ...others]
      .sort((a, b) => b.meta.lastIndex - a.meta.lastIndex || b.meta.lastTerm - a.meta.lastTerm)
      .slice(0, SNAPSHOTS_KEPT)
  }

  read({
    meta: wanted,
    offset: wantedOffset,
    bytesMax,
  }: Parameters<SnapshotStore['read']>[0]): SnapshotChunkData | null {
    // If the wanted snapshot is no longer kept, the transfer starts again with the newest one.
    const match = wanted === null ? undefined : this.#stored.find(({ meta }) => isSameSnapshot(meta, wanted))
    const found = match ?? this.#stored[0]
    if (found === undefined) return null
    const offset = match === undefined ? 0 : wantedOffset
    const bytes = found.bytes.slice(offset, offset + bytesMax)
    return { meta: found.meta, offset, bytes, done: offset + bytes.length >= found.bytes.length }
  }

  stage({ offset, bytes }: SnapshotChunkData): void {
    this.#throwIfDiskFull()
    if (offset === 0) this.#staged = []
    const stagedBytes = this.#staged?.reduce((sum, chunk) => sum + chunk.length, 0)
    if (this.#staged === null || stagedBytes !== offset)
      throw new RangeError(`a snapshot chunk has offset ${offset}, but ${stagedBytes ?? 0} bytes are staged`)
    this.#staged.push(bytes)
  }

  finishStaged(meta: SnapshotMeta): Uint8Array {
    const bytes = concatBytes(this.#staged ?? [])
    this.#staged = null
    const payload = verifiedPayload(bytes)
    this.#publish({ meta, bytes })
    return payload
  }

  #throwIfDiskFull(): void {
    if (this.#disk.full) throw new DiskFullError('no space left on device')
  }

  /**
   * Flips a bit in the newest snapshot. The next incarnation detects that, and so does a follower that
   * receives the snapshot.
   *
   * @returns false if there is no snapshot.
   */
  flipBitOnDisk(): boolean {
    const [newest] = this.#stored
    if (newest === undefined) return false
    const at = this.#disk.process.rng.below(newest.bytes.length)
    newest.bytes[at] = (newest.bytes[at] ?? 0) ^ 1
    return true
  }

  /** Backs up the snapshots. @returns a function that restores the backup. */
  copy(): () => void {
    const stored = this.#stored.map(({ meta, bytes }) => ({ meta, bytes: bytes.slice() }))
    return () => {
      this.#stored = stored
    }
  }

  wipe(): void {
    this.#stored = []
  }
}

const isSameSnapshot = (a: SnapshotMeta, b: SnapshotMeta) =>
  a.lastIndex === b.lastIndex && a.lastTerm === b.lastTerm

function withChecksum(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = concatBytes([new Uint8Array(CHECKSUM_BYTES), ...parts])
  new DataView(bytes.buffer).setUint32(0, crc32(bytes.subarray(CHECKSUM_BYTES)))
  return bytes
}

function verifiedPayload(bytes: Uint8Array): Uint8Array {
  const payload = bytes.slice(CHECKSUM_BYTES)
  const isValid =
    bytes.length >= CHECKSUM_BYTES &&
    new DataView(bytes.buffer, bytes.byteOffset).getUint32(0) === crc32(payload)
  if (!isValid) throw new CorruptSimSnapshotError('a snapshot does not match its checksum')
  return payload
}
