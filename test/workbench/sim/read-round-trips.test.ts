/** Counts the round trips of strong reads that must ask another site, in simulated time. */
import { expect, test } from 'vitest'
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import { STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import { asChainId, asKey, asRequestId, NEVER_EXPIRES, type RequestId } from '../../../protocol/ids.ts'
import type { BaseHost } from '../../../server/data/hosting/base-host.ts'
import type { ReplicaHostEvent } from '../../../server/data/hosting/replica-host.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT, type SimClusterShape } from '../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const CHAIN = asChainId('c0')
const KEY = asKey('k')
const ROUND_TRIP_MS = 150
const READS_PER_MS = 5
/** Positions among the three members. The first is the head, the primary or the leader. */
const [FIRST, LAST] = [0, 2]

/** Three servers in three sites. The test hands its requests directly to the replicas. */
class ThreeSites extends SimCluster {
  #requestCount = 0
  readonly #askedAtUs = new Map<RequestId, number>()
  /** How many round trips each answered read has taken. */
  measuredRoundTrips: number[] = []

  constructor(replication: SimClusterShape['replication']) {
    const sites = { homes: ['a', 'b', 'c'], placement: [], distanceUs: (1000 * ROUND_TRIP_MS) / 2 }
    super({
      rng: new Rng(1),
      shape: { replication, clients: 0, sites },
      environment: { ...FAULT_FREE_ENVIRONMENT, slowMessageShare: 0, slowSyncShare: 0 },
    })
    this.boot()
  }

  #hostAt(name: string) {
    return this.server(name).server?.hosted(CHAIN) as BaseHost<unknown>
  }

  /** Waits until all members serve. Returns their names in the chain's order, or with the leader first. */
  async waitForMembers(): Promise<string[]> {
    await this.until(() => this.isWhole, 60)
    await this.runForSeconds(3)
    expect(this.failure).toBeNull()
    expect(this.isWhole).toBe(true)
    const names: string[] = this.config(CHAIN)?.members.map(({ server }) => server) ?? []
    // The requests have no client connection, so intercept the replies, and measure them here.
    for (const host of names.map((name) => this.#hostAt(name))) {
      host.isWanted = () => true
      host.later = (_, work) => work()
      host.reply = (request, { type }) => {
        const askedAtUs = this.#askedAtUs.get(request)
        if (askedAtUs !== undefined && type === 'values')
          this.measuredRoundTrips.push((this.scheduler.nowUs - askedAtUs) / 1000 / ROUND_TRIP_MS)
      }
    }
    const leaders = names.filter((name) => this.#hostAt(name).status.role === 'leader')
    return [...new Set([...leaders, ...names])]
  }

  #step(name: string, event: ReplicaHostEvent): void {
    const { process, server } = this.server(name)
    process.run(() => {
      server?.tellTime()
      this.#hostAt(name).step(event)
    })
  }

  read(name: string): void {
    const request = asRequestId(++this.#requestCount)
    this.#askedAtUs.set(request, this.scheduler.nowUs)
    const command = { type: 'get', keys: [KEY] } as const
    this.#step(name, { type: 'read', request, command, options: STRONG_READ_OPTIONS })
  }

  write(name: string): void {
    const expiry = { type: 'set', atWallMs: NEVER_EXPIRES } as const
    const command = { type: 'put', key: KEY, value: new Uint8Array(1), expiry, condition: null } as const
    const request = asRequestId(++this.#requestCount)
    this.#step(name, { type: 'write', request, owner: NON_USER_SESSION_OWNER, identity: null, command })
  }
}

test.each([
  { who: 'the head of a chain', replication: 'craq', reader: FIRST, roundTrips: 1 },
  { who: 'a backup', replication: 'primary-backup-local', reader: LAST, roundTrips: 1 },
  { who: 'a follower of a leader with a lease', replication: 'raft-lease', reader: LAST, roundTrips: 1 },
  { who: 'a leader without a lease', replication: 'raft', reader: FIRST, roundTrips: 1 },
  { who: 'a follower of a leader without a lease', replication: 'raft', reader: LAST, roundTrips: 2 },
] as const)(
  'a read at $who takes $roundTrips round trip(s), and waits for no earlier query',
  async ({ replication, reader, roundTrips }) => {
    const cluster = new ThreeSites(replication)
    const names = await cluster.waitForMembers()
    const [first = '', second = ''] = names
    // Servers have leases only while they have readers.
    for (let round = 0; round < 30; round++) {
      for (const name of names) cluster.read(name)
      await cluster.runForSeconds(0.1)
    }
    // This write cannot reach the second server, so its key stays dirty, and no ack answers a read.
    cluster.cut(first, second)
    cluster.write(first)
    await cluster.runForSeconds(0.35) // two round trips and a bit, so that the earlier reads are answered
    cluster.measuredRoundTrips = []

    // Read for two round trips, so that most reads arrive while earlier queries are in flight. The reads end
    // suddenly, so the last ones cannot count on later events to send their query.
    const readCount = 2 * ROUND_TRIP_MS * READS_PER_MS
    for (let count = 0; count < readCount; count++) {
      cluster.read(names[reader] ?? '')
      await cluster.runForSeconds(0.001 / READS_PER_MS)
    }
    await cluster.runForSeconds(0.7) // for the last answers

    expect(cluster.failure).toBe(null)
    expect(cluster.measuredRoundTrips).toHaveLength(readCount)
    expect(Math.min(...cluster.measuredRoundTrips)).toBeGreaterThanOrEqual(roundTrips)
    // A read that waited for an earlier query would take up to one round trip more.
    expect(Math.max(...cluster.measuredRoundTrips)).toBeLessThan(1.1 * roundTrips)
  },
)
