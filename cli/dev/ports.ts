/** Chooses the ports of `catenary dev`, on a machine where other programs may have the default ones. */
import { DEFAULT_NATIVE_PORT } from '../../client/url.ts'
import { PORT_MAX } from '../../protocol/address.ts'
import { dialLoopback, LOOPBACK_ADDRESS } from '../../server/node/local/forwarder.ts'
import { isPortFree } from '../../server/node/process/free-ports.ts'
import { requireIntegerInRange } from '../options/number-ranges.ts'
import { UsageError } from '../options/parse-values.ts'

/** The default port of each option. */
export const DEFAULT_DEV_PORTS = {
  port: DEFAULT_NATIVE_PORT,
  'redis-port': 6379,
  'page-port': 8300,
  'http-port': 8001,
  'coordinator-port': 2181,
} as const

type PortOption = keyof typeof DEFAULT_DEV_PORTS

/** How many ports are tried, beginning with the default one. */
const TRIED_PORTS_MAX = 20

/**
 * Returns the port of each option. If an option was not given and its default port is taken, it gets the next
 * free one, which is likely to be the same at the next start.
 *
 * @throws if the host is not this machine, or a port that was given is taken, or was given twice.
 */
export async function chooseDevPorts(
  given: Readonly<Record<PortOption, number | undefined> & { host?: string }>,
  defaults: Readonly<Record<PortOption, number>> = DEFAULT_DEV_PORTS,
): Promise<Record<PortOption, number>> {
  const { host = LOOPBACK_ADDRESS } = given
  if (host === '' || !(await isPortFree(0, host)))
    throw new UsageError(`--host "${host}" is not an address of this machine. 0.0.0.0 stands for all of them`)
  const options = Object.keys(DEFAULT_DEV_PORTS) as PortOption[]
  const ports: Record<PortOption, number> = { ...defaults }
  const optionsByPort = new Map<number, PortOption>()
  for (const option of options) {
    const port = given[option]
    if (port === undefined) continue
    ports[option] = requireIntegerInRange(port, `--${option}`, 0, PORT_MAX)
    if (port === 0) continue
    if (optionsByPort.has(port))
      throw new UsageError(`--${optionsByPort.get(port)} and --${option} are both ${port}`)
    if (!(await isUnused(port, host)))
      throw new Error(`--${option} ${port} is in use or not permitted: name another, or 0 for a free one`)
    optionsByPort.set(port, option)
  }
  for (const option of options.filter((option) => given[option] === undefined)) {
    ports[option] = await findUnusedPort(defaults[option], host, optionsByPort)
    optionsByPort.set(ports[option], option)
  }
  return ports
}

/** Returns the first unused port from `first` on, or 0, which lets the operating system choose one. */
async function findUnusedPort(
  first: number,
  host: string,
  optionsByPort: ReadonlyMap<number, unknown>,
): Promise<number> {
  for (let port = first; port < first + TRIED_PORTS_MAX; port++)
    if (!optionsByPort.has(port) && (await isUnused(port, host))) return port
  return 0
}

/**
 * Whether nobody answers at a port, and we can listen on it. Both checks are needed: on macOS we can listen
 * beside a program that listens on all addresses, and would then take its clients away.
 */
async function isUnused(port: number, host: string): Promise<boolean> {
  const socket = await dialLoopback(port)
  socket?.destroy()
  return socket === null && (await isPortFree(port, host))
}
