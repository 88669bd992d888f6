/**
 * Runs PostgreSQL servers under Patroni. Each looks like a separate machine in the network, and can be cut
 * off.
 */
import { execFile } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { cachedExecutableOutput } from '../../workbench/compare/systems/installed.ts'
import { ThirdPartyServerProcess } from '../../workbench/compare/systems/third-party-server-process.ts'
import { startTcpProxy, type TcpProxy } from './tcp-proxy.ts'

const HOST = '127.0.0.1'
const VERSIONS = '/usr/lib/postgresql'
const ADVICE = 'scripts/install-test-servers.sh --long installs it'
const WRITE_EVERY_MS = 100
const PASSWORD = 'of this test'
const SCOPE = 'test'
/** PostgreSQL refuses to run as root. */
const AS_POSTGRES = ['setpriv', '--reuid=postgres', '--regid=postgres', '--init-groups']
const isRoot = process.getuid?.() === 0

const binaries = (): string | null => {
  const [newest] = existsSync(VERSIONS) ? readdirSync(VERSIONS).sort((a, b) => Number(b) - Number(a)) : []
  const path = newest === undefined ? null : join(VERSIONS, newest, 'bin')
  return path !== null && existsSync(join(path, 'initdb')) ? path : null
}

/** Returns why Patroni cannot run on this machine, or null if it can. */
export function missingForPatroni(): string | null {
  if (cachedExecutableOutput('patroni', ['--version']) === null) return `Patroni is not installed: ${ADVICE}`
  return binaries() === null ? `PostgreSQL's server is not installed: ${ADVICE}` : null
}

/**
 * A successful write, with the times of its start and its reply. Consecutive successful writes have the same
 * `run` number, which changes after each failed write.
 */
export interface Written {
  readonly startedMs: number
  readonly endedMs: number
  readonly run: number
}

export class PatroniNode {
  readonly name: string
  /**
   * The successful writes of a local client. It keeps writing during a partition, because it runs on the
   * node's own machine.
   */
  readonly written: Written[] = []
  readonly #daemon: ThirdPartyServerProcess
  readonly #cables: readonly TcpProxy[]
  readonly #port: number
  readonly #data: string
  readonly #configuration: string
  #run = 0
  #isOver = false
  readonly #writes: Promise<void>

  constructor(options: {
    name: string
    daemon: ThirdPartyServerProcess
    cables: readonly TcpProxy[]
    port: number
    data: string
    configuration: string
  }) {
    this.name = options.name
    this.#daemon = options.daemon
    this.#cables = options.cables
    this.#port = options.port
    this.#data = options.data
    this.#configuration = options.configuration
    this.#writes = this.#keepWriting()
  }

