/**
 * A user who never returns delegations (rights to cache a key) must not block a chain's writes repeatedly.
 */

import { expect, onTestFinished, test } from 'vitest'
import type { ClientToServerMessage, ServerToClientMessage } from '../../protocol/client-messages.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asServerId, NO_SEQ } from '../../protocol/ids.ts'
import { DataServer } from '../../server/data-server.ts'
import { CRAQ, replicaIn } from '../support/protocols.ts'
import { portsWithoutDisk } from '../support/solo-server.ts'

const [id, chain, key, incarnation] = [asServerId('n1'), asChainId('c0'), asKey('k'), asIncarnation(1)]
const unexpected = (error: unknown) => {
  throw error
}

async function startServer() {
  const clock = { ms: 1000, nowMs: () => clock.ms, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY }
  const ends: (() => void)[] = []
  const heard: ServerToClientMessage[] = []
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
    { ...portsWithoutDisk(unexpected), clock, atIterationEnd: (end) => ends.push(end) },
  )
  onTestFinished(() => server.stop())
  const toClient = (_: string, messages: readonly ServerToClientMessage[]) => heard.push(...messages) > 0
  server.listen({ toClient, toServer() {}, flush() {}, setAddress() {}, close: async () => {} }, null)
  server.renewLease(Number.MAX_SAFE_INTEGER)
  const members = [{ server: id, incarnation, serving: true, leaving: false }]
  await server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[0, 16383]] })
  let calls = 0
  const say = (name: string, client: string, message: ClientToServerMessage) => {
    const principal = { name, member: false, grants: [{ role: 'write', prefix: asKey('') }] } as const
    server.incoming.onBatch(client, { type: 'client', messages: [message] }, principal)
    while (ends.length > 0) ends.shift()?.()
  }
  const gets = (name: string, client: string, wanted = asKey('other')) => {
    const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
    const command = { type: 'get', keys: [wanted] } as const
    say(name, client, { type: 'read', call: ++calls, chain, command, options, delegate: true })
    const reply = heard.at(-1)
    return reply?.type === 'read-reply' && 'delegation' in reply.result
  }
  expect(gets('ann', 'first', key)).toBe(true)
  const command = { type: 'increment', key, by: 1 } as const
  say('bob', 'writer', { type: 'write', call: ++calls, chain, identity: null, command })
  expect(heard.slice(-2).map(({ type }) => type)).toEqual(['recall', 'held'])
  const giveBack = (instead: object = {}, name = 'ann') =>
    say(name, 'first', { type: 'returned', call: 1, chain, key, ...instead })
  return { clock, gets, giveBack, server }
}

test('a prompt return has no consequences', async () => {
  const { clock, gets, giveBack } = await startServer()
  clock.ms += 20
  giveBack()
  expect(gets('ann', 'first')).toBe(true)
})

test('a server that is about to stop grants no more delegations', async () => {
  const { gets, giveBack, server } = await startServer()
  giveBack()
  await server.delegations.end()
  expect(gets('ann', 'first')).toBe(false)
})

test('after a late return, the user gets no delegation for ten times as long', async () => {
  const { clock, gets, giveBack } = await startServer()
  clock.ms += 100
  giveBack()
  clock.ms += 999
  expect([gets('ann', 'first'), gets('bob', 'second')]).toEqual([false, true])
  clock.ms += 1
  expect(gets('ann', 'first')).toBe(true)
})

test('a delegation that is never returned counts with its whole time, for all clients of the user', async () => {
  const { clock, gets } = await startServer()
  const answers = [500, 500, 9999, 1].map((ms) => {
    clock.ms += ms
    return gets('ann', `client at ${clock.ms}`)
  })
  expect(answers).toEqual([false, false, false, true])
})

test.each([{ key: asKey('wrong') }, { chain: asChainId('c7') }, { call: 2 }])(
  'a prompt return that names another delegation (%o) does not count',
  async (instead) => {
    const { clock, gets, giveBack } = await startServer()
    giveBack(instead)
    clock.ms += 1000
    expect(gets('ann', 'first')).toBe(false)
  },
)

test('another user who takes the name of a client neither returns its delegations nor takes the blame', async () => {
  const { clock, gets, giveBack, server } = await startServer()
  expect(gets('bob', 'first')).toBe(false)
  giveBack({}, 'bob')
  expect(replicaIn(server, chain)?.delegations.keys).toEqual([key])
  clock.ms += 1000
  expect([gets('ann', 'second'), gets('bob', 'third')]).toEqual([false, true])
})
