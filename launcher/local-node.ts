/** One `catenary node` that runs as a child process, for the demo, the tests and the benchmarks. */
import { readFileSync, statSync } from 'node:fs'
import { Agent, get } from 'node:https'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CoordinatorStatus, coordinatorStatusSchema } from '../coordinator/process/status.ts'
import { formatAddress } from '../protocol/address.ts'
import { parseJsonWithSchema } from '../protocol/json.ts'
import { type DataServerStatus, dataServerStatusSchema } from '../protocol/status.ts'
import { readSecretFile } from '../runtime/security/secret.ts'
import { buildClusterMemberAuthHeader } from '../transport/basic-authorization.ts'
import { LocalProcess } from './local-process.ts'
import { NodeDirectory, type NodePorts } from './node/node-directory.ts'
import { NODEJS_MEMORY_FLAGS } from './node-args.ts'

export interface LocalNodeOptions {
  /** The data directory. */
  readonly path: string
  readonly logFile: string
  /** The path of the `catenary` program. */
  readonly entry: string
  readonly host: string
  /** The IP address of `host`, if the lookup of that name may fail. Default: `host`. */
  readonly address?: string
  readonly ports: NodePorts
  /** A command prefix, such as `nsenter` with its arguments, that starts a program on its machine. */
  readonly launcher?: readonly string[]
  /** Further options of each start. */
  readonly words?: readonly string[]
}

const ANSWER_MS = 3000
const STOP_MS = 120_000
const ENDS_MS = 20_000
/** A handshake for each status would count as the node's CPU time. */
const agent = new Agent({ keepAlive: true })

export class LocalNode {
  readonly options: LocalNodeOptions
  /** The build that the next start runs. */
  entry: string
  #process: LocalProcess | null = null
  #startedAtMs = 0

  constructor(options: LocalNodeOptions) {
    this.options = options
    this.entry = options.entry
  }

  /** Reads the node's directory as it is now. */
  get directory(): NodeDirectory {
    return new NodeDirectory(this.options.path)
  }

  /** The name that the cluster has given to the node. A replacement gets a new one. */
  get name(): string {
    return `n${this.directory.state.number}`
  }

  get hasCoordinator(): boolean {
    return this.directory.state.coordinator === 'member'
  }

  /** Returns `host:port`. */
  addressOf(port: keyof NodePorts): string {
    return formatAddress({ host: this.options.host, port: this.options.ports[port] })
  }

  /** The options that `node init` and `node` share. */
  get addressWords(): string[] {
    const { path, host, ports } = this.options
    return Object.entries({ data: path, host, ...ports }).map(([name, value]) => `--${name}=${value}`)
  }

  /** The process of the data server, or null if the node does not run. */
  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  /** Null unless a coordinator of the present start holds its lock. */
  get coordinatorPid(): number | null {
    const lock = join(this.options.path, 'coordinator', 'lock')
    try {
      const { pid } = JSON.parse(readFileSync(lock, 'utf8'))
      return this.pid !== null && statSync(lock).mtimeMs >= this.#startedAtMs && isAlive(pid) ? pid : null
    } catch {
      return null
    }
  }

  get pids(): number[] {
    return [this.pid, this.coordinatorPid].filter((pid) => pid !== null)
  }

  /** Starts the node, unless it runs. Its output is appended to its log file. */
  start(...more: string[]): void {
    if (this.pid !== null) return
    const { host: name, logFile, launcher = [], words = [] } = this.options
    const args = ['node', ...this.addressWords, ...words, ...more]
    const nodeArgs = NODEJS_MEMORY_FLAGS.server
    this.#startedAtMs = Date.now()
    this.#process = new LocalProcess({ name, entry: this.entry, args, nodeArgs, launcher, logFile })
    this.#process.start()
  }

  /** Stops the node as an operator does. @returns its exit status. */
  async stop(): Promise<number | null> {
    return (await this.#process?.stop(STOP_MS)) ?? null
  }

  /** Sends a signal to the data server and the coordinator. */
  signal(signal: NodeJS.Signals): void {
    for (const pid of this.pids) signalIfAlive(pid, signal)
  }

  /** Ends both processes by SIGKILL. */
  async kill(): Promise<void> {
    const { pids } = this
    for (const pid of pids) signalIfAlive(pid, 'SIGKILL')
    await this.#process?.exited
    for (const endMs = performance.now() + ENDS_MS; pids.some(isAlive) && performance.now() < endMs; )
      await sleep(10)
  }

  /** Returns the body of an http page, whatever its status is. Returns null if nothing answers in time. */
  async page(port: 'http-port' | 'coordinator-http-port', path: string): Promise<string | null> {
    const { host, address = host, ports } = this.options
    try {
      const secret = readSecretFile(this.directory.secretFile)
      const options = {
        host: address,
        port: ports[port],
        path,
        agent,
        ca: secret.tls?.ca ?? [],
        ...(isIP(host) === 0 && { servername: host }),
        headers: { authorization: buildClusterMemberAuthHeader(secret) },
        signal: AbortSignal.timeout(ANSWER_MS),
      }
      return await new Promise((resolve, reject) => {
        get(options, (response) => resolve(text(response))).on('error', reject)
      })
    } catch {
      return null
    }
  }

  /** Returns null if the data server does not answer. */
  async status(): Promise<DataServerStatus | null> {
    return parseJsonWithSchema(dataServerStatusSchema, (await this.page('http-port', '/status')) ?? '')
  }

  /** Returns null if no coordinator answers. */
  async coordinatorStatus(): Promise<CoordinatorStatus | null> {
    const page = await this.page('coordinator-http-port', '/status')
    return parseJsonWithSchema(coordinatorStatusSchema, page ?? '')
  }

  /** Returns null if the node has caught up, and otherwise what it waits for. */
  async whyUnsynced(): Promise<string | null> {
    const answer = (await this.page('http-port', '/syncedz'))?.trim() ?? 'it does not answer'
    return answer === 'ok' ? null : answer
  }
}

/** Returns false if there is no such process. Signal 0 only checks that. */
export function signalIfAlive(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}

/** A killed coordinator has lost its parent. In a container without an init process, nobody reaps it. */
function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return signalIfAlive(pid, 0)
  }
}
