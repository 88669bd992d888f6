/** Several servers that are one store: all come up, or none is left running. */
import { type CpuQuota, openCpuQuota } from '../cpu-quota.ts'
import { type PeerCommand, PeerProcess } from './peer-process.ts'

export class PeerGroup {
  readonly processes: readonly PeerProcess[]
  readonly #readyMs: number
  #quota: CpuQuota | null = null

  constructor(commands: readonly PeerCommand[], readyMs: number) {
    this.processes = commands.map((command) => new PeerProcess(command))
    this.#readyMs = readyMs
  }

  get running(): PeerProcess[] {
    return this.processes.filter((process) => process.running)
  }

  /** @throws what the first that failed says; the others are ended then. */
  async start(): Promise<void> {
    try {
      // One by one: what is launched while another fails would be left running.
      for (const process of this.processes) await process.launch()
      await Promise.all(this.processes.map((process) => process.ready(this.#readyMs)))
    } catch (error) {
      await this.end()
      throw error
    }
  }

  async kill(name: string): Promise<void> {
    await this.#named(name).kill()
  }

  /** @throws where it does not come up in time. */
  async restart(name: string): Promise<void> {
    const process = this.#named(name)
    await process.kill()
    await process.launch()
    await process.ready(this.#readyMs)
  }

  /** Ends the processes, and never throws. */
  async end(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.end()))
    this.#quota?.close()
    this.#quota = null
  }

  /** Limits each process that runs now to a share of one core. @throws where the machine cannot do that. */
  limit(percent: number): void {
    this.#quota ??= openCpuQuota()
    for (const process of this.running) this.#quota.limit(process.name, process.pid, percent)
  }

  #named(name: string): PeerProcess {
    const found = this.processes.find((process) => process.name === name)
    if (found !== undefined) return found
    throw new Error(
      `no server ${name}: there are ${this.processes.map((process) => process.name).join(', ')}`,
    )
  }
}
