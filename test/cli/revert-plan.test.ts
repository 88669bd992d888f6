import { expect, test } from 'vitest'
import { Coverage, formatTime } from '../../cli/history/coverage.ts'
import { describeValue } from '../../cli/history/describe-change.ts'
import { HiddenTimes } from '../../cli/history/hidden-times.ts'
import type { LogEvent } from '../../cli/history/log-reader.ts'
import { RevertPlan } from '../../cli/history/revert-plan.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import type { ReplacedValue } from '../../protocol/key-history.ts'

const ABSENT = { type: 'absent' } as const
const held = (byte: number, expiresAt = 0) =>
  ({ type: 'value', value: Uint8Array.of(byte), expiresAtWallMs: asMillis(expiresAt) }) as const
const mark = (atWallMs: number, prefix = 'p'): LogEvent => ({
  type: 'mark',
  epoch: asEpoch(1),
  atWallMs,
  prefixes: [asKey(prefix)],
})

/** @param atMs - null for a change without a record. */
function change(
  atMs: number | null,
  key: string,
  replaced: ReplacedValue,
  now: ReturnType<typeof held> | null,
): LogEvent {
  const record = atMs === null ? null : { atWallMs: asMillis(atMs), author: 'bob', replaced }
  const { value = null, expiresAtWallMs = asMillis(0) } = now ?? {}
  return {
    type: 'change',
    change: { key: asKey(key), seq: asSeq(1), epoch: asEpoch(1), value, expiresAtWallMs, record },
  }
}

/** Plans the revert of `p:` to the time 100. @returns each key with its obstacle or its target, or null if refused. */
const plan = (...events: LogEvent[]) => planWith({}, events)

/** The chain came back from an outage in epoch 3. */
const CONFIG = {
  histories: [1, 3].map((since) => ({ since: asEpoch(since), id: 1000 * since })),
} as unknown as ChainConfig

function planWith({ to = 100, clockLagMs = 0 }, events: LogEvent[]) {
  const planned = new RevertPlan(asKey('p:'), to, new HiddenTimes(CONFIG, clockLagMs))
  for (const event of events) planned.add(event)
  return planned.gap === null
    ? Object.fromEntries(planned.keysAt(300).map(({ key, obstacle, target }) => [key, obstacle ?? target]))
    : null
}

test('each key gets the value from before its first later change, unless it has that again', () => {
  expect(
    plan(
      change(100, 'p:kept', ABSENT, held(1)),
      change(101, 'p:a', held(1), held(2)),
      change(102, 'p:a', held(2), null),
      change(103, 'p:new', ABSENT, held(1)),
      change(104, 'p:same', held(1), held(2)),
      change(105, 'p:same', held(2), held(1)),
    ),
  ).toEqual({ 'p:a': held(1), 'p:new': ABSENT })
})

test('all that follows the first later record is undone, even if the clock went back', () => {
  expect(plan(mark(0), change(101, 'p:a', held(1), null), change(90, 'p:b', held(1), null))).toEqual({
    'p:a': held(1),
    'p:b': held(1),
  })
})

test('collections, values that were not recorded, and old values with an expiry are left alone', () => {
  expect(
    plan(
      mark(0),
      change(101, 'p:a', { type: 'collection' }, null),
      change(101, 'p:b', { type: 'not-recorded' }, null),
      change(101, 'p:c', held(1, 500), null),
    ),
  ).toEqual({
    'p:a': expect.stringContaining('collection'),
    'p:b': expect.stringContaining('not recorded'),
    'p:c': expect.stringContaining('expiry'),
  })
})

test('an expiry is no obstacle if only a later value has it, or if it has passed', () => {
  expect(
    plan(
      mark(0),
      change(101, 'p:bad', held(1), held(2, 500)),
      change(101, 'p:new', ABSENT, held(2, 500)),
      change(101, 'p:between', held(1), held(2, 500)),
      change(102, 'p:between', held(2, 500), held(3)),
      change(102, 'p:expired-before', held(1, 99), held(2)),
      change(200, 'p:expired-since', held(1, 200), null),
    ),
  ).toEqual({ 'p:bad': held(1), 'p:new': ABSENT, 'p:between': held(1), 'p:expired-before': ABSENT })
})

