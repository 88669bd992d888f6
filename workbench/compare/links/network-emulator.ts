/**
 * Adds delays and bandwidth limits to the links between real processes on one machine, without root. All
 * connections to the servers pass through one relay. It is a process of its own, so its CPU time is not
 * counted as the servers'. Links without a delay or limit use the relay too. We cannot tell in advance which
 * links those are, because the protocols choose their head or leader only after they have connected.
 *
 * The handshake of TCP is not delayed, and neither is the refusal of a dead server.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ProcessHost } from '../../../server/node/local/local-cluster.ts'
import { type NetworkConditions, replicaNameAtIndex } from '../description/network.ts'
import { buildOutputPath, nodeOptionsWithPreload } from '../systems/built-files.ts'
import type { RelayControlRequest } from './relay-process.ts'

/** The socket directories of the emulators that are still open. They are removed when we exit. */
const openDirectories = new Set<string>()
const remove = (directory: string) => rmSync(directory, { recursive: true, force: true })
process.on('exit', () => {
  for (const directory of openDirectories) remove(directory)
})

/**
 * @example
 * const emulator = new NetworkEmulator()
 * const cluster = await prepareLocalCluster({ ...options, hostOf: emulator.hostOf })
 * const servers = { n1: [cluster.port('n1')], n2: [cluster.port('n2')] }
 * await emulator.open({ servers, clients: ['client1'] })
 * for (const process of cluster.processes) process.start()
 * await emulator.setNetwork(network, ['n2', 'n1'])
 */
export class NetworkEmulator {
  /** Holds the Unix sockets. It is in `tmpdir()`, because their paths may have only about 100 bytes. */
  readonly #directory = mkdtempSync(join(tmpdir(), 'links-'))
  readonly #relay: ChildProcess = fork(buildOutputPath('bundle/relay-process.js'), [], { execArgv: [] })
  readonly #exited = new Promise<void>((resolve) => {
    this.#relay.once('exit', () => resolve()).on('error', () => resolve())
  })

  constructor() {
    openDirectories.add(this.#directory)
  }

  /** The id of the relay's process. If that process uses a whole core, it is the bottleneck. */
  get pid(): number {
    return this.#relay.pid ?? 0
  }

  /** Returns the `via` of a server or client: the path prefix of the Unix sockets that it dials. */
  viaOf(name: string): string {
    return join(this.#directory, name)
  }

  /** Tells a local cluster how to start a process. A process that `open` does not name bypasses the relay. */
  readonly hostOf = (name: string): ProcessHost => ({
    host: '127.0.0.1',
    launcher: ['env', `NODE_OPTIONS=${nodeOptionsWithPreload()}`, `RELAY_VIA=${this.viaOf(name)}`],
  })

  /**
   * Opens the links, at first without delays and limits. Call it before the processes start.
   *
   * @param hosts.servers - the ports of each server.
   */
  open(hosts: {
    readonly servers: Readonly<Record<string, readonly number[]>>
    readonly clients: readonly string[]
  }): Promise<void> {
    const names = [...Object.keys(hosts.servers), ...hosts.clients]
    const ports = Object.entries(hosts.servers).flatMap(([server, serverPorts]) => {
      const callers = names.filter((name) => name !== server).map((name) => ({ name, via: this.viaOf(name) }))
      return serverPorts.map((port) => ({ server, port, callers }))
    })
    return this.#sendToRelay({ type: 'open', ports })
  }

  /**
   * Changes the network, also for the connections that are open.
   *
   * @param members - the servers that are `n1`, `n2`, ... in the network. Other hosts keep their names.
   * @throws if the relay has ended.
   */
  setNetwork({ links, bandwidths }: NetworkConditions, members: readonly string[] = []): Promise<void> {
    const servers = new Map(members.map((server, position) => [replicaNameAtIndex(position), server]))
    const nameOf = (host: string) => servers.get(host) ?? host
    const network = {
      links: links.map((link) => ({ ...link, from: nameOf(link.from), to: nameOf(link.to) })),
      bandwidths: Object.fromEntries(
        Object.entries(bandwidths).map(([host, limit]) => [nameOf(host), limit]),
      ),
      sites: {},
    }
    return this.#sendToRelay({ type: 'network', network })
  }

  /** Ends the relay, and with it all connections. Never throws. */
  async close(): Promise<void> {
    this.#relay.kill('SIGKILL')
    await this.#exited
    openDirectories.delete(this.#directory)
    remove(this.#directory)
  }

  /** Waits for the relay's answer. Answers have no id, so only one request may be under way at a time. */
  async #sendToRelay(request: RelayControlRequest): Promise<void> {
    const answered = new Promise<boolean>((resolve) => this.#relay.once('message', () => resolve(true)))
    this.#relay.send(request)
    if (!(await Promise.race([answered, this.#exited]))) throw new Error('the relay of the links has ended')
  }
}
