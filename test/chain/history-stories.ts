/** Stories of the records that a head adds to its entries (docs/internals/extensions.md). */
import assert from 'node:assert/strict'
import type { ChainLimits } from '../../chain/limits.ts'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import type { Mutation } from '../../protocol/commands.ts'
import { asKey, asMillis, asRequestId, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { decodeHistoryRecord } from '../../protocol/key-history.ts'
import type { SpaceLevel } from '../../protocol/space.ts'
import { LoneHead } from '../support/lone-head.ts'

const PREFIXES = [asKey('h:')]

function recordingHead(limits: Partial<ChainLimits> = {}): LoneHead {
  const head = new LoneHead({ limits })
  head.out.historyPrefixes = () => PREFIXES
  head.configure({})
  return head
}

const put = (key: string, bytes: number[], expiresAt = 0): Mutation => ({
  type: 'put',
  key: asKey(key),
  value: Uint8Array.from(bytes),
  expiry: { type: 'set', atWallMs: asMillis(expiresAt) },
})
const remove = (key: string): Mutation => ({ type: 'delete', key: asKey(key) })
const held = (...bytes: number[]) => ({
  type: 'value',
  value: Uint8Array.from(bytes),
  expiresAtWallMs: NEVER_EXPIRES,
})

/** Writes as the user ann. @returns the record of the entry. */
function write(head: LoneHead, ...writes: Mutation[]) {
  const command = { type: 'transaction', compares: [], reads: [], writes } as const
  head.run({ type: 'write', request: asRequestId(2), owner: '', identity: null, command, author: 'ann' })
  return lastRecord(head)
}

function lastRecord({ entries }: LoneHead) {
  const history = entries.at(-1)?.history
  return history && decodeHistoryRecord(history)
}

export const HISTORY_STORIES = {
  async 'a record has the value that a write replaces, even if that has not committed'() {
    const head = recordingHead()
    const first = write(head, put('other', [9]), put('h:a', [1]))
    assert.deepEqual(first, {
      atWallMs: 1000,
      author: 'ann',
      prefixes: null,
      replaced: [null, { type: 'absent' }],
    })
    head.commit()
    assert.deepEqual(write(head, put('h:a', [2]))?.replaced, [held(1)])
    assert.deepEqual(write(head, remove('h:a'))?.replaced, [held(2)])
    assert.deepEqual(write(head, put('h:a', [3]))?.replaced, [{ type: 'absent' }])
    assert.equal(write(head, put('other', [1])), undefined)
  },

  async 'a write succeeds although its old value is damaged, or does not fit into the entry'() {
    const head = recordingHead({ valueBytesMax: 2 })
    for (const key of ['h:a', 'h:b', 'h:c', 'h:damaged']) head.seed(key, 0, Uint8Array.of(1, 1))
    const record = write(head, ...['h:a', 'h:b', 'h:c'].map(remove))
    assert.deepEqual(record?.replaced, [held(1, 1), held(1, 1), { type: 'not-recorded' }])
    const get = head.store.get.bind(head.store)
    head.store.get = (key, mode) => {
      if (key === 'h:damaged' && mode === undefined) throw new DamagedRowError('a wrong checksum', key)
      return get(key, mode)
    }
    assert.deepEqual(write(head, put('h:damaged', [2]))?.replaced, [{ type: 'not-recorded' }])
  },

  async 'old values are not recorded without room on a disk, and their deletion goes on'() {
    const head = recordingHead()
    const value = new Array<number>(600).fill(1)
    const setSpace = (level: SpaceLevel) => {
      head.commit()
      head.run({ type: 'space', limit: { server: head.replica.self, level, windowBytes: 1024 } })
    }
    for (const key of ['h:a', 'h:b', 'h:c', 'h:d']) head.seed(key, 0, Uint8Array.from(value))
    head.seed('h:expiring', 1500, Uint8Array.of(1))
    const notRecorded = { type: 'not-recorded' }
    setSpace('exhausted')
    assert.deepEqual(write(head, remove('h:a'))?.replaced, [notRecorded])
    setSpace('full')
    assert.deepEqual(write(head, remove('h:b'), remove('h:c'))?.replaced, [held(...value), notRecorded])
    assert.deepEqual(write(head, remove('h:d'))?.replaced, [held(...value)])
    // These two records fill the window, for which an expiry does not wait.
    head.setClock(2000)
    head.tick()
    assert.deepEqual(head.entries.at(-1)?.writes[0]?.key, 'h:expiring')
    assert.deepEqual(lastRecord(head)?.replaced, [notRecorded])
  },

  async 'the deletion of an expired key is recorded without a user'() {
    const head = recordingHead()
    write(head, put('h:a', [1], 1500))
    head.commit()
    head.setClock(2000)
    head.tick()
    const { author, replaced } = lastRecord(head) ?? {}
    assert.deepEqual([author, replaced], ['', [{ ...held(1), expiresAtWallMs: 1500 }]])
  },

  async 'a head marks each new setting and epoch at once, and each minute in which it logs anything'() {
    const head = recordingHead()
    const marks = () =>
      head.entries.flatMap(({ history }) => (history && decodeHistoryRecord(history).prefixes?.join()) ?? [])
    assert.deepEqual(marks(), ['h:'])
    head.setClock(100_000)
    head.tick()
    assert.equal(head.entries.length, 1, 'an idle head logs nothing')
    for (const key of ['one', 'two']) write(head, put(key, [1]))
    head.configure({})
    assert.deepEqual(marks(), ['h:', 'h:', 'h:'])
    head.out.historyPrefixes = () => []
    head.tick()
    head.setClock(200_000)
    assert.equal(write(head, put('h:a', [1])), undefined)
    assert.deepEqual(marks(), ['h:', 'h:', 'h:', ''])
  },
}
