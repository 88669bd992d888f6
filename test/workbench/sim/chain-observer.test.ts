import { describe, expect, test } from 'vitest'
import { createReplica } from '../../../chain/extensions/create-replica.ts'
import type { Replica } from '../../../chain/state.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { Entry } from '../../../protocol/entry.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
} from '../../../protocol/ids.ts'
import { ChainInvariantObserver } from '../../../workbench/sim/observer/chain-observer.ts'
import { CommittedLog } from '../../../workbench/sim/observer/committed-log.ts'
import type { InvariantObserverOptions } from '../../../workbench/sim/observer/view.ts'

const CHAIN = asChainId('c0')

/**
 * Parses `n1 n2/2* n3-`. `/2` is incarnation 2, `*` marks a member that does not serve yet, and `-` one that
 * is leaving. In the observer's messages, `c0@2` is epoch 2 of the chain c0.
 */
function config(epoch: number, members: string): ChainConfig {
  return {
    chain: CHAIN,
    epoch: asEpoch(epoch),
    members: members.split(' ').map((word) => ({
      server: asServerId(/^[a-z0-9]+/.exec(word)?.[0] ?? ''),
      incarnation: asIncarnation(Number(/\/(\d+)/.exec(word)?.[1] ?? 1)),
      serving: !word.includes('*'),
      leaving: word.includes('-'),
    })),
    joining: null,
    slots: [[0, 16_383]],
  }
}

/** Builds an entry that writes `text` to the key `k`. `request` is the write's number in session 1. */
const entry = (seq: number, { epoch = 1, text = `v${seq}`, request = seq } = {}): Entry => ({
  epoch: asEpoch(epoch),
  seq: asSeq(seq),
  origin: {
    session: asSessionId(1),
    requestNumber: asSessionRequestNumber(request),
    answeredBelow: asSessionRequestNumber(0),
    result: { type: 'written', version: asSeq(seq), number: null },
  },
  writes: [{ key: asKey('k'), value: new TextEncoder().encode(text), expiresAtWallMs: asMillis(0) }],
  sessions: null,
})

/** Real replicas whose state is set by hand. */
class World {
  readonly replicas = new Map<string, Replica>()
  readonly observer: ChainInvariantObserver
  readonly #checkAfterEvent: (name: string) => void
  nowMs = 1_000
  #newest: ChainConfig | null = null

  constructor(options: InvariantObserverOptions = {}) {
    const servers = ['n1', 'n2', 'n3'].map((name) => {
      this.replicas.set(name, this.#newReplica(name, { incarnation: 1 }))
      const replica = () => this.replicas.get(name)
      return {
        name,
        get replicas() {
          const one = replica()
          return one === undefined ? null : new Map([[CHAIN, one]])
        },
        nowMs: () => this.nowMs,
      }
    })
    this.observer = new ChainInvariantObserver({ coordinators: [], servers }, options)
    this.#checkAfterEvent = (name) => {
      const server = servers.find((one) => one.name === name)
      if (server !== undefined) this.observer.checkAfterEvent(server)
    }
  }

  #newReplica(name: string, { incarnation }: { incarnation: number }): Replica {
    return createReplica({
      chain: CHAIN,
      self: asServerId(name),
      incarnation: asIncarnation(incarnation),
      store: new MemoryStore(),
    })
  }

  crash(name: string): void {
    this.replicas.delete(name)
  }

  /** Replaces a replica by its second incarnation, which has no entries and no configuration. */
  restartEmpty(name: string): void {
    this.replicas.set(name, this.#newReplica(name, { incarnation: 2 }))
  }

  at(name: string): Replica {
    return this.replicas.get(name) ?? expect.fail(`${name} is down`)
  }

  /** Lets the observer check these replicas. It throws if an invariant is violated. */
  checkAfterEvent(...names: string[]): void {
    for (const name of names) this.#checkAfterEvent(name)
  }

  /** Tells the observer that the coordinators have committed this configuration. */
  publish(next: ChainConfig): ChainConfig {
    this.observer.onConfig(this.#newest, next)
    this.#newest = next
    return next
  }

  /** Gives the configuration to the named replicas. Each serves if the configuration marks it as serving. */
  adopt(next: ChainConfig, ...names: string[]): void {
    for (const name of names) {
      const replica = this.at(name)
      replica.config = next
      replica.serving = next.members.some(({ server, serving }) => server === name && serving)
      this.checkAfterEvent(name)
    }
  }

  /** Appends entries to a replica's log as durable, without committing them. */
  appendDurably(name: string, ...entries: Entry[]): void {
    const replica = this.at(name)
    for (const one of entries) replica.log.push(one, asMillis(0))
    replica.walDurable = replica.log.last
  }

  /** Commits and applies the whole log of a replica, and lets the observer check it. */
  commit(name: string): void {
    const replica = this.at(name)
    while (replica.log.commit.seq < replica.log.last)
      replica.store.applyBatch(replica.log.commitNext(replica.log.last))
    this.checkAfterEvent(name)
  }

  /** Creates a chain of three in which every member has committed one entry. */
  static withThreeMembers(options: InvariantObserverOptions = {}): World {
    const world = new World(options)
    world.adopt(world.publish(config(1, 'n1 n2 n3')), 'n1', 'n2', 'n3')
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(1))
    for (const name of ['n3', 'n2', 'n1']) world.commit(name)
    return world
  }
}

