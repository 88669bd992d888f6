import { describe, expect, test } from 'vitest'
import { asLogIndex, asTerm } from '../../../../coordinator/raft/ids.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import { CodecError } from '../../../../protocol/codec/field-reader.ts'
import { asKey, asMillis, asSessionId, asSessionRequestNumber } from '../../../../protocol/ids.ts'
import {
  decodeQuorumCommand,
  encodeQuorumCommand,
  type QuorumCommand,
} from '../../../../workbench/protocols/quorum/commands.ts'
import {
  decodeQuorumMessage,
  encodeQuorumMessage,
  type QuorumMessage,
} from '../../../../workbench/protocols/quorum/wire.ts'

const bytes = (...values: number[]) => Uint8Array.from(values)

describe('messages of Raft', () => {
  const messages: readonly QuorumMessage['message'][] = [
    {
      type: 'append-entries',
      term: asTerm(3),
      round: 7,
      prevIndex: asLogIndex(4),
      prevTerm: asTerm(2),
      commit: asLogIndex(4),
      entries: [
        { term: asTerm(3), index: asLogIndex(5), command: null },
        { term: asTerm(3), index: asLogIndex(6), command: bytes() },
        { term: asTerm(3), index: asLogIndex(7), command: bytes(1, 2, 255) },
      ],
    },
    {
      type: 'append-reply',
      term: asTerm(3),
      round: 2 ** 40,
      outcome: { type: 'conflict', prevIndex: asLogIndex(9), xTerm: null, xIndex: null, xLen: asLogIndex(1) },
    },
    { type: 'append-reply', term: asTerm(3), round: 2, outcome: { type: 'matched', index: asLogIndex(9) } },
    { type: 'vote-request', term: asTerm(1), lastIndex: asLogIndex(0), lastTerm: asTerm(0), transfer: false },
    {
      type: 'snapshot-chunk',
      term: asTerm(5),
      round: 1,
      serial: 1,
      meta: { lastIndex: asLogIndex(300), lastTerm: asTerm(4) },
      membership: null,
      offset: 0,
      bytes: new Uint8Array(70_000).fill(7),
      done: true,
    },
    { type: 'read-index-reply', term: asTerm(1), incarnation: 2 ** 47, batch: 3, index: null },
    { type: 'read-lease-request', incarnation: 2 ** 47, askedAtMs: asMillis(12.5), wantedMs: 300 },
    {
      type: 'read-lease-grant',
      incarnation: 2 ** 47,
      askedAtMs: asMillis(12.5),
      leaseMs: 280,
      lastIndex: asLogIndex(9),
      lastTerm: asTerm(2),
    },
  ]

  test.each(messages)('$type survives encoding and decoding', (message) => {
    const sent = { message, promiseMs: 250, isIdle: true }
    expect(decodeQuorumMessage(encodeQuorumMessage(sent))).toEqual(sent)
  })

  // A payload begins with `promiseMs` and `isIdle`. The third byte is the kind of the message.
  const HEADER = [0, 0]
  const KIND = { other: 0, append: 1, unknown: 9 }
  // In a message of the kind `other`, a tag byte precedes each value.
  const TAG = { count: 3, list: 5 }
  const APPEND_FIELDS = Object.values({ term: 1, round: 1, prevIndex: 0, prevTerm: 0, commit: 0 })
  // The last byte, 0, says that the entry has no command.
  const ENTRY_AT_INDEX_7 = Object.values({ index: 7, term: 1, command: 0 })
  const UNKNOWN_MESSAGE_CODE = [200, 1] // 200 as a varint

  test.each([
    { what: 'an empty payload', payload: bytes(), says: 'expected a byte' },
    {
      what: 'an unknown kind of message',
      payload: bytes(...HEADER, KIND.unknown),
      says: 'unknown message kind',
    },
    {
      what: 'a list whose only item is not the code of a message',
      payload: bytes(...HEADER, KIND.other, TAG.list, /* length */ 1, TAG.count, ...UNKNOWN_MESSAGE_CODE),
      says: 'not a message of Raft',
    },
    {
      what: 'an append whose entry does not follow its previous index',
      payload: bytes(...HEADER, KIND.append, ...APPEND_FIELDS, ENTRY_AT_INDEX_7.length, ...ENTRY_AT_INDEX_7),
      says: 'not a message of Raft',
    },
  ])('refuses $what', ({ payload, says }) => {
    expect(() => decodeQuorumMessage(payload)).toThrow(CodecError)
    expect(() => decodeQuorumMessage(payload)).toThrow(says)
  })

  test('a payload with extra bytes after its message is refused', () => {
    const payload = encodeQuorumMessage({
      message: { type: 'timeout-now', term: asTerm(1) },
      promiseMs: 0,
      isIdle: false,
    })
    expect(() => decodeQuorumMessage(Uint8Array.from([...payload, 0]))).toThrow(CodecError)
  })
})

describe('commands', () => {
  const commands: readonly QuorumCommand[] = [
    {
      type: 'write',
      wallMs: asMillis(1),
      owner: NON_USER_SESSION_OWNER,
      identity: {
        session: asSessionId(8),
        requestNumber: asSessionRequestNumber(300),
        answeredBelow: asSessionRequestNumber(2),
        after: [asSessionRequestNumber(2), asSessionRequestNumber(299)],
      },
      command: { type: 'delete', key: asKey('k'), condition: null },
    },
    {
      type: 'write',
      wallMs: asMillis(1_700_000_000_000.5),
      owner: NON_USER_SESSION_OWNER,
      identity: {
        session: asSessionId(8),
        requestNumber: asSessionRequestNumber(3),
        answeredBelow: asSessionRequestNumber(2),
      },
      command: {
        type: 'put',
        key: asKey('k\u00ff'),
        value: bytes(0, 1),
        expiry: { type: 'keep' },
        condition: { type: 'absent' },
      },
    },
    {
      type: 'write',
      wallMs: asMillis(0),
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command: { type: 'open-session' },
    },
    { type: 'expire', wallMs: asMillis(5), keys: [asKey('a'), asKey('b')] },
    { type: 'expire-sessions', sessions: [asSessionId(1), asSessionId(2 ** 40)] },
  ]

  test.each(commands)('$type survives encoding and decoding', (command) => {
    expect(decodeQuorumCommand(encodeQuorumCommand(command))).toEqual(command)
  })
})
