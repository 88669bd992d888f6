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

/**
 * Starts a server on a fake clock. Of its users, `reader` may only read, `ann` may also cache, and `bob` may
 * write. The helpers take the name of a user, and then any name for the client connection.
 */
async function startServer() {
  const clock = { ms: 1000, nowMs: () => clock.ms, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY }
  const ends: (() => void)[] = []
  const heard: ServerToClientMessage[] = []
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
  const toClient = (_: string, messages: readonly ServerToClientMessage[]) => heard.push(...messages) > 0
  server.listen({ toClient, toServer() {}, flush() {}, setAddress() {}, close: async () => {} }, null)
  server.renewLease(Number.MAX_SAFE_INTEGER)
  const members = [{ server: id, incarnation, serving: true, leaving: false }]
  await server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[0, 16383]] })
  let calls = 0
  let serial = 0
  const sendAs = (name: string, client: string, message: ClientToServerMessage) => {
    const grant = name === 'reader' ? 'read:' : name === 'ann' ? 'read+cache:' : 'write:'
    const principal = { name, member: false, grants: [grantFromText(grant) as AccessGrant] }
    server.incoming.onBatch(client, { type: 'client', messages: [message] }, principal)
    while (ends.length > 0) ends.shift()?.()
  }
  /** Reads a key for a cache. @returns `granted`, or why not. */
  const gets = (name: string, client: string, wanted = asKey('other')) => {
    const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
    const command = { type: 'get', keys: [wanted] } as const
    sendAs(name, client, { type: 'read', call: ++calls, chain, command, options, delegate: true })
    const reply = heard.at(-1)
    const result = reply?.type === 'read-reply' && reply.result.type === 'values' ? reply.result : null
    return result?.delegation === undefined ? result?.cacheRefusal : 'granted'
  }
  const pass = (ms: number) => {
    clock.ms += ms
    server.replicas.atPresentTime(chain)?.step({ type: 'tick' })
    gets('bob', 'bystander')
  }
  /** Lets a client of ann cache a key that is then written. @returns a function that gives it back. */
  const recall = (client: string) => {
    const key = asKey(`k${++serial}`)
    if (gets('ann', client, key) !== 'granted') return null
    const call = calls
    const command = { type: 'increment', key, by: 1 } as const
    sendAs('bob', 'writer', { type: 'write', call: ++calls, chain, identity: null, command })
    expect(heard.slice(-2).map(({ type }) => type)).toEqual(['recall', 'held'])
    return (instead: object = {}, name = 'ann') =>
      sendAs(name, client, { type: 'returned', call, chain, key, ...instead })
  }
  /**
   * Runs for so many seconds, with a recall in each that is not answered. @returns how many were possible.
   */
  const holdUp = (seconds: number, clientOf: (second: number) => string) =>
    Array.from({ length: seconds }, (_, second) => {
      const isHeld = recall(clientOf(second)) !== null
      pass(1000)
      return isHeld
    }).filter(Boolean).length
  const heldWrites = () => replicaIn(server, chain)?.waitingWrites.count
  return { gets, pass, recall, holdUp, heldWrites, server, warnings }
}

test('a reader without the grant read+cache is told why it may not cache', async () => {
  const { gets } = await startServer()
  expect(gets('reader', 'first')).toBe('no-grant')
  expect(gets('ann', 'second')).toBe('granted')
})

test('a server that is about to stop grants no more delegations', async () => {
  const { gets, server } = await startServer()
  await server.delegations.end()
  expect(gets('ann', 'first')).toBeUndefined()
})

test('a distant client keeps its cache', async () => {
  const { pass, recall } = await startServer()
  for (let n = 0; n < 200; n++) {
    const giveBack = recall('far')
    pass(n % 2 === 0 ? 150 : 250)
    expect(giveBack).not.toBeNull()
    giveBack?.()
  }
})

test('a client that was paused once keeps its cache', async () => {
  const { gets, holdUp } = await startServer()
  holdUp(1, () => 'paused')
  expect(gets('ann', 'paused')).toBe('granted')
})

test('a connection that never returns its delegations delays writes for a tenth of the time, and only it loses its cache', async () => {
  const { gets, holdUp, warnings } = await startServer()
  expect(holdUp(100, () => 'deaf')).toBeLessThanOrEqual(12)
  expect(gets('ann', 'deaf')).toBe('late-connection')
  expect(gets('ann', 'other')).toBe('granted')
  expect(warnings).toEqual([])
})

test('many clients that die at once, or one after the other in a deployment, cost no other its cache', async () => {
  const { gets, pass, recall, holdUp, warnings } = await startServer()
  for (let n = 0; n < 100; n++) recall(`at once ${n}`)
  pass(1000)
  for (let n = 0; n < 25; n++) gets('ann', `old ${n}`)
  pass(5000)
  expect(holdUp(25, (second) => `old ${second}`)).toBe(25)
  for (let n = 0; n < 100; n++) {
    expect(holdUp(1, () => `young ${n}`)).toBe(1)
    pass(9000)
  }
  expect(warnings).toEqual([])
})

test('short pauses in a large fleet do not add up against its user', async () => {
  const { pass, recall, warnings } = await startServer()
  for (let n = 0; n < 50; n++) {
    const client = `instance ${n}`
    for (let prompt = 0; prompt < 10; prompt++) recall(client)?.()
    const giveBack = recall(client)
    pass(500)
    giveBack?.()
  }
  expect(warnings).toEqual([])
})

test('a user who holds up writes with ever new connections is stopped and reported', async () => {
  const { gets, holdUp, server, warnings } = await startServer()
  gets('ann', 'honest')
  expect(holdUp(20, (second) => `new ${second}`)).toBeLessThanOrEqual(7)
  expect(gets('ann', 'honest')).toBe('granted')
  expect(gets('ann', 'next')).toBe('late-user')
  expect(gets('bob', 'next')).toBe('granted')
  expect(server.status().usersWithoutCache).toEqual(['ann'])
  expect(warnings).toEqual([{ user: 'ann' }])
  expect(holdUp(600, (second) => `newer ${second}`)).toBeLessThanOrEqual(70)
})

test('a user who holds up writes gains nothing from connections that were opened in advance', async () => {
  const { gets, holdUp } = await startServer()
  for (let n = 0; n < 1000; n++) gets('ann', `spare ${n}`)
  const clientOf = (second: number) => {
    if (second % 20 === 0) for (let n = second; n < 1000; n++) gets('ann', `spare ${n}`)
    return `spare ${second}`
  }
  expect(holdUp(1000, clientOf)).toBeLessThan(300)
})

test.each([{ key: asKey('wrong') }, { chain: asChainId('c7') }, { call: 2 }])(
  'a return that names another delegation (%o) does not count',
  async (instead) => {
    const { recall, heldWrites } = await startServer()
    recall('first')?.(instead)
    expect(heldWrites()).toBe(1)
  },
)

test('another user who takes the name of a client neither returns its delegations nor gets any', async () => {
  const { gets, recall, heldWrites } = await startServer()
  const giveBack = recall('first')
  expect(gets('bob', 'first')).not.toBe('granted')
  giveBack?.({}, 'bob')
  expect(heldWrites()).toBe(1)
  giveBack?.()
  expect(heldWrites()).toBe(0)
})
