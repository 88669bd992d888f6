import fc from 'fast-check'
import { expect, test } from 'vitest'
import { SessionResultBuffer } from '../../chain/store/session-result-buffer.ts'
import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import {
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  type SessionRequestNumber,
} from '../../protocol/ids.ts'

const session = asSessionId(1)

const originOf = (requestNumber: number, answeredBelow: number): EntryOriginRequest => {
  const read = { value: new Uint8Array(requestNumber), version: asSeq(1), expiresAtWallMs: asMillis(0) }
  const result: WriteResult = {
    type: 'read-back',
    applied: true,
    version: asSeq(requestNumber),
    reads: [read],
  }
  return {
    session,
    requestNumber: asSessionRequestNumber(requestNumber),
    answeredBelow: asSessionRequestNumber(answeredBelow),
    result,
  }
}

/**
 * Generates the request numbers of a client's session. Each number occurs once, and they are nearly in order.
 * With `answeredBelow`, a client confirms that it has the answers to all lower numbers, so no later request
 * uses such a number.
 */
const origins = fc
  .array(fc.record({ late: fc.nat(5), answered: fc.nat(12) }), { maxLength: 60 })
  .map((requests) =>
    requests
      .map(({ late, answered }, i) => ({
        at: i + late,
        origin: originOf(i + 1, Math.max(1, i + 1 - answered)),
      }))
      .sort((a, b) => a.at - b.at)
      .map(({ origin }) => origin),
  )

test('a session keeps, counts and forgets results as a plain list would (trap 13 of PROTOCOL.md)', () => {
  fc.assert(
    fc.property(origins, fc.nat(60), (sequence, copiedAt) => {
      let live = new SessionResultBuffer(session, 'ann')
      let list: { seq: ReturnType<typeof asSeq>; origin: EntryOriginRequest }[] = []
      sequence.forEach((origin, i) => {
        const seq = asSeq(i + 1)
        live.apply(seq, origin, 1)
        list = [...list.filter((kept) => kept.origin.requestNumber >= origin.answeredBelow), { seq, origin }]
        // Rebuild the session from its stored record, as after a snapshot or a restart.
        if (i === copiedAt) live = SessionResultBuffer.of(live.record)
        expect(live.record).toEqual({ session, owner: 'ann', lastSeq: seq, origins: list })
        expect(live.count).toBe(list.length)
        expect(live.bytes).toBe(list.reduce((sum, kept) => sum + bytesOfWriteResult(kept.origin.result), 0))
        expect(live.answeredBelow).toBe(Math.max(...list.map((kept) => kept.origin.answeredBelow)))
        for (let number = 0; number <= sequence.length; number++) {
          const kept = list.find((one) => one.origin.requestNumber === number)
          expect(live.result(number as SessionRequestNumber)).toBe(kept?.origin.result ?? null)
        }
      })
    }),
  )
})

test('later writes do not change a record that was taken of a session', () => {
  const live = new SessionResultBuffer(session, 'ann')
  live.apply(asSeq(1), originOf(1, 1), 1)
  const { record } = live
  live.apply(asSeq(2), originOf(2, 2), 1)
  expect(record).toEqual({ session, owner: 'ann', lastSeq: 1, origins: [{ seq: 1, origin: originOf(1, 1) }] })
})
