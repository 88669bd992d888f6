/**
 * A scrub compares the stored rows of a chain's members in the background. A `ScrubbedChain` has 40 keys, of
 * which every fourth has an expiry, and one client session. One step reads eight rows. The first
 * automatic scrub begins after 300 seconds.
 *
 * `chain.tick(ms)` lets that much time pass. `chain.scrub(meanwhile)` orders a scrub and runs it until it
 * ends or finds damage, and calls `meanwhile` before each delivery of messages. `chain.damaged` maps each
 * member that was found damaged to the reason. `chain.progress` is the head's record of the scrub.
 */

import { describe, expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { ROW_OVERHEAD_BYTES } from '../../chain/extensions/scrub/pace.ts'
import { newScrubState } from '../../chain/extensions/scrub/scrub-state.ts'
import { planScrubSteps, scrubOwnRows } from '../../chain/extensions/scrub/steps.ts'
import { replicaStatus } from '../../chain/extensions/status/replica-status.ts'
import type { ScanOptions } from '../../chain/store/clean-store.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { digestOfRows, digestOfRun, RowDigest } from '../../chain/store/row-digest.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { viewOf } from '../../protocol/byte-ranges.ts'
import { asEpoch, asKey, asMillis, asSeq, asServerId, asSessionId } from '../../protocol/ids.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'
import { primaryBackup } from '../workbench/protocols/primary-backup/stories.ts'
import { DIFFERING_KEY_STORIES } from './differing-key-stories.ts'
import { FAR_WALL_MS, KEYS, keyAt, ScrubbedChain } from './scrubbed-chain.ts'

/** The duration of a large scrub is estimated from a sample of this length. */
const SAMPLE_MS = 8_000
const HOUR_MS = 3_600_000
const JUST_BEFORE_FIRST_SCRUB_MS = 299_000
const ROWS_PER_STEP = 8
/** The rows are the keys, their entries in the expiry index, and the session. */
const ROW_COUNT = KEYS + KEYS / 4 + 1
/** Entry 1 opens the session, and entry 2 writes key 0. */
const VERSION_OF_KEY_5 = 7
/** In a chain of three, the head sends the request of a step, and the middle member forwards it. */
const REQUESTS_PER_STEP = 2

const differenceTexts = ({ progress }: ScrubbedChain) => progress?.differences.map(({ text }) => text)

test('the status of the head counts the differing rows that it has compared again', () => {
  const chain = new ScrubbedChain(3)
  for (const key of [1, 2, 3].map(keyAt)) {
    const item = chain.store('n3').get(key)
    if (item !== null) chain.store('n3').putSnapshotItem({ ...item, key, value: Uint8Array.of(1) })
  }
  const counts = new Set<number | undefined>()
  chain.scrub(() => {
    const { replica } = chain.head
    if (replica !== null) counts.add(replicaStatus(replica).recheckedRows)
  })
  expect([...counts]).toEqual([undefined, 1, 2])
})

describe.each([
  ['a chain', {}],
  ['primary/backup', primaryBackup({ localReads: true })],
])('in %s', (_, protocol) => {
  test.each([1, 2, 3])('ScrubSparesHealthy: %i members pass a scrub while keys come and go', (members) => {
    const chain = new ScrubbedChain(members, protocol)
    const { rng } = chain.world
    let writesLeft = 150
    chain.scrub(() => {
      if (writesLeft === 0) return
      writesLeft--
      if (rng.chance(0.5)) chain.put(rng.below(2 * KEYS))
      else chain.write({ type: 'delete', key: keyAt(rng.below(2 * KEYS)), condition: null })
    })
    expect(writesLeft).toBeLessThan(150) // keys were written during the scrub
    expect(chain.damaged).toEqual(new Map())
    expect(differenceTexts(chain)).toEqual([])
  })

  test('a scrub reads all tables, writes no entry, and tells every member of its end', () => {
    const chain = new ScrubbedChain(3, protocol)
    const last = chain.head.replica?.log.last
    chain.scrub()
    expect(chain.progress).toMatchObject({ rows: ROW_COUNT, isRunning: false })
    expect(chain.store('n3').meta.scrub).toEqual(chain.progress)
    expect(chain.head.replica?.log.last).toBe(last)
  })

  test.each(['n1', 'n2', 'n3'])('the majority outvotes %s, which has a stale row', (server) => {
    const chain = new ScrubbedChain(3, protocol)
    chain.store(server).tamperWithRow(keyAt(13), 'stale')
    chain.scrub()
    expect([...chain.damaged]).toEqual([[server, expect.stringContaining('outvoted')]])
  })

  test.each([
    [2, ['n1']],
    [2, ['n2']],
    [3, ['n2', 'n3']],
  ])('of %i members, the newest version wins against %j', (members, stale) => {
    const chain = new ScrubbedChain(members, protocol)
    for (const server of stale) chain.store(server).tamperWithRow(keyAt(5), 'stale')
    chain.scrub()
    expect([...chain.damaged.keys()].sort()).toEqual(stale)
    for (const server of stale) expect(chain.store(server).get(keyAt(5))?.version).toBe(VERSION_OF_KEY_5)
  })

  test.each([1, 2, 3])('of %i members, the one that lacks a row notices it from its row count', (members) => {
    const chain = new ScrubbedChain(members, protocol)
    chain.store(`n${members}`).tamperWithRow(keyAt(KEYS - 1), 'missing')
    chain.scrub()
    expect([...chain.damaged]).toEqual([[`n${members}`, expect.stringContaining('should have 40 rows')]])
  })
})

describe('StaleRowRefused, MajorityServes, and the other rules for keys that differ', () => {
  test.each(Object.entries(DIFFERING_KEY_STORIES))('%s', (_, story) => story())
})

test('two members that lack the same row do not outvote the one that has it', () => {
  const chain = new ScrubbedChain(3)
  for (const server of ['n1', 'n2']) chain.store(server).tamperWithRow(keyAt(5), 'missing')
  chain.scrub()
  expect([...chain.damaged.keys()].sort()).toEqual(['n1', 'n2'])
})

test('the row digest is the same as in the last release, so that members of both releases can compare rows', () => {
  const digest = new RowDigest()
  digest.addNumber(7)
  digest.addText('key')
  digest.addBytes(viewOf(Uint8Array.from({ length: 12 }, (_, i) => 250 - i)), 1, 12)
  // This value was recorded with the last release.
  expect(digest.value).toBe(3425991720941111)

  const items = ['', 'k', 'ke', 'key\xff'].map((key, i) => ({
    key: asKey(key),
    value: Uint8Array.from({ length: 3 * i }, (_, at) => 200 + at),
    version: asSeq(2 ** 40 + i),
    expiresAtWallMs: asMillis(i),
  }))
  const rows = items.map((item) => ({ ...item, number: 0, content: item.value }))
  expect(digestOfRun(RowRun.of(items))).toBe(digestOfRows(rows))
})

test('a member whose client session differs from the majority’s is found', () => {
  const chain = new ScrubbedChain(3)
  const record = { session: asSessionId(1), owner: NON_USER_SESSION_OWNER, lastSeq: asSeq(9), origins: [] }
  // The record is changed at n1 and n3, so they outvote n2.
  for (const server of ['n1', 'n3']) chain.store(server).putSnapshotSession(record)
  chain.scrub()
  expect([...chain.damaged]).toEqual([['n2', expect.stringContaining('a client session')]])
})

test('a member with many more rows is found in a bounded number of steps', () => {
  const chain = new ScrubbedChain(3)
  const item = { value: new Uint8Array(1), version: asSeq(1), expiresAtWallMs: asMillis(0) }
  for (let i = 0; i < 4000; i++) chain.store('n2').putSnapshotItem({ ...item, key: asKey(`k10 ${i}`) })
  chain.scrub()
  expect([...chain.damaged.keys()]).toEqual(['n2'])
  // The scrub's list of differences has room for 256 of the 4,000 extra rows. A listed row takes two steps, and
  // an unlisted row takes one: 2 * 256 + 3,744 = 4,256. The healthy rows add a few steps.
  expect(chain.requestCount / REQUESTS_PER_STEP).toBeLessThan(4300)
})

test('a step ends with the row that reaches the limit on bytes', () => {
  const chain = new ScrubbedChain(3, {}, { scrubBytesMax: 20, scrubDelayMs: 1000 })
  chain.tick(1000)
  // A row has a key of 3 bytes and a value of 10, so the second row reaches the limit.
  expect(chain.progress).toMatchObject({ rows: 2 })
})

test('a scrub begins by itself, is continued by a new head, and is repeated after a day', () => {
  const chain = new ScrubbedChain(3)
  chain.tick(JUST_BEFORE_FIRST_SCRUB_MS)
  expect(chain.requestCount).toBe(0)
  // Each tick allows one step.
  for (let i = 0; i < 4; i++) chain.tick(1000)
  const { beganAtWallMs } = chain.progress ?? {}
  expect(chain.progress).toMatchObject({ isRunning: true, rows: 4 * ROWS_PER_STEP })

  // The new head knows how far the scrub has come. It pauses for 400 ms between steps (`scrubPauseMs`).
  chain.dropHead()
  chain.tick(400)
  expect(chain.progress).toMatchObject({ beganAtWallMs, rows: 4 * ROWS_PER_STEP })
  for (let i = 0; i < 10; i++) chain.tick(400)
  // The session has been silent for minutes, so there is one more row: that of the time marks.
  expect(chain.progress).toMatchObject({ beganAtWallMs, isRunning: false, rows: ROW_COUNT + 1 })

  const { requestCount } = chain
  chain.tick(23 * HOUR_MS)
  expect(chain.requestCount).toBe(requestCount)
  chain.tick(HOUR_MS)
  expect(chain.progress?.isRunning).toBe(true)
  expect(chain.damaged.size).toBe(0)
})

/**
 * Runs the daily scrub, which takes one step per second. n3 does not serve from second `from` to second `to`.
 *
 * @returns the total number of steps.
 */
function runDailyScrub(chain: ScrubbedChain, absence?: { from: number; to: number }): number {
  const { world } = chain
  const { members } = world.config
  const publish = ({ isN3Serving }: { isN3Serving: boolean }) => {
    const next = members.map((member) => ({ ...member, serving: isN3Serving || member.server !== 'n3' }))
    world.publish({ ...world.config, epoch: asEpoch(world.config.epoch + 1), members: next })
    for (const server of world.servers) world.tellConfig(server)
  }
  chain.tick(JUST_BEFORE_FIRST_SCRUB_MS)
  for (let i = 0; i < 60; i++) {
    if (i === absence?.from) publish({ isN3Serving: false })
    if (i === absence?.to) publish({ isN3Serving: true })
    chain.tick(1000)
  }
  // The head makes one request per step. Unlike `chain.requestCount`, this does not count forwarded ones.
  return chain.head.replica?.scrub.requestCount ?? 0
}

const STEPS_WITHOUT_ABSENCE = runDailyScrub(new ScrubbedChain(3))

// One step is repeated for each second of the absence in which the scrub still had rows to read.
test.each([
  { when: 'at its beginning', absence: { from: 0, to: 2 }, repeated: 2 },
  { when: 'in its middle', absence: { from: 2, to: 4 }, repeated: 2 },
  { when: 'until after its end', absence: { from: 3, to: 30 }, repeated: STEPS_WITHOUT_ABSENCE - 3 },
  { when: 'during all of it', absence: { from: 0, to: 30 }, repeated: STEPS_WITHOUT_ABSENCE },
])('a scrub repeats only the ranges that a member has missed $when', ({ absence, repeated }) => {
  const chain = new ScrubbedChain(3)
  expect(runDailyScrub(chain, absence)).toBe(STEPS_WITHOUT_ABSENCE + repeated)
  // All members have taken part, and none has a range left that it has missed.
  expect(chain.progress).toMatchObject({ isRunning: false, readers: ['n1', 'n2', 'n3'], gaps: [] })
})

test.each([
  ['stale', 'outvoted'],
  ['missing', 'should have 40 rows'],
] as const)('a %s row is found in a range that its member has missed', (how, reason) => {
  const chain = new ScrubbedChain(3)
  chain.store('n3').tamperWithRow(keyAt(20), how)
  runDailyScrub(chain, { from: 2, to: 4 })
  expect([...chain.damaged]).toEqual([['n3', expect.stringContaining(reason)]])
})

describe.each([
  ['large values', 27_000],
  ['small values', 100],
])('the scrub of 100 GB of %s', (_, valueBytes) => {
  /**
   * Returns how many hours the scrub of a busy member would take, estimated from its first steps. The store
   * only pretends to hold 100 GB.
   */
  function hoursFor({ tickMs, stepsPerTick }: { tickMs: number; stepsPerTick: number }): number {
    const item = { value: new Uint8Array(valueBytes), version: asSeq(1), expiresAtWallMs: asMillis(0) }
    // Each key is a number of 16 digits.
    const smallestKey = 1e15
    const rowBytes = valueBytes + 16
    const rowCount = 1e11 / rowBytes
    const store = Object.assign(new MemoryStore(), {
      storedBytes: rowCount * (rowBytes + ROW_OVERHEAD_BYTES),
      scan: ({ after, limit, bytesMax = 0 }: ScanOptions) =>
        Array.from({ length: Math.min(limit, Math.ceil(bytesMax / rowBytes)) }, (_, i) => ({
          ...item,
          key: asKey(`${Math.max(Number(after), smallestKey) + 1 + i}`),
        })),
    })

    const [limits, scrub] = [{ ...CHAIN_LIMITS, scrubDelayMs: 1 }, newScrubState()]
    for (let ms = 0; ms <= SAMPLE_MS; ms += tickMs) {
      const member = {
        self: asServerId('n1'),
        store,
        limits,
        scrub,
        nowMs: asMillis(ms),
        wallMs: FAR_WALL_MS,
      }
      // The server is busy with clients, and eight of its replicas share its rate of scrubbing.
      planScrubSteps(member, { order: null, isBusy: true, runningCount: 8 }, [member.self])
      let steps = 0
      scrubOwnRows(member, () => ++steps <= stepsPerTick)
    }
    return (rowCount / (store.meta.scrub?.rows ?? 0)) * (SAMPLE_MS / HOUR_MS)
  }

  test('takes half a day at a server that ticks only every 400 ms', () => {
    const hours = hoursFor({ tickMs: 400, stepsPerTick: 100 })
    expect(hours).toBeGreaterThan(11)
    expect(hours).toBeLessThan(14)
  })

  test('ends within a day if each step takes 200 ms', () => {
    expect(hoursFor({ tickMs: 200, stepsPerTick: 1 })).toBeLessThan(24)
  })
})

test('the head of a large chain takes several steps per tick, so that its scrub ends in time', () => {
  const chain = new ScrubbedChain(3, {}, { scrubBytesMax: 40, scrubDelayMs: 1000, scrubPauseMs: 60_000 })
  // The store claims a size that needs ten rows a second, if all items are to be read in half a day.
  const rowsPerSecond = 10
  const secondsInHalfDay = 12 * 3600
  const rowBytes = 13 + ROW_OVERHEAD_BYTES // a key has 3 bytes, and a value has 10
  Object.assign(chain.store('n1'), { storedBytes: rowsPerSecond * rowBytes * secondsInHalfDay })
  // The scrub begins after one second, and then runs for two.
  for (let i = 0; i < 3; i++) chain.tick(1000)
  expect(chain.progress).toMatchObject({ isRunning: true, rows: 2 * rowsPerSecond })
})

test('a stale row with another expiry time is replaced only after all keys are compared', () => {
  const chain = new ScrubbedChain(2)
  const store = chain.store('n2')
  const staleVersion = asSeq(1)
  // The right row of key 5 never expires.
  store.putSnapshotItem({
    key: keyAt(5),
    value: new Uint8Array(1),
    version: staleVersion,
    expiresAtWallMs: FAR_WALL_MS,
  })
  const versionsDuringComparison = new Set<number | undefined>()
  chain.scrub(() => {
    if (chain.progress?.cursor?.table === 'items') versionsDuringComparison.add(store.get(keyAt(5))?.version)
  })
  expect([...versionsDuringComparison]).toEqual([staleVersion])
  expect(store.get(keyAt(5))?.version).toBe(VERSION_OF_KEY_5)
  expect([...chain.damaged.keys()]).toEqual(['n2'])
})
