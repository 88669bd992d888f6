/**
 * Tests the committed entries that a replica keeps in case a successor lacks them. They must read back the
 * same, whether they are held as objects or packed as bytes.
 */

import { setImmediate } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { InMemoryChainLog } from '../../chain/log.ts'
import { ENTRIES_PER_PACKED_BLOCK, RetainedCleanEntries } from '../../chain/store/retained-entries.ts'
import { decodeEntries, encodeEntries } from '../../protocol/codec/entry-codec.ts'
import { type Entry, entryBytes } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, asSessionId, asSessionRequestNumber } from '../../protocol/ids.ts'
import { collectGarbage } from '../support/collect-garbage.ts'

function entryOf(seq: number, bytes = 8): Entry {
  const result = { type: 'written', version: asSeq(seq), number: null } as const
  const origin = {
    session: asSessionId(1),
    requestNumber: asSessionRequestNumber(seq),
    answeredBelow: asSessionRequestNumber(1),
    result,
  }
  const value = seq % 7 === 0 ? null : new Uint8Array(bytes).fill(seq)
  const write = { key: asKey(`k${seq % 50}`), value, expiresAtWallMs: asMillis(seq % 3) }
  return {
    epoch: asEpoch(1 + Math.floor(seq / 1000)),
    seq: asSeq(seq),
    origin,
    writes: [write],
    sessions: null,
  }
}

function logOf(count: number, options: { committed: number; bytesMax?: number }): InMemoryChainLog {
  const log = new InMemoryChainLog()
  for (let seq = 1; seq <= count; seq++) {
    log.push(entryOf(seq), asMillis(0))
    if (seq > options.committed) continue
    log.commitNext()
    log.trim(options.bytesMax ?? Infinity)
  }
  return log
}

describe('a long log', () => {
  test('holds every entry, at its position', () => {
    const log = logOf(3000, { committed: 2990 })
    for (let seq = 1; seq <= 3000; seq++) {
      expect(log.entryAt(asSeq(seq))).toEqual(entryOf(seq))
      expect(log.positionAt(asSeq(seq))).toEqual({ epoch: 1 + Math.floor(seq / 1000), seq })
    }
    expect(log.positionAt(asSeq(0))).toEqual(log.base)
    expect([log.entryAt(asSeq(0)), log.entryAt(asSeq(3001))]).toEqual([null, null])
    expect(log.has({ epoch: asEpoch(1), seq: asSeq(400) })).toBe(true)
    expect(log.has({ epoch: asEpoch(2), seq: asSeq(400) })).toBe(false)
  })

  test('is trimmed to the bytes that it may keep, never above its commit', () => {
    const bytesMax = entryBytes(entryOf(1)) * 1500
    const log = logOf(5000, { committed: 4000, bytesMax })
    expect(log.commit.seq).toBe(4000)
    expect(log.retainedBytes).toBeLessThanOrEqual(bytesMax + entryBytes(entryOf(1)) * 1000)
    expect(log.base.seq).toBeGreaterThanOrEqual(2400)
    let bytes = 0
    for (let seq = log.base.seq + 1; seq <= 5000; seq++) {
      const entry = log.entryAt(asSeq(seq))
      expect(entry?.seq).toBe(seq)
      bytes += entry === null ? 0 : entryBytes(entry)
    }
    expect(log.retainedBytes).toBe(bytes)
    log.trim(0)
    expect([log.base, log.last]).toEqual([log.commit, 5000])
    expect(log.retainedBytes).toBe(log.dirtyBytes)
  })

  test('drops its dirty end, and goes on', () => {
    const log = logOf(2100, { committed: 2000 })
    log.truncate(asSeq(2050))
    expect(log.lastPosition).toEqual({ epoch: 3, seq: 2050 })
    log.push(entryOf(2051), asMillis(0))
    expect(log.entryAt(asSeq(2051))).toEqual(entryOf(2051))
    expect(log.entryAt(asSeq(30))).toEqual(entryOf(30))
    log.reset({ epoch: asEpoch(9), seq: asSeq(70) })
    expect([log.last, log.retainedBytes, log.entryAt(asSeq(70)), log.entryAt(asSeq(30))]).toEqual([
      70,
      0,
      null,
      null,
    ])
  })
})

test.each([8, 10_000])('entries with values of %d bytes, kept together', (bytes) => {
  const entries = Array.from({ length: ENTRIES_PER_PACKED_BLOCK }, (_, i) => entryOf(100 + i, bytes))
  const kept = new RetainedCleanEntries(decodeEntries(encodeEntries(entries)))
  expect(kept.last).toEqual({ epoch: 1, seq: 99 + ENTRIES_PER_PACKED_BLOCK })
  expect(kept.bytes).toBe(entries.reduce((sum, entry) => sum + entryBytes(entry), 0))
  for (const at of [0, 1, 100, ENTRIES_PER_PACKED_BLOCK - 1]) {
    const found = kept.at(asSeq(100 + at))
    expect([found?.seq, found?.origin, found?.writes[0]?.key]).toEqual([
      100 + at,
      entries[at]?.origin,
      entries[at]?.writes[0]?.key,
    ])
    expect(
      Buffer.compare(
        found?.writes[0]?.value ?? new Uint8Array(0),
        entries[at]?.writes[0]?.value ?? new Uint8Array(0),
      ),
    ).toBe(0)
  }
  expect([kept.at(asSeq(99)), kept.at(asSeq(100 + ENTRIES_PER_PACKED_BLOCK))]).toEqual([null, null])
})

test('a large entry that the log has forgotten no longer takes memory', async () => {
  const log = new InMemoryChainLog()
  const entries = [1, 2, 3].map((seq) => {
    log.push(entryOf(seq, 1_000_000), asMillis(0))
    return new WeakRef(log.commitNext())
  })
  log.trim(1_500_000)
  await setImmediate()
  collectGarbage()
  expect(entries.map((entry) => entry.deref()?.seq)).toEqual([undefined, undefined, log.last])
})
