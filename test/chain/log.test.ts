/**
 * Tests a replica's log in memory. It holds the uncommitted entries, and committed ones that a successor may
 * lack. Each entry must read back unchanged, whichever buffer holds it.
 */

import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { InMemoryChainLog } from '../../chain/log.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { type Entry, entryBytes } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, asSessionId, asSessionRequestNumber } from '../../protocol/ids.ts'
import { collectGarbage } from '../support/collect-garbage.ts'

/**
 * Makes an entry whose fields vary with its seq. Every seventh is a delete, and an epoch has 1,000 entries.
 */
function entryOf(seq: number, valueBytes = 8): Entry {
  const result = { type: 'written', version: asSeq(seq), number: null } as const
  const origin = {
    session: asSessionId(1),
    requestNumber: asSessionRequestNumber(seq),
    answeredBelow: asSessionRequestNumber(1),
    result,
  }
  const value = seq % 7 === 0 ? null : new Uint8Array(valueBytes).fill(seq)
  const write = { key: asKey(`k${seq % 50}`), value, expiresAtWallMs: asMillis(seq % 3) }
  return {
    epoch: asEpoch(1 + Math.floor(seq / 1000)),
    seq: asSeq(seq),
    origin,
    writes: [write],
    sessions: null,
  }
}

/** Makes a log of `count` entries. It commits the first `committed`, and trims to `bytesMax` after each. */
function logOf(count: number, options: { committed: number; bytesMax?: number }): InMemoryChainLog {
  const log = new InMemoryChainLog()
  for (let seq = 1; seq <= count; seq++) {
    log.push(entryOf(seq), asMillis(0))
    if (seq > options.committed) continue
    log.commitNext(seq)
    log.trim(options.bytesMax ?? Infinity)
  }
  return log
}

describe('a long log', () => {
  test('holds every entry at its position', () => {
    const log = logOf(3000, { committed: 2990 })
    for (let seq = 1; seq <= 3000; seq++) {
      expect(log.entryAt(asSeq(seq))).toEqual(entryOf(seq))
      expect(log.positionAt(asSeq(seq))).toEqual({ epoch: 1 + Math.floor(seq / 1000), seq })
    }
    expect(log.positionAt(asSeq(0))).toEqual(log.base)
    expect(log.entryAt(asSeq(0))).toBeNull()
    expect(log.entryAt(asSeq(3001))).toBeNull()
    expect(log.has({ epoch: asEpoch(1), seq: asSeq(400) })).toBe(true)
    expect(log.has({ epoch: asEpoch(2), seq: asSeq(400) })).toBe(false)
  })

  test('is trimmed to the bytes that it may keep', () => {
    const bytesPerEntry = entryBytes(entryOf(1))
    const bytesMax = 1500 * bytesPerEntry
    const log = logOf(5000, { committed: 4000, bytesMax })
    expect(log.commit.seq).toBe(4000)
    // The 1,000 uncommitted entries were added after the last trim.
    expect(log.retainedBytes).toBeLessThanOrEqual(bytesMax + 1000 * bytesPerEntry)
    // About 1,500 of the 4,000 committed entries fit. Deletes are smaller, so up to 100 more may remain.
    expect(log.base.seq).toBeGreaterThanOrEqual(2400)
    let bytes = 0
    for (let seq = log.base.seq + 1; seq <= 5000; seq++) {
      const entry = log.entryAt(asSeq(seq))
      expect(entry?.seq).toBe(seq)
      bytes += entry === null ? 0 : entryBytes(entry)
    }
    expect(log.retainedBytes).toBe(bytes)
  })

  test('keeps its uncommitted entries, however far it is trimmed', () => {
    const log = logOf(5000, { committed: 4000 })
    log.trim(0)
    expect(log.base).toEqual(log.commit)
    expect(log.last).toBe(5000)
    expect(log.retainedBytes).toBe(log.dirtyBytes)
  })

  test('drops the uncommitted entries after a seq, and accepts new ones afterwards', () => {
    const log = logOf(2100, { committed: 2000 })
    log.truncate(asSeq(2050))
    expect(log.lastPosition).toEqual({ epoch: 3, seq: 2050 })
    log.push(entryOf(2051), asMillis(0))
    expect(log.entryAt(asSeq(2051))).toEqual(entryOf(2051))
    expect(log.entryAt(asSeq(30))).toEqual(entryOf(30))
  })

  test('holds no entry after a reset', () => {
    const log = logOf(2100, { committed: 2000 })
    log.reset({ epoch: asEpoch(9), seq: asSeq(70) })
    expect(log.last).toBe(70)
    expect(log.retainedBytes).toBe(0)
    expect(log.entryAt(asSeq(70))).toBeNull()
    expect(log.entryAt(asSeq(30))).toBeNull()
  })
})

