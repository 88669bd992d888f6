/**
 * Tests what a member sends to a joiner. Above all, it never sends more unacknowledged data than the
 * transport can queue. The *queue limit* of the titles is the transport's `queueBytesMax`.
 */
import { expect, test } from 'vitest'
import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { mergeSnapshotSession } from '../../chain/recovery/snapshot-sessions.ts'
import { NEEDS_SNAPSHOT, NO_SNAPSHOT } from '../../chain/recovery/snapshot-state.ts'
import { step } from '../../chain/step.ts'
import type { CleanStore } from '../../chain/store/clean-store.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { decodePeerBatch, encodePeerBatch } from '../../protocol/codec/peer-codec.ts'
import type { VersionedValue, WriteResult } from '../../protocol/commands.ts'
import { entryBytes } from '../../protocol/entry.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asSeq,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  type LogPosition,
} from '../../protocol/ids.ts'
import { peerMessageBytes } from '../../protocol/message-bytes.ts'
import { isChainMessage } from '../../protocol/peer-messages.ts'
import { ALL_SLOTS } from '../../protocol/slots.ts'
import { TRANSPORT_LIMITS } from '../../protocol/transport.ts'
import type { MessageSender } from '../../server/data/environment.ts'
import { OutgoingMessageBatcher } from '../../server/data/network/outgoing.ts'

const EMPTY: LogPosition = { epoch: asEpoch(0), seq: asSeq(0) }
const [n1, n2] = [asServerId('n1'), asServerId('n2')]
const incarnation = asIncarnation(1)
const VALUE_BYTES = CHAIN_LIMITS.valueBytesMax

const NOT_IN_LOG: LogPosition = { epoch: asEpoch(1), seq: asSeq(99) }
/** An ack normally echoes the send time of an append, to measure the round trip. These acks do not. */
const NO_ECHO = asMillis(-1)

const fromJoiner = (message: ChainMessage): ReplicaEvent => ({ type: 'message', from: n2, message })
const pageAck = (page: number) => fromJoiner({ type: 'snapshot-ack', epoch: asEpoch(1), attempt: 1, page })
const entriesAck = (received: number) =>
  fromJoiner({
    type: 'ack',
    epoch: asEpoch(1),
    attempt: 1,
    received: asSeq(received),
    commit: asSeq(0),
    echo: NO_ECHO,
    belowMs: 0,
    readsPerSecond: 0,
  })

/** Counts the bytes of the entries and of the snapshot's values in these messages. */
function bytesOf(messages: readonly ChainMessage[]): number {
  let bytes = 0
  for (const message of messages) {
    if (message.type === 'append') for (const entry of message.entries) bytes += entryBytes(entry)
    if (message.type === 'snapshot-page') for (const item of message.rows) bytes += item.value.length
  }
  return bytes
}

/** Creates the only member of a chain with a joiner. The test itself sends the joiner's messages. */
function soleMember() {
  // The tests need many large entries that have not committed, so the head must not hold any back.
  const limits = { largeWriteBytes: Number.MAX_SAFE_INTEGER }
  const replica = createReplica({
    chain: asChainId('c0'),
    self: n1,
    incarnation,
    store: new MemoryStore(),
    limits,
  })
  const sent: ChainMessage[] = []
  const out: ReplicaOutbox = {
    persist: () => {},
    send: (_, message) => sent.push(message),
    reply: () => {},
    report: () => {},
    flushStore: () => {},
    note: () => {},
  }
  const config: ChainConfig = {
    chain: asChainId('c0'),
    epoch: asEpoch(1),
    members: [{ server: n1, incarnation, serving: true, leaving: false }],
    joining: { server: n2, incarnation },
    slots: ALL_SLOTS,
  }
  step(replica, { type: 'config', config }, out)
  let requests = 0
  const put = (key: string, bytes: number) => {
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    const value = new Uint8Array(bytes)
    const command = { type: 'put', key: asKey(key), value, expiry, condition: null } as const
    step(
      replica,
      {
        type: 'write',
        request: asRequestId(++requests),
        owner: NON_USER_SESSION_OWNER,
        identity: null,
        command,
      },
      out,
    )
  }
  const commitAll = () => {
    const position = replica.log.lastPosition
    step(replica, { type: 'durable', position, rewrites: 0 }, out)
    step(replica, { type: 'flush' }, out)
  }
  /** Delivers the joiner's link request: its log ends at `last`. `transfer` says if it needs a snapshot. */
  const link = (last: LogPosition, transfer: number) => {
    const message = {
      type: 'link-request',
      epoch: asEpoch(1),
      incarnation,
      attempt: 1,
      last,
      commit: last,
      transfer,
    } as const
    step(replica, { type: 'message', from: n2, message }, out)
    step(replica, { type: 'flush' }, out)
  }
  return { replica, sent, out, put, commitAll, link }
}

