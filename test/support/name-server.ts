import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'

/**
 * Starts a DNS server at port 53 of `host`, which answers queries for `NAME.test`. A name that `addresses`
 * lacks gets no answer at all. The caller closes the socket.
 */
export async function startNameServer(host: string, addresses: ReadonlyMap<string, string>): Promise<Socket> {
  const socket = createSocket('udp4')
  socket.on('message', (query, from) => {
    const address = addresses.get(query.toString('latin1', 13, 13 + query.readUInt8(12)))
    if (address === undefined) return
    const end = query.indexOf(0, 12)
    const wantsIpv4 = query.readUInt16BE(end + 1) === 1
    const header = [...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, wantsIpv4 ? 1 : 0, 0, 0, 0, 0]
    const answer = wantsIpv4
      ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, ...address.split('.').map(Number)]
      : []
    socket.send(Buffer.from([...header, ...query.subarray(12, end + 5), ...answer]), from.port, from.address)
  })
  socket.bind(53, host)
  await once(socket, 'listening')
  return socket
}
