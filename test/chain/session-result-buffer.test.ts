import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { SessionResultBuffer } from '../../chain/store/session-result-buffer.ts'
import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import {
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  type Seq,
  type SessionRequestNumber,
} from '../../protocol/ids.ts'

const session = asSessionId(1)
/** `apply` takes a run of entries. These tests apply one at a time. */
const ONE_ENTRY = 1

/** Returns a request and its result. The size of the result differs for each request number. */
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
 * Generates the requests of a client's session. Each number occurs once, and they are nearly in order. With
 * `answeredBelow`, a client confirms that it has the answers to all lower numbers, so their results may be
 * forgotten.
 */
const origins = fc
  .array(fc.record({ delay: fc.nat(5), unansweredCount: fc.nat(12) }), { maxLength: 60 })
  .map((requests) =>
    requests
      .map(({ delay, unansweredCount }, i) => ({
        arrival: i + delay,
        origin: originOf(i + 1, Math.max(1, i + 1 - unansweredCount)),
      }))
      .sort((a, b) => a.arrival - b.arrival)
      .map(({ origin }) => origin),
  )

test('a session keeps, counts and forgets results as a plain list would (trap 13 of PROTOCOL.md)', async () => {
  await fc.assert(
    fc.property(origins, fc.nat(60), (sequence, rebuiltAt) => {
      let buffer = new SessionResultBuffer(session, 'ann')
      let list: { seq: Seq; origin: EntryOriginRequest }[] = []
      sequence.forEach((origin, i) => {
        const seq = asSeq(i + 1)
        buffer.apply(seq, origin, ONE_ENTRY)
        list = [...list.filter((kept) => kept.origin.requestNumber >= origin.answeredBelow), { seq, origin }]
        // Rebuild the session from its stored record, as after a snapshot or a restart.
        if (i === rebuiltAt) buffer = SessionResultBuffer.of(buffer.record)

        expect(buffer.record).toEqual({ session, owner: 'ann', lastSeq: seq, origins: list })
        expect(buffer.count).toBe(list.length)
        expect(buffer.bytes).toBe(list.reduce((sum, kept) => sum + bytesOfWriteResult(kept.origin.result), 0))
        expect(buffer.answeredBelow).toBe(Math.max(...list.map((kept) => kept.origin.answeredBelow)))
        for (let number = 0; number <= sequence.length; number++) {
          const kept = list.find((one) => one.origin.requestNumber === number)
          expect(buffer.result(number as SessionRequestNumber)).toBe(kept?.origin.result ?? null)
        }
      })
    }),
  )
})

test('later writes do not change a record that was taken of a session', () => {
  const buffer = new SessionResultBuffer(session, 'ann')
  const first = originOf(1, 1)
  buffer.apply(asSeq(1), first, ONE_ENTRY)
  const { record } = buffer
  // Request 2 confirms the answer to request 1, so the buffer forgets that result.
  buffer.apply(asSeq(2), originOf(2, 2), ONE_ENTRY)
  expect(record).toEqual({ session, owner: 'ann', lastSeq: 1, origins: [{ seq: 1, origin: originOf(1, 1) }] })
})
