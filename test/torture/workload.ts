/** All clients of a torture run, from the first operation to the final read of every key. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConnectOptions, startClientEngine } from '../../client/connect.ts'
import type { ClientEngine } from '../../client/engine.ts'
import { asChainId } from '../../protocol/ids.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import type { HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'
import { type WorkloadKeyGroup, WorkloadKeyGroupPool } from '../../workbench/sim/client/key-groups.ts'
import { KvClientWorkload, type WorkloadClient } from '../../workbench/sim/client/workload.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { redisDriver } from './drivers.ts'
import { PinnedReader } from './pinned-reader.ts'
import { type Driver, type RecordedOperation, RecordingClient } from './recording-client.ts'
import type { RedisConnection } from './redis-connections.ts'
import { allKeysOfGroup, collectionReads, type RedisOperation, stringsRead } from './redis-operations.ts'

/**
 * An echo is a read, by another client, of a key that is just being written. `share`: the share of writes
 * that get one. `afterMs`: the range of its delay.
 */
const ECHOES = { share: 0.3, afterMs: [0, 5] } as const
/** Share of the operations that use a boundary value for a time or a number. */
const BOUNDARY_SHARE = 0.05
/** Time to wait for pending operations. It is longer than any operation's timeout. */
const ENDED_WITHIN_MS = 20_000
const READ_WITHIN_MS = 60_000
/**
 * A server that fails to answer this many reads of a key group is assumed not to be a member of that group's
 * chain.
 */
const UNANSWERED_MAX = 5

interface LoadOptions {
  readonly history: HistoryRecorder
  readonly rng: Rng
  readonly connect: ConnectOptions
  /** Number of native clients. */
  readonly clients: number
  /** Number of groups of keys in use at a time. Each begins in another chain, if there are enough. */
  readonly chains: number
  /** The Redis clients by name. The workload closes them. */
  readonly redis: ReadonlyMap<string, RedisConnection>
  /** Longest pause between two operations of one client. */
  readonly pauseMsMax: number
}

export class TortureWorkload {
  readonly #options: LoadOptions
  readonly #groups: WorkloadKeyGroupPool
  readonly #engines: ClientEngine[] = []
  readonly #workloads: KvClientWorkload[] = []
  readonly #pinned: PinnedReader[] = []
  readonly #redisClients: RecordingClient<RedisOperation>[]
  /** The Redis clients, and those that were added. */
  readonly #recording: RecordingClient[]
  /** Number of the oldest groups of keys that `retire` has deleted. */
  #retired = 0

  /**
   * Starts the clients. Half of the native ones write with sessions, and a third have a cache. Each server
   * also gets one reader that uses no other server.
   */
  static async start(options: LoadOptions): Promise<TortureWorkload> {
    const load = new TortureWorkload(options)
    try {
      for (let i = 0; i < options.clients; i++) await load.#addClient(i)
      for (const server of options.connect.servers) load.#pinned.push(await load.#pinnedAt(server))
      for (const client of [...load.#pinned, ...load.#workloads, ...load.#recording]) client.start()
      return load
    } catch (error) {
      await load.close()
      throw error
    }
  }

  private constructor(options: LoadOptions) {
    this.#options = options
    this.#groups = new WorkloadKeyGroupPool(
      Array.from({ length: options.chains }, (_, i) => asChainId(`c${i}`)),
    )
    this.#redisClients = [...options.redis].map(
      ([name, redis]) => new RecordingClient(name, redisDriver(redis), this.#optionsOf(name)),
    )
    this.#recording = [...this.#redisClients]
  }

  /** Starts a further client. The workload closes its driver. */
  add(name: string, driver: Driver<RecordedOperation>): RecordingClient {
    const client = new RecordingClient(name, driver, this.#optionsOf(name))
    this.#recording.push(client)
    client.start()
    return client
  }

  /** Number of the clients, without the readers that keep to one server. */
  get clientCount(): number {
    return this.#workloads.length + this.#recording.length
  }

  async #addClient(index: number): Promise<void> {
    const { history, rng, connect, pauseMsMax } = this.#options
    const [exactlyOnce, cache] = [index % 2 === 0, index % 3 === 2]
    const engine = await startClientEngine({ ...connect, exactlyOnce, cache })
    this.#engines.push(engine)
    const name = `${cache ? 'caching' : exactlyOnce ? 'client' : 'raw'}-${index + 1}`
    this.#workloads.push(
      new KvClientWorkload({
        client: clientOver(engine, name),
        rng: rng.fork(name),
        history,
        groups: this.#groups,
        thinkMs: [0, pauseMsMax],
        echoes: ECHOES,
        boundaryShare: BOUNDARY_SHARE,
        committed: null,
        programs: false,
        caches: cache,
      }),
    )
  }

