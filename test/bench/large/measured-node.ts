/** One `catenary node` with limited memory, and what Linux counts about it. */

import { execFile } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { LocalNode } from '../../../server/node/local/local-node.ts'
import type { NodePorts } from '../../../server/node/node-directory.ts'
import { DATA_FILE } from '../../../storage/lmdb/file-options.ts'
import { readCpuSeconds, readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'

/** Each node has a loopback address of its own, so all have the same ports. */
const PORTS: NodePorts = {
  port: 26101,
  'http-port': 26102,
  'redis-port': 26103,
  'coordinator-port': 26104,
  'peer-port': 26105,
  'coordinator-http-port': 26106,
}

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
}

export class MeasuredNode extends LocalNode {
  readonly storeFile: string
  /** The most anonymous memory of all its processes, since somebody has set this to 0. */
  peakAnonymousBytes = 0
  #isWanted = false
  #earlier: NodeCounters = { cpuMs: 0, readBytes: 0, sentBytes: 0 }
  #current = { ...this.#earlier }

  constructor({ groupFile, ...options }: NodeOptions) {
    const launcher = groupFile === null ? [] : ['sh', '-c', 'echo $$ > "$0" && exec "$@"', groupFile]
    super({
      ...options,
      ports: PORTS,
      launcher,
      logFile: `${options.path}.log`,
      moreOptions: ['--log-level=info'],
    })
    this.storeFile = join(options.path, 'server/chains/c0', DATA_FILE)
  }

  /** Whether it has ended without being told to, as when the kernel kills it for its memory. */
  get hasDied(): boolean {
    return this.#isWanted && !this.isRunning
  }

  override start(...words: string[]): void {
    if (this.isRunning) return
    this.#isWanted = true
    this.#earlier = this.counters
    this.#current = { cpuMs: 0, readBytes: 0, sentBytes: 0 }
    super.start(...words)
  }

  /** Stops the node as an operator does, or kills it. */
  async end(how: 'stop' | 'kill'): Promise<void> {
    await this.status()
    this.sample()
    this.#isWanted = false
    await this[how]()
  }

  /** Drops the store of a stopped node from the page cache, as a reboot does. */
  async dropPageCache(): Promise<void> {
    if (!existsSync(this.storeFile)) return
    await promisify(execFile)('sync', [this.storeFile])
    await promisify(execFile)('dd', [`if=${this.storeFile}`, 'iflag=nocache', 'count=0'])
  }

  /** Asks without TLS, which is all that a starting node answers. */
  isHealthy(): Promise<boolean> {
    return fetch(`http://${this.addressOf('http-port')}/healthz`, { signal: AbortSignal.timeout(5000) }).then(
      async (response) => (await response.text()) !== null && response.ok,
      () => false,
    )
  }

  override async status(): Promise<DataServerStatus | null> {
    const { pid } = this
    const status = pid === null ? null : await super.status()
    if (status?.traffic === undefined || pid !== this.pid) return null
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
    const { pid } = this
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
