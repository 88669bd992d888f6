/**
 * Tests when the log that all chains share may drop its records. Positions in the log count from 1. The last
 * record is always kept.
 */
import { expect, test } from 'vitest'
import type { ReplicaRecord } from '../../chain/events.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { emptyEntry } from '../../protocol/entry.ts'
import { asChainId, asEpoch, asSeq, type ChainId } from '../../protocol/ids.ts'
import type { ServerWal } from '../../storage/chain-log/chain-log.ts'
import { ChainLog } from '../../storage/chain-log/chain-log.ts'
import type { ChainWalRecord } from '../../storage/chain-log/chain-records.ts'

/** A log in memory. It notes which records may be dropped, but keeps them all in `records`. */
class MemoryWal implements ServerWal {
  lastPosition = 0
  durablePosition = 0
  /** The records before this position count as dropped. */
  firstKept = 1
  readonly records: ChainWalRecord[] = []

  get syncedPosition(): number {
    return this.durablePosition
  }
  append(chain: ChainId, record: ReplicaRecord): number {
    this.appendHint(chain, record)
    this.durablePosition = this.lastPosition
    return this.lastPosition
  }
  appendHint(chain: ChainId, record: ChainWalRecord['record']): void {
    this.records.push({ chain, record, walPosition: ++this.lastPosition })
  }
  write(): void {}
  writeHints(): void {}
  dropBefore(position: number): void {
    this.firstKept = Math.max(this.firstKept, position)
  }
  close(): Promise<void> {
    return Promise.resolve()
  }
}

const [A, B] = [asChainId('a'), asChainId('b')]
/** Returns a record with one entry. */
const entry = (seq: number) =>
  ({
    type: 'entries',
    entries: EntryBatch.of([emptyEntry(asEpoch(1), asSeq(seq))]),
  }) as const

/**
 * Tells the log how much of a chain's store is on the disk: the entries up to `seq`, and the `member` record
 * of `memberEpoch`. Such a record says that the replica was a member of its chain in that epoch.
 */
function reportFlush(log: ChainLog, chain: ChainId, flushed: { seq: number; memberEpoch: number }) {
  log.onStoreFlushed(chain, flushed.seq, flushed.memberEpoch)
}

/** Returns a log that has written these records, each for its chain. */
function logWith(...records: readonly [ChainId, Parameters<ChainLog['append']>[1]][]) {
  const wal = new MemoryWal()
  const log = new ChainLog(wal, wal)
  for (const [chain, record] of records) log.append(chain, record)
  log.write()
  return { wal, log }
}

// Otherwise the last serving member could restart without a record that it has ever been a member.
test('the record of a replica’s membership stays in the log until its own store has it', () => {
  const { wal, log } = logWith([A, entry(1)], [B, { type: 'member', epoch: asEpoch(4) }], [A, entry(2)])
  const memberRecordPosition = 2

  reportFlush(log, A, { seq: 2, memberEpoch: 1 })
  expect(wal.firstKept).toBeLessThanOrEqual(memberRecordPosition)

  // This flush covers membership only up to epoch 3, so the log must keep the record of epoch 4.
  reportFlush(log, B, { seq: 0, memberEpoch: 3 })
  expect(wal.firstKept).toBeLessThanOrEqual(memberRecordPosition)

  reportFlush(log, B, { seq: 0, memberEpoch: 4 })
  expect(wal.firstKept).toBe(wal.lastPosition)
})

test('a restart remembers which records a store may lack', () => {
  const wal = new MemoryWal()
  wal.lastPosition = 7
  const log = new ChainLog(wal, wal)
  log.recover([
    { chain: A, record: entry(1), walPosition: 5 },
    { chain: B, record: { type: 'member', epoch: asEpoch(2) }, walPosition: 6 },
    { chain: A, record: entry(2), walPosition: 7 },
  ])
  reportFlush(log, A, { seq: 2, memberEpoch: 1 })
  expect(wal.firstKept, 'the store of b lacks the record at 6').toBeLessThanOrEqual(6)

  reportFlush(log, B, { seq: 0, memberEpoch: 2 })
  expect(wal.firstKept).toBe(wal.lastPosition)
})

test('a reset cancels the record that a replica was a member, because no store will have that record', () => {
  const reset = { type: 'reset', to: entry(5).entries.lastPosition } as const
  const { wal, log } = logWith([B, { type: 'member', epoch: asEpoch(4) }], [B, reset], [A, entry(1)])
  reportFlush(log, B, { seq: 5, memberEpoch: 0 })
  reportFlush(log, A, { seq: 1, memberEpoch: 1 })
  expect(wal.firstKept).toBe(wal.lastPosition)
})

