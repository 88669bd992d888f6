import { describe, expect, test } from 'vitest'
import type { Entry } from '../../../protocol/entry.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import {
  CommittedWritesByKey,
  WeakReadChecker,
  WeakReadViolation,
} from '../../../workbench/sim/client/weak-reads.ts'
import { SimDisk } from '../../../workbench/sim/kernel/disk.ts'
import { SimProcess } from '../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../workbench/sim/kernel/scheduler.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'
import { CrashableStore, dumpStoreContent } from '../../../workbench/sim/server/crashable-store.ts'
import { SimStore } from '../../../workbench/sim/server/sim-store.ts'

const C0 = asChainId('c0')
const KEY = asKey('k')

const entry = (seq: number, epoch = 1): Entry => ({
  epoch: asEpoch(epoch),
  seq: asSeq(seq),
  origin: null,
  writes: [{ key: KEY, value: new Uint8Array([seq]), expiresAtWallMs: asMillis(0) }],
  sessions: null,
})

function machine(seed: number) {
  const scheduler = new VirtualTimeScheduler()
  const bugs: unknown[] = []
  const kernel = {
    scheduler,
    trace: new HashedEventTrace(),
    onBug: (_: SimProcess, error: unknown) => bugs.push(error),
  }
  const process = new SimProcess(kernel, 'n1', new Rng(seed))
  const disk = new SimDisk(process)
  return { scheduler, process, disk, bugs }
}

function store(seed: number) {
  const { disk, process, ...rest } = machine(seed)
  const sim = new SimStore(disk, 100)
  const flushed: number[] = []
  const failures: string[] = []
  const begin = () =>
    process.start(() =>
      sim.begin({
        onFlushed: ({ seq }) => flushed.push(seq),
        onDamage: () => {},
        onFailure: ({ message }) => failures.push(message),
        onApply: () => {},
      }),
    )
  begin()
  return { ...rest, disk, process, sim, flushed, failures, begin }
}

describe('a simulated store', () => {
  test('reaches the disk by itself, batch by batch', async () => {
    const { sim, scheduler, flushed } = store(1)
    for (let seq = 1; seq <= 3; seq++) sim.apply(entry(seq))
    expect(sim.get(KEY)?.version).toBe(3)
    expect(sim.flushed.meta.applied.seq).toBe(0)
    await scheduler.runUntil(1_000_000)
    expect(flushed).toEqual([3])
    expect(sim.flushed.meta.applied.seq).toBe(3)
    expect(scheduler.pending).toBe(0)
  })

  test('a crash keeps whole batches, at least those that were synced', async () => {
    const kept = new Set<number>()
    for (let seed = 1; seed <= 40; seed++) {
      const { sim, scheduler, process, disk, begin } = store(seed)
      disk.slowness = 10_000 // only the first batch is synced before the crash
      sim.apply(entry(1))
      let flushes = 0
      void sim.flush().then(() => flushes++)
      await scheduler.runUntil(10_000_000_000)
      expect(flushes).toBe(1)
      for (const seq of [2, 3, 4, 5]) {
        sim.apply(entry(seq))
        if (seq % 2 === 1) void sim.flush()
      }
      sim.apply(entry(6))
      process.crash()
      begin()
      const { seq } = sim.meta.applied
      // A batch ends at each flush.
      expect([1, 3, 5]).toContain(seq)
      expect(sim.get(KEY)?.version).toBe(seq)
      expect(sim.keyCount).toBe(1)
      kept.add(seq)
    }
    expect(kept.size).toBe(3)
  })

  test('a process that is killed leaves behind what it has written', async () => {
    const { sim, process, disk, begin } = store(1)
    disk.keeps = 'all'
    sim.apply(entry(1))
    void sim.flush()
    sim.apply(entry(2)) // this is in memory only
    process.crash('kill')
    begin()
    expect(sim.meta.applied.seq).toBe(1)
  })

  test('a full disk is reported once, and nothing is synced after it', async () => {
    const { sim, scheduler, disk, failures, flushed } = store(1)
    disk.full = true
    sim.apply(entry(1))
    await scheduler.runUntil(1_000_000)
    disk.full = false
    sim.apply(entry(2))
    await scheduler.runUntil(2_000_000)
    expect(failures).toHaveLength(1)
    expect(flushed).toEqual([])
  })
})

describe('the checker of weak reads', () => {
  // The key is written at seq 1 and 3.
  const history = [entry(1), { ...entry(2), writes: [] }, entry(3)]
  const checker = () =>
    new WeakReadChecker('client', new CommittedWritesByKey((_, seq) => history[seq - 1] ?? null))
  /** Builds the result of a read that was served at seq `at`, and found this version of the key, or none. */
  const values = (at: number, version: number | null, committed = true) =>
    ({
      type: 'values',
      committed,
      at: asSeq(at),
      values: [
        version === null
          ? null
          : { value: new Uint8Array([version]), version: asSeq(version), expiresAtWallMs: asMillis(0) },
      ],
    }) as const
  /** Checks a result, and throws if it is wrong. `floor` is the seq that the client has already seen. */
  const read = (result: ReturnType<typeof values>, floor = 0) =>
    checker().check({ chain: C0, keys: [KEY], floor, result })

  test('accepts committed values, and uncommitted ones that may vanish', () => {
    read(values(1, 1))
    read(values(2, 1))
    read(values(3, 3))
    read(values(4, 4, false))
    read(values(0, null))
    read(values(1, 1), 2)
  })

  test('rejects a read that goes back in time, and an overwritten, unwritten or future version', () => {
    const wrong = [
      () => read(values(1, 1), 3),
      () => read(values(5, 1, false), 3),
      () => read(values(3, 1)),
      () => read(values(3, 2)),
      () => read(values(3, null)),
      () => read(values(9, 9)),
      () => read(values(1, 3)),
    ]
    for (const one of wrong) expect(one).toThrow(WeakReadViolation)
  })
})

test('a store that copies a stale row counts as tampered with, so a scrub may accuse it', () => {
  const source = new CrashableStore()
  const copyOfSource = () => {
    const copy = new CrashableStore()
    for (const item of dumpStoreContent(source).items) copy.putSnapshotItem(item)
    return copy
  }
  source.apply(entry(1))
  source.apply(entry(2))
  expect(copyOfSource().wasTamperedWith).toBe(false)
  source.tamperWithRow(KEY, 'stale')
  expect(copyOfSource().wasTamperedWith).toBe(true)
})
