/**
 * The clock of a server stands still while its machine is suspended, so an expired lease could seem valid.
 * The server must therefore drop its lease when `clock.wokeAtMs` changes.
 */
import { expect, test } from 'vitest'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { CRAQ } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const id = asServerId('n1')
const incarnation = asIncarnation(1)
const NOW_MS = 1_000
/** The lease is requested before the suspension, and would last well beyond it. */
const LEASE = { requestedAtMs: NOW_MS - 10, untilMs: NOW_MS + 200 }
const unexpected = (error: unknown) => {
  throw error
}

/** Returns a server whose machine is suspended just before a chosen reading of its clock. */
function start() {
  const clock = {
    readingsUntilSuspension: Number.POSITIVE_INFINITY,
    wallMs: 0,
    wokeAtMs: Number.NEGATIVE_INFINITY,
    nowMs: () => {
      if (--clock.readingsUntilSuspension === 0) clock.wokeAtMs = NOW_MS
      return NOW_MS
    },
  }
  const options = { id, incarnation, clusterId: 'c', protocol: CRAQ, onStorageFailed: unexpected }
  const server = new DataServer(
    { ...options, fsync: 'sync', onReport: () => {} },
    { ...environmentWithoutDisk(unexpected), clock, atIterationEnd: () => {} },
  )
  const open = (chain: string) =>
    server.learnConfig({
      chain: asChainId(chain),
      epoch: asEpoch(1),
      members: [{ server: id, incarnation, serving: true, leaving: false }],
      joining: null,
      slots: [],
    })
  const chainsWithLease = () =>
    server.replicas.statuses.filter(({ isLeaseValid }) => isLeaseValid).map(({ chain }) => chain)
  return { clock, server, open, chainsWithLease }
}

test('every replica gets the lease if the machine is not suspended, also one that opens later', async () => {
  const { server, open, chainsWithLease } = start()
  await open('c0')
  await open('c1')
  server.renewLease(LEASE.untilMs, LEASE.requestedAtMs)
  await open('c2')
  expect(chainsWithLease()).toEqual(['c0', 'c1', 'c2'])
})

// Reading 1 is at the arrival of the lease. Readings 2 and 3 are just before c0 and c1 get it. Reading 4
// comes after c1 has it, and at the latest when c2 opens.
test.each([1, 2, 3, 4])(
  'ReadUnderLease: a suspension before clock reading %i leaves no replica with the renewed lease',
  async (reading) => {
    const { clock, server, open, chainsWithLease } = start()
    await open('c0')
    await open('c1')
    clock.readingsUntilSuspension = reading
    server.renewLease(LEASE.untilMs, LEASE.requestedAtMs)
    await open('c2')
    expect(clock.wokeAtMs, 'the machine was suspended').toBe(NOW_MS)
    expect(server.replicas.statuses).toHaveLength(3)
    expect(chainsWithLease()).toEqual([])
  },
)
