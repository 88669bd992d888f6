/**
 * Watches the room on a server's disk, and tells the replicas and the manager (docs/internals/storage.md).
 * It measures at each tick, and also whenever the replicas have written a small part of the room.
 * `room.ts` defines the terms *room* and *reserve*.
 */

import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { isSpaceAtOrBelow, type RegisteredSpace, type SpaceLevel } from '../../../protocol/space.ts'
import type { SpaceStatus } from '../../../protocol/status.ts'
import { asError } from '../../../runtime/as-error.ts'
import { RESERVE_BYTES_MAX, reserveShares, retainedLogBytesMax } from '../../../storage/directory/reserve.ts'
import type { DiskSpace } from '../../../storage/files/disk-space.ts'
import type { ServerContext } from '../context.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { ReplicaHost } from '../hosting/replica-host.ts'
import { DiskRoom, type StoreRoom, type StoreSpaceUsage } from './room.ts'

/** The monitor's record of one replica. */
interface ReplicaSpace {
  fileBytes: number
  usedBytes: number
  /** The greatest `usedBytes` since new data last made the file longer. */
  peakUsedBytes: number
  /** The room that was last announced to the replica. Null means that its disk sets no limit. */
  announced: StoreRoom | null
}

/** If the free space is this many times the reserve, the log's size does not matter and is not measured. */
const PLENTY_RESERVES = 4
/** While room is low, the stores write their changes this often, so that deletes soon free their pages. */
const LOW_FLUSH_EVERY_MS = 500
/** The least time between two warnings about a full disk, because its level may change often. */
const WARN_EVERY_MS = 10_000
/** A measurement is due when the bytes written since the last one exceed both of these fractions. */
const MEASURE_AFTER = { reserveShare: 1 / 64, roomShare: 1 / 16 }
/** A registered size is rounded down by up to this fraction of itself or of the reserve. */
const ROUNDING_SHARE = 1 / 16
/** Room counts as short below this fraction of the stored data. */
const SHORT_ROOM_SHARE = 1 / 4

export interface DataServerForSpace extends ServerContext {
  readonly replicas: Pick<HostedReplicas, 'values' | 'stepChain'>
  /** Called when `mustPause` becomes false again. */
  readonly onPauseEnded: () => void
}

