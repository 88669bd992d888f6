/**
 * Manages one third-party server process: starts it, waits until it is ready, reports failures, and ends it.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readFileOrEmpty } from '../process-cpu.ts'

/** Debian installs servers in sbin folders, which are not in every user's PATH. */
export const searchPathWithSbin = (): string =>
  [process.env['PATH'], '/usr/sbin', '/usr/local/sbin'].join(delimiter)
export const THIRD_PARTY_SERVER_INSTALL_HINT = 'scripts/install-test-servers.sh --peers installs it'

/** The time between SIGTERM and SIGKILL. */
const SIGTERM_GRACE_MS = 400
const POLL_MS = 25
const LOG_TAIL_CHARACTERS = 1500
/** The servers report a port that is in use only in their logs, each in its own words. */
const PORT_IN_USE = /address already in use|BindException|Could not create server TCP listening socket/i

export interface ThirdPartyServerCommand {
  readonly name: string
  /** A name in PATH, or a path. */
  readonly program: string
  readonly args: readonly string[]
  /** The server's folder, for its data and its log (`<name>.log`). It is created if it is missing. */
  readonly directory: string
  readonly env?: Readonly<Record<string, string>>
  /** The ports that the server needs. If one is in use, the error message lists them. */
  readonly ports: readonly number[]
  /** Checks whether the server is ready. An exception means "not yet". Default: ready at once. */
  readonly isReady?: () => Promise<boolean>
}

/** The child processes to kill when this process exits. */
const runningChildren = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of runningChildren) child.kill('SIGKILL')
})

export class ThirdPartyServerProcess {
  readonly command: ThirdPartyServerCommand
  readonly #logFile: string
  #child: ChildProcess | null = null
  #spawnError: NodeJS.ErrnoException | null = null
  #exit: Promise<void> = Promise.resolve()

  constructor(command: ThirdPartyServerCommand) {
    this.command = command
    this.#logFile = join(command.directory, `${command.name}.log`)
  }

  get name(): string {
    return this.command.name
  }

  /** @throws if the process is not running. */
  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined || !this.running) throw new Error(`${this.name} is not running`)
    return pid
  }

  get running(): boolean {
    const child = this.#child
    return child?.pid !== undefined && child.exitCode === null && child.signalCode === null
  }

  /** Starts the program, and does not wait until it is ready (`ready` does). */
  async launch(): Promise<void> {
    const { program, args, directory, env } = this.command
    await mkdir(directory, { recursive: true })
    // Log to a file. A pipe would fill up, because nothing reads it.
    const descriptor = openSync(this.#logFile, 'a')
    const child = spawn(program, args, {
      cwd: directory,
      env: { ...process.env, PATH: searchPathWithSbin(), ...env },
      stdio: ['ignore', descriptor, descriptor],
    })
    closeSync(descriptor)
    this.#child = child
    this.#spawnError = null
    runningChildren.add(child)
    this.#exit = new Promise((resolve) => {
      child.once('exit', () => resolve())
      child.once('error', () => resolve())
    })
    this.#exit.then(() => runningChildren.delete(child))
    // A missing program is reported by an event; `spawn` does not throw.
    await once(child, 'spawn').catch((error: NodeJS.ErrnoException) => {
      this.#spawnError = error
    })
  }

  /**
   * Waits until the server is ready.
   *
   * @throws if the process exits first or the wait times out. The error includes the end of its log.
   */
  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const endMs = performance.now() + timeoutMs
    let reason = ''
    for (;;) {
      signal?.throwIfAborted()
      this.assertRunning()
      try {
        if ((await this.command.isReady?.()) !== false) return
      } catch (error) {
        reason = error instanceof Error ? `: ${error.message}` : ''
      }
      if (performance.now() > endMs)
        throw new Error(`${this.name} is not ready after ${timeoutMs} ms${reason}${this.logTail()}`)
      await sleep(POLL_MS)
    }
  }

  /** @throws if the process has exited. The error gives the most likely reason. */
  assertRunning(): void {
    const { program, ports } = this.command
    if (this.#spawnError?.code === 'ENOENT')
      throw new Error(`${this.name}: ${program} is not installed: ${THIRD_PARTY_SERVER_INSTALL_HINT}`)
    if (this.#spawnError !== null) throw new Error(`${this.name}: ${this.#spawnError.message}`)
    if (this.running) return
    const tail = this.logTail()
    const exitStatus = this.#child?.signalCode ?? `code ${this.#child?.exitCode}`
    const portInUse = `: one of its ports is in use by another process (${ports.join(', ')})`
    throw new Error(`${this.name}${PORT_IN_USE.test(tail) ? portInUse : ` ended with ${exitStatus}`}${tail}`)
  }

  /** Returns the last lines of the server's log, to be appended to an error message. */
  logTail(): string {
    const tail = readFileOrEmpty(this.#logFile).slice(-LOG_TAIL_CHARACTERS).trim()
    return tail === '' ? '' : `\n${tail}`
  }

  /** Sends SIGKILL, and waits until the process has exited. */
  async kill(): Promise<void> {
    if (this.running) this.#child?.kill('SIGKILL')
    await this.#exit
  }

  /** Sends SIGTERM and, soon after, SIGKILL: the server's data is not needed any more. Never throws. */
  async end(): Promise<void> {
    if (this.running) {
      this.#child?.kill('SIGTERM')
      await Promise.race([this.#exit, sleep(SIGTERM_GRACE_MS, null, { ref: false })])
    }
    await this.kill()
  }
}
