/** One `catenary node` with limited memory, and what Linux counts about it. */
import { execFile } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { Agent, get } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { readCpuSeconds, readFileOrEmpty } from '../../../compare/process-cpu.ts'
import { LocalProcess } from '../../../launcher/local-process.ts'
import { NodeDirectory, type NodePorts } from '../../../launcher/node/node-directory.ts'
import { NODEJS_MEMORY_FLAGS } from '../../../launcher/node-args.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { DATA_FILE } from '../../../storage/lmdb/file-options.ts'
import type { AdminLogin } from '../../torture/nodes/machine.ts'

/** Each node has a loopback address of its own, so all have the same ports. */
export const PORTS: NodePorts = {
  port: 26101,
  'http-port': 26102,
  'redis-port': 26103,
  'coordinator-port': 26104,
  'peer-port': 26105,
  'coordinator-http-port': 26106,
}
const STATUS_TIMEOUT_MS = 5000
const STOP_MS = 120_000
/** A handshake for each status would count as the server's CPU time. */
const agent = new Agent({ keepAlive: true })

/** The counters of a node's data server. They go on counting when it restarts. */
export interface NodeCounters {
  readonly cpuMs: number
  readonly readBytes: number
  /** The bytes that it has sent to other data servers. */
  readonly sentBytes: number
}

interface NodeOptions {
  readonly path: string
  readonly host: string
  readonly entry: string
  /** The `cgroup.procs` file of the group that limits the node's memory, or null. */
  readonly groupFile: string | null
  readonly admin: () => AdminLogin
}

export class MeasuredNode {
  readonly path: string
  readonly host: string
  readonly logFile: string
  readonly storeFile: string
  /** The most anonymous memory of all its processes, since somebody has set this to 0. */
  peakAnonymousBytes = 0
  readonly #options: NodeOptions
  #process: LocalProcess | null = null
  #earlier: NodeCounters = { cpuMs: 0, readBytes: 0, sentBytes: 0 }
  #current = { ...this.#earlier }

  constructor(options: NodeOptions) {
    this.#options = options
    this.path = options.path
    this.host = options.host
    this.logFile = `${options.path}.log`
    this.storeFile = join(options.path, 'server/chains/c0', DATA_FILE)
  }

  get directory(): NodeDirectory {
    return new NodeDirectory(this.path)
  }

  get name(): string {
    return `n${this.directory.state.number}`
  }

  get addressWords(): string[] {
    const ports = Object.entries(PORTS).map(([name, port]) => `--${name}=${port}`)
    return ['--data', this.path, '--host', this.host, ...ports]
  }

  get isRunning(): boolean {
    return this.#process?.isRunning ?? false
  }

  /** Whether it has ended without being told to, as when the kernel kills it for its memory. */
  get hasDied(): boolean {
    return this.#process !== null && !this.isRunning
  }

