import { expect, test } from 'vitest'
import { asChainId, asEpoch, asSeq, type ChainId } from '../../protocol/ids.ts'
import type { ServerWal } from '../../server/ports.ts'
import { ChainLog } from '../../server/storage/chain-log.ts'

/** A log in memory that records up to where it was truncated. */
class CountingWal implements ServerWal {
  lastPosition = 0
  durablePosition = 0
  /** All records before this position are deleted. */
  cut = 1

  append(): number {
    this.durablePosition = ++this.lastPosition
    return this.lastPosition
  }
  appendHint(): void {}
  write(): void {}
  writeHints(): void {}
  dropBefore(position: number): void {
    this.cut = Math.max(this.cut, position)
  }
  close(): Promise<void> {
    return Promise.resolve()
  }
}

const [A, B] = [asChainId('a'), asChainId('b')]
const entry = (seq: number) =>
  ({
    type: 'entry',
    entry: { epoch: asEpoch(1), seq: asSeq(seq), origin: null, writes: [], sessions: null },
  }) as const

function written(...records: readonly [ChainId, Parameters<ChainLog['append']>[1]][]) {
  const wal = new CountingWal()
  const log = new ChainLog(wal, wal)
  for (const [chain, record] of records) log.append(chain, record)
  log.write()
  return { wal, log }
}

/**
 * The simulator found this bug with seed 64: the last serving member restarted, and had no record that it had
 * ever been a member.
 */
test('that a replica is a member stays in the log until its store says so, whatever other chains have stored', () => {
  const { wal, log } = written([A, entry(1)], [B, { type: 'member', epoch: asEpoch(4) }], [A, entry(2)])

  log.onStoreFlushed(A, 2, 1)
  expect(wal.cut, 'the record of b is the second').toBeLessThanOrEqual(2)

  // This flush covers membership only up to epoch 3, so the log must keep the record of epoch 4.
  log.onStoreFlushed(B, 0, 3)
  expect(wal.cut).toBeLessThanOrEqual(2)

  log.onStoreFlushed(B, 0, 4)
  expect(wal.cut).toBe(3)
})

test('a restart remembers which records a store may lack', () => {
  const wal = new CountingWal()
  wal.lastPosition = 7
  const log = new ChainLog(wal, wal)
  log.collect([
    { chain: A, record: entry(1), walPosition: 5 },
    { chain: B, record: { type: 'member', epoch: asEpoch(2) }, walPosition: 6 },
    { chain: A, record: entry(2), walPosition: 7 },
  ])
  log.onStoreFlushed(A, 2, 1)
  expect(wal.cut).toBeLessThanOrEqual(6)
})
