/**
 * Cuts the power of a write-ahead log at random moments: during writes, changes of policy, new and deleted
 * segments, a close, and the start after the last cut.
 */

import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { WalCorruptError } from '../../storage/wal/errors.ts'
import { openWal, type Wal } from '../../storage/wal/wal.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { type DirectoryImage, PowerCutModel } from './power-cut-model.ts'

const OWNER = 'n1/c0'
/** The log stores a type with each record, and does not interpret it. */
const ANY_TYPE = 1
/** An interval that never ends during a test. */
const ONE_HOUR_MS = 3_600_000
const POLICIES = ['sync', 'interval', 'never'] as const
const SEEDS = Number(process.env['CATENARY_TEST_SEEDS'] ?? 12)

let root: string

beforeEach(() => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'catenary-wal-cut-'))
})

afterEach(() => fs.rmSync(root, { recursive: true, force: true }))

/** The state that a power cut has left, and what the log had promised by then. */
interface Cut {
  readonly image: DirectoryImage
  /** The payloads of all records, from position 1 on. */
  readonly appended: readonly Uint8Array[]
  /** The records up to this position must survive. */
  readonly promised: number
  /** The calls of `dropBefore`, each with the position of the newest record at that time. */
  readonly drops: readonly { readonly before: number; readonly last: number }[]
}

/** What a running log has been given and has promised. A `Cut` takes a copy. */
interface RunState {
  readonly appended: Uint8Array[]
  readonly drops: Cut['drops'][number][]
  promised: number
  /** The position of the newest record at the last `requireSync`. */
  required: number
}

/** Returns random digits, or sometimes zeros, which look like data that has not reached the disk. */
function randomPayload(rng: Rng): Uint8Array {
  const bytes = Buffer.alloc(rng.below(rng.chance(0.25) ? 5000 : 200))
  return rng.chance(0.3) ? bytes : bytes.fill(String(rng.below(1e9)))
}

function directoryWith(image: DirectoryImage): string {
  const directory = fs.mkdtempSync(join(root, 'log-'))
  for (const [name, bytes] of image) fs.writeFileSync(join(directory, name), bytes)
  return directory
}

/** Checks the records that a log has replayed after a cut. */
function expectRecovered(cut: Cut, wal: Wal, records: readonly { position: number; payload: Uint8Array }[]) {
  const first = records[0]?.position ?? wal.lastPosition + 1
  expect(wal.lastPosition).toBeGreaterThanOrEqual(cut.promised)
  expect(records.map(({ payload }) => Buffer.from(payload))).toEqual(
    cut.appended.slice(first - 1, wal.lastPosition),
  )
  // The first records may be missing only if a `dropBefore` allowed it. The log must then reach at least the
  // record that was the newest at that call.
  if (first > 1)
    expect(cut.drops.some(({ before, last }) => first <= before && last <= wal.lastPosition)).toBe(true)
}

/**
 * Starts a log from what a cut has left, checks the replay, and makes random calls.
 * @returns the next cut, which is taken at a random moment of this run, and whether this start has found a
 * torn record.
 */
async function runAfter(cut: Cut, rng: Rng): Promise<{ next: Cut; wasTorn: boolean }> {
  const directory = directoryWith(cut.image)
  const run: RunState = {
    required: 0,
    appended: [...cut.appended],
    promised: cut.promised,
    drops: [...cut.drops],
  }
  let next = cut
  let moments = 0
  /** Offers this moment for the cut. The run goes on either way: a cut is only a copy of the state. */
  const considerCut = () => {
    // The nth moment replaces the chosen one with probability 1 / n, so all moments are equally likely.
    moments++
    if (rng.below(moments) !== 0) return
    next = {
      promised: run.promised,
      appended: [...run.appended],
      drops: [...run.drops],
      image: model.cut(rng),
    }
  }

  const model = new PowerCutModel(directory, rng, considerCut)
  try {
    const { wal, replay } = openWal({
      environment: nodeStorage,
      directory,
      owner: OWNER,
      fsync: rng.pick(POLICIES),
      intervalMs: ONE_HOUR_MS,
      segmentBytesMax: rng.pick([2000, 20_000, 1e6]),
      // Only the policy `sync` promises every durable record. The others promise those with a required sync.
      onDurable: (position) =>
        markPromised(run, wal.policy === 'sync' ? position : Math.min(position, run.required)),
    })
    const records = [...replay()]
    expectRecovered(cut, wal, records)
    run.appended.length = wal.lastPosition
    markPromised(run, wal.lastPosition)

    for (let steps = rng.pick([0, 10, 40]); steps > 0; steps--) {
      useRandomly(wal, run, rng)
      for (let i = rng.below(3); i > 0; i--) await nextIteration()
      considerCut()
    }
    await wal.close()
    markPromised(run, wal.lastPosition)
    considerCut()
    return { next, wasTorn: wal.tornTail !== null }
  } finally {
    model.close()
  }
}

