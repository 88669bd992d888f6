/** Tests the order and the pace of handshakes, with an event loop that the test runs by hand. */
import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Timers } from '../../protocol/timers.ts'
import { ADMISSION_LIMITS, AdmissionQueue, type Caller } from '../../transport/admission.ts'

const { handshakesMax, oldestEvery, deferralsMax, timeShare } = ADMISSION_LIMITS
const HANDSHAKE_MS = 3

/** Owns an admission queue and its clock. Beginning a handshake takes `HANDSHAKE_MS`. None ends by itself. */
class FakeServer {
  /** The names of the callers whose handshakes have begun, in order. */
  readonly begun: string[] = []
  readonly queue: AdmissionQueue
  nowMs = 0
  readonly #scheduled: (() => void)[] = []
  readonly #timers = new Set<() => void>()

  constructor() {
    const after: Timers['after'] = (_, run) => {
      this.#timers.add(run)
      return { cancel: () => void this.#timers.delete(run) }
    }
    this.queue = new AdmissionQueue({
      timers: { nowMs: () => this.nowMs, after, every: after },
      nextIteration: (run) => void this.#scheduled.push(run),
    })
  }

  /** Adds a caller to the queue. */
  call(name: string, flags: Partial<Caller> = {}): Caller {
    const beginHandshake = () => {
      this.begun.push(name)
      this.nowMs += HANDSHAKE_MS
    }
    const caller = { claimsToBeMember: false, isAtMemberAddress: false, beginHandshake, ...flags }
    this.queue.add(caller)
    return caller
  }

  callMany(count: number): Caller[] {
    return Array.from({ length: count }, (_, index) => this.call(`client ${index}`))
  }

  async iterate(): Promise<void> {
    for (const run of this.#scheduled.splice(0)) run()
    await setImmediate()
  }

  async runUntilIdle(): Promise<void> {
    while (this.#scheduled.length > 0) await this.iterate()
  }

  fireTimers(): void {
    for (const run of [...this.#timers]) run()
  }
}

test('members go first, then callers from the address of a member, then other callers from newest to oldest', async () => {
  const server = new FakeServer()
  server.call('older client')
  server.call('member', { claimsToBeMember: true })
  server.call('at member address', { isAtMemberAddress: true })
  server.call('newer client')
  await server.runUntilIdle()
  expect(server.begun).toEqual(['member', 'at member address', 'newer client', 'older client'])
})

test('the oldest caller gets its handshake although members keep arriving', async () => {
  const server = new FakeServer()
  server.call('oldest')
  // One handshake in every `oldestEvery` goes to the caller that has waited longest.
  while (server.begun.length < oldestEvery) {
    server.call('member', { claimsToBeMember: true })
    await server.iterate()
  }
  expect(server.begun.at(-1)).toBe('oldest')
})

test('further handshakes begin only when others finish or stall', async () => {
  const server = new FakeServer()
  server.callMany(3 * handshakesMax)
  const newest = server.call('newest')
  await server.runUntilIdle()
  expect(server.begun).toHaveLength(handshakesMax)

  // The newest caller was among them. Its handshake finishes, which makes room for one more.
  server.queue.remove(newest)
  await server.runUntilIdle()
  expect(server.begun).toHaveLength(handshakesMax + 1)

  // When their timers fire, all unfinished handshakes count as stalled.
  server.fireTimers()
  await server.runUntilIdle()
  expect(server.begun).toHaveLength(2 * handshakesMax + 1)
})

test('handshakes wait while new connections are accepted, but only for a limited number of iterations', async () => {
  const server = new FakeServer()
  const acceptAndIterate = () => {
    server.queue.onAccepted()
    return server.iterate()
  }
  server.call('client')
  for (let i = 0; i < deferralsMax; i++) await acceptAndIterate()
  expect(server.begun).toEqual([])
  await acceptAndIterate()
  expect(server.begun).toEqual(['client'])
})

test('an iteration begins one handshake, or more after other work has taken long', async () => {
  const server = new FakeServer()
  server.callMany(handshakesMax)
  await server.iterate() // new callers wait for one iteration
  await server.iterate()
  expect(server.begun).toHaveLength(1)

  // Handshakes may use `timeShare` of the time that other work takes.
  const earnedHandshakes = 5
  server.nowMs += (earnedHandshakes * HANDSHAKE_MS) / timeShare
  await server.iterate()
  expect(server.begun).toHaveLength(1 + earnedHandshakes)
})
