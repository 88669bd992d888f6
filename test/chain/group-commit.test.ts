/**
 * Tests when the head collects writes into one batch (group commit), and when it stops waiting. It waits
 * longer the more reads the chain answers, up to `batchIntervalMsMax` at `busyReadsPerSecond`.
 */
import { expect, test } from 'vitest'
import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { step } from '../../chain/step.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  type ServerId,
} from '../../protocol/ids.ts'
import { ALL_SLOTS } from '../../protocol/slots.ts'

const { batchIntervalMsMax, busyReadsPerSecond } = CHAIN_LIMITS
const [head, middle, tail] = [asServerId('head'), asServerId('middle'), asServerId('tail')]
const [chainId, incarnation, request] = [asChainId('c0'), asIncarnation(1), asRequestId(1)]

interface Append {
  readonly from: ServerId
  readonly entryCount: number
}

/** Returns the appends that carry one batch from the head to the tail. */
const batchOf = (entryCount: number): Append[] => [head, middle].map((from) => ({ from, entryCount }))

/** A chain of three whose messages arrive at once. A log is synced only when the test says so. */
class Chain {
  /** The appends since the last call of `takeAppends`. */
  #appends: Append[] = []
  #nowMs = 1000
  /** Which member gets reads, and how many. */
  #reads = { server: head, perSecond: 0 }
  /** The messages in flight, each with its receiver. */
  #events: [ServerId, ReplicaEvent][] = []
  readonly #members

