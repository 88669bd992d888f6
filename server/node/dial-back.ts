/**
 * Finds out whether the cluster can reach a new node, before the node writes anything. The new node listens
 * on all its ports for a moment. A node of the cluster connects and sends a challenge, which only the new
 * node can answer. So another program that listens at that address fails the check.
 */

import { randomBytes } from 'node:crypto'
import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { formatAddress } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { type Binding, boundAddress } from '../../runtime/binding.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { listen } from '../../transport/listen.ts'
import { outboundTlsFailureText } from '../../transport/tls-mistakes.ts'
import type { JoinApplication } from './join-messages.ts'
import { NODE_PORT_OPTION_NAMES, type NodePorts } from './node-directory.ts'
import { describePortHolder } from './process/port-holder.ts'

const ANSWER_TIMEOUT_MS = 5000
const CONNECTIONS_MAX = 64
/** The ports that other processes of the cluster connect to. A firewall may close the rest. */
const DIALLED_PORTS = ['port', 'http-port', 'coordinator-port', 'peer-port'] as const
/** The ports of the data server. A node can run without its coordinator, but not without these. */
const SERVER_PORTS = ['port', 'http-port', 'redis-port'] as const

/** Where a node is reached, and where it listens. */
export interface NodeListeners {
  readonly host: string
  readonly ports: NodePorts
  readonly binding: Binding
  readonly tls: ProcessTlsCertificates | null
}

/**
 * Checks that the node reaches itself at its advertised address, where it later dials its own coordinator.
 * @throws if the node cannot reach itself, or cannot listen.
 */
export async function checkNodeReachesItself(listeners: NodeListeners): Promise<void> {
  const problem = await withPortsListening(listeners, (own) => whyJoiningNodeUnreachable(own, listeners.tls))
  if (problem === null) return
  const { host, ports } = listeners.binding
  const advice = '. That port must be forwarded to this node, also for connections from this machine'
  throw new Error(
    `this node cannot reach itself at ${problem}${host === null && ports.size === 0 ? '' : advice}`,
  )
}

/**
 * Checks that all ports of the node are free. While `work` runs, it answers the challenge on those that
 * other nodes dial.
 * @throws if a port is in use, or the address to listen on is not one of this machine.
 */
export async function withPortsListening<Result>(
  { host, ports, binding, tls }: NodeListeners,
  work: (application: JoinApplication) => Promise<Result>,
): Promise<Result> {
  const challenge = randomBytes(16).toString('hex')
  const answer = randomBytes(16).toString('hex')
  const servers: Server[] = []
  const sockets = new Set<Socket>()
  const onSocket = (socket: Socket) =>
    void readText(socket, challenge.length).then(
      (text) => (text === challenge ? socket.end(answer) : socket.destroy()),
      () => socket.destroy(),
    )
  try {
    for (const name of NODE_PORT_OPTION_NAMES) {
      const server = tls === null ? createServer(onSocket) : createTlsServer(tls.serverOptions(), onSocket)
      server.maxConnections = CONNECTIONS_MAX
      server.on('connection', (socket: Socket) => {
        sockets.add(socket.once('close', () => sockets.delete(socket)))
      })
      const address = boundAddress(binding, { host, port: ports[name] })
      await listen(server, address, () => {}).catch((error: NodeJS.ErrnoException) => {
        throw new Error(describeListenError(error, address, name, binding), { cause: error })
      })
      // The other ports are closed at once, so that no client takes this check for the real listener.
      if (DIALLED_PORTS.some((dialled) => dialled === name)) servers.push(server)
      else server.close()
    }
    const protocolVersion = SUPPORTED_PROTOCOL_VERSIONS.newest
    return await work({
      host,
      ports: DIALLED_PORTS.map((name) => ports[name]),
      challenge,
      answer,
      protocolVersion,
    })
  } finally {
    const closed = servers.map((server) => new Promise((resolve) => server.close(resolve)))
    for (const socket of sockets) socket.destroy()
    await Promise.all(closed)
  }
}

/**
 * Checks the ports of a node that restarts. Those of its coordinator are left out: after a kill, the previous
 * coordinator may hold them for a moment, and the new one is started again until it gets them.
 * @throws if another process listens on a port of the data server.
 */
export async function checkServerPortsFree({ host, ports, binding }: NodeListeners): Promise<void> {
  for (const name of SERVER_PORTS) {
    const server = createServer((socket) => socket.destroy())
    const address = boundAddress(binding, { host, port: ports[name] })
    try {
      await listen(server, address, () => {})
      await new Promise((resolve) => server.close(resolve))
    } catch (cause) {
      // Ignore other errors. They may be gone when the server listens, for example once the network is up.
      const error = cause as NodeJS.ErrnoException
      if (error.code === 'EADDRINUSE')
        throw new Error(describeListenError(error, address, name, binding), { cause })
    }
  }
}

/** Explains why listening has failed. `option` is the name of the port's option, such as `http-port`. */
function describeListenError(
  { code, message, address: ip }: NodeJS.ErrnoException & { readonly address?: string },
  address: Address,
  option: string,
  binding: Binding,
): string {
  if (code === 'EADDRINUSE') {
    const holder =
      describePortHolder({ host: ip ?? address.host, port: address.port }) ??
      'another process, such as `catenary dev` or another node'
    return `${formatAddress(address)} is in use by ${holder}. Stop that process, or give this node another --${option}. A new node can also take another --host`
  }
  if (code === 'EADDRNOTAVAIL' && binding.host !== null)
    return `--bind ${address.host} is not an address of this machine. 0.0.0.0 stands for all of them`
  if (code === 'EADDRNOTAVAIL')
    return `--host ${address.host} is not an address of this machine. Give the address under which the other nodes reach it. If that one is forwarded to this machine, add --bind 0.0.0.0`
  return `cannot listen on ${formatAddress(address)} (${binding.host === null ? '--host' : '--bind'}, --${option}): ${message}`
}

/** Connects to each port of a new node. Returns the first problem, or null if it answers at every port. */
export async function whyJoiningNodeUnreachable(
  application: JoinApplication,
  tls: ProcessTlsCertificates | null,
): Promise<string | null> {
  const { host, ports, challenge, answer } = application
  const problems = await Promise.all(
    ports.map(async (port) => {
      const socket = dialSocket({ host, port }, tls?.dial ?? null)
      socket.write(challenge)
      const problem = await readText(socket, answer.length).then(
        (text) => (text === answer ? null : 'another program answers there'),
        (error: Error) => outboundTlsFailureText(error),
      )
      socket.destroy()
      return problem && `${formatAddress({ host, port })} (${problem})`
    }),
  )
  return problems.find((problem) => problem !== null) ?? null
}

/** Reads at least `length` characters, or all that come before the connection ends. */
function readText(socket: Socket, length: number): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = ''
    const timer = setTimeout(
      () => reject(new Error(`no answer in ${ANSWER_TIMEOUT_MS / 1000} s`)),
      ANSWER_TIMEOUT_MS,
    )
    socket.on('error', reject)
    socket.on('data', (chunk) => {
      if (text.length < length) text += chunk.toString()
      if (text.length >= length) resolve(text)
    })
    socket.on('close', () => {
      clearTimeout(timer)
      resolve(text)
    })
  })
}
