/**
 * A client that does not return its delegations (rights to cache a key) must not hold up writes again and
 * again. But it may not cost other clients their caches.
 */

import { expect, onTestFinished, test } from 'vitest'
import { type AccessGrant, grantFromText } from '../../../protocol/access.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asServerId, NO_SEQ } from '../../../protocol/ids.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { CRAQ, replicaIn } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const [id, chain, incarnation] = [asServerId('n1'), asChainId('c0'), asIncarnation(1)]
const unexpected = (error: unknown) => {
  throw error
}

const GRANTS = { reader: 'read:', ann: 'read+cache:', bob: 'write:' }
type UserName = keyof typeof GRANTS

/** Starts a server on a fake clock. */
async function startServer() {
  const clock = { ms: 1000, nowMs: () => clock.ms, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY }
  const ends: (() => void)[] = []
  const replies: ServerToClientMessage[] = []
  const warnings: unknown[] = []
  const environment = environmentWithoutDisk(unexpected)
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
    { ...environment, logger, clock, atIterationEnd: (end) => ends.push(end) },
  )
  onTestFinished(() => server.stop())
  const toClient = (_: string, messages: readonly ServerToClientMessage[]) => {
    replies.push(...messages)
    return true
  }
  server.listen({ toClient, toServer() {}, flush() {}, setAddress() {}, close: async () => {} }, null)
  server.renewLease(Number.MAX_SAFE_INTEGER)
  const members = [{ server: id, incarnation, serving: true, leaving: false }]
  await server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[0, 16383]] })

  const sendAs = (name: UserName, client: string, message: ClientToServerMessage) => {
    const principal = { name, member: false, grants: [grantFromText(GRANTS[name]) as AccessGrant] }
    server.incoming.onBatch(client, { type: 'client', messages: [message] }, principal)
    while (ends.length > 0) ends.shift()?.()
  }
  return { server, clock, replies, warnings, sendAs }
}

/** Starts a server, and returns the actions of its clients. A `client` is any name for a connection. */
async function startScenario() {
  const { server, clock, replies, warnings, sendAs } = await startServer()
  let calls = 0
  let keyCount = 0

  /** Reads a key for a cache. @returns `granted`, or why not. */
  const requestDelegation = (name: UserName, client: string, wanted = asKey('other')) => {
    const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
    const command = { type: 'get', keys: [wanted] } as const
    sendAs(name, client, { type: 'read', call: ++calls, chain, command, options, delegate: true })
    const reply = replies.at(-1)
    const result = reply?.type === 'read-reply' && reply.result.type === 'values' ? reply.result : null
    return result?.delegation === undefined ? result?.cacheRefusal : 'granted'
  }

  const advanceMs = (ms: number) => {
    clock.ms += ms
    server.replicas.atPresentTime(chain)?.step({ type: 'tick' })
    requestDelegation('bob', 'bystander')
  }

  /** Lets a client of ann cache a key that is then written. @returns a function that gives it back. */
  const recall = (client: string) => {
    const key = asKey(`k${++keyCount}`)
    if (requestDelegation('ann', client, key) !== 'granted') return null
    const call = calls
    const command = { type: 'increment', key, by: 1 } as const
    sendAs('bob', 'writer', { type: 'write', call: ++calls, chain, identity: null, command })
    expect(replies.slice(-2).map(({ type }) => type)).toEqual(['recall', 'held'])
    return (overrides: object = {}, name: UserName = 'ann') =>
      sendAs(name, client, { type: 'returned', call, chain, key, ...overrides })
  }
  /**
   * Runs for so many seconds, with a recall in each that is not answered. @returns how many were possible.
   */
  const ignoreRecalls = (seconds: number, clientOf: (second: number) => string) => {
    let heldCount = 0
    for (let second = 0; second < seconds; second++) {
      const giveBack = recall(clientOf(second))
      if (giveBack !== null) heldCount++
      advanceMs(1000)
    }
    return heldCount
  }

  const heldWrites = () => replicaIn(server, chain)?.waitingWrites.count
  return { requestDelegation, advanceMs, recall, ignoreRecalls, heldWrites, server, warnings }
}

test('a reader without the grant read+cache is told why it may not cache', async () => {
  const { requestDelegation } = await startScenario()
  expect(requestDelegation('reader', 'first')).toBe('no-grant')
  expect(requestDelegation('ann', 'second')).toBe('granted')
})

