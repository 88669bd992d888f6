import { expect, test } from 'vitest'
import { shiftAbove } from '../../chain/extensions/versions/versions.ts'
import { step } from '../../chain/step.ts'
import { eventsOfPage } from '../../cli/history/log-reader.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChangefeedPage } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asKey,
  asMillis,
  asRequestId,
  asStamp,
  asVersion,
  NEVER_EXPIRES,
  NO_STAMP,
} from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const FLOOR = 1_800_000_000_000_000
const RAISED = { versionFloor: FLOOR }
const PUT = {
  type: 'put',
  key: asKey('k'),
  value: Uint8Array.of(1),
  expiry: { type: 'set', atWallMs: NEVER_EXPIRES },
  condition: null,
} as const

function put(head: LoneHead) {
  head.write(PUT)
  head.commit()
  return head.replies.at(-1)
}

/** Returns a head that has written the versions 1 and 2 in epoch 1, and then gets a new configuration. */
function headAfter(fields: Partial<ChainConfig>): LoneHead {
  const head = new LoneHead()
  put(head)
  put(head)
  head.configure(fields)
  head.commit()
  return head
}

// The entry that raises the versions has the version `FLOOR + 1`.

test('a head raises its versions above the floor, and only once', () => {
  const head = headAfter(RAISED)
  expect(put(head)).toMatchObject({ version: FLOOR + 2 })
  head.configure(RAISED)
  expect(put(head)).toMatchObject({ version: FLOOR + 3 })
})

test('a reader of the history learns where the versions were raised', () => {
  const head = headAfter(RAISED)
  put(head)
  const after = { stamp: NO_STAMP, version: asVersion(1) }
  const command = {
    type: 'changes',
    prefix: asKey('k'),
    after,
    limit: 10,
    waitMs: asMillis(0),
    withHistory: true,
  } as const
  head.run({ type: 'changes', request: asRequestId(7), command })
  const events = [...eventsOfPage(head.replies.at(-1) as ChangefeedPage)]
  expect(events.map(({ type }) => type)).toEqual(['change', 'versions-raised', 'change'])
})

test('a put reads nothing from the store after the versions were raised', () => {
  const head = headAfter(RAISED)
  const itemsBefore = head.store.read.items
  put(head)
  expect(head.store.read.items).toBe(itemsBefore)
})

test('the shift is read from a store whose only reserved key is its record', () => {
  const head = headAfter(RAISED)
  head.replica.slots.cleanShift = null // as after a restart
  expect(put(head)).toMatchObject({ version: FLOOR + 2 })
})

test('a write that arrives together with the configuration is above the floor', () => {
  const head = headAfter({})
  const config = { ...(head.replica.config as ChainConfig), ...RAISED, epoch: asEpoch(9) }
  const ignore = () => {}
  const out = {
    persist: ignore,
    reply: ignore,
    send: ignore,
    report: ignore,
    flushStore: ignore,
    note: ignore,
  }
  step(head.replica, { type: 'config', config }, out) // no flush follows
  expect(put(head)).toMatchObject({ version: FLOOR + 2 })
})

test('a session without a random id is named after a raised version', () => {
  const head = headAfter(RAISED)
  head.write({ type: 'open-session' })
  head.commit()
  expect(head.replies.at(-1)).toEqual({ type: 'written', version: FLOOR + 2, number: null })
  expect(head.entries.at(-1)?.sessions).toEqual({ opens: true, id: FLOOR + 2 })
})

test.each([
  { seen: 2, answer: { type: 'changes', changes: [{ seq: FLOOR + 2 }] } },
  { seen: 3, answer: { code: 'LOG_SET_BACK' } },
  { seen: 50, answer: { code: 'LOG_SET_BACK' } },
])('a watch that has seen version $seen of epoch 1 goes on only if the log has it', ({ seen, answer }) => {
  const head = headAfter(RAISED)
  put(head)
  const after = { stamp: asStamp(1), version: asVersion(seen) }
  const command = { type: 'changes', prefix: asKey(''), after, limit: 10, waitMs: asMillis(0) } as const
  head.run({ type: 'changes', request: asRequestId(9), command })
  expect(head.replies.at(-1)).toMatchObject(answer)
})

test('a watch that cannot go on is told of versions, and not of seqs', () => {
  const head = headAfter(RAISED)
  put(head)
  const after = { stamp: asStamp(99), version: asVersion(FLOOR + 1) }
  const command = { type: 'changes', prefix: asKey(''), after, limit: 10, waitMs: asMillis(0) } as const
  head.run({ type: 'changes', request: asRequestId(9), command })
  expect(head.replies.at(-1)).toMatchObject({
    code: 'LOG_SET_BACK',
    message: expect.stringMatching(`since version ${FLOOR + 1}, .* ends with ${FLOOR + 2} now`),
  })
})

test('versions rise no further than they must, so that moves of slots do not take them ahead of the clock', () => {
  const { replica } = headAfter({})
  expect(replica.log.last + 1 + shiftAbove(replica, 100)).toBe(101)
  expect(shiftAbove(replica, 1)).toBe(0)
})

const COPYING: Partial<ChainConfig> = {
  slots: [],
  moving: { number: 1, from: asChainId('c1'), to: asChainId('c0'), slots: [[0, 16_383]] },
}

test.each([
  { after: 'a reset', reset: { isReset: true } as const, version: FLOOR + 2 },
  { after: 'a member has gone on alone', reset: {}, version: 1 },
  {
    after: 'a reset while it is copied from another chain',
    reset: { isReset: true } as const,
    move: COPYING,
    version: 1,
  },
])(
  'VersionsOnlyGrow: after $after, a value that was dirty has the version $version',
  ({ reset, move, version }) => {
    const head = new LoneHead()
    head.write(PUT)
    const wentOnAlone = { epoch: asEpoch(2), last: head.replica.log.lastPosition, ...reset }
    head.configure({ ...RAISED, ...move, wentOnAlone })
    head.commit()
    expect(head.store.get(PUT.key)).toMatchObject({ value: PUT.value, version })
  },
)

test('VersionsOnlyGrow: a dirty value is written again if a power cut has left only the raise in the log', () => {
  const head = new LoneHead()
  head.write(PUT)
  const wentOnAlone = { epoch: asEpoch(2), last: head.replica.log.lastPosition, isReset: true } as const
  head.configure(RAISED) // this logs the raise alone
  head.configure({ ...RAISED, wentOnAlone })
  head.configure({ ...RAISED, wentOnAlone })
  head.commit()
  expect(head.store.get(PUT.key)).toMatchObject({ version: FLOOR + 2 })
})
