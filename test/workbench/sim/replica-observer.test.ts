import { expect, test } from 'vitest'
import { createReplica } from '../../../chain/extensions/create-replica.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asChainId, asEpoch, asIncarnation, asMillis, asSeq, asServerId } from '../../../protocol/ids.ts'
import { LeaseInvariantObserver } from '../../../workbench/sim/observer/lease-observer.ts'
import { ReplicaRuleObserver } from '../../../workbench/sim/observer/replica-observer.ts'

const CHAIN = asChainId('c0')
/** The server's clock shows this time in all tests. */
const NOW_MS = 1_000

/** Parses a list of members such as `n1 n2-`, in which `-` marks a member that is leaving. */
const config = (names: string, { epoch = 1 } = {}): ChainConfig => ({
  chain: CHAIN,
  epoch: asEpoch(epoch),
  members: names.split(' ').map((name) => ({
    server: asServerId(name.replace('-', '')),
    incarnation: asIncarnation(1),
    serving: true,
    leaving: name.endsWith('-'),
  })),
  joining: null,
  slots: [[0, 16_383]],
})

/** Sets up n2 as the tail of a two-member chain, and the facts that the observer knows about that chain. */
function world() {
  const replica = createReplica({
    chain: CHAIN,
    self: asServerId('n2'),
    incarnation: asIncarnation(1),
    store: new MemoryStore(),
  })
  replica.config = config('n1 n2')
  replica.serving = true
  const server = { name: 'n2', replicas: new Map([[CHAIN, replica]]), nowMs: () => NOW_MS }
  const known = { committed: 0, config: replica.config }
  const observer = new ReplicaRuleObserver(
    { coordinators: [], servers: [server] },
    { committed: () => known.committed, config: () => known.config },
  )
  const leases = new LeaseInvariantObserver(
    { coordinators: [], servers: [server] },
    { isFenced: () => false, renewableLeaseMs: () => 0, config: () => known.config },
  )
  observer.checkAfterEvent(server)
  return { replica, server, known, observer, leases, checkAfterEvent: () => observer.checkAfterEvent(server) }
}

test('a lease must end within 90 % of the length that its server has stated', () => {
  const { replica, leases, server } = world()
  const checkLeases = () => leases.checkAfterEvent(server)
  // At 1000 ms, n2 states a lease of 1000 ms. With 10 % taken off for clock drift, it may last until 1900 ms.
  const isRenewal = true
  leases.onLeaseStated('n2', 1_000, isRenewal)
  replica.leaseUntil = asMillis(1_900)
  expect(checkLeases).not.toThrow()
  replica.leaseUntil = asMillis(1_950)
  expect(checkLeases).toThrow(/ReadUnderLease.*lease ends at 1950/)
})

test('a tail may answer a version query only under its lease, and not while it is leaving', () => {
  const { replica, observer } = world()
  const answerQuery = ({ epoch }: { epoch: number }) => observer.versionAnswered(replica, epoch)
  replica.nowMs = asMillis(NOW_MS)
  expect(() => answerQuery({ epoch: 1 })).toThrow(/ReadUnderLease.*without a lease/)
  replica.leaseUntil = asMillis(NOW_MS + 500)
  expect(() => answerQuery({ epoch: 1 })).not.toThrow()
  replica.config = config('n1 n2-', { epoch: 2 })
  expect(() => answerQuery({ epoch: 2 })).toThrow(/ReadUnderLease.*leaves/)
})

test('a member may be dropped only after its lease has ended', () => {
  const { replica, leases } = world()
  replica.leaseUntil = asMillis(NOW_MS + 500)
  expect(() => leases.onConfig(config('n1 n2'), config('n1', { epoch: 2 }))).toThrow(
    /ReadUnderLease.*still has its lease/,
  )
  replica.leaseUntil = asMillis(NOW_MS)
  expect(() => leases.onConfig(config('n1 n2'), config('n1', { epoch: 2 }))).not.toThrow()
})

test('a new tail must know of every entry that was committed', () => {
  const { replica, known, checkAfterEvent } = world()
  replica.walDurable = asSeq(0)
  known.committed = 1
  expect(checkAfterEvent).toThrow(/CleanMeansCommitted.*knows only 0/)
  replica.upstreamDurable = replica.walDurable = asSeq(1)
  expect(checkAfterEvent).not.toThrow()
})

test('a serving replica must have the incarnation that its configuration names', () => {
  const { replica, checkAfterEvent } = world()
  replica.incarnation = asIncarnation(2)
  expect(checkAfterEvent).toThrow(/HandoffBeforeServing.*incarnation 2/)
})

test('a read must not join a version query that was sent before the read arrived', () => {
  const { replica, checkAfterEvent } = world()
  const readSince = (since: number) => ({ request: 1, command: {}, options: {}, since }) as never
  const query = { id: 1, kind: 'version', askedAt: asMillis(5), requestedAt: asMillis(5) } as const
  replica.queries = [{ ...query, reads: [readSince(5)] }]
  expect(checkAfterEvent).not.toThrow()
  replica.queries = [{ ...query, reads: [readSince(5), readSince(6)] }]
  expect(checkAfterEvent).toThrow(
    /sent after it arrived.*a read that arrived at 6.000 ms joined a version query sent at 5.000 ms/,
  )
})
