/** README's three nodes and a spare, with all defaults, and the commands of their operator. */
import { execFile } from 'node:child_process'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConnectOptions } from '../../../client/connect.ts'
import type { CoordinatorStatus } from '../../../coordinator/process/status.ts'
import { readTrimmedFile } from '../../../launcher/node/node-directory.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { joinTokenIn } from '../../support/join-token.ts'
import type { SentinelLogin } from '../redis-connections.ts'
import { type AdminLogin, COORDINATOR_HTTP_PORT, type Machine, SERVER_HTTP_PORT } from './machine.ts'

const NATIVE_PORT = 7001
const REDIS_PORT = 6379
const COMMAND_TIMEOUT_MS = 180_000
const RECOVERY_TIMEOUT_MS = 180_000

interface ClusterOptions {
  readonly machines: readonly Machine[]
  /** The build of the operator's commands. */
  readonly entry: string
  /** Gets the operator's profile and the log of the commands. */
  readonly directory: string
  readonly logDirectory: string
  readonly signal: AbortSignal
}

class CommandError extends Error {
  readonly output: string

  constructor(message: string, output: string) {
    super(`${message}: ${output.slice(-1500)}`)
    this.output = output
  }
}

export class NodeCluster {
  readonly machines: readonly Machine[]
  readonly #options: ClusterOptions
  #admin: AdminLogin = { password: '', ca: '' }
  #appPassword = ''

  private constructor(options: ClusterOptions) {
    this.#options = options
    this.machines = options.machines
  }

  /** Founds a cluster on empty machines, and returns when all of them have joined. */
  static async found(options: ClusterOptions): Promise<NodeCluster> {
    const cluster = new NodeCluster(options)
    const [first, ...others] = options.machines
    if (first === undefined) throw new Error('a cluster needs a machine')
    const token = joinTokenIn(await cluster.#run(first.nodeCommand('init', '--host', first.host)))
    const { directory } = first
    const passwordOf = (user: 'admin' | 'app') => readTrimmedFile(directory.passwordFile(user)) ?? ''
    cluster.#admin = { password: passwordOf('admin'), ca: readFileSync(directory.caFile, 'utf8') }
    cluster.#appPassword = passwordOf('app')
    writeFileSync(cluster.#passwordFile, cluster.#admin.password)
    first.start()
    await cluster.untilSynced(first)
    for (const machine of others) {
      machine.start('--join', token)
      await cluster.untilSynced(machine)
    }
    return cluster
  }

  get #passwordFile(): string {
    return join(this.#options.directory, 'admin.password')
  }

  get connectOptions(): ConnectOptions {
    const servers = this.machines.map(({ host }) => `${host}:${NATIVE_PORT}`)
    return { servers, user: 'app', password: this.#appPassword, tls: {} }
  }

  get sentinelLogin(): SentinelLogin {
    const sentinels = this.machines.map(({ host }) => ({ host, port: REDIS_PORT }))
    return { sentinels, username: 'app', password: this.#appPassword, ca: this.#admin.ca }
  }

  /** Runs a command of `catenary` as the admin. @returns its output. @throws unless it ends with status 0. */
  command(...words: string[]): Promise<string> {
    const url = `catenarys://admin@${this.machines.map(({ host }) => host).join(',')}`
    const login = ['--url', url, '--password-file', this.#passwordFile]
    return this.#run([process.execPath, this.#options.entry, ...words, ...login])
  }

  async newToken(at: Machine): Promise<string> {
    return joinTokenIn(await this.#run(at.nodeCommand('token')))
  }

  #run([program = '', ...words]: readonly string[]): Promise<string> {
    const { directory, logDirectory, signal } = this.#options
    const options = {
      timeout: COMMAND_TIMEOUT_MS,
      signal,
      env: { ...process.env, XDG_CONFIG_HOME: directory },
    }
    const began = new Date().toISOString()
    const line = `catenary ${words.slice(words.findIndex((word) => word.endsWith('.js')) + 1).join(' ')}`
    return new Promise((resolve, reject) => {
      execFile(program, words, options, (error, stdout, stderr) => {
        const output = `${stdout}${stderr}`
        appendFileSync(join(logDirectory, 'operator.log'), `${began} $ ${line}\n${output}\n`)
        if (error === null) return resolve(output)
        const status = error.code ?? error.signal
        reject(new CommandError(`${line.replace(/ --url .*/, '')} ended with ${status}`, output))
      })
    })
  }

  async serverStatus(machine: Machine): Promise<DataServerStatus> {
    return JSON.parse(await machine.page(SERVER_HTTP_PORT, '/status', this.#admin))
  }

  async coordinatorStatus(machine: Machine): Promise<CoordinatorStatus> {
    return JSON.parse(await machine.page(COORDINATOR_HTTP_PORT, '/status', this.#admin))
  }

  /**
   * Repeats an action until it does not throw.
   *
   * @throws its last error, after three minutes.
   */
  async repeat<Result>(action: () => Promise<Result>): Promise<Result> {
    for (const endsAt = performance.now() + RECOVERY_TIMEOUT_MS; ; ) {
      try {
        return await action()
      } catch (error) {
        if (performance.now() > endsAt) throw error
      }
      await sleep(500, undefined, { signal: this.#options.signal })
    }
  }

  /** Waits until a node has caught up, as a rolling upgrade does. */
  untilSynced(machine: Machine): Promise<void> {
    return this.repeat(() => this.requireSynced(machine))
  }

  /** @throws unless the node has caught up. */
  async requireSynced(machine: Machine): Promise<void> {
    const check = async (port: number) => {
      const answer = (await machine.page(port, '/syncedz', this.#admin).catch(String)).trim()
      if (answer !== 'ok') throw new Error(`${machine.name} at port ${port} has not caught up: ${answer}`)
    }
    await check(SERVER_HTTP_PORT)
    if (machine.hasCoordinator) await check(COORDINATOR_HTTP_PORT)
  }

  /**
   * Waits until every node has caught up, and `catenary health` finds nothing wrong. Only a probation may go
   * on, which docs/OPERATIONS.md allows for up to 30 minutes if a spare has taken the member's place. If none
   * has, `health` also says that the chain lacks a member.
   */
  async untilFullStrength(): Promise<void> {
    await this.repeat(async () => {
      for (const machine of this.machines) await this.requireSynced(machine)
      const report = await this.command('health').catch((error: CommandError) => {
        if (!/^\d+ to look at$/m.test(error.output)) throw error
        return error.output
      })
      const problems = report.match(/^! (?!n\d+ was demoted from ).*/gm)
      if (problems !== null) throw new Error(`catenary health says: ${problems.join(' ')}`)
    })
  }
}
