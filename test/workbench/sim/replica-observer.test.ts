/**
 * Tests the observers that check a replica's state and its lease. Each test changes one replica by hand, and
 * lets an observer check it. An observer throws if an invariant is violated.
 */
import { expect, test } from 'vitest'
import { createReplica } from '../../../chain/extensions/create-replica.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
} from '../../../protocol/ids.ts'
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

/** Sets up n2 as the tail of the chain n1 n2. `known` is what the observers know about that chain. */
function observeTail() {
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
  const ruleObserver = new ReplicaRuleObserver(
    { coordinators: [], servers: [server] },
    { committed: () => known.committed, config: () => known.config },
  )
  const leaseObserver = new LeaseInvariantObserver(
    { coordinators: [], servers: [server] },
    { isFenced: () => false, renewableLeaseMs: () => 0, config: () => known.config },
  )
  ruleObserver.checkAfterEvent(server)
  const checkAfterEvent = () => ruleObserver.checkAfterEvent(server)
  return { replica, server, known, ruleObserver, leaseObserver, checkAfterEvent }
}

test('a lease must end within 90 % of the length that its server has stated', () => {
  const { replica, leaseObserver, server } = observeTail()
  const checkLeases = () => leaseObserver.checkAfterEvent(server)
  const [leaseMs, isRenewal] = [1_000, true]
  leaseObserver.onLeaseStated('n2', leaseMs, isRenewal)
  // The other 10 % are the allowance for clock drift.
  replica.leaseUntil = asMillis(NOW_MS + 0.9 * leaseMs)
  expect(checkLeases).not.toThrow()
  replica.leaseUntil = asMillis(NOW_MS + 0.95 * leaseMs)
  expect(checkLeases).toThrow(/ReadUnderLease.*lease ends at 1950/)
})

test('a server may not state a lease that ends before the delegation of a mirror', () => {
  const { replica, leaseObserver } = observeTail()
  const holder = { client: 'app', prefix: asKey('f:'), id: 1, round: 1, returnsBelow: 1 }
  const times = { renewAtMs: NOW_MS, pacedUntilMs: 0, untilMs: NOW_MS + 3_000, wallLeadMs: 0 }
  replica.delegations.mirrors.add(holder, times, [])
  const stateLease = (ms: number) => leaseObserver.onLeaseStated('n2', ms, true)
  expect(() => stateLease(3_000)).not.toThrow()
  expect(() => stateLease(1_250)).toThrow(/DelegationWithinLease.*3000 ms left/)
})

test('a tail may answer a version query only under its lease, and not while it is leaving', () => {
  const { replica, ruleObserver } = observeTail()
  const answerQuery = ({ epoch }: { epoch: number }) => ruleObserver.versionAnswered(replica, epoch)
  replica.nowMs = asMillis(NOW_MS)
  expect(() => answerQuery({ epoch: 1 })).toThrow(/ReadUnderLease.*without a lease/)
  replica.leaseUntil = asMillis(NOW_MS + 500)
  expect(() => answerQuery({ epoch: 1 })).not.toThrow()
  replica.config = config('n1 n2-', { epoch: 2 })
  expect(() => answerQuery({ epoch: 2 })).toThrow(/ReadUnderLease.*leaves/)
})

test('a member may be dropped only after its lease has ended', () => {
  const { replica, leaseObserver } = observeTail()
  const dropN2 = () => leaseObserver.onConfig(config('n1 n2'), config('n1', { epoch: 2 }))
  replica.leaseUntil = asMillis(NOW_MS + 500)
  expect(dropN2).toThrow(/ReadUnderLease.*still has its lease/)
  replica.leaseUntil = asMillis(NOW_MS)
  expect(dropN2).not.toThrow()
})

test('a serving replica must know that every committed entry is durable', () => {
  const { replica, known, checkAfterEvent } = observeTail()
  known.committed = 1
  replica.walDurable = asSeq(0) // but entry 1 is not on its disk
  expect(checkAfterEvent).toThrow(/CleanMeansCommitted.*knows only 0/)
  // Now it knows that entry 1 is on its own disk, and on that of its predecessor.
  replica.upstreamDurable = replica.walDurable = asSeq(1)
  expect(checkAfterEvent).not.toThrow()
})

test('a serving replica must have the incarnation that its configuration names', () => {
  const { replica, checkAfterEvent } = observeTail()
  replica.incarnation = asIncarnation(2) // the configuration names incarnation 1
  expect(checkAfterEvent).toThrow(/HandoffBeforeServing.*incarnation 2/)
})

test('a read must not join a version query that was sent before the read arrived', () => {
  const { replica, checkAfterEvent } = observeTail()
  const readArrivedAt = (ms: number) => ({ request: 1, command: {}, options: {}, since: ms }) as never
  // The query was sent at 5 ms.
  const query = { id: 1, kind: 'version', askedAt: asMillis(5), requestedAt: asMillis(5) } as const
  replica.queries = [{ ...query, reads: [readArrivedAt(5)] }]
  expect(checkAfterEvent).not.toThrow()
  replica.queries = [{ ...query, reads: [readArrivedAt(5), readArrivedAt(6)] }]
  expect(checkAfterEvent).toThrow(
    /sent after it arrived.*a read that arrived at 6.000 ms joined a version query sent at 5.000 ms/,
  )
})