describe('the chain observer, which checks all replicas over a whole run', () => {
  test('accepts a correct run with commits from tail to head, a crash and a rejoin', () => {
    const world = World.withThreeMembers()

    // The tail dies, and the others commit an entry without it.
    world.crash('n3')
    world.adopt(world.publish(config(2, 'n1 n2')), 'n1', 'n2')
    for (const name of ['n1', 'n2']) world.appendDurably(name, entry(2, { epoch: 2 }))
    for (const name of ['n2', 'n1']) world.commit(name)

    // It returns in a new incarnation, catches up, and begins to serve.
    world.restartEmpty('n3')
    world.adopt(world.publish(config(3, 'n1 n2 n3/2*')), 'n1', 'n2', 'n3')
    world.appendDurably('n3', entry(1), entry(2, { epoch: 2 }))
    world.commit('n3')
    world.at('n3').serving = true
    world.checkAfterEvent('n3')
    world.adopt(world.publish(config(4, 'n1 n2 n3/2')), 'n1', 'n2', 'n3')
    world.observer.checkWholeState()
    expect(world.observer.committed('c0').last).toBe(2)
  })

  test('CleanMeansCommitted: two members commit entries of different epochs at one seq', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    world.commit('n3')
    world.restartEmpty('n2')
    world.appendDurably('n2', entry(1), entry(2, { epoch: 7 }))
    expect(() => world.commit('n2')).toThrow(/CleanMeansCommitted.*n2.*epoch 7 committed.*epoch 1/)
  })

  test('CleanMeansCommitted: two members commit different values at one seq and epoch', () => {
    const world = World.withThreeMembers()
    world.restartEmpty('n2')
    world.appendDurably('n2', entry(1, { text: 'forged' }))
    expect(() => world.commit('n2')).toThrow(/CleanMeansCommitted.*n2.*calls 1 of epoch 1 committed/)
  })

  test('CleanMeansCommitted: a member other than the tail commits first', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    expect(() => world.commit('n2')).toThrow(/CleanMeansCommitted.*n2.*not a serving tail of c0@1/)
  })

  test('CleanMeansCommitted: a member’s commit point moves back', () => {
    const world = World.withThreeMembers()
    const { log } = world.at('n2')
    log.reset({ epoch: asEpoch(0), seq: asSeq(0) })
    expect(() => world.checkAfterEvent('n2')).toThrow(/CleanMeansCommitted.*n2.*commit 0 after 1/)
  })

  test('CleanMeansCommitted: the check of the whole state finds a store that differs', () => {
    const world = World.withThreeMembers()
    world.observer.checkWholeState()
    world.at('n2').store.putSnapshotItem({
      key: asKey('k'),
      value: new Uint8Array([1]),
      version: asSeq(9),
      expiresAtWallMs: asMillis(0),
    })
    expect(() => world.observer.checkWholeState()).toThrow(/CleanMeansCommitted.*n2.*"k" differs/)
  })

  test('CleanMeansCommitted: a new tail serves before it has committed all that the dead tail had', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    world.commit('n3')
    world.crash('n3')
    const next = world.publish(config(2, 'n1 n2'))
    expect(() => world.adopt(next, 'n2')).toThrow(
      /CleanMeansCommitted.*n2.*tail of c0@2.*commit 1; committed is up to 2/,
    )
    // Once n2 has committed entry 2, it may be the tail.
    world.commit('n2')
    expect(() => world.adopt(next, 'n1', 'n2')).not.toThrow()
  })

  test('AckAfterDurable: an upstream member has not synced a committed entry', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    world.at('n1').walDurable = asSeq(1)
    expect(() => world.commit('n3')).toThrow(/AckAfterDurable.*n3.*n1 might lose it/)
  })

  test('AckAfterDurable: a crashed member has lost a committed entry with its page cache', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    world.at('n2').walDurable = asSeq(1)
    world.checkAfterEvent('n2')
    world.crash('n2')
    expect(() => world.commit('n3')).toThrow(/AckAfterDurable.*n2 might lose it/)
  })

  test('AckAfterDurable is not checked with the durability `memory`', () => {
    const world = World.withThreeMembers({ durability: 'memory' })
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2))
    world.at('n1').walDurable = asSeq(1)
    expect(() => world.commit('n3')).not.toThrow()
  })

  test('ExactlyOnce: one request takes effect twice', () => {
    const world = World.withThreeMembers()
    for (const name of ['n1', 'n2', 'n3']) world.appendDurably(name, entry(2, { text: 'again', request: 1 }))
    expect(() => world.commit('n3')).toThrow(
      /ExactlyOnce.*request 1 of session 1 took effect at 1 and again at 2/,
    )
  })

  test('UpdatePropagation: a successor holds what its predecessor does not', () => {
    const world = World.withThreeMembers()
    world.appendDurably('n2', entry(2))
    // Here `1/2` is the position of the entry: epoch 1, seq 2.
    expect(() => world.checkAfterEvent('n2')).toThrow(/UpdatePropagation.*n2.*1\/2.*n1/)
  })

  test('UpdatePropagation: a member of an old epoch commits an entry that a new serving member lacks', () => {
    const world = new World()
    world.adopt(world.publish(config(1, 'n1')), 'n1')
    world.appendDurably('n1', entry(1))
    world.commit('n1')
    const withN2 = world.publish(config(2, 'n1 n2*'))
    world.appendDurably('n2', entry(1))
    world.commit('n2')
    world.adopt(withN2, 'n2')
    world.at('n2').serving = true
    world.checkAfterEvent('n2')
    // n1 is cut off, and still believes that it is the only member.
    world.appendDurably('n1', entry(2))
    expect(() => world.commit('n1')).toThrow(/UpdatePropagation.*n1.*commits 2 of epoch 1, which n2 lacks/)
  })

  test('InprocessRequests: a successor holds more than was sent to it', () => {
    const world = World.withThreeMembers()
    // The two ends of the link from n1 to n2 have only the fields that the observer reads. They belong to the
    // same attempt to connect, whose number does not matter.
    const link = { attempt: 4, incarnation: asIncarnation(1) }
    world.at('n1').downstream = {
      ...link,
      server: asServerId('n2'),
      sent: asSeq(1),
      received: asSeq(1),
    } as never
    world.at('n2').upstream = { ...link, server: asServerId('n1'), linked: true } as never
    expect(() => world.checkAfterEvent('n1', 'n2')).not.toThrow()
    world.appendDurably('n1', entry(2))
    world.appendDurably('n2', entry(2))
    expect(() => world.checkAfterEvent('n2')).toThrow(/InprocessRequests.*n1 to n2.*held 2 <= sent 1/)
  })

  test('EpochFence: a replica adopts an epoch that the coordinators have not committed', () => {
    const world = World.withThreeMembers()
    world.at('n1').config = config(2, 'n1 n2')
    expect(() => world.checkAfterEvent('n1')).toThrow(/EpochFence.*n1.*committed is nothing/)
  })

  test('EpochFence: a replica returns to an older epoch', () => {
    const world = World.withThreeMembers()
    world.adopt(world.publish(config(2, 'n1 n2')), 'n1')
    world.at('n1').config = config(1, 'n1 n2 n3')
    expect(() => world.checkAfterEvent('n1')).toThrow(/EpochFence.*c0@1.*after c0@2/)
  })

  test('EpochFence: a replica adopts other members than those committed for its epoch', () => {
    const world = World.withThreeMembers()
    world.publish(config(2, 'n1 n2'))
    world.at('n2').config = config(2, 'n2')
    expect(() => world.checkAfterEvent('n2')).toThrow(/EpochFence.*n2.*committed is c0@2: n1\/1 -> n2\/1/)
  })

  test('HandoffBeforeServing: a member begins to serve without a committed entry', () => {
    const world = World.withThreeMembers()
    world.restartEmpty('n3')
    world.publish(config(2, 'n1 n2'))
    const next = world.publish(config(3, 'n1 n2 n3/2*'))
    world.adopt(next, 'n1', 'n2', 'n3')
    world.at('n3').serving = true
    // n3 first lacks entry 1, then has it but not durably, and at last has it durably.
    expect(() => world.checkAfterEvent('n3')).toThrow(
      /HandoffBeforeServing.*n3.*0 durable of 0; committed is up to 1/,
    )
    world.appendDurably('n3', entry(1))
    world.at('n3').walDurable = asSeq(0)
    expect(() => world.checkAfterEvent('n3')).toThrow(/HandoffBeforeServing.*n3.*0 durable of 1/)
    world.at('n3').walDurable = asSeq(1)
    expect(() => world.commit('n3')).not.toThrow()
  })

  test('a reset lets one configuration skip epochs and lose committed entries, but not the next one', () => {
    const world = World.withThreeMembers()
    world.observer.onResetOrdered('c0')
    world.restartEmpty('n3')
    world.adopt(world.publish(config(9, 'n3/2')), 'n3')
    expect(world.observer.committed('c0').last).toBe(0)
    world.restartEmpty('n2')
    expect(() => world.publish(config(12, 'n2/2'))).toThrow(/EpochFence.*c0@9.*is followed by c0@12/)
  })
})

