/** `ResultRanges` stores the results of a client session. Similar consecutive results share one range. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ResultRanges } from '../../chain/store/result-ranges.ts'
import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import { asMillis, asSeq, asSessionId, asSessionRequestNumber, type Seq } from '../../protocol/ids.ts'

const REQUESTS = 40
/** Generates mostly 0, so that long ranges form. Another value in any field ends a range. */
const mostlyZero = fc.oneof({ weight: 9, arbitrary: fc.constant(0) }, fc.integer({ min: 1, max: 3 }))
const anyRequest = fc.nat(REQUESTS)

interface ResultShape {
  /** The distance of the written version from the seq. */
  readonly versionOffset: number
  /** The client has the answers to all requests below this number. */
  readonly answeredBelow: number
  /** The counter that the write returns, or 0 if it returns none. */
  readonly number: number
  /** The size of the value that a write returns if its condition has failed. 0 means a successful write. */
  readonly valueBytes: number
}

function resultOf(seq: Seq, { versionOffset, number, valueBytes }: ResultShape): WriteResult {
  if (valueBytes === 0)
    return { type: 'written', version: asSeq(seq + versionOffset), number: number || null }
  const current = { value: new Uint8Array(valueBytes), version: seq, expiresAtWallMs: asMillis(0) }
  return { type: 'unmatched', current }
}

function originOf(seq: Seq, request: number, shape: ResultShape): EntryOriginRequest {
  return {
    session: asSessionId(1),
    requestNumber: asSessionRequestNumber(request),
    answeredBelow: asSessionRequestNumber(shape.answeredBelow),
    result: resultOf(seq, shape),
  }
}

/**
 * Generates additions and deletions of results. `add` and `delete` are request numbers, and `next` means the
 * number after the last one added. `skippedSeqs` counts the entries of other sessions before an addition.
 */
const anySteps = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        add: fc.oneof({ weight: 6, arbitrary: fc.constant('next' as const) }, anyRequest),
        skippedSeqs: mostlyZero,
        versionOffset: mostlyZero,
        answeredBelow: mostlyZero,
        number: mostlyZero,
        valueBytes: mostlyZero,
      }),
    },
    fc.record({ delete: anyRequest, count: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ deleteBelow: anyRequest }),
  ),
  { size: 'medium' },
)

interface KeptResult {
  readonly seq: Seq
  readonly origin: EntryOriginRequest
}

function expectSameResults(ranges: ResultRanges, map: ReadonlyMap<number, KeptResult>): void {
  const kept = [...map.values()]
  const bytes = kept.reduce((sum, { origin }) => sum + bytesOfWriteResult(origin.result), 0)
  expect(ranges.list()).toEqual(kept)
  expect(ranges.count).toEqual(kept.length)
  expect(ranges.bytes).toEqual(bytes)

  // The last of these requests is never added.
  const requests = Array.from({ length: REQUESTS + 2 }, (_, i) => i)
  const expected = requests.map((request) => map.get(request))
  expect(requests.map((request) => ranges.seqOf(request))).toEqual(expected.map((row) => row?.seq ?? null))
  expect(requests.map((request) => ranges.resultOf(request))).toEqual(
    expected.map((row) => row?.origin.result ?? null),
  )
}

test('ranges hold exactly what a map of single results holds', async () => {
  await fc.assert(
    fc.property(anySteps, (steps) => {
      const ranges = new ResultRanges()
      const map = new Map<number, KeptResult>()
      let [seq, request] = [asSeq(0), 0]
      for (const step of steps) {
        if ('add' in step) {
          seq = asSeq(seq + 1 + step.skippedSeqs)
          request = step.add === 'next' ? (request + 1) % REQUESTS : step.add
          const origin = originOf(seq, request, step)
          ranges.add(seq, origin)
          map.delete(request) // A replaced result moves to the end.
          map.set(request, { seq, origin })
        } else if ('delete' in step) {
          ranges.delete(step.delete, step.delete + step.count)
          for (let i = 0; i < step.count; i++) map.delete(step.delete + i)
        } else {
          ranges.delete(0, step.deleteBelow)
          for (let below = 0; below < step.deleteBelow; below++) map.delete(below)
        }
      }
      expectSameResults(ranges, map)
    }),
    { numRuns: 400 },
  )
})
