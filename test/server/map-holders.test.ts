import { expect, test } from 'vitest'
import { PROTOCOLS } from '../../protocol/replication.ts'
import { MapHolders } from '../../server/clients/native-listener.ts'
import { ClusterView } from '../../server/cluster-view.ts'

test('clients that have asked for the map get it once more after a new server, some in each tick', () => {
  const sent: string[] = []
  const holders = new MapHolders(new ClusterView(PROTOCOLS.craq, ''), {
    toClient: (client) => sent.push(client),
  })
  const clients = Array.from({ length: 300 }, (_, i) => `client-${i}`)
  for (const client of clients) holders.answer(client, 1)
  expect([sent.splice(0), holders.tick()]).toEqual([clients, false])
  holders.onAddressesChanged()
  holders.forget('client-0')
  holders.tick()
  expect(sent.length).toBe(200)
  holders.tick()
  expect([sent, holders.tick()]).toEqual([clients.slice(1), false])
})