  constructor(limits: Partial<ChainLimits> = {}) {
    this.#members = new Map([head, middle, tail].map((self) => [self, this.#createMember(self, limits)]))
    const members = [head, middle, tail].map((server) => ({
      server,
      incarnation,
      serving: true,
      leaving: false,
    }))
    this.advanceClock(0)
    this.#tellAll({ type: 'lease', untilMs: asMillis(Number.MAX_SAFE_INTEGER) })
    this.#tellAll({
      type: 'config',
      config: { chain: chainId, epoch: asEpoch(1), members, joining: null, slots: ALL_SLOTS },
    })
    this.#tellAll({ type: 'tick' })
    this.takeAppends()
  }

  #createMember(self: ServerId, limits: Partial<ChainLimits>) {
    const replica = createReplica({ chain: chainId, self, incarnation, limits, store: new MemoryStore() })
    // While the head collects writes, it *holds* its log: it need not write it before this time.
    const logHold = { untilMs: Number.POSITIVE_INFINITY }
    const out: ReplicaOutbox = {
      send: (to, message) => {
        if (message.type === 'append') this.#appends.push({ from: self, entryCount: message.entries.length })
        this.#events.push([to, { type: 'message', from: self, message }])
      },
      holdLog: (untilMs) => {
        logHold.untilMs = untilMs
      },
      persist: () => {},
      reply: () => {},
      report: () => {},
      flushStore: () => {},
      note: () => {},
    }
    return { replica, out, logHold }
  }

  at(server: ServerId) {
    const member = this.#members.get(server)
    if (member === undefined) throw new Error(`there is no ${server}`)
    return member
  }

  /** Runs one iteration of a member with these events, and then delivers all messages that follow. */
  run(server: ServerId, ...events: readonly ReplicaEvent[]): void {
    const { replica, out, logHold } = this.at(server)
    for (const event of events) step(replica, event, out)
    logHold.untilMs = Number.POSITIVE_INFINITY
    step(replica, { type: 'flush' }, out)
    const next = this.#events.shift()
    if (next !== undefined) this.run(...next)
  }

  #tellAll(event: ReplicaEvent): void {
    for (const server of this.#members.keys()) this.run(server, event)
  }

  /** Lets time pass, and sends the reads of that period. A member whose hold has ended runs an iteration. */
  advanceClock(ms: number): void {
    this.#nowMs += ms
    const nowMs = asMillis(this.#nowMs)
    for (const { replica, out } of this.#members.values())
      step(replica, { type: 'clock', nowMs, wallMs: nowMs }, out)
    const { server: reader, perSecond } = this.#reads
    const command = { type: 'get', keys: [asKey('other')] } as const
    const read = { type: 'read', request, command, options: STRONG_READ_OPTIONS } as const
    const { replica, out } = this.at(reader)
    for (let i = 0; i < (perSecond * ms) / 1000; i++) step(replica, read, out)
    for (const [server, { logHold }] of this.#members) if (logHold.untilMs <= nowMs) this.run(server)
  }

  /** Lets one member answer reads from now on, and waits until the head has heard of them. */
  setReadRate(server: ServerId, perSecond: number): void {
    this.#reads = { server, perSecond }
    this.advanceClock(100)
    for (const member of [tail, middle, head]) this.run(member, { type: 'tick' })
    this.takeAppends()
  }

  /** Gives the head this many writes in one iteration. */
  write(count: number): void {
    const command = { type: 'increment', key: asKey('k'), by: 1 } as const
    const write = { type: 'write', request, owner: NON_USER_SESSION_OWNER, identity: null, command } as const
    this.run(head, ...Array.from({ length: count }, () => write))
  }

  sync(...servers: readonly ServerId[]): void {
    for (const server of servers)
      this.run(server, { type: 'durable', position: this.at(server).replica.log.lastPosition, rewrites: 0 })
  }

  /** Whether the head is collecting writes. */
  get holdsLog(): boolean {
    return Number.isFinite(this.at(head).logHold.untilMs)
  }

  /** Returns and forgets the sent appends. */
  takeAppends(): Append[] {
    return this.#appends.splice(0)
  }
}

/** Returns a chain whose head answers reads at this rate, and has just committed a batch of two writes. */
function afterBatch(perSecond = busyReadsPerSecond, limits: Partial<ChainLimits> = {}): Chain {
  const chain = new Chain(limits)
  chain.setReadRate(head, perSecond)
  chain.write(2)
  chain.sync(head, middle, tail)
  chain.takeAppends()
  return chain
}

test('without reads, no write waits', () => {
  const chain = new Chain()
  chain.write(2)
  chain.write(1)
  expect(chain.takeAppends()).toEqual([...batchOf(2), ...batchOf(1)])
})

test('during many reads, a write that comes after the previous one has committed does not wait', () => {
  const chain = new Chain()
  chain.setReadRate(head, busyReadsPerSecond)
  for (let i = 0; i < 3; i++) {
    chain.write(1)
    expect(chain.takeAppends()).toEqual(batchOf(1))
    chain.sync(head, middle, tail)
    chain.takeAppends()
  }
})

test.each([
  [busyReadsPerSecond, batchIntervalMsMax],
  [3 * busyReadsPerSecond, batchIntervalMsMax],
  [busyReadsPerSecond / 2, batchIntervalMsMax / 2],
])('at %i reads a second, the head collects writes for %i ms', (perSecond, ms) => {
  const chain = afterBatch(perSecond)
  chain.write(1)
  chain.advanceClock(ms - 1)
  chain.write(2)
  expect(chain.holdsLog).toBe(true)
  expect(chain.takeAppends()).toEqual([])
  chain.advanceClock(1)
  expect(chain.holdsLog).toBe(false)
  expect(chain.takeAppends()).toEqual(batchOf(3))
  chain.sync(head, middle, tail)
  expect(chain.at(head).replica.log.dirtyCount).toBe(0)
})

test('with an interval of 0, no write waits during many reads', () => {
  const chain = afterBatch(busyReadsPerSecond, { batchIntervalMsMax: 0 })
  chain.write(2)
  expect(chain.holdsLog).toBe(false)
  expect(chain.takeAppends()).toEqual(batchOf(2))
})

test('reads at the tail alone make the head collect writes, too', () => {
  const chain = new Chain()
  chain.setReadRate(tail, busyReadsPerSecond)
  chain.write(1)
  chain.sync(head, middle, tail)
  chain.write(2)
  expect(chain.holdsLog).toBe(true)
})

test('a full batch does not wait for more', () => {
  const chain = afterBatch()
  // A batch is full at 256 entries (`FULL_BATCH`).
  chain.write(256)
  expect(chain.holdsLog).toBe(false)
})

test('the head stops collecting when the reads stop', () => {
  const chain = afterBatch()
  chain.setReadRate(head, 0)
  chain.write(2)
  chain.write(1)
  expect(chain.takeAppends()).toEqual([...batchOf(2), ...batchOf(1)])
})
