/**
 * The log of a data server on a real disk: appended entries come back, however they were combined into
 * records. A call of `log.write()` ends an iteration of the event loop.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { ReplicaRecord } from '../../chain/events.ts'
import { EntryPacker } from '../../protocol/codec/entry-batch.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq, type ChainId } from '../../protocol/ids.ts'
import { ChainLog } from '../../storage/chain-log/chain-log.ts'
import type { CopyMark } from '../../storage/chain-log/chain-records.ts'
import { createChainRecordWriter, decodeWalRecord } from '../../storage/chain-log/chain-records.ts'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { openWal } from '../../storage/wal/wal.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-chain-records-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const [C0, C1] = [asChainId('c0'), asChainId('c1')]

/** Each chain packs its entries into its own buffers. Only neighbours in one buffer can share a record. */
const packers = { c0: new EntryPacker(), c1: new EntryPacker() }

function entryRecord(seq: number, { bytes = 10, packer = packers.c0 } = {}): ReplicaRecord {
  const write = {
    key: asKey(`k${seq}`),
    value: new Uint8Array(bytes).fill(seq),
    expiresAtWallMs: asMillis(0),
  }
  const entry: Entry = { epoch: asEpoch(1), seq: asSeq(seq), origin: null, writes: [write], sessions: null }
  return { type: 'entries', entries: packer.encode(entry) }
}

function open() {
  const { wal, replay } = openWal({ environment: nodeStorage, directory, owner: 'n1' })
  const records = [...replay()]
  return { wal, records }
}

/** Lists the single entries of a record, so that a comparison ignores how they were combined. */
const unpack = (chain: ChainId, record: ReplicaRecord | CopyMark): unknown[] =>
  record.type === 'entries' ? [...record.entries].map((entry) => ({ chain, entry })) : [{ chain, record }]

describe('records', () => {
  test('small consecutive entries of a chain share a record, and all come back in order', async () => {
    const { wal } = open()
    const truncate: ReplicaRecord = { type: 'truncate', to: { epoch: asEpoch(1), seq: asSeq(2) } }
    const commit: ReplicaRecord = { type: 'commit', position: { epoch: asEpoch(1), seq: asSeq(1) } }
    const appended: [ChainId, ReplicaRecord][] = [
      [C0, entryRecord(1)],
      [C0, entryRecord(2)],
      [C0, entryRecord(3)],
      [C1, entryRecord(1, { packer: packers.c1 })],
      [C0, truncate],
      [C0, entryRecord(3, { bytes: 200_000 })],
      [C0, entryRecord(4, { bytes: 200_000 })],
      [C0, entryRecord(5, { bytes: 200_000 })],
      [C0, commit],
    ]
    const log = new ChainLog(wal, createChainRecordWriter(wal))
    for (const [chain, record] of appended) log.append(chain, record)
    log.write()
    await wal.close()

    const reopened = open()
    const stored = reopened.records.flatMap((record) => [...decodeWalRecord(record)])
    expect(stored.flatMap(({ chain, record }) => unpack(chain, record))).toEqual(
      appended.flatMap(([chain, record]) => unpack(chain, record)),
    )
    // Nine appends make seven records. The first three entries share one, but the large entries do not.
    expect(stored.map(({ walPosition }) => walPosition)).toEqual([1, 2, 3, 4, 5, 6, 7])
    await reopened.wal.close()
  })

  test('the end of an iteration ends a record', async () => {
    const { wal } = open()
    const log = new ChainLog(wal, createChainRecordWriter(wal))
    for (const seq of [1, 2]) {
      log.append(C0, entryRecord(seq))
      log.write()
      expect(wal.lastPosition).toBe(seq)
    }
    await wal.close()
    expect(wal.durablePosition).toBe(2)
  })
})
