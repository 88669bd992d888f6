import { describe, expect, test } from 'vitest'
import {
  type CoordinatorMessage,
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import { asTerm } from '../../../coordinator/raft/ids.ts'

const ENSEMBLE_ID = 'id'

/** The type demands an example of every kind of message. */
const MESSAGES: { [Message in CoordinatorMessage as Message['type']]: Message[] } = {
  raft: [{ type: 'raft', message: { type: 'timeout-now', term: asTerm(3) } }],
  forward: [{ type: 'forward', command: Uint8Array.of(1, 2) }],
  rejected: [{ type: 'rejected', connection: 7 }],
  heard: [
    { type: 'heard', sessions: [1n, -1n] },
    { type: 'heard', sessions: [] },
  ],
  address: [{ type: 'address', address: 'a.test:2881' }],
}

describe.each(Object.values(MESSAGES).flat())('the message $type', (message) => {
  test.each([['text'], [1], [true], [null], [Uint8Array.of(1)], [[1]]])(
    'means the same if a later release appends %j',
    (field) => {
      const extended = [...coordinatorMessageToArray(message), field]
      const payload = encodeCoordinatorMessageBatch(ENSEMBLE_ID, [extended])
      expect(decodeCoordinatorMessageBatch(payload).messages).toEqual([message])
    },
  )
})

test('after a large payload, small ones keep no large buffer alive, and do not overwrite each other', () => {
  const encode = (command: Uint8Array) =>
    encodeCoordinatorMessageBatch(ENSEMBLE_ID, [coordinatorMessageToArray({ type: 'forward', command })])
  // The encoder reuses a buffer, which this payload enlarges.
  encode(new Uint8Array(2_000_000))
  const first = encode(Uint8Array.of(1))
  encode(Uint8Array.of(2))
  expect(first.buffer.byteLength).toBeLessThan(10_000)
  expect(decodeCoordinatorMessageBatch(first).messages).toEqual([
    { type: 'forward', command: Uint8Array.of(1) },
  ])
})
