import { describe, expect, test } from 'vitest'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asLogIndex, asTerm } from '../../../../coordinator/raft/ids.ts'
import type { KeyWrite } from '../../../../protocol/entry.ts'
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

const CHUNK_BYTES = 1_000
/** The term of all entries. A store calls a Raft term an epoch, and a log index a seq. */
const TERM = 2

/** Applies one entry for each key, and one with a session's result. So the last index is `keyCount + 1`. */
function storeWithKeys(keyCount: number): MemoryStore {
  const store = new MemoryStore()
  const epoch = asEpoch(TERM)
  for (let i = 1; i <= keyCount; i++) {
    const write = {
      key: asKey(`k${i}`),
      value: new Uint8Array(300).fill(i),
      expiresAtWallMs: asMillis(i % 3), // 0 means that the key never expires
    }
    store.apply({ epoch, seq: asSeq(i), origin: null, writes: [write], sessions: { opens: i === 1 } })
  }
  const result = { type: 'written', version: asSeq(keyCount + 1), number: null } as const
  const session = asSessionId(1)
  const origin = {
    session,
    requestNumber: asSessionRequestNumber(1),
    answeredBelow: asSessionRequestNumber(1),
    result,
  }
  store.apply({ epoch, seq: asSeq(keyCount + 1), origin, writes: [], sessions: null })
  return store
}

/** Applies one more entry, and returns its log index. */
function applyNext(store: MemoryStore, writes: readonly KeyWrite[] = []): number {
  const seq = asSeq(store.meta.applied.seq + 1)
  store.apply({ epoch: asEpoch(TERM), seq, origin: null, writes, sessions: null })
  return seq
}

const contentOf = (store: MemoryStore) => ({
  items: store.scan({ prefix: asKey(''), after: null, limit: Number.POSITIVE_INFINITY }),
  sessions: store.sessionsAfter(asSessionId(0), Number.POSITIVE_INFINITY),
  meta: store.meta,
})

describe('a snapshot of a store', () => {
  test('replaces the content of the receiving store', () => {
    const keyCount = 2_500 // enough for several pages of a snapshot
    const store = storeWithKeys(keyCount)
    const receiver = storeWithKeys(7)
    replaceStoreFromSnapshot(receiver, encodeStoreSnapshot(store), storeSnapshotMeta(store))
    expect(contentOf(receiver)).toEqual(contentOf(store))
    expect(storeSnapshotMeta(receiver)).toEqual({ lastIndex: keyCount + 1, lastTerm: TERM })
  })

  test('empties the receiving store if the sending store was empty', () => {
    const receiver = storeWithKeys(7)
    replaceStoreFromSnapshot(receiver, encodeStoreSnapshot(new MemoryStore()), {
      lastIndex: asLogIndex(9),
      lastTerm: asTerm(1),
    })
    expect(receiver.keyCount).toBe(0)
    expect(receiver.sessionCount).toBe(0)
  })

  test('stays the same while it is read in chunks, although the store applies another entry', () => {
    const store = storeWithKeys(100)
    const whole = encodeStoreSnapshot(store)
    const snapshots = new QuorumSnapshotStore(store, /* logBaseIndex */ () => 0)
    // Keys are sorted as text, so k99 is the last one.
    const deleteLastKey = { key: asKey('k99'), value: null, expiresAtWallMs: asMillis(0) }
    const chunks: Uint8Array[] = []
    let chunk = snapshots.read({ meta: null, offset: 0, bytesMax: CHUNK_BYTES })
    applyNext(store, [deleteLastKey])
    chunks.push(chunk.bytes)
    while (!chunk.done) {
      chunk = snapshots.read({ ...chunk, offset: chunk.offset + CHUNK_BYTES, bytesMax: CHUNK_BYTES })
      chunks.push(chunk.bytes)
    }
    expect(chunks.length).toBeGreaterThan(1)
    expect(Buffer.concat(chunks).equals(whole)).toBe(true)
  })

  test('is taken again and sent from its start if the log has dropped the entries that follow it', () => {
    const store = storeWithKeys(100)
    let logBaseIndex = 0
    const snapshots = new QuorumSnapshotStore(store, () => logBaseIndex)
    const firstIndex = store.meta.applied.seq
    const first = snapshots.read({ meta: null, offset: 0, bytesMax: CHUNK_BYTES })
    expect(first.meta.lastIndex).toBe(firstIndex)

    // The store applies another entry, and the log drops it. So the first snapshot is of no use any more.
    const nextIndex = applyNext(store)
    logBaseIndex = nextIndex
    // A follower asks for the fourth chunk of an even older snapshot, which is no longer kept.
    const discarded = { lastIndex: asLogIndex(5), lastTerm: asTerm(TERM) }
    const retaken = snapshots.read({ meta: discarded, offset: 3 * CHUNK_BYTES, bytesMax: CHUNK_BYTES })
    expect(retaken.meta.lastIndex).toBe(nextIndex)
    expect(retaken.offset).toBe(0)
  })
})