function markPromised(run: RunState, position: number): void {
  run.promised = Math.max(run.promised, position)
}

/** Appends some records, and calls a random choice of the log's other methods. */
function useRandomly(wal: Wal, run: RunState, rng: Rng): void {
  appendSome(wal, run.appended, rng)
  const last = wal.lastPosition
  if (rng.chance(0.1)) wal.usePolicy(rng.pick(POLICIES))
  if (rng.chance(0.2)) wal.syncSoon()
  if (rng.chance(0.05)) void wal.flush().then(() => markPromised(run, last))
  if (rng.chance(0.05)) {
    wal.requireSync()
    run.required = last
  }
  if (rng.chance(0.15)) {
    const before = last - rng.below(10)
    run.drops.push({ before, last })
    wal.dropBefore(before)
  }
  if (rng.chance(0.5)) wal.writeHints()
}

function appendSome(wal: Wal, appended: Uint8Array[], rng: Rng): void {
  for (let i = rng.below(5); i > 0; i--) {
    const payload = randomPayload(rng)
    appended.push(payload)
    if (rng.chance(0.25)) wal.appendHint(ANY_TYPE, payload)
    else wal.append(ANY_TYPE, payload)
  }
}

test('a power cut is never reported as damage, loses nothing that was promised, and keeps a prefix of the rest', async () => {
  let tornCount = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const rng = new Rng(seed)
    let cut: Cut = { image: new Map(), appended: [], promised: 0, drops: [] }
    for (let starts = 0; starts < 10; starts++) {
      const { next, wasTorn } = await runAfter(cut, rng)
      cut = next
      if (wasTorn) tornCount++
    }
  }
  // `runAfter` checks each start. This only makes sure that enough cuts have torn a record.
  expect(tornCount).toBeGreaterThan(SEEDS / 2)
})

test.each(POLICIES)('%s: a flipped bit in synced records is found without a clean close', async (fsync) => {
  const directory = directoryWith(new Map())
  const { wal, replay } = openWal({
    environment: nodeStorage,
    directory,
    owner: OWNER,
    fsync,
    intervalMs: ONE_HOUR_MS,
  })
  expect([...replay()]).toEqual([])
  wal.append(ANY_TYPE, Buffer.from('synced'))
  const flushed = wal.flush()
  await nextIteration()
  wal.append(ANY_TYPE, Buffer.from('written during that sync'))
  await flushed
  // The first write after a sync notes how far the log is synced. So a replay can tell damage from a tear.
  wal.append(ANY_TYPE, Buffer.from('written after it'))
  await wal.flush()

  // Copy the files before the close, as a crash would leave them.
  const image = new Map(
    fs.readdirSync(directory).map((name) => [name, fs.readFileSync(join(directory, name))]),
  )
  await wal.close()

  const segment = image.get('00000001.wal') ?? Buffer.alloc(0)
  // The letters `s` and `r` differ in one bit.
  segment.write('r', segment.indexOf('synced'))
  expect(() => [
    ...openWal({ environment: nodeStorage, directory: directoryWith(image), owner: OWNER }).replay(),
  ]).toThrow(WalCorruptError)
})
