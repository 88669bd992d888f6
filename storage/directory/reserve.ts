/**
 * A disk's reserve is the space that keys and values may not fill, so that the log and deletions still work on
 * a full disk (docs/internals/storage.md). This file computes its size and its shares, and reads no disk.
 */

const MIB = 1024 * 1024
/** The shares are counted in sixteenths of the reserve. Even on a tiny disk, a sixteenth is this large. */
const SIXTEENTH_BYTES_MIN = 64 * 1024
export const RESERVE_BYTES_MAX = 1024 * MIB

/** The folder of old log segments in a server's data directory. It is deleted when its room is needed. */
export const RETAINED_LOG_FOLDER = 'wal-retained'

/** Returns the reserve of a disk: 50 MB of 200 MB, 80 MiB of 1 GiB, and 1 GiB from 60 GiB on. */
export const reserveBytesForDisk = (totalBytes: number): number =>
  Math.floor(Math.min(totalBytes / 4, 64 * MIB + totalBytes / 64, RESERVE_BYTES_MAX))

/** Divides the reserve among its uses. The shares are proportional, so that they also fit on a small disk. */
export function reserveShares(reserveBytes: number) {
  const sixteenth = Math.max(SIXTEENTH_BYTES_MIN, Math.floor(reserveBytes / 16))
  return {
    /** One file of a log, at a data server and at a coordinator. */
    segmentBytes: sixteenth,
    /** The keys and values of one batch of a store. */
    batchBytes: Math.floor(sixteenth / 2),
    /** The pages that one batch of a store rewrites. Each needs a free page, even for a deletion. */
    batchPageBytes: sixteenth,
    /** The changes that wait in memory to be written to the stores, for all chains together. */
    overlayBytes: 3 * sixteenth,
  }
}

/**
 * Returns the most bytes of old log segments to keep. It is the smaller of two limits:
 * - The size of the stores, because sending a longer log is slower than sending the stores. This limit is at
 *   least one reserve and at most 16 reserves.
 * - Half of the free space beyond two reserves. The other half stays free, because a deletion takes time.
 *
 * @param disk.freeBytes - includes the segments that are kept now.
 */
export function retainedLogBytesMax(
  { freeBytes, reserveBytes }: { readonly freeBytes: number; readonly reserveBytes: number },
  storedBytes: number,
): number {
  const usefulBytes = Math.min(Math.max(reserveBytes, storedBytes), 16 * reserveBytes)
  return Math.max(0, Math.min(usefulBytes, freeBytes / 2 - reserveBytes))
}

/**
 * Whether an error, or one of its causes, says that the disk had no room. It matches the message,
 * because LMDB passes on the C library's text. Node.js and the store report a full disk in the same words.
 */
export const isOutOfSpaceError = (error: unknown): boolean =>
  error instanceof Error && (/ENOSPC|no space left/i.test(error.message) || isOutOfSpaceError(error.cause))
