/** The server processes of one store. Either all of them start, or none is left running. */
import { type ThirdPartyServerCommand, ThirdPartyServerProcess } from './third-party-server-process.ts'

export class ThirdPartyServerGroup {
  readonly processes: readonly ThirdPartyServerProcess[]
  readonly #readyTimeoutMs: number

  constructor(commands: readonly ThirdPartyServerCommand[], readyTimeoutMs: number) {
    this.processes = commands.map((command) => new ThirdPartyServerProcess(command))
    this.#readyTimeoutMs = readyTimeoutMs
  }

  get runningProcesses(): ThirdPartyServerProcess[] {
    return this.processes.filter((process) => process.running)
  }

  /** @throws the error of the first process that fails. The other processes are then ended. */
  async start(signal?: AbortSignal): Promise<void> {
    try {
      // Launch the processes one at a time. If they were launched in parallel and one failed, another could
      // start after the cleanup and be left running.
      for (const process of this.processes) await process.launch()
      await Promise.all(this.processes.map((process) => process.ready(this.#readyTimeoutMs, signal)))
    } catch (error) {
      await this.end()
      throw error
    }
  }

  async kill(name: string): Promise<void> {
    await this.#findProcess(name).kill()
  }

  /** @throws if the process is not ready in time. */
  async restart(name: string): Promise<void> {
    const process = this.#findProcess(name)
    await process.kill()
    await process.launch()
    await process.ready(this.#readyTimeoutMs)
  }

  /** Ends the processes. Never throws. */
  async end(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.end()))
  }

  #findProcess(name: string): ThirdPartyServerProcess {
    const found = this.processes.find((process) => process.name === name)
    if (found !== undefined) return found
    throw new Error(`no server ${name}: there are ${this.processes.map((one) => one.name).join(', ')}`)
  }
}