  #pinnedAt(server: string): Promise<PinnedReader> {
    return PinnedReader.open(this.#options.connect, server, this.#optionsOf(`pinned ${server}`))
  }

  #optionsOf(client: string) {
    const { history, rng, pauseMsMax } = this.#options
    return { history, groups: this.#groups, rng: rng.fork(client), pauseMsMax }
  }

  /** Number of groups of keys that have been used so far. */
  get groupCount(): number {
    return this.#groups.all.length
  }

  get #storedGroups(): readonly WorkloadKeyGroup[] {
    return this.#groups.all.slice(this.#retired)
  }

  /**
   * Reads the oldest `count` groups of keys for the last time, and deletes them, so that the amount of data
   * stays the same. No client may still use these groups.
   *
   * @throws AbortError
   */
  async retire(count: number, signal: AbortSignal): Promise<void> {
    const [[redis], [client]] = [this.#options.redis.values(), this.#redisClients]
    for (const group of this.#groups.all.slice(this.#retired, count)) {
      for (const read of [stringsRead(group), ...collectionReads(group)])
        await client?.readUntilAnswered(read, signal)
      this.#retired++
      // The keys are not read again, so a deletion that fails only leaves them behind.
      await redis?.call('DEL', ...allKeysOfGroup(group)).catch(() => {})
    }
  }

  /** Stops the clients after their current operations. */
  async stop(): Promise<void> {
    await this.#finish()
    for (const endsAt = performance.now() + ENDED_WITHIN_MS; performance.now() < endsAt; await sleep(20))
      if (this.#workloads.every(({ open }) => open === 0)) return
    throw new Error('clients wait for ever for their answers')
  }

  async #finish(): Promise<void> {
    for (const workload of this.#workloads) workload.finish()
    await Promise.all([...this.#pinned.splice(0), ...this.#recording].map((client) => client.stop()))
  }

  /** Reads every key once more, at the end of its history. @returns whether all of them could be read. */
  async readBack(signal: AbortSignal): Promise<boolean> {
    const shareOf = (index: number, shares: number) =>
      this.#storedGroups.filter((_, position) => position % shares === index)
    const late = AbortSignal.any([signal, AbortSignal.timeout(READ_WITHIN_MS)])
    const strings = this.#workloads.map(
      (workload, i, { length }) =>
        new Promise<void>((resolve) => workload.readAll(shareOf(i, length), resolve)),
    )
    const collections = this.#redisClients.map(async (client, i, { length }) => {
      for (const read of shareOf(i, length).flatMap(collectionReads))
        await client.readUntilAnswered(read, late)
    })
    const reading = Promise.all([...strings, ...collections]).then(
      () => true,
      () => false,
    )
    return Promise.race([reading, sleep(READ_WITHIN_MS, false, { signal })])
  }

  /**
   * Reads the keys at each server separately, because the replicas of a chain must agree. A server that does
   * not answer is assumed not to be a member.
   */
  async readBackAtServers(signal: AbortSignal): Promise<void> {
    for (const server of this.#options.connect.servers) {
      const reader = await this.#pinnedAt(server)
      try {
        let unanswered = 0
        for (const group of this.#storedGroups) {
          signal.throwIfAborted()
          if (unanswered >= UNANSWERED_MAX) break
          if (!(await reader.read(group))) unanswered++
        }
      } finally {
        await reader.stop()
      }
    }
  }

  /** Closes the clients without waiting, so pending operations fail. */
  async close(): Promise<void> {
    await this.#finish()
    const drivers = this.#recording.map(({ driver }) => driver)
    await Promise.all([...drivers, ...this.#engines.splice(0)].map((one) => one.close()))
  }
}

/**
 * Lets the simulator's workload drive a real client. The client's engine reports an answer while it is still
 * handling an event. The answer is passed on only after that event, because the workload may start the next
 * operation immediately.
 */
const clientOver = (engine: ClientEngine, name: string): WorkloadClient => ({
  process: { name, alive: true, incarnation: 1, timers: nodeTimers, note: () => {}, onCrash: () => {} },
  boot: () => {},
  submit: (operation, callbacks) => {
    engine.submit(
      { ...operation, id: engine.newId() },
      {
        done: (result) => queueMicrotask(() => callbacks.done(result)),
        failed: (error) => queueMicrotask(() => callbacks.failed(error)),
      },
    )
    return true
  },
})
