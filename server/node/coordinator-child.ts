/**
 * Runs a node's coordinator as a child process, so that the clients of the data server cannot delay it. The
 * child is started again whenever it ends, and it ends when the node does, even if the node is killed.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { DestinationStream, Logger } from 'pino'
import { DEFAULT_MAX_CLIENT_CONNECTIONS } from '../../coordinator/process/listener-limits.ts'
import type { CoordinatorReport } from '../../coordinator/process/status.ts'
import { bracketedHost } from '../../protocol/address.ts'
import { asError } from '../../runtime/as-error.ts'
import type { Binding } from '../../runtime/binding.ts'
import type { TlsFilePaths } from '../../runtime/security/tls.ts'
import { unidentifiedConnectionsMax } from '../../transport/descriptor-limits.ts'
import { confirmPause, isPauseWanted, PAUSE_POLL_MS } from './coordinator-pause.ts'
import type { NodeDirectory } from './node-directory.ts'
import { NODEJS_MEMORY_FLAGS } from './process/memory-flags.ts'
import { coordinatorIdForNode } from './roster.ts'
import { coordinatorClientAddresses } from './sessions.ts'

export interface CoordinatorChildProcessOptions {
  /** The script of the program `catenary`. */
  readonly program: string
  readonly binding: Binding
  readonly tls: TlsFilePaths | null
  /** Further host names for the certificate that the cluster's own CA issues. */
  readonly tlsNames: readonly string[]
  readonly formerSecretFile: string | null
  readonly logger: Logger
  /** Receives the child's log, as JSON lines. */
  readonly log: DestinationStream
}

/** The delay before a restart doubles between these bounds, while the child ends soon after its start. */
const RESTART_MS_MIN = 250
const RESTART_MS_MAX = 10_000
const STOP_GRACE_MS = 10_000
/** A coordinator whose last report is older than this counts as hanging. */
const REPORT_AGE_MS_MAX = 3000
/** The most ZooKeeper connections from one address, however many open files the node may have. */
const ADDRESS_CONNECTIONS_MAX = 4096

export class CoordinatorChildProcess {
  /** Why the coordinator's directory is damaged or lost, or null. */
  loss: string | null = null
  /** Called when `loss` has changed. */
  onLoss = () => {}
  readonly #directory: NodeDirectory
  readonly #options: CoordinatorChildProcessOptions
  #child: ChildProcess | null = null
  /** Whether the coordinator should run: true between `start` and `stop`. */
  #isWanted = false
  #hasCaughtUp = false
  /** Whether a forced recovery has asked for the coordinator's directory. */
  #isPaused = false
  #pausePoll: NodeJS.Timeout | undefined
  #restartTimer: NodeJS.Timeout | undefined
  #restartMs = RESTART_MS_MIN
  /** The child's last report, and when it arrived. Null until the present child has sent one. */
  #report: { readonly unsynced: string | null; readonly atMs: number } | null = null

  constructor(directory: NodeDirectory, options: CoordinatorChildProcessOptions) {
    this.#directory = directory
    this.#options = options
  }

