/**
 * Tests the simulator's stores, and its checker of weak (not linearizable) reads. The entries of these tests
 * write one key, whose version is the seq of its newest entry.
 */
import { describe, expect, test } from 'vitest'
import type { Entry } from '../../../protocol/entry.ts'
import { asChainId, asEpoch, asKey, asSeq, NEVER_EXPIRES } from '../../../protocol/ids.ts'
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
const BATCH_DELAY_MS = 100

const entry = (seq: number): Entry => ({
  epoch: asEpoch(1),
  seq: asSeq(seq),
  origin: null,
  writes: [{ key: KEY, value: new Uint8Array([seq]), expiresAtWallMs: NEVER_EXPIRES }],
  sessions: null,
})

function startStore({ seed = 1 } = {}) {
  const scheduler = new VirtualTimeScheduler()
  const onBug = (_: SimProcess, error: unknown) => expect.fail(`the process has thrown ${error}`)
  const process = new SimProcess({ scheduler, trace: new HashedEventTrace(), onBug }, 'n1', new Rng(seed))
  const disk = new SimDisk(process)
  const store = new SimStore(disk, BATCH_DELAY_MS)
  /** The seq of the last entry of each batch that has become durable. */
  const flushedSeqs: number[] = []
  const failures: string[] = []
  const start = () =>
    process.start(() =>
      store.begin({
        onFlushed: ({ seq }) => flushedSeqs.push(seq),
        onDamage: () => {},
        onFailure: ({ message }) => failures.push(message),
        onApply: () => {},
      }),
    )
  start()
  return { scheduler, disk, process, store, flushedSeqs, failures, start }
}

describe('a simulated store', () => {
  test('writes applied entries to the disk in one batch, without a call of `flush`', async () => {
    const { store, scheduler, flushedSeqs } = startStore()
    for (let seq = 1; seq <= 3; seq++) store.apply(entry(seq))
    expect(store.get(KEY)?.version).toBe(3)
    expect(store.flushed.meta.applied.seq).toBe(0)
    await scheduler.runUntil(1_000_000)
    expect(flushedSeqs).toEqual([3])
    expect(store.flushed.meta.applied.seq).toBe(3)
    expect(scheduler.pending, 'timers that are still set').toBe(0)
  })

  test('a crash keeps whole batches, at least those that were synced', async () => {
    const kept = new Set<number>()
    for (let seed = 1; seed <= 40; seed++) {
      const { store, scheduler, process, disk, start } = startStore({ seed })
      disk.slowness = 10_000
      // A batch ends at each flush. The first batch, with entry 1, is synced.
      store.apply(entry(1))
      let isSynced = false
      void store.flush().then(() => {
        isSynced = true
      })
      await scheduler.runUntil(10_000_000_000)
      expect(isSynced).toBe(true)
      // The batches that end with 3 and 5 are written, but not synced. Entry 6 is only in memory.
      for (const seq of [2, 3, 4, 5, 6]) {
        store.apply(entry(seq))
        if (seq === 3 || seq === 5) void store.flush()
      }
      process.crash()
      start()
      const { seq } = store.meta.applied
      expect([1, 3, 5]).toContain(seq)
      expect(store.get(KEY)?.version).toBe(seq)
      expect(store.keyCount).toBe(1)
      kept.add(seq)
    }
    expect(kept).toEqual(new Set([1, 3, 5]))
  })

  test('a process that is killed leaves behind what it has written', async () => {
    const { store, process, disk, start } = startStore()
    disk.keeps = 'all' // the machine stays up, so unsynced writes survive
    store.apply(entry(1))
    void store.flush()
    store.apply(entry(2)) // this is in memory only
    process.crash('kill')
    start()
    expect(store.meta.applied.seq).toBe(1)
  })

  test('a full disk is reported once, and nothing is synced after it', async () => {
    const { store, scheduler, disk, failures, flushedSeqs } = startStore()
    disk.full = true
    store.apply(entry(1))
    await scheduler.runUntil(1_000_000)
    disk.full = false
    store.apply(entry(2))
    await scheduler.runUntil(2_000_000)
    expect(failures).toEqual([expect.stringContaining('no space')])
    expect(flushedSeqs).toEqual([])
  })
})