test('unacknowledged bytes stay below half the queue limit when large entries follow many small ones', () => {
  const { replica, sent, out, put, link } = soleMember()
  const smallCount = 5000
  for (let i = 0; i < smallCount; i++) put(`small/${i}`, 1)
  link(EMPTY, NO_SNAPSHOT)
  step(replica, entriesAck(smallCount), out)

  sent.length = 0
  for (let i = 0; i < 20; i++) put(`large/${i}`, VALUE_BYTES)
  step(replica, { type: 'flush' }, out)
  expect(replica.downstream?.sent).toBeGreaterThan(smallCount) // some large entries were sent
  expect(bytesOf(sent)).toBeLessThan(TRANSPORT_LIMITS.queueBytesMax / 2)
})

test('entries and snapshot pages together stay below half the queue limit, and acks release the rest', () => {
  const { replica, sent, out, put, commitAll, link } = soleMember()
  for (let i = 0; i < 20; i++) put(`clean/${i}`, VALUE_BYTES)
  commitAll()
  // The joiner gets the 20 clean keys in a snapshot, and the 20 dirty keys as entries.
  link(NOT_IN_LOG, NEEDS_SNAPSHOT)
  for (let i = 0; i < 20; i++) put(`dirty/${i}`, VALUE_BYTES)
  step(replica, { type: 'flush' }, out)

  // In each iteration, the joiner acknowledges all that it has got.
  const keys = new Set<string>()
  let received = replica.downstream?.accept.from.seq ?? 0
  for (let iteration = 0; iteration < 100 && (keys.size < 20 || received < replica.log.last); iteration++) {
    const messages = sent.splice(0)
    expect(bytesOf(messages)).toBeLessThan(TRANSPORT_LIMITS.queueBytesMax / 2)
    for (const message of messages) {
      if (message.type === 'append') received += message.entries.length
      if (message.type !== 'snapshot-page') continue
      for (const { key } of message.rows) keys.add(key)
      step(replica, pageAck(message.page), out)
    }
    step(replica, entriesAck(received), out)
    step(replica, { type: 'flush' }, out)
  }

  expect(keys.size).toBe(20)
  expect(received).toEqual(replica.log.last)
})

test.each([
  // At most 50,000 entries are replayed to an empty joiner (`REPLAYED_ENTRIES_MAX`).
  [50_000, 'entries'],
  [50_001, 'a snapshot'],
])('an empty joiner of a chain that keeps all of its %i entries gets %s', (count, expected) => {
  const { replica, put, commitAll, link } = soleMember()
  for (let i = 0; i < count; i++) {
    put('key', 1)
    commitAll()
  }
  expect(replica.log.has(EMPTY)).toBe(true)
  link(EMPTY, NO_SNAPSHOT)
  expect(replica.downstream?.snapshot === null ? 'entries' : 'a snapshot').toBe(expected)
})

/** Adds client sessions to the store, each with the given stored results. */
function addSessions(store: CleanStore, { sessions, results }: { sessions: number; results: WriteResult[] }) {
  let seq = 0
  for (let session = 1; session <= sessions; session++) {
    const origins = results.map((result, i) => {
      const requestNumber = asSessionRequestNumber(i + 1)
      const origin = {
        session: asSessionId(session),
        requestNumber,
        answeredBelow: asSessionRequestNumber(1),
        result,
      }
      return { seq: asSeq(++seq), origin }
    })
    store.putSnapshotSession({
      session: asSessionId(session),
      owner: NON_USER_SESSION_OWNER,
      lastSeq: asSeq(seq),
      origins,
    })
  }
}

