/** All clients of a torture run, from the first operation to the final read of every key. */
import { setTimeout as sleep } from 'node:timers/promises'
import { startClientEngine } from '../../client/connect.ts'
import type { ClientEngine } from '../../client/engine.ts'
import type { LocalCluster } from '../../launcher/local-cluster.ts'
import { asChainId } from '../../protocol/ids.ts'
import type { HistoryRecorder } from '../../sim/client/history.ts'
import { WorkloadKeyGroupPool } from '../../sim/client/key-groups.ts'
import { KvClientWorkload, type WorkloadClient } from '../../sim/client/workload.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import { PinnedReader } from './pinned-reader.ts'
import { RecordingRedisClient } from './recording-redis-client.ts'

/** Longest pause between two operations of one client. */
const PAUSE_MS = 8
/**
 * In a run that is longer than this, clients pause longer between operations. That limits the memory, because
 * all recorded operations are kept until they are checked.
 */
const FULL_RATE_MS = 5 * 60_000
/**
 * An echo is a read, by another client, of a key that is just being written. `share`: the share of writes
 * that get one. `afterMs`: the range of its delay.
 */
const ECHOES = { share: 0.3, afterMs: [0, 5] } as const
/** Share of the operations that use a boundary value for a time or a number. */
const EDGE_SHARE = 0.05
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
  readonly clients: number
  readonly durationMs: number
}

export class TortureWorkload {
  readonly #cluster: LocalCluster
  readonly #options: LoadOptions
  readonly #groups: WorkloadKeyGroupPool
  readonly #pauseMsMax: number
  readonly #engines: ClientEngine[] = []
  readonly #workloads: KvClientWorkload[] = []
  readonly #witnesses: (PinnedReader | RecordingRedisClient)[] = []

  /**
   * Starts the clients. Half of them write with sessions. Each server also gets one reader that uses no other
   * server. Two Redis clients are added.
   */
  static async start(cluster: LocalCluster, options: LoadOptions): Promise<TortureWorkload> {
    const load = new TortureWorkload(cluster, options)
    try {
      for (let i = 0; i < options.clients; i++) await load.#addClient(i)
      for (const { name } of cluster.servers) {
        const reader = await load.#pinnedAt(name)
        load.#witnesses.push(reader)
        reader.start()
      }
      for (const workload of load.#workloads) workload.start()
      for (const name of ['ioredis-1', 'ioredis-2'])
        load.#witnesses.push(RecordingRedisClient.start(cluster, name, load.#optionsOf(name)))
      return load
    } catch (error) {
      await load.close()
      throw error
    }
  }

  private constructor(cluster: LocalCluster, options: LoadOptions) {
    const chains = Array.from({ length: cluster.options.chains ?? 1 }, (_, i) => asChainId(`c${i}`))
    this.#cluster = cluster
    this.#options = options
    this.#groups = new WorkloadKeyGroupPool(chains)
    this.#pauseMsMax = PAUSE_MS * Math.max(1, options.durationMs / FULL_RATE_MS)
  }

  async #addClient(index: number): Promise<void> {
    const { transport = 'tcp' } = this.#cluster.options
    const exactlyOnce = index % 2 === 0
    const engine = await startClientEngine({ servers: this.#cluster.clientServers, transport, exactlyOnce })
    this.#engines.push(engine)
    const name = `${exactlyOnce ? 'client' : 'raw'}-${index + 1}`
    const { history, rng } = this.#options
    this.#workloads.push(
      new KvClientWorkload({
        client: clientOver(engine, name),
        rng: rng.fork(name),
        history,
        groups: this.#groups,
        thinkMs: [0, this.#pauseMsMax],
        echoes: ECHOES,
        edgeShare: EDGE_SHARE,
        committed: null,
        programs: false,
        caches: false,
      }),
    )
  }

  #pinnedAt(server: string): Promise<PinnedReader> {
    return PinnedReader.open(this.#cluster, server, this.#optionsOf(`pinned ${server}`))
  }

  #optionsOf(witness: string) {
    const { history, rng } = this.#options
    return { history, groups: this.#groups, rng: rng.fork(witness), pauseMsMax: this.#pauseMsMax }
  }

  /** Stops the clients after their current operations. */
  async stop(): Promise<void> {
    for (const workload of this.#workloads) workload.finish()
    await Promise.all(this.#witnesses.splice(0).map((witness) => witness.stop()))
    for (const endsAt = performance.now() + ENDED_WITHIN_MS; performance.now() < endsAt; await sleep(20))
      if (this.#workloads.every(({ open }) => open === 0)) return
    throw new Error('clients wait for ever for their answers')
  }

  /** Reads every key once more, at the end of its history. @returns whether all of them could be read. */
  async readBack(signal: AbortSignal): Promise<boolean> {
    const reading = this.#workloads.map((workload, i) => {
      const share = this.#groups.all.filter((_, index) => index % this.#workloads.length === i)
      return new Promise<void>((resolve) => workload.readAll(share, resolve))
    })
    const late = sleep(READ_WITHIN_MS, false, { signal })
    return Promise.race([Promise.all(reading).then(() => true), late])
  }

  /**
   * Reads the keys at each server separately, because the replicas of a chain must agree. A server that does
   * not answer is assumed not to be a member.
   */
  async readBackAtServers(signal: AbortSignal): Promise<void> {
    for (const { name } of this.#cluster.servers) {
      const reader = await this.#pinnedAt(name)
      try {
        let unanswered = 0
        for (const group of this.#groups.all) {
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
    for (const workload of this.#workloads) workload.finish()
    await Promise.all([
      ...this.#witnesses.splice(0).map((witness) => witness.stop()),
      ...this.#engines.splice(0).map((engine) => engine.close()),
    ])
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
  submit: (operation, waiter) => {
    engine.submit(
      { ...operation, id: engine.newId() },
      {
        done: (result) => queueMicrotask(() => waiter.done(result)),
        failed: (error) => queueMicrotask(() => waiter.failed(error)),
      },
    )
    return true
  },
})
