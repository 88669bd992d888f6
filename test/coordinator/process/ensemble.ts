import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { type Coordinator, startCoordinator } from '../../../coordinator/process/coordinator.ts'
import type { CoordinatorOptions, EnsembleMember } from '../../../coordinator/process/options.ts'
import type { Address } from '../../../protocol/transport.ts'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'
import { openDataDirectory } from '../../../storage/directory/data-directory.ts'
import type { DataDirectory } from '../../../storage/directory/directory-identity.ts'
import { Disconnected, RawClient, type SessionOfClient } from './raw-client.ts'

const HOST = '127.0.0.1'
const POLL_TIMEOUT_MS = 60_000

/** Polls until `check` returns a result. After a timeout, the test fails with the message `what`. */
export async function eventually<Value>(
  what: string,
  check: () => Promise<Value | null | undefined | false> | Value | null | undefined | false,
): Promise<Value> {
  const untilMs = performance.now() + POLL_TIMEOUT_MS
  for (;;) {
    const value = await check()
    if (value !== null && value !== undefined && value !== false) return value
    if (performance.now() > untilMs) throw new Error(`timed out waiting for: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

interface Running {
  readonly coordinator: Coordinator
  readonly data: DataDirectory
}

/** Coordinators in this process, on real sockets and a real disk. */
export class Ensemble {
  readonly members: readonly EnsembleMember[]
  readonly directory: string
  readonly #options: Partial<CoordinatorOptions>
  readonly #running = new Map<number, Running>()
  readonly log: { level: number; msg: string; reason?: string; err?: unknown }[] = []

  private constructor(
    members: readonly EnsembleMember[],
    directory: string,
    options: Partial<CoordinatorOptions>,
  ) {
    this.members = members
    this.directory = directory
    this.#options = options
  }

  /** Prepares the coordinators with the numbers 1 to `count`, but does not start them. `up` does that. */
  static async prepare(count: number, options: Partial<CoordinatorOptions> = {}): Promise<Ensemble> {
    const ports = await findFreePorts(2 * count)
    const members = Array.from({ length: count }, (_, n) => ({
      id: `coordinator-${n + 1}`,
      host: HOST,
      peerPort: ports[2 * n] ?? 0,
      clientPort: ports[2 * n + 1] ?? 0,
    }))
    return new Ensemble(members, fs.mkdtempSync(join(tmpdir(), 'catenary-coordinator-')), options)
  }

  /** Starts a whole ensemble, and waits until it serves. */
  static async start(count: number, options: Partial<CoordinatorOptions> = {}): Promise<Ensemble> {
    const ensemble = await Ensemble.prepare(count, options)
    for (const number of ensemble.numbers) await ensemble.up(number)
    await ensemble.leader()
    return ensemble
  }

  get numbers(): number[] {
    return this.members.map((_, n) => n + 1)
  }

  dataPath(number: number): string {
    return join(this.directory, `coordinator-${number}`)
  }

  async up(number: number, options: Partial<CoordinatorOptions> = {}): Promise<void> {
    const id = `coordinator-${number}`
    const data = openDataDirectory({ path: this.dataPath(number), kind: 'coordinator', id })
    const logger = pino({ level: 'info' }, { write: (line: string) => this.log.push(JSON.parse(line)) })
    try {
      const coordinator = await startCoordinator({
        id,
        members: this.members,
        clusterName: 'test',
        data,
        logger,
        tickMs: 20,
        ...this.#options,
        ...options,
      })
      this.#running.set(number, { coordinator, data })
    } catch (error) {
      data.close()
      throw error
    }
  }

  /** Stops one coordinator abruptly, without notifying the others. */
  async down(number: number): Promise<void> {
    const running = this.#running.get(number)
    this.#running.delete(number)
    await running?.coordinator.stop({ handOver: false })
    running?.data.close()
  }

  at(number: number): Coordinator {
    const running = this.#running.get(number)
    if (running === undefined) throw new Error(`member ${number} is not running`)
    return running.coordinator
  }

  addressOf(number: number): Address {
    return this.at(number).clientAddress
  }

  /** Returns the leader's number, once the leader and a majority are serving. */
  leader(): Promise<number> {
    return eventually('a leader', async () => {
      const leader = [...this.#running].find(([, { coordinator }]) => coordinator.status().role === 'leader')
      if (leader === undefined) return null
      const client = await this.tryConnect(leader[0])
      if (client === null) return null
      await client.close()
      return leader[0]
    })
  }

  async follower(): Promise<number> {
    const leader = await this.leader()
    const follower = [...this.#running.keys()].find((number) => number !== leader)
    if (follower === undefined) throw new Error('nobody follows')
    return follower
  }

  async tryConnect(
    number: number,
    options: { session?: SessionOfClient; timeoutMs?: number; lastZxid?: number } = {},
  ): Promise<RawClient | null> {
    try {
      return await RawClient.connect(this.addressOf(number), options)
    } catch (error) {
      if (error instanceof Disconnected) return null
      throw error
    }
  }

  /** Connects a client to the coordinator with this number, as soon as that coordinator serves clients. */
  connect(number: number, options: Parameters<Ensemble['tryConnect']>[1] = {}): Promise<RawClient> {
    return eventually(`member ${number} serves`, () => this.tryConnect(number, options))
  }

  async stop(): Promise<void> {
    for (const number of [...this.#running.keys()]) await this.down(number)
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
