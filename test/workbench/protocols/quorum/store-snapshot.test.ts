import { describe, expect, test } from 'vitest'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asLogIndex, asTerm } from '../../../../coordinator/raft/ids.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
} from '../../../../protocol/ids.ts'
import {
  encodeStoreSnapshot,
  QuorumSnapshotStore,
  replaceStoreFromSnapshot,
  storeSnapshotMeta,
} from '../../../../workbench/protocols/quorum/store-snapshot.ts'

const PART_BYTES = 1_000

/** Applies one entry for each key, and one more with a session's result. So the last seq is `keys + 1`. */
function storeWithKeys(keys: number): MemoryStore {
  const store = new MemoryStore()
  const epoch = asEpoch(2)
  for (let i = 1; i <= keys; i++) {
    const write = {
      key: asKey(`k${i}`),
      value: new Uint8Array(300).fill(i),
      expiresAtWallMs: asMillis(i % 3),
    }
    store.apply({ epoch, seq: asSeq(i), origin: null, writes: [write], sessions: { opens: i === 1 } })
  }
  const result = { type: 'written', version: asSeq(keys + 1), number: null } as const
  const session = asSessionId(1)
  const origin = {
    session,
    requestNumber: asSessionRequestNumber(1),
    answeredBelow: asSessionRequestNumber(1),
    result,
  }
  store.apply({ epoch, seq: asSeq(keys + 1), origin, writes: [], sessions: null })
  return store
}

const contentOf = (store: MemoryStore) => ({
  items: store.scan({ prefix: asKey(''), after: null, limit: Number.POSITIVE_INFINITY }),
  sessions: store.sessionsAfter(asSessionId(0), Number.POSITIVE_INFINITY),
  meta: store.meta,
})

describe('a snapshot of a store', () => {
  test('replaces the content of the receiving store', () => {
    const store = storeWithKeys(2_500)
    const other = storeWithKeys(7)
    replaceStoreFromSnapshot(other, encodeStoreSnapshot(store), storeSnapshotMeta(store))
    expect(contentOf(other)).toEqual(contentOf(store))
    expect(storeSnapshotMeta(other)).toEqual({ lastIndex: 2_501, lastTerm: 2 })
  })

  test('empties the receiving store if the sending store was empty', () => {
    const other = storeWithKeys(7)
    replaceStoreFromSnapshot(other, encodeStoreSnapshot(new MemoryStore()), {
      lastIndex: asLogIndex(9),
      lastTerm: asTerm(1),
    })
    expect(other.keyCount).toBe(0)
    expect(other.sessionCount).toBe(0)
  })

  test('stays the same while it is read in parts, although the store applies another entry', () => {
    const store = storeWithKeys(100)
    const whole = encodeStoreSnapshot(store)
    const snapshots = new QuorumSnapshotStore(store, () => 0)
    // Keys are sorted as text, so k99 is the last one.
    const deleteLastKey = { key: asKey('k99'), value: null, expiresAtWallMs: asMillis(0) }
    const parts: Uint8Array[] = []
    let part = snapshots.read({ meta: null, offset: 0, bytesMax: PART_BYTES })
    store.apply({ epoch: asEpoch(2), seq: asSeq(102), origin: null, writes: [deleteLastKey], sessions: null })
    parts.push(part.bytes)
    while (!part.done) {
      part = snapshots.read({ ...part, offset: part.offset + PART_BYTES, bytesMax: PART_BYTES })
      parts.push(part.bytes)
    }
    expect(parts.length).toBeGreaterThan(1)
    expect(Buffer.concat(parts).equals(whole)).toBe(true)
  })

  test('is taken again and sent from its start if the log has dropped the entries that follow it', () => {
    const store = storeWithKeys(100)
    let logBaseIndex = 0
    const snapshots = new QuorumSnapshotStore(store, () => logBaseIndex)
    const { meta } = snapshots.read({ meta: null, offset: 0, bytesMax: PART_BYTES })
    store.apply({ epoch: asEpoch(2), seq: asSeq(102), origin: null, writes: [], sessions: null })
    // The log drops entry 102. Then a follower asks for the fourth part of a snapshot that is no longer kept.
    logBaseIndex = 102
    const older = { lastIndex: asLogIndex(5), lastTerm: asTerm(2) }
    const newer = snapshots.read({ meta: older, offset: 3 * PART_BYTES, bytesMax: PART_BYTES })
    expect(meta.lastIndex).toBe(101)
    expect(newer.meta.lastIndex).toBe(102)
    expect(newer.offset).toBe(0)
  })
})