describe('the checker of weak reads', () => {
  // The key is written at seq 1 and 3.
  const history = [entry(1), { ...entry(2), writes: [] }, entry(3)]
  const log = { at: (seq: number) => history[seq - 1] ?? null, hasLostVersion: () => false }
  const checker = () => new WeakReadChecker('client', new CommittedWritesByKey(() => log))

  interface Read {
    /** The seq at which the read was served. */
    readonly at: number
    /** The version that the read found, or null if the key was absent. */
    readonly version: number | null
    /** The value's only byte, which is the seq of its write. Default: `version`. */
    readonly value?: number
    /** False if the read may show uncommitted writes. Default: true. */
    readonly committed?: boolean
    /** The seq that the client has already seen. */
    readonly floor?: number
  }

  const resultOf = ({ at, version, value, committed = true }: Read) =>
    ({
      type: 'values',
      committed,
      at: asSeq(at),
      values: [
        version === null
          ? null
          : {
              value: Uint8Array.of(value ?? version),
              version: asSeq(version),
              expiresAtWallMs: NEVER_EXPIRES,
            },
      ],
    }) as const
  const check = (read: Read) =>
    checker().check({ chain: C0, keys: [KEY], floor: read.floor ?? 0, result: resultOf(read) })

  test.each<[string, Read]>([
    ['the first version', { at: 1, version: 1 }],
    ['a version that is not overwritten yet', { at: 2, version: 1 }],
    ['the newest version', { at: 3, version: 3 }],
    ['an uncommitted value with the version 0', { at: 4, version: 0, value: 4, committed: false }],
    ['an absent key before its first write', { at: 0, version: null }],
    ['an earlier read of a key that has not changed since', { at: 1, version: 1, floor: 2 }],
  ])('accepts %s', (_, read) => expect(() => check(read)).not.toThrow())

  test.each<[title: string, read: Read, message: string]>([
    ['a read that goes back in time', { at: 1, version: 1, floor: 3 }, 'version 1 at 3'],
    [
      'an uncommitted read that goes back in time',
      { at: 5, version: 1, committed: false, floor: 3 },
      'must have at least version 3',
    ],
    [
      'a dirty value that the client has seen overwritten',
      { at: 3, version: 0, value: 1, committed: false, floor: 3 },
      'must have at least version 3',
    ],
    ['an uncommitted value with a version', { at: 4, version: 4, committed: false }, 'version 4 at 4'],
    ['a committed value without its version', { at: 3, version: 0, value: 3 }, 'version 0 at 3'],
    ['an overwritten version', { at: 3, version: 1 }, 'version 1 at 3'],
    ['a version that was never written', { at: 3, version: 2 }, 'version 2 at 3'],
    ['an absent key that was written', { at: 3, version: null }, 'no value at 3'],
    ['a version beyond the committed log', { at: 9, version: 9 }, 'version 9 at 9'],
    ['a future version', { at: 1, version: 3 }, 'version 3 in a reply as of 1'],
  ])('rejects %s', (_, read, message) => {
    expect(() => check(read)).toThrow(WeakReadViolation)
    expect(() => check(read)).toThrow(message)
  })
})

test('a store that copies a stale row counts as tampered with', () => {
  const source = new CrashableStore()
  const copyOfSource = () => {
    const copy = new CrashableStore()
    for (const item of dumpStoreContent(source).items) copy.putSnapshotItem(item)
    return copy
  }
  source.apply(entry(1))
  source.apply(entry(2))
  expect(copyOfSource().wasTamperedWith).toBe(false)
  source.tamperWithRow(KEY, 'stale') // as if the disk had lost the second write
  expect(copyOfSource().wasTamperedWith).toBe(true)
})
