import { expect, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import type { TransportEvents } from '../../protocol/transport.ts'
import { openTcpClientTransport } from '../../transport/tcp-dial.ts'
import { STORY_TIMEOUT_MS, withCluster } from '../support/cluster.ts'
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy.ts'

const WRITES = 40
const VALUE = new Uint8Array(25_000)

test(
  'a client sends each value once, although its link needs four seconds for all',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({}, async ({ cluster }) => {
      const servers = cluster.clientServers
      const proxies = new Map<number, TcpProxy>()
      for (const port of servers.map((server) => Number(server.split(':').at(-1))))
        proxies.set(port, await startTcpProxy(port, (WRITES * VALUE.length) / 4))
      let sentBytes = 0
      const open = (events: TransportEvents) => {
        const transport = openTcpClientTransport({ self: 'client-1', cluster: 'catenary', events })
        const [send, setAddress] = [transport.send.bind(transport), transport.setAddress.bind(transport)]
        transport.send = (to, payload) => {
          sentBytes += payload.length
          return send(to, payload)
        }
        transport.setAddress = (peer, address) =>
          setAddress(peer, address && { host: address.host, port: proxies.get(address.port)?.port ?? 0 })
        return transport
      }
      const client = await connectOverTransport(
        { servers, timeoutMs: 60_000, connectTimeoutMs: 60_000 },
        open,
      )
      try {
        await client.put('first', 'opens the session')
        await Promise.all(Array.from({ length: WRITES }, (_, i) => client.put(`key-${i}`, VALUE)))
        expect(sentBytes / (WRITES * VALUE.length)).toBeCloseTo(1, 1)
      } finally {
        await client.close()
        await Promise.all([...proxies.values()].map((proxy) => proxy.close()))
      }
    }),
)
