/**
 * A delegation allows a client to cache a key. An entry that writes the key waits until the client gives the
 * delegation back. `committableUpTo` is the highest seq up to which no entry waits.
 */
import { expect, test } from 'vitest'
import type { ReplicaOutbox } from '../../chain/events.ts'
import { DelegationTable } from '../../chain/extensions/client-caches/delegation-table.ts'
import { recallDelegationsForEntry } from '../../chain/extensions/client-caches/delegations.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { encodeSlotRecord, SLOT_HANDOVER_KEY } from '../../chain/extensions/slots/slot-records.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  NEVER_EXPIRES,
} from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'

const NOW_MS = asMillis(0)
const DELEGATION_END_MS = asMillis(1000)
/** The value of `committableUpTo` if no entry waits. */
const UNLIMITED = Number.MAX_SAFE_INTEGER
/** The holder of a delegation: the client ann, and the number of the read that has asked for it. */
const annsCall = (call: number) => ({ client: 'ann', call })
const [a, b] = [asKey('a'), asKey('b')]

test('an entry that replaces a dropped entry waits for the same caching clients', () => {
  const delegations = new DelegationTable()
  delegations.add(a, annsCall(1), NOW_MS, DELEGATION_END_MS)
  delegations.add(b, annsCall(2), NOW_MS, DELEGATION_END_MS)
  // Entry 8 writes `a`, and entry 9 writes `b`.
  delegations.waitFor(a, asSeq(8))
  delegations.waitFor(b, asSeq(9))
  // Entries 8 and 9 are dropped from the log. A new entry takes seq 8, and writes `b` instead of `a`.
  delegations.waitFor(b, asSeq(8))
  delegations.giveBack(a, annsCall(1), NOW_MS)
  expect(delegations.committableUpTo).toBe(7) // entry 8 still waits for `b`
  delegations.giveBack(b, annsCall(2), NOW_MS)
  expect(delegations.committableUpTo).toBe(UNLIMITED)
})

test('an entry that gives up slots waits for their delegations, because another chain will write their keys', () => {
  const replica = createReplica({
    chain: asChainId('c0'),
    self: asServerId('n1'),
    incarnation: asIncarnation(1),
    store: new MemoryStore(),
  })
  replica.delegations.add(a, annsCall(1), NOW_MS, DELEGATION_END_MS)
  replica.delegations.add(b, annsCall(2), NOW_MS, DELEGATION_END_MS)
  const recalledKeys: string[] = []
  const out = { recall: (_, key) => recalledKeys.push(key) } as Partial<ReplicaOutbox> as ReplicaOutbox
  const slots = [[slotOfKey(a), slotOfKey(a)]] as const
  const value = encodeSlotRecord({
    move: 1,
    to: asChainId('c1'),
    slots,
    at: { epoch: asEpoch(1), seq: asSeq(1) },
  })
  // With this write, entry 1 gives up the slot of `a`, but not that of `b`.
  const write = { key: SLOT_HANDOVER_KEY, value, expiresAtWallMs: NEVER_EXPIRES }
  recallDelegationsForEntry(
    replica,
    { epoch: asEpoch(1), seq: asSeq(1), origin: null, writes: [write], sessions: null },
    out,
  )
  expect(recalledKeys).toEqual(['a'])
  expect(replica.delegations.committableUpTo).toBe(0) // entry 1 waits
})
