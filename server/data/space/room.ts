/**
 * Computes how much room a disk has for each store (docs/internals/storage.md). It reads no file.
 *
 * The *reserve* is the free space that the data must leave, so that the log and deletions still work. A
 * store's *room* is how much it may grow until only the reserve is free.
 */
import type { SpaceLevel } from '../../../protocol/space.ts'
import type { DiskSpace } from '../../../storage/files/disk-space.ts'

export interface StoreSpaceUsage {
  /** The size of the uncommitted entries, and of the changes that are not in the store's file yet. */
  readonly pendingBytes: number
  /** The size of the free pages in the store's file. Only this store can use them. */
  readonly freePageBytes: number
  /** How much the data has shrunk since new data last had to make the file longer. */
  readonly shrunkBytes: number
}

export interface StoreRoom {
  readonly level: SpaceLevel
  /** How much the data may grow before it reaches the reserve. It is negative inside the reserve. */
  readonly roomBytes: number
  /** How many bytes of this chain may be uncommitted. It is a power of two, so that it seldom changes. */
  readonly windowBytes: number
}

// The following sizes are fractions of the disk's reserve.

/** The floor: with less free space than this, the level is `exhausted`. */
const FLOOR_SHARE = 1 / 2
/** Deletions lower the floor by at most this much. */
const FLOOR_CREDIT_SHARE_MAX = 1 / 4
/** A log that is larger than this pauses the commits. */
const LOG_SHARE_MAX = 1 / 4
/** The stores divide at least this much among their `windowBytes`. */
const WINDOWS_SHARE_MIN = 1 / 16
/** Pending changes of up to this size never pause the commits. */
const HARMLESS_PENDING_SHARE = 1 / 64
/** With less room than this, the level is `low`. */
const ENOUGH_ROOM_SHARE = 1 / 4

/** The stores divide this fraction of the space that is still unclaimed among their `windowBytes`. */
const WINDOWS_SHARE_OF_UNCLAIMED = 1 / 4

export class DiskRoom {
  /** The room for a store that has no free pages. */
  readonly roomBytes: number
  readonly #disk: DiskSpace
  readonly #logBytes: number
  readonly #pendingBytes: number
  readonly #storeCount: number

  constructor(disk: DiskSpace, logBytes: number, stores: readonly StoreSpaceUsage[]) {
    const { freeBytes, reserveBytes } = disk
    const sum = (bytes: (store: StoreSpaceUsage) => number) =>
      stores.reduce((total, store) => total + bytes(store), 0)
    this.#disk = disk
    this.#logBytes = logBytes
    this.#pendingBytes = sum(({ pendingBytes }) => pendingBytes)
    this.#storeCount = Math.max(1, stores.length)
    // The log lives in the reserve. So the room does not change when a segment is created or deleted.
    const dataMayUseBytes = freeBytes + Math.min(logBytes, this.#logBytesMax) - reserveBytes
    this.roomBytes = dataMayUseBytes - sum((store) => Math.max(0, store.pendingBytes - store.freePageBytes))
  }

  forStore({ pendingBytes, freePageBytes, shrunkBytes }: StoreSpaceUsage): StoreRoom {
    const { freeBytes, reserveBytes } = this.#disk
    const roomBytes = this.roomBytes + Math.max(0, freePageBytes - pendingBytes)
    // Free pages may be unusable: a backup may hold them, or a large value may need consecutive ones. So the
    // floor counts only free space on the disk. Deletions do not shorten the file, so they lower the floor
    // instead. Otherwise no deletion could end the level `exhausted`.
    const aboveFloorBytes =
      freeBytes - reserveBytes * FLOOR_SHARE + Math.min(shrunkBytes, reserveBytes * FLOOR_CREDIT_SHARE_MAX)
    const unclaimedBytes = Math.min(roomBytes, aboveFloorBytes - this.#pendingBytes)
    const totalBytes = Math.max(reserveBytes * WINDOWS_SHARE_MIN, unclaimedBytes * WINDOWS_SHARE_OF_UNCLAIMED)
    const shareBytes = totalBytes / this.#storeCount
    return {
      level: aboveFloorBytes < 0 ? 'exhausted' : levelOfRoom(roomBytes, reserveBytes),
      roomBytes,
      windowBytes: 2 ** Math.max(0, Math.floor(Math.log2(shareBytes))),
    }
  }

  /** Whether the stores should write their changes now, so that old segments of the log can be deleted. */
  get needsFlush(): boolean {
    return this.#logBytes > this.#logBytesMax / 2 || this.needsPause
  }

  /** Whether nothing more should commit until the stores have written their changes. */
  get needsPause(): boolean {
    const { freeBytes, reserveBytes } = this.#disk
    const mayRunOut =
      this.#pendingBytes >
      Math.max(reserveBytes * HARMLESS_PENDING_SHARE, freeBytes - reserveBytes * FLOOR_SHARE)
    return mayRunOut || this.#logBytes > this.#logBytesMax
  }

  get #logBytesMax(): number {
    return this.#disk.reserveBytes * LOG_SHARE_MAX
  }
}

function levelOfRoom(roomBytes: number, reserveBytes: number): SpaceLevel {
  if (roomBytes >= reserveBytes) return 'ample'
  if (roomBytes >= reserveBytes * ENOUGH_ROOM_SHARE) return 'enough'
  return roomBytes > 0 ? 'low' : 'full'
}
