/** One machine of the long run: a network namespace, a disk and a boot id, on which `catenary node` runs. */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalProcess } from '../../../launcher/local-process.ts'
import { NodeDirectory } from '../../../launcher/node/node-directory.ts'
import { buildBasicAuthHeader } from '../../../transport/basic-authorization.ts'
import { httpGet } from '../../../transport/http-get.ts'
import type { FaultableDisk } from '../disk.ts'
import type { NamespaceNetwork } from '../network.ts'

export const SERVER_HTTP_PORT = 8001
export const COORDINATOR_HTTP_PORT = 9001
const HTTP_TIMEOUT_MS = 3000

interface MachineOptions {
  readonly name: string
  readonly network: NamespaceNetwork
  readonly disk: FaultableDisk
  /** The command that runs a program on this machine. */
  readonly launcher: readonly string[]
  readonly entry: string
  readonly logFile: string
}

export interface AdminLogin {
  readonly password: string
  readonly ca: string
}

export class Machine {
  readonly name: string
  readonly host: string
  readonly address: string
  readonly disk: FaultableDisk
  readonly dataPath: string
  /** The build that the next start runs. */
  entry: string
  readonly #options: MachineOptions
  #process: LocalProcess | null = null
  #logBytesRead = 0

  constructor(options: MachineOptions) {
    this.#options = options
    this.name = options.name
    this.host = `${options.name}.test`
    this.address = options.network.site(options.name).host
    this.disk = options.disk
    this.dataPath = join(options.disk.path, 'data')
    this.entry = options.entry
  }

  /** Reads the node's directory as it is now. */
  get directory(): NodeDirectory {
    return new NodeDirectory(this.dataPath)
  }

  /** The name that the cluster has given to this machine's node. A replacement gets a new one. */
  get node(): string {
    return `n${this.directory.state.number}`
  }

  get hasCoordinator(): boolean {
    return this.directory.state.coordinator === 'member'
  }

  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  /** The words that start a `catenary node` command on this machine. */
  nodeCommand(...words: string[]): string[] {
    return [
      ...this.#options.launcher,
      process.execPath,
      this.entry,
      'node',
      ...words,
      '--data',
      this.dataPath,
    ]
  }

  start(...words: string[]): void {
    const { name, launcher, logFile } = this.#options
    const args = ['node', '--data', this.dataPath, '--host', this.host, '--log-level', 'info', ...words]
    this.#process = new LocalProcess({ name, entry: this.entry, args, launcher, logFile })
    this.#process.start()
  }

  /** Stops the node as an operator does. @returns its exit status. */
  async stop(): Promise<number | null> {
    return (await this.#process?.stop(60_000)) ?? null
  }

  /** Sends a signal to every process of the machine. @returns their number. */
  signal(signal: NodeJS.Signals): Promise<number> {
    return this.#options.network.signal(this.name, signal)
  }

  async kill(): Promise<void> {
    for (let tries = 0; tries < 1000 && (await this.signal('SIGKILL')) > 0; tries++) await sleep(20)
    await this.#process?.kill()
  }

  erase(): void {
    rmSync(this.dataPath, { recursive: true })
  }

  /** Returns what the node has logged since the last call. */
  takeLog(): string {
    const bytes = readFileSync(this.#options.logFile)
    const added = bytes.toString('utf8', this.#logBytesRead)
    this.#logBytesRead = bytes.length
    return added
  }

  /** Returns the body of an http page, whatever its status is. @throws if nothing answers in time. */
  page(port: number, path: string, { password, ca }: AdminLogin): Promise<string> {
    const authorization = buildBasicAuthHeader({ user: 'admin', password })
    const where = { host: this.address, port, path, authorization, tls: { ca, servername: this.host } }
    return new Promise((resolve, reject) => {
      const request = httpGet(where, (response) => resolve(text(response))).on('error', reject)
      request.setTimeout(HTTP_TIMEOUT_MS, () => request.destroy(new Error('no answer')))
    })
  }
}