describe('leases', () => {
  /** A stand-in for a waiting read, with only the fields that the observer needs. */
  const read = { request: 1, command: {}, options: {}, since: 0 } as never
  const queryWithRead = (kind: 'version' | 'barrier', { id }: { id: number }) => ({
    id,
    kind,
    askedAt: asMillis(0),
    requestedAt: asMillis(0),
    reads: [read],
  })

  test('ReadUnderLease: an incarnation that was dropped answers a strong read by itself', () => {
    const world = World.withThreeMembers()
    // The observer sees such a read only by this counter. The first read is allowed, because n3 is a member.
    world.at('n3').counters.localReads++
    world.checkAfterEvent('n3')
    world.publish(config(2, 'n1 n2'))
    world.checkAfterEvent('n3')
    world.at('n3').counters.localReads++
    expect(() => world.checkAfterEvent('n3')).toThrow(
      /ReadUnderLease.*n3.*incarnation 1 answers strong reads.*c0@2/,
    )
  })

  test('ReadUnderLease: an incarnation that was dropped answers a strong read after a version reply', () => {
    const world = World.withThreeMembers()
    world.at('n2').queries = [queryWithRead('version', { id: 1 })]
    world.checkAfterEvent('n2')
    world.publish(config(2, 'n1 n3'))

    // The query is given up, and its read waits again. Nothing was answered.
    world.at('n2').queries = []
    world.at('n2').waitingReads = [read]
    expect(() => world.checkAfterEvent('n2')).not.toThrow()

    // The next query ends, and the read is gone. So n2 has answered it.
    world.at('n2').queries = [queryWithRead('version', { id: 2 })]
    world.at('n2').waitingReads = []
    world.checkAfterEvent('n2')
    world.at('n2').queries = []
    expect(() => world.checkAfterEvent('n2')).toThrow(/ReadUnderLease.*n2.*answers strong reads/)
  })

  test('an incarnation that was dropped may answer a read after a barrier, which needs no lease', () => {
    const world = World.withThreeMembers()
    world.at('n2').queries = [queryWithRead('barrier', { id: 1 })]
    world.checkAfterEvent('n2')
    world.publish(config(2, 'n1 n3'))
    world.at('n2').queries = []
    expect(() => world.checkAfterEvent('n2')).not.toThrow()
  })

  test('ReadUnderLease: a dropped tail answers a version query', () => {
    const world = World.withThreeMembers()
    expect(() => world.observer.versionAnswered(world.at('n3'))).not.toThrow()
    world.publish(config(2, 'n1 n2'))
    expect(() => world.observer.versionAnswered(world.at('n3'))).toThrow(/ReadUnderLease.*n3.*version query/)
  })
})

test('a committed log records a loss only if `returnTo` drops an entry', () => {
  const log = new CommittedLog(CHAIN)
  for (const seq of [1, 2]) log.push(entry(seq), /* who */ 'n1')
  // `returnTo` makes the log end at an entry, and returns whether that entry was ever committed.
  expect(log.returnTo(entry(2))).toBe(true)
  expect(log.hasLosses).toBe(false)
  expect(log.returnTo(entry(1))).toBe(true)
  expect(log.hasLosses).toBe(true)
  expect(log.last).toBe(1)
})