test('a server that is about to stop grants no more delegations', async () => {
  const { requestDelegation, server } = await startScenario()
  await server.delegations.end()
  expect(requestDelegation('ann', 'first')).toBeUndefined()
})

test('a distant client keeps its cache', async () => {
  const { advanceMs, recall } = await startScenario()
  for (let n = 0; n < 200; n++) {
    const giveBack = recall('far')
    advanceMs(n % 2 === 0 ? 150 : 250)
    expect(giveBack).not.toBeNull()
    giveBack?.()
  }
})

test('a client that was paused once keeps its cache', async () => {
  const { requestDelegation, ignoreRecalls } = await startScenario()
  ignoreRecalls(1, () => 'paused')
  expect(requestDelegation('ann', 'paused')).toBe('granted')
})

test('a connection that never returns its delegations delays writes for a tenth of the time, and only it loses its cache', async () => {
  const { requestDelegation, ignoreRecalls, warnings } = await startScenario()
  expect(ignoreRecalls(100, () => 'deaf')).toBeLessThanOrEqual(12)
  expect(requestDelegation('ann', 'deaf')).toBe('late-connection')
  expect(requestDelegation('ann', 'other')).toBe('granted')
  expect(warnings).toEqual([])
})

test('many clients that die at once, or one after the other in a deployment, cost no other its cache', async () => {
  const { requestDelegation, advanceMs, recall, ignoreRecalls, warnings } = await startScenario()
  for (let n = 0; n < 100; n++) recall(`at once ${n}`)
  advanceMs(1000)
  for (let n = 0; n < 25; n++) requestDelegation('ann', `old ${n}`)
  advanceMs(5000)
  expect(ignoreRecalls(25, (second) => `old ${second}`)).toBe(25)
  for (let n = 0; n < 100; n++) {
    expect(ignoreRecalls(1, () => `young ${n}`)).toBe(1)
    advanceMs(9000)
  }
  expect(warnings).toEqual([])
})

test('short pauses in a large fleet do not add up against its user', async () => {
  const { advanceMs, recall, warnings } = await startScenario()
  for (let n = 0; n < 50; n++) {
    const client = `instance ${n}`
    for (let prompt = 0; prompt < 10; prompt++) recall(client)?.()
    const giveBack = recall(client)
    advanceMs(500)
    giveBack?.()
  }
  expect(warnings).toEqual([])
})

test('a user who holds up writes with ever new connections is stopped and reported', async () => {
  const { requestDelegation, ignoreRecalls, server, warnings } = await startScenario()
  requestDelegation('ann', 'honest')
  expect(ignoreRecalls(20, (second) => `new ${second}`)).toBeLessThanOrEqual(7)
  expect(requestDelegation('ann', 'honest')).toBe('granted')
  expect(requestDelegation('ann', 'next')).toBe('late-user')
  expect(requestDelegation('bob', 'next')).toBe('granted')
  expect(server.status().usersWithoutCache).toEqual(['ann'])
  expect(warnings).toEqual([{ user: 'ann' }])
  expect(ignoreRecalls(600, (second) => `newer ${second}`)).toBeLessThanOrEqual(70)
})

test('a user who holds up writes gains nothing from connections that were opened in advance', async () => {
  const { requestDelegation, ignoreRecalls } = await startScenario()
  for (let n = 0; n < 1000; n++) requestDelegation('ann', `spare ${n}`)
  const clientOf = (second: number) => {
    if (second % 20 === 0) for (let n = second; n < 1000; n++) requestDelegation('ann', `spare ${n}`)
    return `spare ${second}`
  }
  expect(ignoreRecalls(1000, clientOf)).toBeLessThan(300)
})

test.each([{ key: asKey('wrong') }, { chain: asChainId('c7') }, { call: 2 }])(
  'a return that names another delegation (%o) does not count',
  async (overrides) => {
    const { recall, heldWrites } = await startScenario()
    recall('first')?.(overrides)
    expect(heldWrites()).toBe(1)
  },
)

test('another user who takes the name of a client neither returns its delegations nor gets any', async () => {
  const { requestDelegation, recall, heldWrites } = await startScenario()
  const giveBack = recall('first')
  expect(requestDelegation('bob', 'first')).not.toBe('granted')
  giveBack?.({}, 'bob')
  expect(heldWrites()).toBe(1)
  giveBack?.()
  expect(heldWrites()).toBe(0)
})
