import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** One process of a local cluster. It exits when its parent exits, even if the parent is killed. */
export class LocalProcess {
  readonly name: string
  readonly #entry: string
  readonly #args: readonly string[]
  readonly #nodeArgs: readonly string[]
  readonly #logFile: string
  readonly #env: Readonly<Record<string, string>>
  readonly #launcher: readonly string[]
  #child: ChildProcess | null = null
  #paused = false
  #exited: Promise<number | null> = Promise.resolve(null)

  /**
   * @param options.launcher - a command that runs the program given to it, such as `nsenter`. Default: none.
   */
  constructor(options: {
    name: string
    entry: string
    args: readonly string[]
    /** Arguments for Node.js itself. Default: none. */
    nodeArgs?: readonly string[]
    logFile: string
    launcher?: readonly string[]
    /** Extra environment variables. The child inherits the rest from this process, except for credentials. */
    env?: Readonly<Record<string, string>>
  }) {
    this.name = options.name
    this.#entry = options.entry
    this.#args = options.args
    this.#nodeArgs = options.nodeArgs ?? []
    this.#logFile = options.logFile
    this.#env = options.env ?? {}
    this.#launcher = options.launcher ?? []
  }

  get pid(): number | null {
    return this.#child?.pid ?? null
  }

  get isRunning(): boolean {
    return this.#child !== null
  }

  /** Whether the process can answer: it is running, and is not suspended by a signal. */
  get isAwake(): boolean {
    return this.isRunning && !this.#paused
  }

  get output(): string {
    return readFileSync(this.#logFile, 'utf8')
  }

  /**
   * Starts or restarts the process. Its output is appended to its log file.
   *
   * @param entry - another build of the program, for an upgrade.
   */
  start(entry = this.#entry): void {
    if (this.#child !== null) return
    const descriptor = openSync(this.#logFile, 'a', 0o600)
    // The IPC channel carries no messages. The child sees it close when the parent exits.
    const [program = process.execPath, ...words] = [
      ...this.#launcher,
      process.execPath,
      ...this.#nodeArgs,
      entry,
      ...this.#args,
    ]
    const child = spawn(program, words, {
      stdio: ['ignore', descriptor, descriptor, 'ipc'],
      env: { ...inheritedVariables(), ...this.#env },
    })
    closeSync(descriptor)
    this.#child = child
    this.#paused = false
    running.add(child)
    this.#exited = new Promise((resolve) => {
      const ended = (code: number | null) => {
        running.delete(child)
        if (this.#child === child) this.#child = null
        resolve(code)
      }
      child.once('exit', ended)
      child.once('error', () => ended(null))
    })
  }

  /** Sends a signal such as SIGSTOP or SIGCONT, without waiting. */
  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') this.#paused = signal === 'SIGSTOP'
    this.#child?.kill(signal)
  }

  /** Ends the process by SIGKILL, as if its power were cut. */
  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL')
    await this.#exited
  }

  /** Asks the process to stop, and kills it after a while. Resolves with its exit status. */
  async stop(graceMs = 10_000): Promise<number | null> {
    const child = this.#child
    if (child === null) return null
    child.kill('SIGTERM')
    const insist = setTimeout(() => child.kill('SIGKILL'), graceMs)
    const code = await this.#exited
    clearTimeout(insist)
    return code
  }

  get exited(): Promise<number | null> {
    return this.#exited
  }
}

/**
 * Variables that children must not inherit. They may hold the caller's credentials for another cluster, which
 * the children would then join.
 */
const CREDENTIALS = /^CATENARY_((FORMER_)?SECRET_FILE|USER|PASSWORD_FILE|TLS_\w+|PEERS|JOIN(_FILE)?)$/

export const inheritedVariables = () =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !CREDENTIALS.test(name)))
