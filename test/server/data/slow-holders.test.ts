/**
 * A client that does not return its delegations (rights to cache a key) must not hold up writes again and
 * again. The server must stop such a client without taking away the caches of other clients.
 *
 * The expected numbers follow from the limits in server/data/clients/slow-holders.ts:
 * - A return is late after 100 ms, unless the setting `lateAfterMs` allows more.
 * - A connection is paused (gets no delegations) after three late returns within a minute. After a pause,
 *   two are enough.
 * - Its first pause takes 5 seconds, and each further one twice as long, up to 80. After 120 seconds without
 *   a pause it is forgiven.
 * - A user is paused for 60 seconds when the overdue time of all connections exceeds five times the duration
 *   of a delegation. That sum shrinks by 0.2 seconds in each second. A return within 620 ms adds nothing.
 *   The server logs a warning when it pauses a user, and not when it pauses a connection.
 */

import { expect, onTestFinished, test } from 'vitest'
import { type AccessGrant, grantFromText, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { ACTIVITY_LIMITS } from '../../../protocol/activity.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asServerId,
  type FeedPosition,
  NO_SEQ,
  NO_STAMP,
  NO_VERSION,
} from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { CRAQ, replicaIn } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const [id, chain, incarnation] = [asServerId('n1'), asChainId('c0'), asIncarnation(1)]
const unexpected = (error: unknown) => {
  throw error
}

/** A connection is paused when it has been late this often. */
const LATE_RETURNS_UNTIL_PAUSE = 3
/** A user is paused after at most this many ignored recalls, at one in each second. */
const IGNORED_UNTIL_USER_PAUSE = 7

/** Ann and Bob may cache, and `reader` may not. Bob makes all writes. */
const GRANTS = { reader: 'read:', ann: 'read+cache:', bob: 'write:' }
/** `default` stands for a client without a login. */
type UserName = keyof typeof GRANTS | 'default'

const principalOf = (name: UserName) =>
  name === 'default'
    ? UNRESTRICTED_PRINCIPAL
    : { name, member: false, grants: [grantFromText(GRANTS[name]) as AccessGrant] }

const START_MS = 1000

