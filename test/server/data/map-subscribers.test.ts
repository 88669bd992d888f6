import { expect, test } from 'vitest'
import { OUTAGE_PAUSE_MS_MAX } from '../../../client/core/outages.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { REPLICATION_PROTOCOLS } from '../../../protocol/replication.ts'
import { ClusterMapSubscribers } from '../../../server/data/clients/map-subscribers.ts'
import { ClusterView } from '../../../server/data/cluster-view.ts'
import { fakeChain } from '../../support/fake-server.ts'

/** The number that a client gives its request. It does not matter here. */
const CALL = 1
/** These are the limits in server/data/clients/map-subscribers.ts. */
const MAPS_PER_ITERATION_MAX = 200
const RECENT_REQUEST_MS = 6_000

test('clients that have asked for the map get it again when an address changes, some in each iteration', () => {
  const sent: string[] = []
  const outgoing = { toClient: (client: string) => sent.push(client) }
  const subscribers = new ClusterMapSubscribers(
    new ClusterView(REPLICATION_PROTOCOLS.craq, ''),
    outgoing,
    () => 0,
  )
  const clients = Array.from({ length: MAPS_PER_ITERATION_MAX + 100 }, (_, i) => `client-${i}`)
  for (const client of clients) subscribers.answer(client, CALL)
  expect(sent.splice(0)).toEqual(clients)
  expect(subscribers.sendUpdates(), 'nothing is left to send').toBe(false)

  // Each `sendUpdates` stands for one iteration. The first client has disconnected, and gets no new map.
  subscribers.onAddressesChanged()
  subscribers.forget('client-0')
  subscribers.sendUpdates()
  expect(sent).toHaveLength(MAPS_PER_ITERATION_MAX)
  subscribers.sendUpdates()
  expect(subscribers.sendUpdates(), 'nothing is left to send').toBe(false)
  expect(sent).toEqual(clients.filter((client) => client !== 'client-0'))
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
  /** Gives the chain a new configuration, and returns the clients that get the map because of it. */
  const notifiedAfter = ({ epoch, servers }: { epoch: number; servers: string[] }) => {
    sent.length = 0
    view.learnConfig(fakeChain({ chain: 'c0', servers, epoch }))
    subscribers.sendUpdates()
    return [...sent]
  }
  // The idle client has asked too long ago. A client that waits for a head asks after a bounded pause.
  subscribers.answer('idle', CALL)
  nowMs = RECENT_REQUEST_MS
  subscribers.answer('waiting', CALL)
  nowMs += OUTAGE_PAUSE_MS_MAX

  // Only the third configuration replaces the head n1.
  expect(notifiedAfter({ epoch: 1, servers: ['n1', 'n2', 'n3'] })).toEqual([])
  expect(notifiedAfter({ epoch: 2, servers: ['n1', 'n3'] })).toEqual([])
  expect(notifiedAfter({ epoch: 3, servers: ['n3'] })).toEqual(['waiting'])
})

test('the map leaves a server out once another one has registered at its address', () => {
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  const learnAddress = (server: string, host: string) =>
    view.learnServer({ server, host, port: 7001, zone: '' } as ServerRegistration)
  const listed = () => Object.keys(view.map.addresses)
  view.learnConfig(fakeChain({ chain: 'c0', servers: ['n1'], epoch: 1 }))
  learnAddress('n1', '10.0.0.1')
  learnAddress('n2', '10.0.0.2')

  // n2 loses its registration, but stays in the map.
  view.learnRegistered(['n1'])
  expect(listed()).toEqual(['n1', 'n2'])

  // n3 registers at the address of n2.
  learnAddress('n3', '10.0.0.2')
  view.learnRegistered(['n1', 'n3'])
  expect(listed()).toEqual(['n1', 'n3'])

  // n3 loses its registration, and n2 registers at that address again.
  view.learnRegistered(['n1', 'n2'])
  expect(listed()).toEqual(['n1', 'n2'])
})
