/** Tests a server that cannot decode a message from another server, or an entry of its own log. */

import { expect, onTestFinished, test } from 'vitest'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { encodePeerBatch } from '../../../protocol/codec/peer-codec.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { FrameError } from '../../../protocol/frame.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq, asServerId, NO_SEQ } from '../../../protocol/ids.ts'
import { whyServerNotSynced } from '../../../server/data/status/readiness.ts'
import {
  decodeWalRecord,
  encodeChainNamePrefix,
  WAL_RECORD_TYPE,
} from '../../../storage/chain-log/chain-records.ts'
import { rawTime } from '../../support/raw-payload.ts'
import { startSoloServer } from '../../support/solo-server.ts'

/** The chain is n0 -> n1, and the server under test is n1. */
const [c0, n0, epoch] = [asChainId('c0'), asServerId('n0'), asEpoch(1)]
/** `corrupted` finds this time in the encoded bytes. */
const EXPIRES_AT = asMillis(4_000_000_000_000)
const entry = (seq: number): Entry => ({
  epoch,
  seq: asSeq(seq),
  origin: null,
  writes: [{ key: asKey('k'), value: Uint8Array.of(1), expiresAtWallMs: EXPIRES_AT }],
  sessions: null,
})

/** Corrupts the last entry by writing an invalid time into it. */
function corrupted(bytes: Uint8Array): Uint8Array {
  const at = Buffer.from(bytes).lastIndexOf(Buffer.from(rawTime(EXPIRES_AT)))
  const copy = Buffer.from(bytes)
  copy.set(rawTime(-1), at)
  return new Uint8Array(copy)
}

test('a server that cannot decode an entry of its predecessor says which chain and entry that is', async () => {
  const solo = await startSoloServer({ head: { server: n0, redisPort: 1 } })
  onTestFinished(() => solo.close())
  const { server } = solo
  const position = { epoch, seq: NO_SEQ }
  const append: ChainMessage = {
    type: 'append',
    epoch,
    attempt: 1,
    previous: position,
    entries: EntryBatch.of([entry(1), entry(2)]),
    upstreamDurable: NO_SEQ,
    commit: NO_SEQ,
    sentAt: asMillis(1),
    aboveMs: 0,
  }
  const payload = corrupted(encodePeerBatch([{ chain: c0, message: append }]))
  // The predecessor sends the entry again after the first refusal.
  for (let i = 0; i < 2; i++)
    expect(() => server.incoming.onPayload(n0, payload, UNRESTRICTED_PRINCIPAL)).toThrow(FrameError)
  const status = server.status()
  expect(status.replicas[0]?.unreadable?.seq).toBe(2)
  expect(whyServerNotSynced(status)).toMatch(/^c0: cannot read entry 2 of n0: .* expected a time$/)
  // An unknown sender sends the same corrupt payload, and is refused too. The server's status must still
  // report that the corrupt entry came from n0.
  expect(() => server.incoming.onPayload('unknown', payload, UNRESTRICTED_PRINCIPAL)).toThrow(FrameError)
  expect(server.status().replicas[0]?.unreadable?.text).toMatch(/of n0/)
})

test('a log record with an unreadable entry still returns the entry before it, and marks the other', () => {
  const payload = Buffer.concat([
    encodeChainNamePrefix(c0),
    corrupted(EntryBatch.of([entry(1), entry(2)]).bytes),
  ])
  const type = WAL_RECORD_TYPE.entries
  const records = [...decodeWalRecord({ type, payload: new Uint8Array(payload), position: 7 })]
  expect(records.map(({ record }) => record)).toEqual([
    { type: 'entries', entries: [entry(1)] },
    {
      type: 'entries',
      entries: [{ ...entry(2), writes: [] }], // it keeps its place in the log, without its writes
      unreadable: expect.stringContaining('expected a time'),
    },
  ])
})