const bad = change(200, 'p:a', held(1), null)
test.each<[string, LogEvent[]]>([
  ['an empty log', []],
  ['a log that begins later', [mark(101), bad]],
  ['a change without a record', [mark(0), change(null, 'p:b', ABSENT, held(1)), bad]],
  ['a setting that came later', [mark(0, 'other'), mark(150), bad]],
  ['a setting for only a part of the keys', [mark(0, 'p:a'), bad]],
  ['a slot move', [mark(0), { type: 'slot-move' }, mark(150), bad]],
  ['a gap before a clock went back', [mark(0), bad, { type: 'slot-move' }, mark(50)]],
])('the plan is refused after %s', (_, events) => {
  expect(plan(...events)).toBeNull()
})

test('a gap before the wanted time does not matter', () => {
  expect(plan(change(null, 'p:a', ABSENT, held(1)), { type: 'slot-move' }, mark(50), bad)).toEqual({
    'p:a': held(1),
  })
})

const inEpoch = (number: number, ...events: LogEvent[]): LogEvent[] =>
  events.map((event) => {
    const epoch = asEpoch(number)
    return event.type === 'change' ? { ...event, change: { ...event.change, epoch } } : { ...event, epoch }
  })
const RAISED: LogEvent = { type: 'versions-raised', epoch: asEpoch(1) }
const GOOD = [mark(0), change(50, 'p:a', ABSENT, held(1))]
const UNDONE = { 'p:a': held(1) }

test.each([
  ['before', [mark(150), RAISED]],
  ['after', [RAISED, mark(150)]],
])('a reset hides only the times of the writes that it may have lost, with its mark %s it', (_, reset) => {
  const events = [...GOOD, ...inEpoch(3, ...reset, bad)]
  expect([49, 50, 51, 149, 150].map((to) => planWith({ to }, events))).toEqual([
    {},
    UNDONE,
    null,
    null,
    UNDONE,
  ])
})

test('a reset hides those times also if nothing was written since', () => {
  expect(plan(...GOOD, ...inEpoch(3, RAISED))).toBeNull()
})

test('the first record of a later epoch also ends the times that a reset hides', () => {
  expect(plan(...GOOD, ...inEpoch(3, RAISED), ...inEpoch(4, mark(90), bad))).toEqual(UNDONE)
})

test('a failover, a return from an outage and a restore hide nothing', () => {
  expect(plan(...GOOD, ...inEpoch(2, mark(150), bad))).toEqual(UNDONE)
  expect(plan(...GOOD, ...inEpoch(3, mark(150), bad))).toEqual(UNDONE)
  expect(plan(...GOOD, ...inEpoch(2, mark(150), RAISED, bad))).toEqual(UNDONE)
})

test('a head whose clock is behind hides the times at which its changes may have been made', () => {
  const events = [...GOOD, ...inEpoch(2, mark(20), change(30, 'p:a', held(1), null))]
  expect([50, 51, 30_049, 30_050].map((to) => planWith({ to }, events))).toEqual([UNDONE, null, null, {}])
  // By either clock, this change is later.
  expect(plan(...GOOD, ...inEpoch(2, mark(20), bad))).toEqual(UNDONE)
  // This mark shows that the old head still served at the wanted time.
  expect(plan(...GOOD, mark(101), ...events.slice(GOOD.length))).toEqual(UNDONE)
})

test('after an idle time, only the present clocks show that a new head is behind', () => {
  const events = [...GOOD, ...inEpoch(2, mark(80), change(90, 'p:a', held(1), null))]
  expect([0, 20, 21].map((clockLagMs) => planWith({ clockLagMs }, events))).toEqual([{}, {}, null])
})

test('only a mark shows that the setting does not cover the keys', () => {
  const coverage = new Coverage(asKey('p:'))
  expect(coverage.describe()).toContain('the log may be too short')
  coverage.add(mark(0, 'other'))
  expect(coverage.describe()).toContain('are not being recorded')
})

test('a time beyond the range of Date is shown', () => {
  expect(describeValue(held(0x61, Number.MAX_SAFE_INTEGER))).toBe('a (expires +287396-10-12T08:59:00.991Z)')
  expect(formatTime(8.64e15)).toBe('+275760-09-13T00:00:00.000Z')
  expect(formatTime(-8.64e15 - 1)).toBe('-271821-04-19T23:59:59.999Z')
})
