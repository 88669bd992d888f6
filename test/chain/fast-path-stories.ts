/**
 * Puts a replica into each state in which the fast path must not answer, and compares it with the usual path.
 * test/mutants/stories.test.ts runs these stories, and the mutants of workbench/sim/broken/fast-path-rules.ts
 * must fail them.
 */

import assert from 'node:assert/strict'
import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica, type ReplicaOptions } from '../../chain/extensions/create-replica.ts'
import { readAtOnce, runAtOnce } from '../../chain/extensions/fast-path/fast-path.ts'
import { SLOT_HANDOVER_KEY } from '../../chain/extensions/slots/slot-records.ts'
import { step } from '../../chain/step.ts'
import { ByteTable } from '../../chain/store/byte-table/byte-table.ts'
import { TableMemory } from '../../chain/store/byte-table/table-memory.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER, UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { decodeClientOrPeerBatch } from '../../protocol/codec/batch.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asSeq,
  asServerId,
  type Key,
} from '../../protocol/ids.ts'
import { KEY_COST_BYTES_MIN } from '../../protocol/limits.ts'
import { ALL_SLOTS, slotOfKey, subtractRanges } from '../../protocol/slots.ts'
import { ChainFastPath } from '../../server/data/chain-host/fast-path.ts'
import { EncodedGetReplies } from '../../server/data/clients/encoded-get-replies.ts'
import { ListenerTimes } from '../../server/data/clients/listener-times.ts'

const [chain, incarnation, KEY] = [asChainId('c0'), asIncarnation(1), asKey('k')]
const SLOT_OF_KEY = [[slotOfKey(KEY), slotOfKey(KEY)]] as const
const ABSENT_KEY = asKey('absent')
const EXPIRES_AT_MS = 5000
const LEASE_END_MS = asMillis(10_000)

const member = (name: string, overrides = {}) => ({
  server: asServerId(name),
  incarnation,
  serving: true,
  leaving: false,
  ...overrides,
})

/** The head of a chain of two. Its store has `KEY`, and its lease lasts for 10 s. */
class Head {
  readonly replica
  #replies: Parameters<ReplicaOutbox['reply']>[1][] = []
  readonly #out: ReplicaOutbox = {
    reply: (_request, result) => void this.#replies.push(result),
    persist() {},
    send() {},
    report() {},
    flushStore() {},
    note() {},
  }

  constructor(fields: Partial<ChainConfig> = {}, options: Partial<ReplicaOptions> = {}) {
    const store = new MemoryStore()
    store.table = new ByteTable(new TableMemory({ budgetBytes: 2 ** 20, seed: [1, 2] }))
    store.clear()
    const expiresAtWallMs = asMillis(EXPIRES_AT_MS)
    store.putSnapshotItem({ key: KEY, value: Uint8Array.of(1), version: asSeq(0), expiresAtWallMs })
    this.replica = createReplica({ chain, self: asServerId('n1'), incarnation, store, ...options })
    this.run({ type: 'lease', untilMs: LEASE_END_MS })
    this.configure(fields)
  }

  run(event: ReplicaEvent): void {
    step(this.replica, event, this.#out)
  }

  configure(fields: Partial<ChainConfig>): void {
    const epoch = asEpoch((this.replica.config?.epoch ?? 0) + 1)
    const members = [member('n1'), member('n2')]
    this.run({
      type: 'config',
      config: { chain, epoch, members, joining: null, slots: ALL_SLOTS, ...fields },
    })
  }

  /**
   * Checks that the fast paths and the usual path all answer at once with the same value, or that none does.
   */
  expect(outcome: 'answers' | 'does not answer', key: Key = KEY): void {
    const usual = this.expectMany(outcome, [key])?.[0]
    this.expectMany(outcome, [ABSENT_KEY, key, ABSENT_KEY])
    assert.deepEqual(readAtOnce(this.replica, key), usual, '`readAtOnce` differs from the usual path')
    const hasRun = runAtOnce(this.replica, [key], (view) => view.newest(key) !== undefined)
    assert.equal(hasRun, usual !== undefined, '`runAtOnce` differs from the usual path')
  }

  /** Makes the same check for a list of keys, and returns their values. */
  expectMany(outcome: 'answers' | 'does not answer', keys: readonly Key[], { fitsFastPath = true } = {}) {
    this.#replies = []
    const command = { type: 'get', keys } as const
    this.run({ type: 'read', request: asRequestId(1), command, options: STRONG_READ_OPTIONS })
    const [reply] = this.#replies
    const usual = reply?.type === 'values' ? reply.values : undefined
    assert.equal(usual === undefined ? 'does not answer' : 'answers', outcome, 'on the usual path')
    if (fitsFastPath)
      assert.deepEqual(this.readEncoded(keys), usual, 'an encoded read differs from the usual path')
    return usual
  }

  /** Reads as the native listener does. Returns undefined if the read must take the usual path. */
  readEncoded(keys: readonly Key[], principal = UNRESTRICTED_PRINCIPAL) {
    const command = { type: 'get', keys } as const
    const request = encodeClientBatch([
      { type: 'read', call: 1, chain, command, options: STRONG_READ_OPTIONS },
    ])
    const fastPath = new ChainFastPath(this.replica, { keyCounters: new Set() })
    let values: unknown
    const encodedToClient = (_, payload) => {
      values = decodeServerToClientBatch(payload)[0].result.values
    }
    const server = {
      outgoing: { encodedToClient },
      replicas: new Map([[chain, { fastPath }]]),
      activity: { window: null },
    }
    const replies = new EncodedGetReplies(server, new ListenerTimes(), {
      onFastReads() {},
      onFastReadOfKeys() {},
    })
    const isAnswered = replies.answer('client', principal, decodeClientOrPeerBatch(request).messages[0])
    assert.equal(isAnswered, values !== undefined)
    return values
  }
}