  start(...words: string[]): void {
    if (this.isRunning) return
    const { entry, groupFile } = this.#options
    this.#earlier = this.counters
    this.#current = { cpuMs: 0, readBytes: 0, sentBytes: 0 }
    this.#process = new LocalProcess({
      name: this.host,
      entry,
      args: ['node', ...this.addressWords, '--log-level=info', ...words],
      nodeArgs: NODEJS_MEMORY_FLAGS.server,
      launcher: groupFile === null ? [] : ['sh', '-c', 'echo $$ > "$0" && exec "$@"', groupFile],
      logFile: this.logFile,
    })
    this.#process.start()
  }

  /** Stops the node as an operator does, or kills all its processes. */
  async end(how: 'stop' | 'kill'): Promise<void> {
    await this.status()
    this.sample()
    const [ending, pids] = [this.#process, this.#pids]
    this.#process = null
    if (how === 'stop') await ending?.stop(STOP_MS)
    else {
      for (const pid of pids.slice(1)) if (isAlive(pid)) process.kill(pid, 'SIGKILL')
      await ending?.kill()
    }
    while (pids.some(isAlive)) await sleep(20)
  }

  /** Drops the store of a stopped node from the page cache, as a reboot does. */
  async dropPageCache(): Promise<void> {
    if (!existsSync(this.storeFile)) return
    await promisify(execFile)('sync', [this.storeFile])
    await promisify(execFile)('dd', [`if=${this.storeFile}`, 'iflag=nocache', 'count=0'])
  }

  /** Whether a probe succeeds. It needs neither TLS nor a login. */
  passesProbe(port: keyof NodePorts, path: '/healthz' | '/syncedz'): Promise<boolean> {
    const url = `http://${this.host}:${PORTS[port]}${path}`
    return fetch(url, { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) }).then(
      async (response) => (await response.text()) !== null && response.ok,
      () => false,
    )
  }

  /** @returns null if the node does not answer. */
  async status(): Promise<DataServerStatus | null> {
    const asked = this.#process
    if (!asked?.isRunning) return null
    const { ca, password } = this.#options.admin()
    const where = { host: this.host, port: PORTS['http-port'], path: '/status', auth: `admin:${password}` }
    const status = await new Promise((resolve, reject) => {
      const options = { ...where, agent, ca, signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) }
      get(options, (response) => resolve(json(response))).on('error', reject)
    }).then(
      (body) => body as DataServerStatus,
      () => null,
    )
    if (status?.traffic === undefined || asked !== this.#process) return null
    this.#current.sentBytes = Math.max(this.#current.sentBytes, status.traffic.bytes)
    return status
  }

  /** Brings the counters up to date, apart from `sentBytes`, which `status` does. */
  sample(): void {
    const pids = this.#pids
    const [pid] = pids
    if (pid === undefined) return
    const now = this.#current
    now.cpuMs = Math.max(now.cpuMs, 1000 * (readCpuSeconds(pid) ?? 0))
    // This includes the children that have ended, such as the one that checks a store at a start.
    now.readBytes = Math.max(now.readBytes, readProcField(`/proc/${pid}/io`, 'read_bytes'))
    const kib = pids.reduce((sum, one) => sum + readProcField(`/proc/${one}/status`, 'RssAnon'), 0)
    this.peakAnonymousBytes = Math.max(this.peakAnonymousBytes, 1024 * kib)
  }

  get counters(): NodeCounters {
    const [earlier, now] = [this.#earlier, this.#current]
    return {
      cpuMs: earlier.cpuMs + now.cpuMs,
      readBytes: earlier.readBytes + now.readBytes,
      sentBytes: earlier.sentBytes + now.sentBytes,
    }
  }

  /** The threads with a lower priority than the main one. The thread that writes the stores is among them. */
  get backgroundThreadIds(): number[] {
    const [pid] = this.#pids
    if (pid === undefined) return []
    const niceOf = (id: number) => Number(readStatFields(`/proc/${pid}/task/${id}/stat`)[16])
    return readdirSync(`/proc/${pid}/task`)
      .map(Number)
      .filter((id) => niceOf(id) > niceOf(pid))
  }

  /** The data server, and then its children. One of them is the coordinator. */
  get #pids(): number[] {
    const pid = this.#process?.pid ?? null
    if (pid === null) return []
    return [
      pid,
      ...readFileOrEmpty(`/proc/${pid}/task/${pid}/children`).split(' ').filter(Boolean).map(Number),
    ]
  }
}

const readProcField = (file: string, name: string): number =>
  Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(readFileOrEmpty(file))?.[1] ?? 0)

/** Returns the fields after the program's name. The first is the state. */
const readStatFields = (file: string): string[] => readFileOrEmpty(file).split(') ')[1]?.split(' ') ?? []

const isAlive = (pid: number): boolean => (readStatFields(`/proc/${pid}/stat`)[0] ?? 'Z') !== 'Z'
