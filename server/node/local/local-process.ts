import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'

export interface LocalProcessOptions {
  /** The path of the program. */
  readonly entry: string
  readonly args: readonly string[]
  /** Arguments for Node.js itself. */
  readonly nodeArgs?: readonly string[]
  /** A command prefix, such as `nsenter` with its arguments, that runs the program given to it. */
  readonly launcher?: readonly string[]
  /** Extra environment variables. The child inherits the rest from this process, except for credentials. */
  readonly env?: Readonly<Record<string, string>>
  /**
   * The file to which the process appends its output. With a log file, the child also gets an IPC channel, so
   * that it notices when its parent is killed. Without one, its output is collected from pipes.
   */
  readonly logFile?: string
}

const STOP_GRACE_MS = 10_000

/** The children that have not ended. They are killed when this process exits. */
const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** A Node.js program that runs as a child process. It can be started again after it has ended. */
export class LocalProcess<Options extends LocalProcessOptions = LocalProcessOptions> {
  readonly options: Options
  /** The path of the program that the next start runs. Change it to start another build. */
  entry: string
  #child: ChildProcess | null = null
  #isSuspended = false
  #pipedOutput = ''
  #exited: Promise<number | null> = Promise.resolve(null)

  constructor(options: Options) {
    this.options = options
    this.entry = options.entry
  }

  /** The process of the last start. */
  get child(): ChildProcess {
    if (this.#child === null) throw new Error(`${this.entry} has not been started`)
    return this.#child
  }

  get pid(): number | null {
    return this.isRunning ? (this.child.pid ?? null) : null
  }

  get isRunning(): boolean {
    return this.#child !== null && running.has(this.#child)
  }

  /** Whether the process can answer: it is running, and is not suspended by a signal. */
  get isAwake(): boolean {
    return this.isRunning && !this.#isSuspended
  }

  /** The text that the process has printed in all its starts. */
  get output(): string {
    const { logFile } = this.options
    return logFile === undefined ? this.#pipedOutput : readFileSync(logFile, 'utf8')
  }

  /**
   * Starts the process, unless it is already running.
   * @param extraArgs - further arguments for this start only.
   */
  start(...extraArgs: string[]): void {
    if (this.isRunning) return
    const { launcher = [], nodeArgs = [], args, env, logFile } = this.options
    const [program = '', ...programArgs] = [
      ...launcher,
      process.execPath,
      ...nodeArgs,
      this.entry,
      ...args,
      ...extraArgs,
    ]
    const log = logFile === undefined ? null : openSync(logFile, 'a', 0o600)
    const child = spawn(program, programArgs, {
      // The IPC channel carries no messages. The child sees it close when the parent exits.
      stdio: log === null ? 'pipe' : ['ignore', log, log, 'ipc'],
      env: { ...inheritedVariables(), ...env },
    })
    if (log !== null) closeSync(log)
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk) => {
        this.#pipedOutput += chunk
      })
    this.#child = child
    this.#isSuspended = false
    running.add(child)
    this.#exited = new Promise((resolve) => {
      const ended = (status: number | null) => {
        running.delete(child)
        resolve(status)
      }
      // A pipe may still hold output when the process exits.
      child.once(log === null ? 'close' : 'exit', ended)
      child.once('error', () => ended(null))
    })
  }

  /** Sends a signal such as SIGSTOP or SIGCONT, without waiting. */
  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') this.#isSuspended = signal === 'SIGSTOP'
    this.#child?.kill(signal)
  }

  /** Ends the process by SIGKILL, and waits until it has exited. */
  async kill(): Promise<void> {
    this.signal('SIGKILL')
    await this.#exited
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Resolves with the exit status, or null if there is none. */
  async stop(graceMs = STOP_GRACE_MS): Promise<number | null> {
    if (!this.isRunning) return null
    const { child } = this
    child.kill('SIGTERM')
    const killTimer = setTimeout(() => child.kill('SIGKILL'), graceMs)
    const status = await this.#exited
    clearTimeout(killTimer)
    return status
  }

  /** Resolves when the last start has ended: with the exit status, or null if there is none. */
  get exited(): Promise<number | null> {
    return this.#exited
  }
}

/**
 * Variables that children must not inherit. They may hold the caller's credentials for another cluster, which
 * the children would then join.
 */
const CREDENTIAL_VARIABLES =
  /^CATENARY_((FORMER_)?SECRET_FILE|USER|PASSWORD_FILE|TLS_\w+|PEERS|JOIN(_FILE)?)$/

export const inheritedVariables = () =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !CREDENTIAL_VARIABLES.test(name)))
