import { expect, test } from 'vitest'
import { OUTAGE_PAUSE_MS_MAX } from '../../../client/core/outages.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { REPLICATION_PROTOCOLS } from '../../../protocol/replication.ts'
import { ClusterMapSubscribers } from '../../../server/data/clients/map-subscribers.ts'
import { ClusterView } from '../../../server/data/cluster-view.ts'
import { fakeChain } from '../../support/fake-server.ts'

test('clients that have asked for the map get it once more after a new server, some in each iteration', () => {
  const sent: string[] = []
  const outgoing = { toClient: (client: string) => sent.push(client) }
  const subscribers = new ClusterMapSubscribers(
    new ClusterView(REPLICATION_PROTOCOLS.craq, ''),
    outgoing,
    () => 0,
  )
  const clients = Array.from({ length: 300 }, (_, i) => `client-${i}`)
  for (const client of clients) subscribers.answer(client, 1)
  expect(sent.splice(0)).toEqual(clients)
  expect(subscribers.sendUpdates(), 'nothing is left to send').toBe(false)

  subscribers.onAddressesChanged()
  subscribers.forget('client-0')
  subscribers.sendUpdates()
  expect(sent.length).toBe(200) // the limit for one iteration
  subscribers.sendUpdates()
  expect(subscribers.sendUpdates(), 'nothing is left to send').toBe(false)
  expect(sent).toEqual(clients.slice(1))
})

test('a client that has asked recently gets the map when a chain gets a new head', () => {
  const sent: string[] = []
  let nowMs = 0
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  const subscribers = new ClusterMapSubscribers(
    view,
    { toClient: (client) => sent.push(client) },
    () => nowMs,
  )
  const notifiedAfter = (epoch: number, ...servers: string[]) => {
    sent.length = 0
    view.learnConfig(fakeChain({ chain: 'c0', servers, epoch }))
    subscribers.sendUpdates()
    return [...sent]
  }
  // A client that waits for a head asks at least once in OUTAGE_PAUSE_MS_MAX. The idle one asked earlier.
  subscribers.answer('idle', 1)
  nowMs = 5_000
  subscribers.answer('waiting', 1)
  nowMs += OUTAGE_PAUSE_MS_MAX

  // Only the third configuration replaces the head n1.
  expect(notifiedAfter(1, 'n1', 'n2', 'n3')).toEqual([])
  expect(notifiedAfter(2, 'n1', 'n3')).toEqual([])
  expect(notifiedAfter(3, 'n3')).toEqual(['waiting'])
})

test('the map leaves a server out once another one has registered at its address', () => {
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  const learn = (server: string, host: string) =>
    view.learnServer({ server, host, port: 7001, zone: '' } as ServerRegistration)
  const listed = () => Object.keys(view.map.addresses)
  view.learnConfig(fakeChain({ chain: 'c0', servers: ['n1'], epoch: 1 }))
  learn('n1', 'a')
  learn('n2', 'b')
  view.learnRegistered(['n1'])
  expect(listed()).toEqual(['n1', 'n2'])

  // n3 takes the address of n2, which has lost its registration.
  learn('n3', 'b')
  view.learnRegistered(['n1', 'n3'])
  expect(listed()).toEqual(['n1', 'n3'])

  // n2 gets the address back.
  view.learnRegistered(['n1', 'n2'])
  expect(listed()).toEqual(['n1', 'n2'])
})