  /** Why the coordinator has not caught up with its leader. Null if it has, or if none should run. */
  get whyUnsynced(): string | null {
    if (!this.#isWanted || this.loss !== null) return this.loss
    if (this.#isPaused) return 'it is paused for a recovery'
    if (this.#report === null) return 'it is starting'
    return performance.now() - this.#report.atMs > REPORT_AGE_MS_MAX ? 'it hangs' : this.#report.unsynced
  }

  /** Whether the coordinator has caught up at some time since the node started, or none should run. */
  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp || !this.#isWanted
  }

  #onReport({ unsynced, loss }: CoordinatorReport): void {
    if (!this.#isWanted) return
    this.#report = { unsynced, atMs: performance.now() }
    if (unsynced === null) this.#hasCaughtUp = true
    if (loss === this.loss) return
    this.loss = loss
    if (loss !== null)
      this.#options.logger.error(
        `${loss}. This node replaces its coordinator once the others have a majority`,
      )
    this.onLoss()
  }

  start(): void {
    if (this.#isWanted) return
    this.#isWanted = true
    if (this.#options.tls !== null) process.on('SIGHUP', this.#forwardSighup)
    this.#pausePoll = setInterval(() => this.#followPauseRequest(), PAUSE_POLL_MS).unref()
    this.#spawn()
  }

  async stop(): Promise<void> {
    this.#isWanted = false
    this.loss = null
    this.#isPaused = false
    clearInterval(this.#pausePoll)
    process.off('SIGHUP', this.#forwardSighup)
    await this.#endChild()
  }

  /** Ends the coordinator when a forced recovery asks for that, and starts it again afterwards. */
  #followPauseRequest(): void {
    const { logger } = this.#options
    try {
      if (!this.#isPaused) {
        if (!isPauseWanted(this.#directory)) return
        logger.warn({ audit: true }, 'the coordinator is paused for a forced recovery')
        this.#isPaused = true
        return void this.#endChild()
      }
      if (this.#child !== null) return
      if (isPauseWanted(this.#directory)) return confirmPause(this.#directory)
      this.#isPaused = false
      this.#spawn()
    } catch (error) {
      logger.warn({ reason: asError(error).message }, 'cannot follow the request of a recovery; trying again')
    }
  }

  async #endChild(): Promise<void> {
    clearTimeout(this.#restartTimer)
    const child = this.#child
    if (child === null) return
    const killTimer = setTimeout(() => child.kill('SIGKILL'), STOP_GRACE_MS)
    await new Promise((resolve) => child.once('close', resolve).kill('SIGTERM'))
    clearTimeout(killTimer)
  }

  /** SIGHUP makes the coordinator load the operator's certificates again. */
  readonly #forwardSighup = () => void this.#child?.kill('SIGHUP')

  /** Starts the child. If a member's directory is missing, reports the loss instead, and retries later. */
  #spawn(): void {
    const { program, logger, log } = this.#options
    const { state, coordinatorPath } = this.#directory
    this.#report = null
    if (state.coordinator === 'member' && !existsSync(coordinatorPath)) {
      const loss = `${coordinatorPath} is missing, and an empty coordinator would have forgotten its votes`
      this.#onReport({ unsynced: loss, loss })
      this.#restartTimer = setTimeout(() => this.#spawn(), RESTART_MS_MAX)
      return
    }
    const startedMs = performance.now()
    const child = spawn(
      process.execPath,
      [...NODEJS_MEMORY_FLAGS.coordinator, program, ...this.#arguments()],
      {
        // The IPC channel carries the child's reports. The child sees it close when the node exits.
        stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
        // Ctrl-C must not reach the child, because the data server needs a coordinator to leave its chains.
        detached: true,
        // The child would read the node's `CATENARY_` variables as its own options.
        env: Object.fromEntries(
          Object.entries(process.env).filter(([name]) => !name.startsWith('CATENARY_')),
        ),
      },
    )
    this.#child = child
    if (child.stdout) createInterface(child.stdout).on('line', (line) => log.write(`${line}\n`))
    if (child.stderr)
      createInterface(child.stderr).on('line', (line) => line && logger.error(`coordinator: ${line}`))
    child.on('message', (report) => this.#onReport(report as CoordinatorReport))
    child.on('error', (error) => logger.error(`coordinator: ${error.message}`))
    child.once('close', (status, signal) => {
      this.#child = null
      this.#report = null
      if (!this.#isWanted || this.#isPaused) return
      if (performance.now() - startedMs > RESTART_MS_MAX) this.#restartMs = RESTART_MS_MIN
      logger.warn({ reason: signal ?? `status ${status}` }, 'the coordinator exited, and is being restarted')
      this.#restartTimer = setTimeout(() => this.#spawn(), this.#restartMs)
      this.#restartMs = Math.min(2 * this.#restartMs, RESTART_MS_MAX)
    })
  }

  #arguments(): string[] {
    const { state, coordinatorPath, secretFile } = this.#directory
    const { tls, tlsNames, formerSecretFile, binding, logger } = this.#options
    const ownPorts = [
      state.ports['coordinator-port'],
      state.ports['peer-port'],
      state.ports['coordinator-http-port'],
    ]
    const portMappings = [...binding.ports]
      .filter(([port]) => ownPorts.includes(port))
      .map((pair) => pair.join(':'))
    const options = {
      id: coordinatorIdForNode(state.number ?? 0),
      data: coordinatorPath,
      members: state.coordinators
        .map(({ id, host, peerPort, clientPort }) => `${id}=${bracketedHost(host)}:${peerPort}:${clientPort}`)
        .join(','),
      // With `--join`, a coordinator that has lost its directory does not found a second ensemble.
      join:
        state.coordinator === 'founding' ? null : coordinatorClientAddresses(state.coordinators).join(','),
      'http-port': state.ports['coordinator-http-port'],
      bind: binding.host,
      'bind-ports': portMappings.join(',') || null,
      // The first node serves at once, and does not wait for more servers.
      'gather-time': 0,
      // A node has no option for this, so it follows the limit on open files, which the child inherits.
      'max-client-connections': Math.max(
        DEFAULT_MAX_CLIENT_CONNECTIONS,
        unidentifiedConnectionsMax(ADDRESS_CONNECTIONS_MAX),
      ),
      'secret-file': secretFile,
      'former-secret-file': formerSecretFile,
      'tls-cert': tls?.cert,
      'tls-key': tls?.key,
      'tls-ca': tls?.ca,
      'tls-names': tlsNames.join(',') || null,
      'log-level': logger.level,
    }
    const flags = Object.entries(options).flatMap(([name, value]) =>
      value === null || value === undefined ? [] : `--${name}=${value}`,
    )
    if (tls?.mutual) flags.push('--tls-mutual')
    if (state.movedCoordinators.length > 0) flags.push('--moved')
    // With `--closed`, the coordinator serves applications only if the setting `zookeeper-apps` allows it.
    return ['coordinator', '--closed', ...flags]
  }
}
