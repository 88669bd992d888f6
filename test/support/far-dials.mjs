// Loaded before a process of a test cluster. The file that FAR_PORTS names maps the ports of processes in
// other sites to the ports of relays, which delay the bytes (distant-sites.ts).
import { readFileSync } from 'node:fs'
import { Socket } from 'node:net'

const relays = new Map(JSON.parse(readFileSync(process.env.FAR_PORTS, 'utf8')))
const direct = Socket.prototype.connect

Socket.prototype.connect = function connect(...given) {
  // `net.connect` passes its arguments as one array.
  const [target] = given.flat()
  if (relays.has(target?.port)) target.port = relays.get(target.port)
  return direct.call(this, ...given)
}
