import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ResultRanges } from '../../chain/store/result-ranges.ts'
import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import { asMillis, asSeq, asSessionId, asSessionRequestNumber, type Seq } from '../../protocol/ids.ts'

const REQUESTS = 40
/** Nearly always 0, so that long ranges form, and each field sometimes ends one. */
const mostlyZero = fc.oneof({ weight: 9, arbitrary: fc.constant(0) }, fc.integer({ min: 1, max: 3 }))
const anyRequest = fc.nat(REQUESTS)

/**
 * Generates additions and deletions of results. In an addition, `gap` skips seqs, `shift` is the distance of
 * the version from the seq, and `below` is the request's `answeredBelow`.
 */
const steps = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        add: fc.oneof({ weight: 6, arbitrary: fc.constant('next' as const) }, anyRequest),
        gap: mostlyZero,
        shift: mostlyZero,
        below: mostlyZero,
        number: mostlyZero,
        valueBytes: mostlyZero,
      }),
    },
    fc.record({ delete: anyRequest, count: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ deleteBelow: anyRequest }),
  ),
  { size: 'medium' },
)

test('ranges hold exactly what a map of single results holds', () => {
  fc.assert(
    fc.property(steps, (all) => {
      const ranges = new ResultRanges()
      const map = new Map<number, { seq: Seq; origin: EntryOriginRequest }>()
      let [seq, request] = [asSeq(0), 0]
      for (const step of all) {
        if ('add' in step) {
          seq = asSeq(seq + 1 + step.gap)
          request = step.add === 'next' ? (request + 1) % REQUESTS : step.add
          const current = {
            value: new Uint8Array(step.valueBytes),
            version: seq,
            expiresAtWallMs: asMillis(0),
          }
          const result: WriteResult =
            step.valueBytes > 0
              ? { type: 'unmatched', current }
              : { type: 'written', version: asSeq(seq + step.shift), number: step.number || null }
          const origin = {
            session: asSessionId(1),
            requestNumber: asSessionRequestNumber(request),
            answeredBelow: asSessionRequestNumber(step.below),
            result,
          }
          ranges.add(seq, origin)
          map.delete(request)
          map.set(request, { seq, origin })
        } else if ('delete' in step) {
          ranges.delete(step.delete, step.delete + step.count)
          for (let i = 0; i < step.count; i++) map.delete(step.delete + i)
        } else {
          ranges.delete(0, step.deleteBelow)
          for (let below = 0; below < step.deleteBelow; below++) map.delete(below)
        }
      }
      const kept = [...map.values()]
      const bytes = kept.reduce((sum, { origin }) => sum + bytesOfWriteResult(origin.result), 0)
      expect(ranges.list()).toEqual(kept)
      expect(ranges.count).toEqual(kept.length)
      expect(ranges.bytes).toEqual(bytes)
      const numbers = Array.from({ length: REQUESTS + 2 }, (_, i) => i)
      expect(numbers.map((one) => [ranges.seqOf(one), ranges.resultOf(one)])).toEqual(
        numbers.map((one) => [map.get(one)?.seq ?? null, map.get(one)?.origin.result ?? null]),
      )
    }),
    { numRuns: 400 },
  )
})
