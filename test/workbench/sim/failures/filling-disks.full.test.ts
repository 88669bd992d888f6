/**
 * Disks fill gradually, and into their reserve: the space that a server keeps free. Meanwhile the simulator
 * checks the invariant ReserveKept, and that no refused write took effect.
 */
import { expect, test } from 'vitest'
import { Bench, FOR_EVER, type Position } from './bench.ts'

/** A log segment is a sixteenth of the disk's reserve, as on a real disk. */
const SEGMENT_BYTES = 4096

/** Fills one member's disk, or all disks, until 90 % of the reserve is free. Returns the member's name. */
function fill(bench: Bench, position: Position, { isEverywhere = false } = {}): string {
  const target = bench.at(position)
  bench.inject({
    type: 'filling-disk',
    target,
    isEverywhere,
    fillMs: 1000,
    leftReserves: 0.9,
    forMs: FOR_EVER,
  })
  return target.name
}

const refusalCount = ({ cluster }: Bench): number =>
  cluster.history.events.filter((event) => event.type === 'fail' && event.reason === 'refused').length
const servingMembersOf = ({ cluster }: Bench) =>
  cluster.config('c0')?.members.flatMap(({ server, serving }) => (serving ? server : []))

test.for([
  ['craq', 'head'],
  ['primary-backup', 'tail'],
] as const)(
  '%s: a %s with a full disk leaves, no write is refused, and it returns once it has room',
  async ([replication, position]) => {
    const bench = await Bench.begin({ shape: { servers: 3, replication, segmentBytes: SEGMENT_BYTES } })
    const name = fill(bench, position)
    await bench.runForSeconds(4)
    const epochAfterLeaving = bench.cluster.config('c0')?.epoch
    await bench.runForSeconds(6)
    expect(bench.dropped).toEqual([name])
    // The chain does not change again while the disk is full.
    expect(bench.cluster.config('c0')?.epoch).toBe(epochAfterLeaving)
    expect(refusalCount(bench)).toBe(0)

    bench.heal()
    await bench.runForSeconds(5)
    expect(servingMembersOf(bench)).toHaveLength(3)
    await bench.check()
  },
)

test.for(['craq', 'primary-backup'] as const)(
  '%s: with all disks full, writes that add data are refused, and a head that has crashed returns',
  async (replication) => {
    const bench = await Bench.begin({ shape: { servers: 3, replication, segmentBytes: SEGMENT_BYTES } })
    fill(bench, 'head', { isEverywhere: true })
    await bench.runForSeconds(3)
    expect(bench.dropped).toEqual([])
    expect(refusalCount(bench)).toBeGreaterThan(0)

    bench.inject({ type: 'crash', targets: [bench.at('head')], downMs: [1000] })
    await bench.runForSeconds(6)
    expect(servingMembersOf(bench)).toHaveLength(3)
    // From 4 s after the crash on, the chain answers the writes that add no data, such as deletes.
    expect(bench.writeRate(4000)).toBeGreaterThan(0)

    // Once the disks have room again, no more writes are refused.
    bench.heal()
    await bench.runForSeconds(1)
    const refusalsBefore = refusalCount(bench)
    await bench.runForSeconds(2)
    expect(refusalCount(bench)).toBe(refusalsBefore)
    await bench.check()
  },
)
