/** A fuzz target of separate processes: the data servers of one chain, and a coordinator. */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { type LocalCluster, startLocalCluster } from '../../server/node/local/local-cluster.ts'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import type { PasswordCredentials } from '../../transport/node-scram.ts'
import { ClosedReasons } from './closed-reasons.ts'
import { FuzzError, heldBy, type Target } from './target.ts'
import type { ListenerName } from './visit-maker.ts'

/** The path of the built `catenary` program. */
const ENTRY = fileURLToPath(new URL('../../cli/main.js', import.meta.url))
const COORDINATOR = 'coordinator-1'
const KIB = 1024

/** Works on Linux only, because it reads `/proc`. */
export async function startProcessTarget({
  secret,
  servers,
}: {
  readonly secret: string | null
  readonly servers: number
}): Promise<ProcessTarget> {
  const directory = fs.mkdtempSync(join(tmpdir(), 'catenary-fuzz-'))
  const cluster = await startLocalCluster({
    directory,
    entry: ENTRY,
    coordinators: 1,
    servers,
    replication: servers,
    redis: 'proxy',
    durability: 'memory',
    logLevel: 'warn',
    sessionTimeoutMs: 10_000,
    env: { CATENARY_MAX_SESSION_TIMEOUT: '10000' }, // so that the sessions of hostile clients expire soon
    ...(secret !== null && { secret }),
  })
  return new ProcessTarget(cluster, secret)
}

class ProcessTarget implements Target {
  readonly cluster = 'catenary'
  readonly coordinator = COORDINATOR
  readonly credentials: PasswordCredentials | null
  readonly saysAll = false
  readonly reasons = new ClosedReasons()
  readonly servers: readonly string[]
  readonly #cluster: LocalCluster
  readonly #logs: LogTail[]
  /** The process ids at the start. A changed id shows that a process was restarted. */
  readonly #pids: ReadonlyMap<StoreProcess, number>

  constructor(cluster: LocalCluster, secret: string | null) {
    this.credentials =
      secret === null ? null : clusterMemberCredentials(new ClusterSecret(Buffer.from(secret)))
    this.#cluster = cluster
    this.servers = cluster.servers.map(({ name }) => name)
    this.#logs = cluster.processes.map(
      ({ name }) => new LogTail(name, join(cluster.logDirectory, `${name}.log`)),
    )
    this.#pids = new Map(cluster.processes.map((process) => [process, process.pid ?? 0]))
  }

  get addresses(): readonly string[] {
    return this.#cluster.clientServers
  }

  port(listener: ListenerName, server: string): number {
    switch (listener) {
      case 'peer':
        return this.#cluster.peerPort(COORDINATOR)
      case 'zookeeper':
        return this.#cluster.port(COORDINATOR)
      case 'http':
        return this.#cluster.httpPort(server)
      case 'redis':
        return this.#cluster.redisPort(server)
      case 'native':
        return this.#cluster.port(server)
    }
  }

  checkLogs(): void {
    for (const log of this.#logs) for (const line of log.lines()) this.reasons.addLine(log.name, line)
    for (const [process, pid] of this.#pids)
      if (process.pid !== pid)
        throw new FuzzError(`${process.name} has ended:\n${process.output.slice(-3000)}`)
  }

  memory(): Record<string, number> {
    return Object.fromEntries([...this.#pids].map(([{ name }, pid]) => [name, ownBytes(pid)]))
  }

  async held(): Promise<Record<string, number>> {
    const held = heldBy((await this.#cluster.coordinatorStatus(COORDINATOR)) ?? {})
    for (const [{ name }, pid] of this.#pids)
      held[`${name} handles`] = fs.readdirSync(`/proc/${pid}/fd`).length
    for (const name of this.servers) {
      const status = (await this.#cluster.serverStatus(name)) as { pendingRequests?: number } | null
      held[`${name} requests`] = status?.pendingRequests ?? 0
    }
    return held
  }

  async close(): Promise<void> {
    await this.#cluster.stop()
    fs.rmSync(this.#cluster.options.directory, { recursive: true, force: true })
  }
}

export const megabytes = (bytes: number) => `${(bytes / 1024 / 1024).toFixed(0)} MiB`

/** Memory that belongs to a process alone, without mapped files and shared pages. */
function ownBytes(pid: number): number {
  const kibibytes = /^RssAnon:\s+(\d+) kB$/m.exec(fs.readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]
  return Number(kibibytes ?? 0) * KIB
}

/** Reads the new part of a file that grows. */
class LogTail {
  readonly name: string
  readonly #path: string
  readonly #chunk = Buffer.alloc(256 * KIB)
  #at = 0
  #rest = ''

  constructor(name: string, path: string) {
    this.name = name
    this.#path = path
  }

  lines(): string[] {
    const file = fs.openSync(this.#path, 'r')
    try {
      const lines: string[] = []
      for (;;) {
        const count = fs.readSync(file, this.#chunk, 0, this.#chunk.length, this.#at)
        if (count === 0) return lines
        this.#at += count
        const parts = (this.#rest + this.#chunk.toString('latin1', 0, count)).split('\n')
        this.#rest = parts.pop() ?? ''
        lines.push(...parts)
      }
    } finally {
      fs.closeSync(file)
    }
  }
}