  /** Makes this node the primary, as an operator would. @returns the output of `patronictl`. */
  async takeOver(): Promise<string> {
    const args = ['-c', this.#configuration, 'switchover', SCOPE, '--candidate', this.name, '--force']
    return (await promisify(execFile)('patronictl', args, { timeout: 60_000 })).stdout
  }

  set isCutOff(isCutOff: boolean) {
    for (const cable of this.#cables) cable.cut = isCutOff
  }

  startDaemon(): Promise<void> {
    return this.#daemon.launch()
  }

  signalDaemon(signal: 'SIGSTOP' | 'SIGCONT'): void {
    process.kill(this.#daemon.pid, signal)
  }

  /** Kills only the Patroni daemon. PostgreSQL keeps running. */
  killDaemon(): Promise<void> {
    return this.#daemon.kill()
  }

  /** Kills all processes, like a power failure. */
  async killAll(): Promise<void> {
    await this.#daemon.kill()
    const [pid] = existsSync(this.#pidFile) ? readFileSync(this.#pidFile, 'utf8').split('\n') : []
    if (pid === undefined) return
    try {
      process.kill(Number(pid), 'SIGKILL')
    } catch {
      // The process has already exited.
    }
  }

  get #pidFile(): string {
    return join(this.#data, 'postmaster.pid')
  }

  /** Runs an SQL statement. @returns its result as text. @throws if it fails. */
  async ask(sql: string): Promise<string> {
    const env = { ...process.env, PGPASSWORD: PASSWORD, PGCONNECT_TIMEOUT: '2' }
    const address = ['-h', HOST, '-p', String(this.#port), '-U', 'postgres', '-d', 'postgres']
    const { stdout } = await promisify(execFile)(
      join(binaries() ?? '', 'psql'),
      ['-XqAt', ...address, '-c', sql],
      { env, timeout: 5000 },
    )
    return stdout.trim()
  }

  async #keepWriting(): Promise<void> {
    while (!this.#isOver) {
      const startedMs = performance.now()
      try {
        await this.ask(`set synchronous_commit = local; insert into beats values ('${this.name}')`)
        this.written.push({ startedMs, endedMs: performance.now(), run: this.#run })
      } catch {
        this.#run += 1
      }
      await sleep(WRITE_EVERY_MS)
    }
  }

  get writes(): boolean {
    const last = this.written.at(-1)
    return last !== undefined && last.run === this.#run && performance.now() - last.startedMs < 3000
  }

  async end(): Promise<void> {
    this.#isOver = true
    await this.#writes
    await this.killAll()
    for (const cable of this.#cables) await cable.close()
  }
}

/**
 * Prepares nodes that share an ensemble.
 *
 * @param options.coordinatorPorts - the ports of the ensemble's members.
 * @param options.directory - an empty directory.
 * @param options.ca - the file of the CA that signed the ensemble's certificates. Without it there is no TLS.
 */
export async function startPatroni(options: {
  readonly coordinatorPorts: readonly number[]
  readonly directory: string
  readonly names: readonly string[]
  readonly ca?: string
}): Promise<readonly PatroniNode[]> {
  const { coordinatorPorts, directory, names, ca } = options
  chmodSync(directory, 0o755)
  const cacert = join(directory, 'ca.pem')
  if (ca !== undefined) copyFileSync(ca, cacert)
  const nodes: PatroniNode[] = []
  for (const name of names) {
    const [postgres = 0, rest = 0] = await findFreePorts(2)
    const [postgresCable, restCable, ...coordinators] = await Promise.all(
      [postgres, rest, ...coordinatorPorts].map((port) => startTcpProxy(port)),
    )
    if (postgresCable === undefined || restCable === undefined) throw new RangeError('no ports')
    const home = join(directory, name)
    const data = join(home, 'data')
    mkdirSync(home)
    const file = join(home, 'patroni.yml')
    const configuration = {
      scope: SCOPE,
      name,
      restapi: { listen: `${HOST}:${rest}`, connect_address: `${HOST}:${restCable.port}` },
      zookeeper: {
        hosts: coordinators.map(({ port }) => `${HOST}:${port}`),
        ...(ca !== undefined && { use_ssl: true, cacert }),
      },
      // Patroni's default timeouts apply: ttl 30, loop_wait 10, retry_timeout 10.
      bootstrap: {
        dcs: { postgresql: { use_pg_rewind: true } },
        initdb: [{ encoding: 'UTF8' }, 'data-checksums', { locale: 'C' }],
      },
      postgresql: {
        listen: `${HOST}:${postgres}`,
        connect_address: `${HOST}:${postgresCable.port}`,
        data_dir: data,
        bin_dir: binaries(),
        pgpass: join(home, 'pgpass'),
        authentication: {
          superuser: { username: 'postgres', password: PASSWORD },
          replication: { username: 'replicator', password: PASSWORD },
        },
        parameters: { unix_socket_directories: home, shared_buffers: '16MB', fsync: false },
        pg_hba: ['host all all 127.0.0.1/32 md5', 'host replication all 127.0.0.1/32 md5'],
      },
    }
    writeFileSync(file, JSON.stringify(configuration)) // JSON is YAML, too
    if (isRoot) {
      const [uid = 0, gid = 0] = ['-u', '-g'].map((which) =>
        Number(cachedExecutableOutput('id', [which, 'postgres'])),
      )
      for (const path of [home, file]) chownSync(path, uid, gid)
    }
    const [program = '', ...args] = [...(isRoot ? AS_POSTGRES : []), 'patroni', file]
    const daemon = new ThirdPartyServerProcess({
      name,
      program,
      args,
      directory: home,
      ports: [postgres, rest],
    })
    const cables = [postgresCable, restCable, ...coordinators]
    nodes.push(new PatroniNode({ name, daemon, cables, port: postgres, data, configuration: file }))
  }
  return nodes
}

/**
 * Detects two primaries at once: finds writes that one node accepted between two writes of another node that
 * was still primary.
 */
export function doubleWrites(nodes: readonly PatroniNode[]): readonly string[] {
  const found: string[] = []
  for (const one of nodes) {
    for (const other of nodes) {
      if (one === other) continue
      for (const { startedMs, endedMs } of one.written) {
        const before = other.written.findLast((write) => write.endedMs < startedMs)
        const after = other.written.find((write) => write.startedMs > endedMs)
        if (before !== undefined && before.run === after?.run)
          found.push(
            `${one.name} took a write at ${Math.round(startedMs)} ms, while ${other.name} was writable`,
          )
      }
    }
  }
  return found
}