const readBack = (reads: readonly (VersionedValue | null)[]): WriteResult => ({
  type: 'read-back',
  applied: true,
  version: asSeq(1),
  reads,
})

/** Encodes the payloads in which a server sends these messages, and decodes each at the other end. */
function sendThroughCodec(messages: readonly ChainMessage[]): ChainMessage[] {
  const arrived: ChainMessage[] = []
  const sender: MessageSender = {
    toServer: (_, items) => {
      const payload = encodePeerBatch(items)
      expect(payload.length).toBeLessThanOrEqual(TRANSPORT_LIMITS.frameBytesMax)
      for (const { message } of decodePeerBatch(payload)) if (isChainMessage(message)) arrived.push(message)
    },
    toClient: () => true,
    flush: () => {},
    setAddress: () => {},
    close: async () => {},
  }
  const outgoing = new OutgoingMessageBatcher()
  outgoing.sender = sender
  for (const message of messages) outgoing.toServer(n2, asChainId('c0'), message)
  outgoing.flush()
  return arrived
}

const LARGEST_VALUE = { value: new Uint8Array(VALUE_BYTES), version: asSeq(1), expiresAtWallMs: asMillis(0) }

test.each([
  ['three values of 8 MiB', new Array(3).fill(readBack([LARGEST_VALUE]))],
  ['700 reads of 1,024 absent keys', new Array(700).fill(readBack(new Array(1024).fill(null)))],
  ['20,000 small results', new Array(20_000).fill({ type: 'written', version: asSeq(1), number: 7 })],
])(
  'a snapshot stays below half the queue limit with four client sessions that keep %s each',
  (_, results: WriteResult[]) => {
    const { replica, sent, out, put, commitAll, link } = soleMember()
    put('key', 1)
    commitAll()
    addSessions(replica.store, { sessions: 4, results })
    link(NOT_IN_LOG, NEEDS_SNAPSHOT)

    const copy = new MemoryStore()
    let done = false
    for (let iteration = 0; iteration < 5000 && !done; iteration++) {
      const messages = sent.splice(0)
      const bytes = messages.reduce((sum, message) => sum + peerMessageBytes(message), 0)
      expect(bytes).toBeLessThan(TRANSPORT_LIMITS.queueBytesMax / 2)
      for (const message of sendThroughCodec(messages)) {
        if (message.type !== 'snapshot-page') continue
        for (const part of message.sessions)
          copy.putSnapshotSession(mergeSnapshotSession(copy.session(part.session), part))
        done = message.done
        step(replica, pageAck(message.page), out)
      }
      step(replica, { type: 'flush' }, out)
    }

    expect(done).toBe(true)
    for (let session = 1; session <= 4; session++) {
      const [copied, original] = [copy, replica.store].map((store) => store.session(asSessionId(session)))
      expect(copied?.origins).toHaveLength(results.length)
      expect(copied?.origins.map(({ origin }) => origin.requestNumber)).toEqual(
        original?.origins.map(({ origin }) => origin.requestNumber),
      )
      expect(copied?.lastSeq).toBe(original?.lastSeq)
    }
  },
)

test('a snapshot yields to clients, also if its pages are confirmed together', () => {
  const { replica, sent, out, put, commitAll, link } = soleMember()
  for (let i = 0; i < 20; i++) put(`key ${i}`, CHAIN_LIMITS.snapshotPageBytes)
  commitAll()
  link(NOT_IN_LOG, NEEDS_SNAPSHOT)
  const takePages = () => sent.splice(0).flatMap((one) => (one.type === 'snapshot-page' ? one.page : []))
  const pages = takePages()
  expect(pages.length).toBeGreaterThan(1)

  // All these reads come before the first confirmation, and none between the confirmations.
  replica.counters.localReads += 10
  replica.nowMs = asMillis(replica.nowMs + 5)
  for (const page of pages) step(replica, pageAck(page), out)
  step(replica, { type: 'flush' }, out)
  expect(takePages()).toHaveLength(1)
})
