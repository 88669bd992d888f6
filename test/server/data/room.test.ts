import { expect, test } from 'vitest'
import { DiskRoom, type StoreSpaceUsage } from '../../../server/data/space/room.ts'
import { reserveBytesForDisk, reserveShares } from '../../../storage/directory/reserve.ts'

const MIB = 2 ** 20
const store = (usage: Partial<StoreSpaceUsage> = {}): StoreSpaceUsage => ({
  pendingBytes: 0,
  freePageBytes: 0,
  shrunkBytes: 0,
  ...usage,
})
/**
 * Returns how much each store may grow on a disk with a reserve of 1,600 bytes. This room is the free space
 * beyond the reserve. The log may use a quarter of the reserve.
 */
function roomsOf(
  { freeBytes, logBytes = 0 }: { freeBytes: number; logBytes?: number },
  ...stores: StoreSpaceUsage[]
) {
  const room = new DiskRoom({ freeBytes, reserveBytes: 1600 }, logBytes, stores)
  return stores.map((one) => room.forStore(one))
}

test('the reserve and its parts follow the size of the disk', () => {
  // The reserve is 64 MiB plus 1/64 of the disk, but at most a quarter of the disk and at most 1 GiB.
  expect([200e6, 1024 * MIB, 10e12].map(reserveBytesForDisk)).toEqual([50e6, 80 * MIB, 1024 * MIB])
  expect(reserveShares(1024 * MIB)).toMatchObject({ segmentBytes: 64 * MIB, overlayBytes: 192 * MIB })
  expect(reserveShares(64 * MIB)).toMatchObject({ segmentBytes: 4 * MIB, overlayBytes: 12 * MIB })
})

test.for([32, 128, 1024])(
  'a disk of %i GiB that other files fill to 97 percent takes writes',
  (gibibytes) => {
    const totalBytes = gibibytes * 1024 * MIB
    const disk = { freeBytes: 0.03 * totalBytes, reserveBytes: reserveBytesForDisk(totalBytes) }
    expect(new DiskRoom(disk, 0, []).forStore(store()).level).toBe(gibibytes < 128 ? 'enough' : 'ample')
  },
)

test('the level falls from ample to exhausted as the free space shrinks', () => {
  // `ample` needs 1,600 bytes of room, `enough` 400, and `low` any. A disk is `exhausted` if less than half
  // of the reserve is free.
  const levels = [3200, 3199, 1999, 1600, 799].map((free) => roomsOf({ freeBytes: free }, store())[0]?.level)
  expect(levels).toEqual(['ample', 'enough', 'low', 'full', 'exhausted'])
})

test('unwritten changes take room, and the log does only beyond its part of the reserve', () => {
  expect(roomsOf({ freeBytes: 2000 }, store({ pendingBytes: 100 }))).toMatchObject([{ roomBytes: 300 }])
  expect(roomsOf({ freeBytes: 1700, logBytes: 300 }, store())).toMatchObject([{ roomBytes: 400 }])
  expect(roomsOf({ freeBytes: 1500, logBytes: 500 }, store())).toMatchObject([{ roomBytes: 300 }])
})

test('free pages are room only for their own store', () => {
  expect(
    roomsOf({ freeBytes: 1600 }, store({ freePageBytes: 500, pendingBytes: 100 }), store()),
  ).toMatchObject([
    { level: 'enough', roomBytes: 400 },
    { level: 'full', roomBytes: 0 },
  ])
})

test('free pages do not count if the file has grown in spite of them, until keys are deleted', () => {
  expect(roomsOf({ freeBytes: 700 }, store({ freePageBytes: 9000 }))).toMatchObject([{ level: 'exhausted' }])
  expect(roomsOf({ freeBytes: 700 }, store({ freePageBytes: 9200, shrunkBytes: 200 }))).toMatchObject([
    { level: 'ample' },
  ])
})

test('the windows of all chains together fit into the room, or into a small part of the reserve', () => {
  const stores = Array.from({ length: 10 }, () => store())
  const total = (free: number) =>
    roomsOf({ freeBytes: free }, ...stores).reduce((sum, one) => sum + one.windowBytes, 0)
  // A window limits the uncommitted bytes of a chain. The windows share a quarter of the room (100,000 bytes
  // here), but at least a sixteenth of the reserve.
  expect(total(101_600)).toBeLessThanOrEqual(25_000)
  expect(total(1600)).toBeLessThanOrEqual(100)
})