/** An event loop whose clock and iterations the test drives. */
class ManualLoop {
  ms = START_MS
  readonly #ends: (() => void)[] = []
  readonly #timers = new Set<{ atMs: number; run(): void }>()
  readonly environment = {
    clock: { nowMs: () => this.ms, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY },
    atIterationEnd: (end: () => void) => void this.#ends.push(end),
    timers: {
      nowMs: () => this.ms,
      every: () => ({ cancel() {} }),
      after: (ms: number, run: () => void) => {
        const timer = { atMs: this.ms + ms, run }
        this.#timers.add(timer)
        return { cancel: () => void this.#timers.delete(timer) }
      },
    },
  }

  endIteration(): void {
    for (const end of this.#ends.splice(0)) end()
    for (const timer of [...this.#timers])
      if (timer.atMs <= this.ms && this.#timers.delete(timer)) timer.run()
  }

  /** Ends iterations until no work is left. The clock stands still. */
  runUntilIdle(): void {
    while (this.#ends.length > 0) this.endIteration()
  }

  /** Lets time pass in which the timers run when they are due. */
  passTime(ms: number): void {
    for (const untilMs = this.ms + ms; this.ms < untilMs; this.endIteration())
      this.ms = Math.max(this.ms, Math.min(untilMs, ...[...this.#timers].map(({ atMs }) => atMs)))
  }
}

/** Starts a server on a fake clock. */
async function startServer(onSent = (_client: string, _message: ServerToClientMessage) => {}) {
  const loop = new ManualLoop()
  const settings = { ...CLUSTER }
  const savedState = {
    options: settings,
    configurations: [],
    learn: (_: unknown, onStored: () => void) => queueMicrotask(onStored),
  }
  const replies: ServerToClientMessage[] = []
  const warnings: unknown[] = []
  const environment = environmentWithoutDisk(unexpected, loop.environment.atIterationEnd)
  const logger = { ...environment.logger, warn: (fields: unknown) => void warnings.push(fields) }
  const server = new DataServer(
    {
      id,
      incarnation,
      clusterId: 'c',
      fsync: 'never',
      protocol: CRAQ,
      onReport: () => {},
      onStorageFailed: unexpected,
    },
    { ...environment, ...loop.environment, logger, savedState },
  )
  onTestFinished(() => server.stop())
  const toClient = (client: string, messages: readonly ServerToClientMessage[]) => {
    replies.push(...messages)
    for (const message of messages) onSent(client, message)
    return true
  }
  server.listen({ toClient, toServer() {}, flush() {}, setAddress() {}, close: async () => {} }, null)
  server.renewLease(Number.MAX_SAFE_INTEGER)
  const members = [{ server: id, incarnation, serving: true, leaving: false }]
  await server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[0, SLOT_COUNT - 1]] })

  const receive = (name: UserName, client: string, message: ClientToServerMessage) =>
    server.incoming.onBatch(client, { type: 'client', messages: [message] }, principalOf(name))
  /** Like `receive`, but also lets the server finish the work that the message causes. */
  const sendAs: typeof receive = (name, client, message) => {
    receive(name, client, message)
    loop.runUntilIdle()
  }
  return { server, loop, settings, replies, warnings, receive, sendAs }
}

/**
 * Starts a server, and returns the actions of its clients. A `client` is any name for a connection.
 * @param user - the user whose clients hold the delegations that are recalled.
 */
async function startScenario(user: UserName = 'ann') {
  const { server, loop, settings, replies, warnings, sendAs } = await startServer()
  let calls = 0
  let keyCount = 0

  /** Reads a key and asks for a delegation. Returns `granted`, or the reason of the refusal. */
  const requestDelegation = (name: UserName, client: string, wanted = asKey('never written')) => {
    const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
    const command = { type: 'get', keys: [wanted] } as const
    sendAs(name, client, { type: 'read', call: ++calls, chain, command, options, delegate: true })
    const reply = replies.at(-1)
    if (reply?.type !== 'read-reply' || reply.result.type !== 'values') return 'read-failed'
    return reply.result.delegation === undefined ? (reply.result.cacheRefusal ?? 'not-granted') : 'granted'
  }

  const advanceMs = (ms: number) => {
    loop.passTime(ms)
    server.replicas.atPresentTime(chain)?.step({ type: 'tick' })
    // Any request lets the server finish the work that the tick has caused.
    requestDelegation('bob', 'bystander')
  }

  /**
   * Lets a client of the user cache a key that is then written.
   * @returns a function that gives the delegation back, or null if the client got none. Its arguments can
   * falsify fields of the message, and the user who sends it.
   */
  const tryRecall = (client: string) => {
    const key = asKey(`k${++keyCount}`)
    if (requestDelegation(user, client, key) !== 'granted') return null
    const call = calls
    const command = { type: 'increment', key, by: 1 } as const
    sendAs('bob', 'writer', { type: 'write', call: ++calls, chain, identity: null, command })
    expect(replies.slice(-2).map(({ type }) => type)).toEqual(['recall', 'held'])
    return (overrides: object = {}, name = user) =>
      sendAs(name, client, { type: 'returned', call, chain, key, ...overrides })
  }
  /** Like `tryRecall`, but the test fails if the client gets no delegation. */
  const recall = (client: string) => tryRecall(client) ?? expect.fail(`${client} got no delegation`)

  /** Ignores one recall in each second, and returns how many writes were held up by that. */
  const ignoreRecalls = (seconds: number, clientOf: (second: number) => string) => {
    let heldCount = 0
    for (let second = 0; second < seconds; second++) {
      const giveBack = tryRecall(clientOf(second))
      if (giveBack !== null) heldCount++
      advanceMs(1000)
    }
    return heldCount
  }

  /** Lets a client answer one recall after this time. Returns whether the client had a delegation. */
  const returnAfter = (ms: number, client: string) => {
    const giveBack = tryRecall(client)
    advanceMs(ms)
    giveBack?.()
    return giveBack !== null
  }

  const heldWrites = () => replicaIn(server, chain)?.waitingWrites.count
  return {
    requestDelegation,
    advanceMs,
    recall,
    ignoreRecalls,
    returnAfter,
    heldWrites,
    server,
    loop,
    settings,
    warnings,
  }
}

test('a reader without the grant read+cache is told why it may not cache', async () => {
  const { requestDelegation } = await startScenario()
  expect(requestDelegation('reader', 'first')).toBe('no-grant')
  expect(requestDelegation('ann', 'second')).toBe('granted')
})

test('a server that is about to stop grants no more delegations', async () => {
  const { requestDelegation, server } = await startScenario()
  await server.delegations.end()
  // The read is answered, with neither a delegation nor a reason.
  expect(requestDelegation('ann', 'first')).toBe('not-granted')
})

test('a distant client keeps its cache only if `lateAfterMs` allows for its distance', async () => {
  const { returnAfter, settings } = await startScenario()
  /** Makes 15 attempts to cache a key and to return it after `ms`. Counts those that got a delegation. */
  const grantedCount = (ms: number, client: string) =>
    Array.from({ length: 15 }).filter(() => returnAfter(ms, client)).length
  expect(grantedCount(100, 'near')).toBe(15)
  expect(grantedCount(101, 'far')).toBe(LATE_RETURNS_UNTIL_PAUSE)
  settings.lateAfterMs = 300
  expect(grantedCount(250, 'farther')).toBe(15)
})

test('a holder that is never late is reported while writes mostly wait for it', async () => {
  const { returnAfter, advanceMs, server } = await startScenario()
  const reportAfter = (times: number, ms: number, client: string) => {
    for (let i = 0; i < times; i++) returnAfter(ms, client)
    return server.delegations.slowHolders
  }
  expect(reportAfter(10, 15, 'prompt')).toBeNull()
  expect(reportAfter(1, 900, 'prompt'), 'one stall is not enough').toBeNull()
  expect(reportAfter(10, 60, 'busy')).toMatchObject({ count: 1, worst: [{ waitMs: 60 }] })
  expect(reportAfter(3, 1, 'busy'), 'it has recovered').toBeNull()
  expect(reportAfter(3, 60, 'busy')).not.toBeNull()
  advanceMs(60_000)
  expect(server.delegations.slowHolders).toBeNull()
})

test('a holder is not reported if writes take most of their time for another reason', async () => {
  const { returnAfter, server } = await startScenario()
  for (let i = 0; i < 10; i++) {
    returnAfter(30, 'busy')
    returnAfter(500, `stalled-${i}`)
  }
  expect(server.delegations.slowHolders).toBeNull()
})

test('a stall now and then is forgiven, however many writes it holds up', async () => {
  const { requestDelegation, advanceMs, recall } = await startScenario()
  for (let stall = 0; stall < 10; stall++) {
    // Ten writes wait for one stall. Stalls are over 40 seconds apart, so no minute has three of them.
    const returns = Array.from({ length: 10 }, () => recall('stalled'))
    advanceMs(stall % 2 === 0 ? 500 : 2000)
    for (const giveBack of returns) giveBack()
    expect(requestDelegation('ann', 'stalled')).toBe('granted')
    advanceMs(40_000)
  }
})

test.each(['ann', 'default'] as const)(
  'a client of the user %s that is sometimes late is paused for a growing time, until it recovers',
  async (user) => {
    const { requestDelegation, advanceMs, returnAfter, server } = await startScenario(user)
    /** Answers every tenth recall late until the client is paused. Returns the length of that pause. */
    const nextPauseSeconds = () => {
      for (let n = 1; n <= 10 * LATE_RETURNS_UNTIL_PAUSE; n++) {
        const hadDelegation = returnAfter(n % 10 === 0 ? 250 : 0, 'busy')
        if (!hadDelegation) break
      }
      expect(server.status().lateHolder).toMatchObject({ address: 'busy', longestWaitMs: 250 })
      let seconds = 0
      for (; requestDelegation(user, 'busy') === 'late-connection'; seconds++) advanceMs(1000)
      return seconds
    }
    expect(Array.from({ length: 6 }, nextPauseSeconds)).toEqual([5, 10, 20, 40, 80, 80])

    // One more late return causes no pause. Two minutes of prompt returns reset the pause to 5 seconds.
    returnAfter(250, 'busy')
    for (let n = 0; n < 120; n++) {
      expect(returnAfter(0, 'busy')).toBe(true)
      advanceMs(1000)
    }
    expect(server.status().lateHolder).toBeNull()
    expect(nextPauseSeconds()).toBe(5)
  },
)

test('a write waits for a paused client until it has returned its delegation', async () => {
  const { requestDelegation, recall, returnAfter, heldWrites } = await startScenario()
  const giveBack = recall('busy')
  for (let n = 0; n < LATE_RETURNS_UNTIL_PAUSE; n++) returnAfter(150, 'busy')
  expect(requestDelegation('ann', 'busy')).toBe('late-connection')
  expect(heldWrites()).toBe(1)
  giveBack()
  expect(heldWrites()).toBe(0)
})

test.each([300, 900, 2000])('stalls of the head for %i ms count against nobody', async (stallMs) => {
  const { advanceMs, recall, loop, server, warnings } = await startScenario()
  for (let n = 0; n < 50; n++) {
    const giveBack = recall('prompt')
    loop.ms += stallMs // the clock jumps, and no timer runs meanwhile
    advanceMs(1)
    giveBack()
  }
  expect(server.delegations.listHolders().filter(({ lateCount }) => lateCount > 0)).toEqual([])
  expect(warnings).toEqual([])
})

interface MirrorRequest {
  /** A mirror numbers its requests from 1. These tests also use that number as the request's `call`. */
  readonly round: number
  readonly returnsBelow: number
  /** The request asks for the changes after this position. */
  readonly after: FeedPosition
}

/**
 * Starts mirrors at a head that needs 0.3 ms to send a page, and as long to handle a request. A mirror sends
 * its next request at once, or after the time that the caller sets for it in `delaysMs`.
 */
async function startMirrorsAtSlowHead(count: number) {
  const prefix = asKey('flags/')
  const nextRequests = new Map<string, { atMs: number; message: ClientToServerMessage }>()
  const delaysMs = new Map<string, number>()
  /** Queues a mirror's next request, which returns the delegations of all rounds below `returnsBelow`. */
  const ask = (client: string, { round, returnsBelow, after }: MirrorRequest) => {
    const mirror = { id: 1, round, returnsBelow }
    const command = { type: 'changes', prefix, after, limit: 100, waitMs: asMillis(500), mirror } as const
    const atMs = loop.ms + (delaysMs.get(client) ?? 0)
    nextRequests.set(client, { atMs, message: { type: 'changes', call: round, chain, command } })
  }
  const { server, loop, receive } = await startServer((client, message) => {
    if (message.type !== 'changes-reply') return
    loop.ms += 0.3
    const { call: round, result } = message
    // The mirror keeps the delegation of this reply, if there is one, and returns all earlier ones.
    const returnsBelow = result.mirror?.delegation ? round : round + 1
    ask(client, { round: round + 1, returnsBelow, after: result.next })
  })
  const onMessage = server.native.onMessage.bind(server.native)
  server.native.onMessage = (...args) => {
    loop.ms += 0.3
    onMessage(...args)
  }
  const iterate = () => {
    for (const [client, { atMs, message }] of [...nextRequests])
      if (atMs <= loop.ms && nextRequests.delete(client)) receive('ann', client, message)
    loop.passTime(1)
  }
  let calls = 0
  /** Writes a key, and returns how long it took to enter the log. */
  const write = () => {
    const beganMs = loop.ms
    const command = { type: 'increment', key: asKey(`${prefix}${++calls}`), by: 1 } as const
    receive('bob', 'writer', { type: 'write', call: calls, chain, identity: null, command })
    while (!replicaIn(server, chain)?.log.isDirty(command.key)) {
      expect(loop.ms - beganMs).toBeLessThan(10_000)
      iterate()
    }
    return loop.ms - beganMs
  }
  const firstRequest = { round: 1, returnsBelow: 1, after: { stamp: NO_STAMP, version: NO_VERSION } }
  for (let n = 0; n < count; n++) ask(`mirror ${n}`, firstRequest)
  // Run for a second, so that the mirrors get their first delegations.
  while (loop.ms < START_MS + 1000) iterate()
  return { server, write, delaysMs }
}

test('a slow head blames none of 1,000 prompt mirrors, and still finds a late one', async () => {
  const { server, write, delaysMs } = await startMirrorsAtSlowHead(1000)
  const late = () => server.delegations.listHolders().filter(({ lateCount }) => lateCount > 0)
  // The head needs about 600 ms for all mirrors. That is far beyond 100 ms, but it is not their fault.
  for (let n = 0; n < 3; n++) expect(write()).toBeGreaterThan(500)
  expect(late()).toEqual([])

  // Now one mirror is really late.
  delaysMs.set('mirror 700', 600)
  for (let n = 0; n < 8 && server.status().lateHolder === null; n++) write()
  expect(late()).toMatchObject([
    { id: 'mirror 700', prefixes: ['flags/'], lateCount: LATE_RETURNS_UNTIL_PAUSE },
  ])
  expect(server.status().lateHolder).toMatchObject({ address: 'mirror 700' })
  // The list has room for only some of the mirrors. The late one is among them, as `late()` has shown.
  expect(server.delegations.listHolders()).toHaveLength(ACTIVITY_LIMITS.rowsMax)
})

test('a connection that never returns its delegations delays few writes, and only it loses its cache', async () => {
  const { requestDelegation, ignoreRecalls, warnings } = await startScenario()
  // Five pauses begin within 100 seconds, after 3 + 4 * 2 = 11 ignored recalls. The bound allows one more.
  expect(ignoreRecalls(100, () => 'unresponsive')).toBeLessThanOrEqual(12)
  expect(requestDelegation('ann', 'unresponsive')).toBe('late-connection')
  expect(requestDelegation('ann', 'other')).toBe('granted')
  expect(warnings).toEqual([])
})

test('many clients that die at once, or one after the other in a deployment, do not get their user paused', async () => {
  const { requestDelegation, advanceMs, recall, ignoreRecalls, warnings } = await startScenario()
  // 100 clients die at once.
  for (let n = 0; n < 100; n++) recall(`at once ${n}`)
  advanceMs(1000)

  // A deployment replaces 25 clients that have cached for some time, one in each second.
  for (let n = 0; n < 25; n++) requestDelegation('ann', `old ${n}`)
  advanceMs(5000)
  expect(ignoreRecalls(25, (second) => `old ${second}`)).toBe(25)

  // A new client crashes every ten seconds.
  for (let n = 0; n < 100; n++) {
    expect(ignoreRecalls(1, () => `young ${n}`)).toBe(1)
    advanceMs(9000)
  }
  expect(warnings).toEqual([])
})

test('short stalls in a large fleet do not add up against its user', async () => {
  const { advanceMs, recall, warnings } = await startScenario()
  for (let n = 0; n < 50; n++) {
    const client = `instance ${n}`
    // Ten prompt returns are followed by one that is late, but within 620 ms.
    for (let prompt = 0; prompt < 10; prompt++) {
      const giveBackAtOnce = recall(client)
      giveBackAtOnce()
    }
    const giveBack = recall(client)
    advanceMs(500)
    giveBack()
  }
  expect(warnings).toEqual([])
})

test('a user who holds up writes with a new connection each time is stopped and reported', async () => {
  const { requestDelegation, ignoreRecalls, server, warnings } = await startScenario()
  requestDelegation('ann', 'honest')
  expect(ignoreRecalls(20, (second) => `new ${second}`)).toBeLessThanOrEqual(IGNORED_UNTIL_USER_PAUSE)
  // The pause covers only Ann's new connections.
  expect(requestDelegation('ann', 'honest')).toBe('granted')
  expect(requestDelegation('ann', 'next')).toBe('late-user')
  expect(requestDelegation('bob', 'next')).toBe('granted')
  expect(server.status().usersWithoutCache).toEqual(['ann'])
  expect(warnings).toEqual([{ user: 'ann' }])

  // Ten minutes have room for at most ten pauses.
  expect(ignoreRecalls(600, (second) => `newer ${second}`)).toBeLessThanOrEqual(10 * IGNORED_UNTIL_USER_PAUSE)
})

test('the limit of a user also holds with the highest `lateAfterMs`', async () => {
  const { ignoreRecalls, settings } = await startScenario()
  settings.lateAfterMs = 3000
  expect(ignoreRecalls(20, (second) => `new ${second}`)).toBeLessThanOrEqual(IGNORED_UNTIL_USER_PAUSE)
})

test('clients without a login share no limit', async () => {
  const { ignoreRecalls } = await startScenario('default')
  expect(ignoreRecalls(20, (second) => `new ${second}`)).toBe(20)
})

test('a user who holds up writes gains nothing from connections that were opened in advance', async () => {
  const { requestDelegation, ignoreRecalls } = await startScenario()
  for (let n = 0; n < 1000; n++) requestDelegation('ann', `unused ${n}`)
  const clientOf = (second: number) => {
    // The unused connections keep asking, so that the server does not forget them.
    if (second % 20 === 0) for (let n = second; n < 1000; n++) requestDelegation('ann', `unused ${n}`)
    return `unused ${second}`
  }
  // Without the limit, all 1,000 writes would be held up. The limit allows a fifth of the time, plus bursts.
  expect(ignoreRecalls(1000, clientOf)).toBeLessThan(300)
})

// The recalled delegation is for the key k1 of the chain c0, and was granted in call 1.
test.each([{ key: asKey('wrong') }, { chain: asChainId('c7') }, { call: 2 }])(
  'a return that names another delegation (%o) does not count',
  async (overrides) => {
    const { recall, heldWrites } = await startScenario()
    const giveBack = recall('first')
    giveBack(overrides)
    expect(heldWrites()).toBe(1)
  },
)

test('another user who takes the name of a client neither returns its delegations nor gets any', async () => {
  const { requestDelegation, recall, heldWrites } = await startScenario()
  const giveBack = recall('first')
  // The server refuses a name that another user holds with the same reason as a paused connection.
  expect(requestDelegation('bob', 'first')).toBe('late-connection')
  giveBack({}, 'bob')
  expect(heldWrites()).toBe(1)
  giveBack()
  expect(heldWrites()).toBe(0)
})
