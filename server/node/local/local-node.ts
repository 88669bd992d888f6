/** One `catenary node` that runs as a child process, for the demo, the tests and the benchmarks. */
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readSecretFile } from '../../../runtime/security/secret.ts'
import { NodeDirectory } from '../node-directory.ts'
import { NODEJS_MEMORY_FLAGS } from '../process/memory-flags.ts'
import { StoreProcess, type StoreProcessOptions, toFlags } from './store-process.ts'

export interface LocalNodeOptions extends Omit<StoreProcessOptions, 'args' | 'nodeArgs' | 'readSecret'> {
  /** Further command-line options, which are passed at every start. */
  readonly moreOptions?: readonly string[]
}

const STOP_GRACE_MS = 120_000
const KILL_POLL_MS = 10
const KILL_WAIT_MS = 20_000

/** The child process is the node's data server. It starts the coordinator as a process of its own. */
export class LocalNode extends StoreProcess {
  /** The options that `node init` and `node` share. */
  readonly addressArgs: readonly string[]
  #startedAtMs = 0

  constructor({ moreOptions = [], ...options }: LocalNodeOptions) {
    const addressArgs = toFlags({ data: options.path, host: options.host, ...options.ports })
    super({
      ...options,
      args: ['node', ...addressArgs, ...moreOptions],
      nodeArgs: NODEJS_MEMORY_FLAGS.server,
      readSecret: () => readSecretFile(new NodeDirectory(options.path).secretFile),
    })
    this.addressArgs = addressArgs
  }

  /** Reads the node's directory as it is now. */
  get directory(): NodeDirectory {
    return new NodeDirectory(this.options.path)
  }

  /** The name that the cluster has given to the node. A replacement gets a new one. */
  override get name(): string {
    return `n${this.directory.state.number}`
  }

  get hasCoordinator(): boolean {
    return this.directory.state.coordinator === 'member'
  }

  /** The pid in the coordinator's lock file. Null if that process is dead or belongs to an earlier start. */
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

  override start(...extraArgs: string[]): void {
    if (!this.isRunning) this.#startedAtMs = Date.now()
    super.start(...extraArgs)
  }

  /**
   * Stops the node as an operator does.
   * @returns its exit status.
   */
  override stop(graceMs = STOP_GRACE_MS): Promise<number | null> {
    return super.stop(graceMs)
  }

  /** Sends a signal to the data server and the coordinator. */
  override signal(signal: NodeJS.Signals): void {
    const { coordinatorPid } = this
    super.signal(signal)
    if (coordinatorPid !== null) signalIfAlive(coordinatorPid, signal)
  }

  /** Ends both processes by SIGKILL. */
  override async kill(): Promise<void> {
    const { pids } = this
    await super.kill()
    const endMs = performance.now() + KILL_WAIT_MS
    while (pids.some(isAlive) && performance.now() < endMs) await sleep(KILL_POLL_MS)
  }

  /** Returns null if the node has caught up, and otherwise what it waits for. */
  async whyUnsynced(): Promise<string | null> {
    const answer = (await this.page('http-port', '/syncedz'))?.trim() ?? 'it does not answer'
    return answer === 'ok' ? null : answer
  }
}

/** Sends a signal, and returns false if there is no such process. Signal 0 only tests whether it exists. */
export function signalIfAlive(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}

/**
 * Whether a process runs. A zombie (state `Z`) counts as dead: in a container without an init process, nobody
 * reaps a killed coordinator whose parent is gone.
 */
function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return signalIfAlive(pid, 0)
  }
}