test('the held records of a forgotten chain do not stay in the log', () => {
  const { wal, log } = logWith()
  // The records of a held chain are queued until another chain causes a write.
  log.hold(B)
  log.append(B, entry(1))
  log.forget(B)
  for (const seq of [1, 2]) log.append(A, entry(seq))
  log.write()
  reportFlush(log, A, { seq: 2, memberEpoch: 1 })
  expect(wal.firstKept).toBe(wal.lastPosition)
})

/**
 * Returns a log in which chain b has flushed its entry 1, and is stuck with the entries 2 and 3, while
 * chain a keeps writing. So the records of b are copied to the end of the log. The copy has four records:
 * these two entries between a begin mark and an end mark.
 */
function logWithCopiedRecords() {
  const wal = new MemoryWal()
  const askedToFlush: ChainId[] = []
  const log = new ChainLog(wal, wal, { lagBytes: 100, askFlush: (chain) => askedToFlush.push(chain) })
  for (const seq of [1, 2, 3]) log.append(B, entry(seq))
  for (let seq = 1; seq <= 50; seq++) log.append(A, entry(seq))
  log.write()
  // Take the durable positions so far, so that a test sees only later ones.
  log.takeDurable(() => true)
  reportFlush(log, A, { seq: 50, memberEpoch: 1 })
  expect(askedToFlush).toEqual([B])
  reportFlush(log, B, { seq: 1, memberEpoch: 1 })
  log.copyForward(B, () => [entry(2), entry(3)])
  return { wal, log }
}

test('the records of a stuck chain are dropped only when their copy is synced', () => {
  const { wal, log } = logWithCopiedRecords()
  const beginMark = wal.records.find(({ record }) => record.type === 'copy') ?? expect.unreachable('no copy')
  reportFlush(log, A, { seq: 50, memberEpoch: 1 })
  expect(wal.firstKept, 'the position of the original entry 2 of b').toBe(2)

  // The next ordinary record syncs the copy too.
  log.append(A, entry(51))
  log.write()
  reportFlush(log, A, { seq: 51, memberEpoch: 1 })
  expect(wal.firstKept).toBeGreaterThan(beginMark.walPosition)
  const firstKeptRecord = wal.records.find(({ walPosition }) => walPosition === wal.firstKept)
  expect(firstKeptRecord).toMatchObject({ chain: B, record: entry(2) })
  // The copy is not reported to b as newly durable.
  expect(log.takeDurable(() => true).map(([chain]) => chain)).toEqual([A])
})

test.each([0, 1, 2, 3, 4])('no entry is lost if a power cut takes %i records off a copy', (cutCount) => {
  /** Starts a log from these records. `found` has the records that it recovers for chain b. */
  const restart = (records: readonly ChainWalRecord[]) => {
    const wal = new MemoryWal()
    wal.records.push(...records)
    wal.lastPosition = records.at(-1)?.walPosition ?? 0
    const log = new ChainLog(wal, wal)
    return { wal, log, found: log.recover(records).get(B) }
  }
  const { records } = logWithCopiedRecords().wal
  // A complete copy replaces the earlier records. An incomplete one is ignored.
  const isCopyComplete = cutCount === 0
  const kept = (isCopyComplete ? [2, 3] : [1, 2, 3]).map(entry)
  const { wal, log, found } = restart(records.slice(0, records.length - cutCount))
  expect(found).toEqual(kept)

  // A later entry is found by the next restart.
  const lastBeforeAppend = wal.lastPosition
  log.append(B, entry(4))
  log.write()
  expect(restart(wal.records).found).toEqual([...kept, entry(4)])

  // The log may later drop a part of the copy, here all but the last two records that survived the cut.
  // In a complete copy, these are entry 3 and the end mark. What is left of an incomplete copy is still
  // ignored, because it could leave a gap before entry 4.
  const remaining = wal.records.slice(lastBeforeAppend - 2)
  expect(restart(remaining).found).toEqual(isCopyComplete ? [entry(3), entry(4)] : [entry(4)])
})

test('a forgotten chain leaves neither a commit point nor a hold behind', () => {
  const { wal, log } = logWith()
  log.append(A, { type: 'commit', position: { epoch: asEpoch(1), seq: asSeq(1) } })
  log.hold(A)
  log.forget(A)
  log.write()
  expect(wal.records).toEqual([])

  // If the chain were still held, this entry would stay in the queue.
  log.append(A, entry(1))
  log.write()
  expect(wal.records).toHaveLength(1)
})