export class SpaceMonitor {
  readonly #server: DataServerForSpace
  readonly #replicaSpaces = new WeakMap<ReplicaHost, ReplicaSpace>()
  /** The last measurement. Null if the server has no disk. */
  #lastMeasurement: {
    readonly disk: DiskSpace
    readonly room: DiskRoom
    readonly stores: ReadonlyMap<ChainId, StoreRoom>
  } | null = null
  #bytesUntilMeasurement = 0
  #isFlushing = false
  #neededPauseAtMeasurement = false
  #flushedAtMs = Number.NEGATIVE_INFINITY
  #lastWarning = { isFull: false, atMs: Number.NEGATIVE_INFINITY }

  constructor(server: DataServerForSpace) {
    this.#server = server
  }

  /** Counts bytes that a replica is about to write to the disk. */
  spend(bytes: number): void {
    this.#bytesUntilMeasurement -= bytes
  }

  /** Whether no further entry may be confirmed as durable, until the stores have written their changes. */
  get mustPause(): boolean {
    return this.#neededPauseAtMeasurement && this.#isFlushing
  }

  /** Most bytes of changes that may wait in memory to be written to the stores, for all chains together. */
  get overlayBytesMax(): number {
    return reserveShares(this.#lastMeasurement?.disk.reserveBytes ?? RESERVE_BYTES_MAX).overlayBytes
  }

  /** Whether the disk has no room for another chain. It measures anew, with the effects of `measureDisk`. */
  get isDiskFull(): boolean {
    const disk = this.measureDisk()
    return disk !== null && disk.freeBytes < disk.reserveBytes
  }

  measureIfDue(): void {
    if (this.#bytesUntilMeasurement < 0) this.measure()
  }

  /**
   * Measures the room, and acts on the result: it limits the retained log, tells the replicas of changes, and
   * flushes the stores if room is low or the log is large. No replica may be in the middle of a step.
   */
  measure(): void {
    const { environment, replicas, hasStorageFailed } = this.#server
    this.#bytesUntilMeasurement = Number.POSITIVE_INFINITY
    if (hasStorageFailed()) return
    const disk = this.measureDisk()
    this.#limitRetainedLog(disk)
    if (disk === null) return
    const isPlenty = disk.freeBytes >= PLENTY_RESERVES * disk.reserveBytes
    const usages = new Map(Array.from(replicas.values(), (hosted) => [hosted, this.#measureUsage(hosted)]))
    const room = new DiskRoom(disk, isPlenty ? 0 : (environment.logBytes?.() ?? 0), [...usages.values()])
    const stores = new Map<ChainId, StoreRoom>()
    for (const [hosted, usage] of usages) {
      const storeRoom = room.forStore(usage)
      stores.set(hosted.chain, storeRoom)
      this.#announceRoom(hosted, storeRoom)
    }
    this.#lastMeasurement = { disk, room, stores }
    this.#bytesUntilMeasurement = Math.max(
      disk.reserveBytes * MEASURE_AFTER.reserveShare,
      room.roomBytes * MEASURE_AFTER.roomShare,
    )
    this.#neededPauseAtMeasurement = room.needsPause
    const level = this.#worstLevel
    const isFlushDue =
      isSpaceAtOrBelow(level, 'low') && environment.clock.nowMs() - this.#flushedAtMs >= LOW_FLUSH_EVERY_MS
    if (room.needsFlush || isFlushDue) this.#flushStores()
    this.#warnOfChange(isSpaceAtOrBelow(level, 'full'), disk)
  }

  #limitRetainedLog(disk: DiskSpace | null): void {
    const { environment, options } = this.#server
    const bytesMax = disk === null ? Infinity : retainedLogBytesMax(disk, this.#storedBytes)
    environment.retainedLog?.limitTo(Math.min(bytesMax, options.retainedLogBytesMax ?? Infinity))
  }

  get #storedBytes(): number {
    let bytes = 0
    for (const { store } of this.#server.replicas.values()) bytes += store.storedBytes
    return bytes
  }

  /**
   * Returns the free space, or null if it is not known. If the data directory is gone, this calls
   * `failStorage`, which steps every replica. So no replica may be in the middle of a step.
   */
  measureDisk(): DiskSpace | null {
    try {
      return this.#server.environment.disk?.() ?? null
    } catch (cause) {
      // Writes to open files still succeed after the data directory was deleted, but their data is lost.
      // After any other error, the next write finds out whether the disk has failed.
      if ((cause as { code?: unknown }).code === 'ENOENT')
        this.#server.failStorage(new Error('the data directory was deleted', { cause }))
      return null
    }
  }

  #spaceOf(hosted: ReplicaHost): ReplicaSpace {
    const replicaSpace = this.#replicaSpaces.get(hosted) ?? {
      fileBytes: 0,
      usedBytes: 0,
      peakUsedBytes: 0,
      announced: null,
    }
    this.#replicaSpaces.set(hosted, replicaSpace)
    return replicaSpace
  }

  #measureUsage(hosted: ReplicaHost): StoreSpaceUsage {
    const { store, uncommittedBytes = 0 } = hosted
    const { fileBytes = 0, usedBytes = 0 } = store.file?.size ?? {}
    const replicaSpace = this.#spaceOf(hosted)
    const hasGrown = fileBytes > replicaSpace.fileBytes && usedBytes > replicaSpace.usedBytes
    replicaSpace.peakUsedBytes = Math.min(
      fileBytes,
      Math.max(usedBytes, hasGrown ? 0 : replicaSpace.peakUsedBytes),
    )
    replicaSpace.fileBytes = fileBytes
    replicaSpace.usedBytes = usedBytes
    return {
      pendingBytes: uncommittedBytes + store.unwrittenBytes,
      freePageBytes: fileBytes - usedBytes,
      shrunkBytes: replicaSpace.peakUsedBytes - usedBytes,
    }
  }

  #announceRoom(hosted: ReplicaHost, room: StoreRoom): void {
    const { id, replicas } = this.#server
    const replicaSpace = this.#spaceOf(hosted)
    const isUnlimited = room.level === 'ample' && room.windowBytes >= CHAIN_LIMITS.dirtyBytesMax
    const limit = isUnlimited ? null : room
    if (
      limit?.level === replicaSpace.announced?.level &&
      limit?.windowBytes === replicaSpace.announced?.windowBytes
    )
      return
    replicaSpace.announced = limit
    replicas.stepChain(hosted.chain, {
      type: 'space',
      limit: limit && { server: id, level: limit.level, windowBytes: limit.windowBytes },
    })
  }

  #flushStores(): void {
    const { replicas, environment } = this.#server
    if (this.#isFlushing) return
    this.#isFlushing = true
    this.#flushedAtMs = environment.clock.nowMs()
    Promise.all(Array.from(replicas.values(), ({ store }) => store.flush()))
      .then(
        () => {
          const wasPaused = this.#neededPauseAtMeasurement
          this.#isFlushing = false
          if (wasPaused) this.#server.onPauseEnded()
        },
        (error) => this.#server.failStorage(asError(error)),
      )
      .catch(environment.onBug)
  }

  #warnOfChange(isFull: boolean, disk: DiskSpace): void {
    const { logger, clock } = this.#server.environment
    if (isFull === this.#lastWarning.isFull || clock.nowMs() - this.#lastWarning.atMs < WARN_EVERY_MS) return
    this.#lastWarning = { isFull, atMs: clock.nowMs() }
    if (isFull && disk.freeBytes === 0) logger.error(disk, 'the disk has no free bytes or inodes. Make room')
    else if (isFull) logger.error(disk, 'the disk is full, except for its reserve. Delete keys, or make room')
    else logger.warn(disk, 'the disk has room again')
  }

  get #worstLevel(): SpaceLevel {
    let worst: SpaceLevel = 'ample'
    for (const { level } of this.#lastMeasurement?.stores.values() ?? [])
      if (isSpaceAtOrBelow(level, worst)) worst = level
    return worst
  }

  /**
   * The space that the server reports to the manager. Sizes are rounded, because each change is a write at
   * the coordinators.
   */
  get registered(): RegisteredSpace | undefined {
    if (this.#lastMeasurement === null) return undefined
    const { disk, room, stores } = this.#lastMeasurement
    const rounded = (bytes: number) => {
      const unit = Math.max(
        disk.reserveBytes * ROUNDING_SHARE,
        2 ** Math.floor(Math.log2(Math.abs(bytes) * ROUNDING_SHARE)),
      )
      return Math.round(unit * Math.floor(bytes / unit))
    }
    const chains = Array.from(stores, ([chain, { level, roomBytes }]) => [
      chain,
      { level, roomBytes: rounded(roomBytes) },
    ])
    return {
      reserveBytes: disk.reserveBytes,
      roomBytes: rounded(room.roomBytes),
      chains: Object.fromEntries(chains),
    }
  }

  get status(): SpaceStatus | null {
    if (this.#lastMeasurement === null) return null
    const { room, stores } = this.#lastMeasurement
    const rooms = Array.from(stores.values(), ({ roomBytes }) => roomBytes)
    const roomBytes = Math.max(0, Math.round(rooms.length === 0 ? room.roomBytes : Math.min(...rooms)))
    const level = this.#worstLevel
    // The room is compared with our data, not with the disk: a small store on a crowded laptop has plenty.
    return {
      level,
      roomBytes,
      isShort: level !== 'ample' || roomBytes < this.#storedBytes * SHORT_ROOM_SHARE,
    }
  }
}
