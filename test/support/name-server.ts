import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'

/**
 * Starts a DNS server at port 53 of `host`. The caller closes the socket.
 *
 * @param resolve - returns the IPv4 addresses of a name. With none, the name does not exist. With undefined,
 * the query gets no answer at all.
 */
export async function startNameServer(
  host: string,
  resolve: (name: string) => readonly string[] | undefined,
): Promise<Socket> {
  const socket = createSocket('udp4')
  socket.on('message', (query, from) => {
    const end = query.indexOf(0, 12)
    const labels: string[] = []
    for (let at = 12; at < end; at += query.readUInt8(at) + 1)
      labels.push(query.toString('latin1', at + 1, at + 1 + query.readUInt8(at)))
    const addresses = resolve(labels.join('.'))
    if (addresses === undefined) return
    const wantsIpv4 = query.readUInt16BE(end + 1) === 1
    const answers = (wantsIpv4 ? addresses : []).map((address) => [
      ...[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4],
      ...address.split('.').map(Number),
    ])
    const flags = addresses.length === 0 ? 0x83 : 0x80
    const header = [...query.subarray(0, 2), 0x81, flags, 0, 1, 0, answers.length, 0, 0, 0, 0]
    socket.send(
      Buffer.from([...header, ...query.subarray(12, end + 5), ...answers.flat()]),
      from.port,
      from.address,
    )
  })
  socket.bind(53, host)
  await once(socket, 'listening')
  return socket
}

/** Resolves `NAME.test` by this map. A name that it lacks gets no answer. */
export const namesIn = (addresses: ReadonlyMap<string, string>) => (name: string) => {
  const address = addresses.get(name.split('.')[0] ?? '')
  return address === undefined ? undefined : [address]
}
