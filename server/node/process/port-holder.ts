/** Finds the process that listens on a port, for error messages. It needs Linux's /proc. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { isWildcardHost } from '../../../protocol/address.ts'
import type { Address } from '../../../protocol/transport.ts'

/** The positions of the fields in a line of /proc/net/tcp. */
const TCP_COLUMNS = { localAddress: 1, state: 3, inode: 9 } as const
/** The state of a listening socket in /proc/net/tcp. */
const LISTENING = '0A'
/** Captures the command in one of our command lines, whose words end with a zero byte or a space. */
const OUR_COMMAND = /(?:\/catenary|\/cli\/main\.js)[\0 ]([a-z-]+)[\0 ]/

/**
 * Returns a text such as `process 4711 (catenary dev)`. Returns null if the process cannot be found, for
 * example because it belongs to another user.
 *
 * @param address - its host must be an IP address.
 */
export function describePortHolder(address: Address): string | null {
  const sockets = listeningSockets(address)
  if (sockets.length === 0) return null
  for (const pid of list('/proc').filter((name) => /^\d+$/.test(name))) {
    const files = list(`/proc/${pid}/fd`).map((fd) => orNull(() => readlinkSync(`/proc/${pid}/fd/${fd}`)))
    if (!sockets.some((socket) => files.includes(socket))) continue
    // The rest of a command line is left out, because it may hold a token or a password.
    const command = OUR_COMMAND.exec(read(`/proc/${pid}/cmdline`))?.[1]
    const name = command === undefined ? read(`/proc/${pid}/comm`).trim() : `catenary ${command}`
    return `process ${pid} (${name})`
  }
  return null
}

/** Returns the sockets that keep us from listening at an address, as the links in /proc/PID/fd name them. */
function listeningSockets({ host, port }: Address): string[] {
  // The kernel prints an IPv4 address as a hexadecimal number, in the byte order of the machine.
  const ownHost = isIPv4(host) ? new Uint32Array(Uint8Array.from(host.split('.'), Number).buffer)[0] : null
  const isWildcard = isWildcardHost(host)
  return `${read('/proc/net/tcp')}${read('/proc/net/tcp6')}`.split('\n').flatMap((line) => {
    const columns = line.trim().split(/\s+/)
    const local = columns[TCP_COLUMNS.localAddress] ?? ''
    const state = columns[TCP_COLUMNS.state]
    const inode = columns[TCP_COLUMNS.inode]
    const [theirHost, theirPort] = local.split(':').map((hex) => Number.parseInt(hex, 16))
    const overlaps = isWildcard || theirHost === 0 || theirHost === ownHost
    return state === LISTENING && theirPort === port && overlaps ? `socket:[${inode}]` : []
  })
}

const list = (path: string): string[] => orNull(() => readdirSync(path)) ?? []
const read = (path: string): string => orNull(() => readFileSync(path, 'utf8')) ?? ''

/** Returns null if `work` throws. A file in /proc may vanish at any moment, or belong to another user. */
function orNull<Result>(work: () => Result): Result | null {
  try {
    return work()
  } catch {
    return null
  }
}
