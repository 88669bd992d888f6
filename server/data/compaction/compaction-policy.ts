/** Decides when a store's file is compacted without an operator, and whether the disk has room for that. */
import { formatBinaryBytes } from '../../../runtime/number-text.ts'
import type { StoreFileUsage } from '../../../storage/durable-store.ts'
import type { DiskSpace } from '../../../storage/files/disk-space.ts'

const COMPACTION_LIMITS = {
  /** A file with fewer free bytes is not compacted automatically. */
  compactedFreeBytesMin: 16 * 1024 * 1024,
  /** The wait after deletions have freed most of a file. It restarts while the deletions go on. */
  afterDeletionsMs: 10_000,
  /**
   * The first wait if most of a file is free although the data has not shrunk. LMDB writes every changed page
   * to a free one, so the file of a busy store soon grows again. So this wait doubles after each compaction.
   */
  afterOverwritesMs: 600_000,
  /** The first wait after a failure. It doubles up to `RETRY_MS_MAX`. */
  retryMs: 60_000,
}
const RETRY_MS_MAX = 3_600_000
/** The wait restarts when the data shrinks below this share of its size at the start of the wait. */
const SHRINKING_SHARE = 0.9
/** A compaction leaves this much free plus the size of the data, or the disk's reserve if that is less. */
const MARGIN_BYTES_MIN = 4 * 1024 * 1024

/** Decides when to compact one store. It is told the time, and reads no clock. */
export class CompactionPolicy {
  /** When the present wait began, and the size of the data then. Null unless most of the file is free. */
  #waiting: { readonly sinceMs: number; readonly usedBytes: number } | null = null
  #afterOverwritesMs = COMPACTION_LIMITS.afterOverwritesMs
  #retryMs = COMPACTION_LIMITS.retryMs
  /** The earliest time of the next attempt after a failure. */
  #notBeforeMs = 0

  /**
   * Notes the size of the file. Call it regularly.
   * @returns whether the file should be compacted now.
   */
  isDue(size: StoreFileUsage, nowMs: number): boolean {
    const { fileBytes, usedBytes } = size
    const freeBytes = fileBytes - usedBytes
    if (freeBytes <= usedBytes || freeBytes < COMPACTION_LIMITS.compactedFreeBytesMin) {
      this.#waiting = null
      return false
    }
    if (this.#waiting === null || usedBytes < SHRINKING_SHARE * this.#waiting.usedBytes)
      this.#waiting = { sinceMs: nowMs, usedBytes }
    const waitMs = hasShrunk(size) ? COMPACTION_LIMITS.afterDeletionsMs : this.#afterOverwritesMs
    return nowMs >= Math.max(this.#waiting.sinceMs + waitMs, this.#notBeforeMs)
  }

  /** Notes an automatic compaction of a file that had this size. */
  onCompacted(before: StoreFileUsage): void {
    if (!hasShrunk(before)) this.#afterOverwritesMs *= 2
    this.#retryMs = COMPACTION_LIMITS.retryMs
    this.#waiting = null
  }

  /** Notes a failed compaction. The next attempt waits, and each further failure doubles that wait. */
  onFailed(nowMs: number): void {
    this.#notBeforeMs = nowMs + this.#retryMs
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
  }
}

/**
 * Whether deletions explain at least a quarter of the free space. The threshold is low, because deletions
 * also make LMDB copy pages, and the old copies become free too.
 */
const hasShrunk = ({ fileBytes, usedBytes, peakUsedBytes }: StoreFileUsage): boolean =>
  4 * (peakUsedBytes - usedBytes) >= fileBytes - usedBytes

/**
 * Checks that the rest of a copy fits on the disk, and leaves the reserve for the log and the stores. A small
 * copy ends soon, so it may use most of the reserve: that is how a full disk gets its room back.
 *
 * @throws if there is too little room.
 */
export function checkDiskRoomForCompaction(
  disk: DiskSpace,
  copy: { usedBytes: number; copiedBytes: number },
): void {
  const { usedBytes, copiedBytes } = copy
  const marginBytes = Math.min(disk.reserveBytes, usedBytes + MARGIN_BYTES_MIN)
  const neededBytes = Math.max(0, usedBytes - copiedBytes) + marginBytes
  if (disk.freeBytes >= neededBytes) return
  throw new Error(
    `the copy needs ${formatBinaryBytes(neededBytes)} on the disk, and ${formatBinaryBytes(disk.freeBytes)} are free. Make room`,
  )
}