test('a large entry that was trimmed from the log no longer takes memory', async () => {
  const log = new InMemoryChainLog()
  const buffers = [1, 2, 3].map((seq) => {
    log.push(entryOf(seq, 1_000_000), asMillis(0))
    // These lookups may leave references to the entry in the log. Those must not keep it alive either.
    expect(log.isDirty(asKey(`k${seq}`))).toBe(true)
    expect(log.entryAt(asSeq(seq))?.seq).toEqual(seq)
    return new WeakRef(log.commitNext(seq).bytes.buffer)
  })
  log.trim(1_500_000) // there is room only for the newest entry
  await setImmediate()
  collectGarbage()
  expect(log.last).toBe(3)
  expect(buffers.map((buffer) => (buffer.deref() ? 'kept' : 'freed'))).toEqual(['freed', 'freed', 'kept'])
})

/** Applies each operation both to a log and to its model, a plain list that keeps trimmed entries. */
class LogWithModel {
  readonly #log = new InMemoryChainLog()
  #list: { entry: Entry; atMs: number }[] = []
  /** The seq of the last entry that the log should have trimmed. */
  #base = 0
  #commit = 0

  push({ valueSizes, oneByOne }: { valueSizes: readonly number[]; oneByOne: boolean }, atMs: number): void {
    const firstSeq = this.#list.length + 1
    const entries = valueSizes.map((bytes, i) => ({
      ...entryOf(firstSeq + i, bytes),
      epoch: asEpoch(atMs + 1), // each push has an epoch of its own
    }))
    if (oneByOne) for (const entry of entries) this.#log.push(entry, asMillis(atMs))
    else this.#log.pushBatch(EntryBatch.of(entries), asMillis(atMs))
    this.#list.push(...entries.map((entry) => ({ entry, atMs })))
  }

  /** Commits up to `count` more entries. */
  commit(count: number): void {
    this.#commit = Math.min(this.#commit + count, this.#list.length)
    while (this.#log.commit.seq < this.#commit) this.#log.commitNext(this.#commit)
  }

  /** Drops up to `count` uncommitted entries from the end. */
  truncate(count: number): void {
    this.#list = this.#list.slice(0, Math.max(this.#commit, this.#list.length - count))
    this.#log.truncate(asSeq(this.#list.length))
  }

  trim(bytesMax: number): void {
    while (this.#base < this.#commit && this.#bytesAfter(this.#base) > bytesMax) this.#base++
    this.#log.trim(bytesMax)
  }

  expectSameSizes(): void {
    expect(this.#log.base.seq).toEqual(this.#base)
    expect(this.#log.last).toEqual(this.#list.length)
    expect(this.#log.retainedBytes).toEqual(this.#bytesAfter(this.#base))
    expect(this.#log.dirtyBytes).toEqual(this.#bytesAfter(this.#commit))
  }

  expectSameLookups(): void {
    const log = this.#log
    const kept = this.#list.slice(this.#base).map(({ entry }) => entry)
    expect(kept.map(({ seq }) => log.entryAt(seq))).toEqual(kept)
    expect(kept.map(({ seq }) => log.headerAt(seq)?.epoch)).toEqual(kept.map(({ epoch }) => epoch))

    const dirty = [...log.dirtyKeys()].flatMap((key) => log.dirtyVersions(key) ?? [])
    const expected = this.#list.slice(this.#commit).map(({ entry: { seq, writes }, atMs }) => ({
      seq,
      version: seq,
      write: writes[0],
      receivedAt: atMs,
    }))
    expect(dirty.sort((a, b) => a.seq - b.seq)).toEqual(expected)
  }

  #bytesAfter(seq: number): number {
    return this.#list.slice(seq).reduce((sum, { entry }) => sum + entryBytes(entry), 0)
  }
}

const mostlySmallSizes = fc.array(fc.constantFrom(8, 8, 8, 9000, 70_000), { minLength: 1 })
const anyStep = fc.oneof(
  { weight: 3, arbitrary: fc.record({ valueSizes: mostlySmallSizes, oneByOne: fc.boolean() }) },
  fc.record({ commit: fc.nat(12) }),
  fc.record({ truncate: fc.nat(6) }),
  fc.record({ trim: fc.nat(100_000) }),
)

test('the log agrees with a plain list of entries after random operations', async () => {
  const anySteps = fc.array(anyStep, { size: 'medium', maxLength: 25 })
  await fc.assert(
    fc.property(
      anySteps,
      fc.iterator(fc.boolean(), { minLength: Number.POSITIVE_INFINITY }),
      (steps, lookupChoices) => {
        const pair = new LogWithModel()
        // The index of a step serves as its time.
        steps.forEach((step, atMs) => {
          if ('valueSizes' in step) pair.push(step, atMs)
          else if ('commit' in step) pair.commit(step.commit)
          else if ('truncate' in step) pair.truncate(step.truncate)
          else pair.trim(step.trim)

          pair.expectSameSizes()
          // The log does some of its work only at a lookup, so the test also needs steps without one.
          const looksUp = lookupChoices.next().value
          if (looksUp) pair.expectSameLookups()
        })
        pair.expectSameLookups()
      },
    ),
    { numRuns: 60 },
  )
})
