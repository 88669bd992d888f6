/**
 * A disk keeps a *reserve* of free space. A store's *room* is how much it can grow before it reaches the
 * reserve (docs/internals/storage.md).
 */
import { expect, test } from 'vitest'
import { DiskRoom, type StoreSpaceUsage } from '../../../server/data/space/room.ts'
import { reserveBytesForDisk, reserveShares } from '../../../storage/directory/reserve.ts'

const MIB = 2 ** 20
const GIB = 2 ** 30

const RESERVE_BYTES = 1600
/** The levels `ample` and `enough` need this much room. Less room is `low`, and no room is `full`. */
const AMPLE_ROOM_BYTES = RESERVE_BYTES
const ENOUGH_ROOM_BYTES = RESERVE_BYTES / 4
/** A disk with less free space than this is `exhausted`. */
const FLOOR_BYTES = RESERVE_BYTES / 2
/** This part of the reserve is meant for the log. */
const LOG_SHARE_BYTES = RESERVE_BYTES / 4

const store = (usage: Partial<StoreSpaceUsage> = {}): StoreSpaceUsage => ({
  pendingBytes: 0,
  freePageBytes: 0,
  shrunkBytes: 0,
  ...usage,
})

/** Returns the room of each store on a disk whose reserve is `RESERVE_BYTES`. */
function roomsOf(
  { freeBytes, logBytes = 0 }: { freeBytes: number; logBytes?: number },
  ...stores: StoreSpaceUsage[]
) {
  const room = new DiskRoom({ freeBytes, reserveBytes: RESERVE_BYTES }, logBytes, stores)
  return stores.map((usage) => room.forStore(usage))
}

test.for([
  { rule: 'a quarter of a small disk', diskBytes: 200e6, reserveBytes: 200e6 / 4 },
  { rule: '64 MiB plus 1/64 of a medium disk', diskBytes: GIB, reserveBytes: 64 * MIB + GIB / 64 },
  { rule: '1 GiB of a large disk', diskBytes: 10e12, reserveBytes: GIB },
])('the reserve is $rule', ({ diskBytes, reserveBytes }) => {
  expect(reserveBytesForDisk(diskBytes)).toBe(reserveBytes)
})

test.for([64, 1024])(
  'a log segment gets 1/16 of a reserve of %i MiB, and unwritten changes get 3/16',
  (mib) => {
    const reserveBytes = mib * MIB
    expect(reserveShares(reserveBytes)).toMatchObject({
      segmentBytes: reserveBytes / 16,
      overlayBytes: (3 * reserveBytes) / 16,
    })
  },
)

test.for([
  { diskGib: 32, level: 'enough' }, // 983 MiB free - 576 MiB reserve = 407 MiB of room
  { diskGib: 128, level: 'ample' }, // 3.84 GiB free - 1 GiB reserve = 2.84 GiB of room
  { diskGib: 1024, level: 'ample' }, // 30.72 GiB free - 1 GiB reserve = 29.72 GiB of room
])('a disk of $diskGib GiB that is 97 percent full still has $level room', ({ diskGib, level }) => {
  const diskBytes = diskGib * GIB
  const disk = { freeBytes: 0.03 * diskBytes, reserveBytes: reserveBytesForDisk(diskBytes) }
  const logBytes = 0
  expect(new DiskRoom(disk, logBytes, []).forStore(store()).level).toBe(level)
})

test.for([
  { freeBytes: RESERVE_BYTES + AMPLE_ROOM_BYTES, level: 'ample' },
  { freeBytes: RESERVE_BYTES + AMPLE_ROOM_BYTES - 1, level: 'enough' },
  { freeBytes: RESERVE_BYTES + ENOUGH_ROOM_BYTES - 1, level: 'low' },
  { freeBytes: RESERVE_BYTES, level: 'full' },
  { freeBytes: FLOOR_BYTES - 1, level: 'exhausted' },
])('the level is $level with $freeBytes free bytes', ({ freeBytes, level }) => {
  expect(roomsOf({ freeBytes }, store())).toMatchObject([{ level }])
})

test('changes that are not written yet reduce the room by their size', () => {
  const roomBeforeBytes = 400
  const pendingBytes = 100
  const rooms = roomsOf({ freeBytes: RESERVE_BYTES + roomBeforeBytes }, store({ pendingBytes }))
  expect(rooms).toMatchObject([{ roomBytes: roomBeforeBytes - pendingBytes }])
})

test.for([
  { logBytes: LOG_SHARE_BYTES - 100, excessBytes: 0 },
  { logBytes: LOG_SHARE_BYTES + 100, excessBytes: 100 },
])(
  'a log reduces the room only by the $excessBytes bytes that exceed its share of the reserve',
  ({ logBytes, excessBytes }) => {
    const roomWithoutLogBytes = 400
    const freeBytes = RESERVE_BYTES + roomWithoutLogBytes - logBytes
    expect(roomsOf({ freeBytes, logBytes }, store())).toMatchObject([
      { roomBytes: roomWithoutLogBytes - excessBytes },
    ])
  },
)

test('free pages in the file of one store give no room to another store', () => {
  const pendingBytes = 100
  const withFreePages = store({ freePageBytes: ENOUGH_ROOM_BYTES + pendingBytes, pendingBytes })
  const [ownRoom, otherRoom] = roomsOf({ freeBytes: RESERVE_BYTES }, withFreePages, store())
  // The disk itself has no room. The pending changes use up a part of the free pages.
  expect(ownRoom).toMatchObject({ level: 'enough', roomBytes: ENOUGH_ROOM_BYTES })
  expect(otherRoom).toMatchObject({ level: 'full', roomBytes: 0 })
})

test('a disk below the floor is exhausted in spite of free pages, until deletions make up the shortfall', () => {
  const shortfallBytes = 100
  const disk = { freeBytes: FLOOR_BYTES - shortfallBytes }
  // These pages would be ample room, but they may be unusable, for example while a backup holds them.
  const freePageBytes = 5 * AMPLE_ROOM_BYTES
  expect(roomsOf(disk, store({ freePageBytes }))).toMatchObject([{ level: 'exhausted' }])

  // The floor is lowered by as much as the data has shrunk. Then the free pages count again.
  const deletedBytes = 2 * shortfallBytes
  const afterDeletions = store({ freePageBytes: freePageBytes + deletedBytes, shrunkBytes: deletedBytes })
  expect(roomsOf(disk, afterDeletions)).toMatchObject([{ level: 'ample' }])
})

test.for([
  { limit: 'a quarter of the room', roomBytes: 100_000, limitBytes: 100_000 / 4 },
  { limit: '1/16 of the reserve of a full disk', roomBytes: 0, limitBytes: RESERVE_BYTES / 16 },
])('the uncommitted bytes of all chains together are limited to $limit', ({ roomBytes, limitBytes }) => {
  const stores = Array.from({ length: 10 }, () => store())
  const rooms = roomsOf({ freeBytes: RESERVE_BYTES + roomBytes }, ...stores)
  // `windowBytes` is how many bytes of one chain may be uncommitted.
  const totalWindowBytes = rooms.reduce((sum, { windowBytes }) => sum + windowBytes, 0)
  expect(totalWindowBytes).toBeGreaterThan(0)
  expect(totalWindowBytes).toBeLessThanOrEqual(limitBytes)
})
