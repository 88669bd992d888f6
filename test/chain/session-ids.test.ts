import { expect, test } from 'vitest'
import { toRandomSessionId } from '../../chain/extensions/sessions/opening.ts'
import { asRequestId, asSessionRequestNumber, type SessionId } from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const OF_A = toRandomSessionId('000000000000a')
const OF_B = toRandomSessionId('fffffffffffff')
const request = asRequestId(1)
const owner = 'app/1'

/** Opens a session, and returns the answer. */
function open(head: LoneHead, randomSessionId: SessionId) {
  const command = { type: 'open-session' } as const
  head.run({
    type: 'write',
    request,
    owner,
    identity: null,
    command,
    randomSessionId,
  })
  head.commit()
  return head.replies.at(-1)
}

/** Sends the first write of a session, and returns the answer. */
function writeFirst(head: LoneHead, session: SessionId) {
  const first = asSessionRequestNumber(1)
  const identity = { session, requestNumber: first, answeredBelow: first }
  head.run({
    type: 'write',
    request,
    owner,
    identity,
    command: { type: 'transaction', compares: [], reads: [], writes: [] },
  })
  head.commit()
  return head.replies.at(-1)
}

test('ExactlyOnce: a session that a reset has lost is not confused with one that has the same seq', () => {
  expect(open(new LoneHead(), OF_A)).toEqual({ type: 'written', version: 1, number: OF_A })
  const afterReset = new LoneHead()
  expect(open(afterReset, OF_B)).toEqual({ type: 'written', version: 1, number: OF_B })
  expect(writeFirst(afterReset, OF_B)).toMatchObject({ applied: true })
  expect(writeFirst(afterReset, OF_A)).toMatchObject({ code: 'SESSION_EXPIRED' })
})

test('a random id that is in use is not given out again', () => {
  const head = new LoneHead()
  open(head, OF_A)
  expect(open(head, OF_A)).toEqual({ type: 'written', version: 2, number: null })
  expect(head.store.sessionCount).toBe(2)
})
