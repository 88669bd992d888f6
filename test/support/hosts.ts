/**
 * Machines with the addresses 10.0.0.1, 10.0.0.2 and so on, on which a test types commands. Each has its own
 * network namespace and home directory, and has Catenary installed. This needs root.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { NamespaceNetwork, type UndoFault } from '../torture/network.ts'
import { builtEntry, until } from './cluster.ts'
import { HOSTS } from './examples.ts'

const ROOT = join(import.meta.dirname, '..', '..')
/** The shell of each command saves its variables in this file, and the next one on that host reads them. */
const VARIABLES = '"$HOME/.variables"'

/** A command that was started on a host, with all its child processes. */
export class Job {
  readonly host: string
  readonly command: string
  /** Standard output and standard error so far. */
  output = ''
  isRunning = true
  /** Resolves with the exit status, or with null after a signal, when all its processes have ended. */
  readonly ended: Promise<number | null>
  readonly #child: ChildProcess

  constructor(options: { host: string; command: string; child: ChildProcess; logFile: string }) {
    this.host = options.host
    this.command = options.command
    this.#child = options.child
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => {
        this.output += text
        appendFileSync(options.logFile, text)
      })
    this.ended = new Promise((resolve) =>
      this.#child.once('close', (status) => {
        this.isRunning = false
        resolve(status)
      }),
    )
  }

  /** Sends a signal to all its processes, as a terminal does, and waits until they have ended. */
  end(signal: NodeJS.Signals): Promise<number | null> {
    try {
      if (this.isRunning && this.#child.pid !== undefined) process.kill(-this.#child.pid, signal)
    } catch (error) {
      // The last process may just have ended.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
    return this.ended
  }
}

export class Hosts {
  /** Contains the home directory and the log of each host. */
  readonly directory = mkdtempSync(join(tmpdir(), 'catenary-hosts-'))
  readonly #network: NamespaceNetwork
  readonly #jobs: Job[] = []
  readonly #killAll = () => Promise.all(this.#jobs.map((job) => job.end('SIGKILL')))

  private constructor(network: NamespaceNetwork) {
    this.#network = network
    process.on('exit', this.#killAll)
  }

  static async open(): Promise<Hosts> {
    const network = await NamespaceNetwork.open(HOSTS)
    for (const address of HOSTS) await network.assign(address, address)
    const hosts = new Hosts(network)
    hosts.#install()
    return hosts
  }

  /**
   * Installs both packages above the home directories, where Node.js and npx find them. The hosts run no
   * sshd, so `scp FILE HOST:` is a local copy.
   */
  #install(): void {
    const modules = join(this.directory, 'node_modules')
    mkdirSync(join(modules, '.bin'), { recursive: true })
    symlinkSync(ROOT, join(modules, 'catenary'))
    symlinkSync(join(ROOT, 'client'), join(modules, 'catenary-client'))
    const program = `#!/bin/sh\nexec node ${builtEntry()} "$@"\n`
    writeFileSync(join(modules, '.bin', 'catenary'), program, { mode: 0o755 })
    const copy = `#!/bin/sh\nexec cp -p "$1" "${this.directory}/$(echo "$2" | tr : /)"\n`
    writeFileSync(join(modules, '.bin', 'scp'), copy, { mode: 0o755 })
    for (const address of HOSTS) mkdirSync(this.home(address))
  }

  home(host: string): string {
    return join(this.directory, host)
  }

  /** Starts a shell command in the home directory of a host. Exported variables hold for later commands. */
  start(host: string, command: string): Job {
    const logFile = `${this.home(host)}.log`
    appendFileSync(logFile, `$ ${command}\n`)
    const saving = /^(export|unset) /.test(command) ? `; export -p > ${VARIABLES}` : ''
    const script = `test ! -f ${VARIABLES} || . ${VARIABLES}; ${command}${saving}`
    const [program = '', ...words] = this.#network.site(host).launcher
    const path = [
      join(this.directory, 'node_modules', '.bin'),
      dirname(process.execPath),
      process.env['PATH'],
    ]
    const child = spawn(program, [...words, 'bash', '-e', '-o', 'pipefail', '-c', script], {
      cwd: this.home(host),
      env: { HOME: this.home(host), PATH: path.join(':'), npm_config_update_notifier: 'false' },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    const job = new Job({ host, command, child, logFile })
    this.#jobs.push(job)
    return job
  }

  /** Returns the jobs that were started on a host, the newest first. */
  jobsOn(host: string): Job[] {
    return this.#jobs.filter((job) => job.host === host).reverse()
  }

  /**
   * Kills all processes of a host, and waits until they have ended. Killing its jobs is not enough, because a
   * node's coordinator has its own process group.
   */
  async crash(host: string): Promise<void> {
    const jobs = this.jobsOn(host).map((job) => job.end('SIGKILL'))
    await until(`${host} runs nothing`, async () => (await this.#network.signal(host, 'SIGKILL')) === 0)
    await Promise.all(jobs)
  }

  /**
   * Cuts the power of a host. Its links go first, so that no other host is told that a connection has ended.
   *
   * @returns a function that connects the host again. It starts no process.
   */
  async powerOff(host: string): Promise<UndoFault> {
    const heals: UndoFault[] = []
    for (const other of HOSTS.filter((address) => address !== host))
      heals.push(await this.#network.cut(host, other), await this.#network.cut(other, host))
    await this.crash(host)
    return async () => {
      for (const heal of heals) await heal()
    }
  }

  async close(options: { keepsFiles: boolean }): Promise<void> {
    process.off('exit', this.#killAll)
    await this.#killAll()
    this.#network.close()
    if (!options.keepsFiles) rmSync(this.directory, { recursive: true })
  }
}