export const FAST_PATH_STORIES = {
  async 'the fast path needs a lease'() {
    const head = new Head()
    head.expect('answers')
    head.run({ type: 'clock', nowMs: LEASE_END_MS, wallMs: asMillis(0) })
    head.expect('does not answer')
  },

  async 'the fast path is closed until a new member serves'() {
    new Head({ members: [member('n2'), member('n1', { serving: false })] }).expect('does not answer')
  },

  async 'the fast path is closed at a leaving member'() {
    const head = new Head()
    head.configure({ members: [member('n1', { leaving: true }), member('n2')] })
    head.expect('does not answer')
  },

  async 'the fast path does not read a damaged store that another member can replace'() {
    const head = new Head()
    head.run({ type: 'damaged', reason: 'a test' })
    head.expect('does not answer')
  },

  async 'the fast path shows no reserved key'() {
    new Head().expect('does not answer', SLOT_HANDOVER_KEY)
  },

  async 'the fast path shows no key that has moved to another chain'() {
    const moved = { number: 1, with: asChainId('c1') }
    const head = new Head({ slots: subtractRanges(ALL_SLOTS, SLOT_OF_KEY), moved })
    head.expect('does not answer')
    head.expect('answers', asKey('stays'))
  },

  async 'the fast path shows no key that is being handed over'() {
    const head = new Head()
    head.configure({
      moving: { number: 1, from: chain, to: asChainId('c1'), slots: SLOT_OF_KEY, handover: true },
    })
    head.run({ type: 'flush' })
    head.expect('does not answer')
    head.expect('answers', asKey('stays'))
  },

  async 'the fast path of plain chain replication is open only at the tail'() {
    new Head({}, { tailReadsOnly: true }).expect('does not answer')
    new Head({ members: [member('n2'), member('n1')] }, { tailReadsOnly: true }).expect('answers')
  },

  async 'the fast path obeys the size limits of a request and of its reply'() {
    const head = new Head()
    const { store, limits } = head.replica
    const keysMax = limits.commandKeyBytesMax / KEY_COST_BYTES_MIN
    head.expectMany('does not answer', [])
    head.expectMany('answers', new Array(keysMax).fill(KEY))
    head.expectMany('does not answer', new Array(keysMax + 1).fill(KEY))

    const [key, value] = [asKey('large'), new Uint8Array(limits.readBytesMax / 64)]
    store.putSnapshotItem({ key, value, version: asSeq(0), expiresAtWallMs: asMillis(0) })
    head.expectMany('answers', [key])
    head.expectMany('answers', new Array(64).fill(key), { fitsFastPath: false })
    head.expectMany('does not answer', [...new Array(64).fill(key), KEY])
  },

  async 'the fast path shows no dirty key'() {
    const head = new Head()
    const command = { type: 'delete', key: KEY, condition: null } as const
    head.run({
      type: 'write',
      request: asRequestId(2),
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command,
    })
    head.expect('does not answer')
    head.expect('answers', asKey('clean'))
    // This key becomes dirty after the first lookup of encoded keys.
    const put = {
      type: 'put',
      key: asKey('clean'),
      value: Uint8Array.of(2),
      expiry: { type: 'keep' },
      condition: null,
    } as const
    head.run({
      type: 'write',
      request: asRequestId(3),
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command: put,
    })
    head.expect('does not answer', asKey('clean'))
  },

  async 'the fast path needs a grant for each key'() {
    const head = new Head()
    const user = { name: 'ann', member: false, grants: [{ role: 'read', prefix: asKey('kk') }] } as const
    assert.deepEqual(head.readEncoded([asKey('kk'), asKey('kk2')], user), [null, null])
    assert.equal(head.readEncoded([KEY], user), undefined)
    assert.equal(head.readEncoded([asKey('kk'), KEY], user), undefined)
  },

  async 'the fast path reads a key that the table lacks, and one whose slot comes from its tag'() {
    const moved = { number: 1, with: asChainId('c1') }
    const head = new Head({ slots: SLOT_OF_KEY, moved })
    head.expectMany('answers', [asKey('a{k}b')])
    head.expectMany('does not answer', [asKey('a{}k')])
    head.replica.store.unguarded.table?.forgetAll()
    assert.equal(head.readEncoded([KEY, asKey('{k}')])[0].value[0], 1)
  },

  async 'the fast path shows no key that is past its time'() {
    const head = new Head()
    head.run({ type: 'clock', nowMs: asMillis(0), wallMs: asMillis(EXPIRES_AT_MS) })
    head.expect('does not answer')
  },
}
