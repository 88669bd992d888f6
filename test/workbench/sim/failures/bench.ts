/**
 * A simulated cluster with default settings, readers and writers, in which a test injects lasting faults and
 * measures what the clients notice. All times are milliseconds of virtual time since the last `inject`.
 *
 * @example
 * const bench = await Bench.begin()
 * const head = bench.at('head')
 * bench.inject({ type: 'hung-disk', target: head, forMs: FOR_EVER })
 * await bench.runForSeconds(8)
 * expect(bench.longestStallMs).toBeLessThan(5_000)
 * expect(bench.dropped).toEqual([head.name])
 * await bench.check()
 */
import { expect } from 'vitest'
import type { KvInput } from '../../../../workbench/sim/checker/operations.ts'
import { eventsToOperations } from '../../../../workbench/sim/client/history-recorder.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../../workbench/sim/cluster-faults.ts'
import { FAULT_FREE_ENVIRONMENT, type SimClusterShape } from '../../../../workbench/sim/cluster-shape.ts'
import { Nemesis } from '../../../../workbench/sim/faults/nemesis.ts'
import type { Fault } from '../../../../workbench/sim/faults/plan.ts'
import { resolveFaultTarget } from '../../../../workbench/sim/faults/targets.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { HashedEventTrace, type TraceLineCallback } from '../../../../workbench/sim/kernel/trace.ts'

export const FOR_EVER = 3_600_000
export const POSITIONS = ['head', 'middle', 'tail'] as const
export type Position = (typeof POSITIONS)[number]

/** A chain of three and an idle spare. */
const SHAPE: Partial<SimClusterShape> = {
  coordinators: 3,
  servers: 4,
  thinkMs: [20, 100],
}
/** How long the clients work before the first fault. */
const WARM_UP_S = 2
const READS = ['get', 'multi-get']

interface BenchOptions {
  readonly seed?: number
  readonly shape?: Partial<SimClusterShape>
  readonly trace?: TraceLineCallback
}

/** An operation that a client has called. One without an answer ends now. */
interface Span {
  readonly fromMs: number
  readonly toMs: number
  readonly isAnswered: boolean
}

export class Bench {
  readonly cluster: SimCluster
  /** The servers that have left the chain since the warm-up, in that order and each once. */
  readonly dropped: string[] = []
  readonly #nemesis: Nemesis
  #faultUs = 0

  /** Starts the cluster, and lets its clients work for a while. */
  static async begin(options: BenchOptions = {}): Promise<Bench> {
    const { seed = 1, shape, trace } = options
    const cluster = new SimCluster({
      rng: new Rng(seed),
      shape: { ...SHAPE, ...shape },
      trace: new HashedEventTrace(trace),
    })
    expect(await cluster.begin()).toBe(true)
    await cluster.runForSeconds(WARM_UP_S)
    return new Bench(cluster, seed)
  }

  private constructor(cluster: SimCluster, seed: number) {
    this.cluster = cluster
    const plan = {
      seed,
      durationMs: 0,
      clients: 0,
      kinds: [],
      environment: FAULT_FREE_ENVIRONMENT,
      actions: [],
    }
    this.#nemesis = new Nemesis(createClusterFaults(cluster), plan)
    const { chains } = cluster.observer
    const onConfig = chains.onConfig.bind(chains)
    chains.onConfig = (before, config) => {
      for (const { server } of before?.members ?? [])
        if (!config.members.some((one) => one.server === server) && !this.dropped.includes(server))
          this.dropped.push(server)
      onConfig(before, config)
    }
  }

  /** The server that has this position now, as the target of a fault. */
  at(role: Position): { readonly role: 'process'; readonly name: string } {
    const name = resolveFaultTarget(createClusterFaults(this.cluster), { role, chain: 'c0' })
    return { role: 'process', name: name ?? expect.fail(`the chain has no ${role}`) }
  }

  inject(...faults: Fault[]): void {
    this.#faultUs = this.cluster.scheduler.nowUs
    // The kind matters only in runs that lose the coordinators' data.
    for (const fault of faults) this.#nemesis.do({ kind: 'crash', atMs: 0, fault })
  }

  async runForSeconds(count: number): Promise<void> {
    await this.cluster.runForSeconds(count)
    expect(this.cluster.failure).toBeNull()
  }

  /** The longest time since the fault in which no write was acknowledged. */
  get longestStallMs(): number {
    const acks = this.#spans('write').flatMap(({ toMs, isAnswered }) =>
      isAnswered && toMs > 0 ? [toMs] : [],
    )
    const times = [0, ...acks.sort((a, b) => a - b), this.#nowMs]
    return Math.max(...times.map((ms, i) => ms - (times[i - 1] ?? 0)))
  }

  /** The writes per second that were acknowledged in a period. A negative time is before the fault. */
  writeRate(fromMs: number, toMs = this.#nowMs): number {
    const acked = this.#spans('write').filter(
      (one) => one.isAnswered && one.toMs > fromMs && one.toMs <= toMs,
    )
    return (1000 * acked.length) / (toMs - fromMs)
  }

  /** The latencies of the operations that were called since `fromMs`, shortest first. */
  latenciesMs(kind: 'read' | 'write', fromMs: number): number[] {
    const called = this.#spans(kind).filter((one) => one.fromMs >= fromMs)
    return called.map((one) => one.toMs - one.fromMs).sort((a, b) => a - b)
  }

  /** Checks, while the faults last, that all keys can be read, and that the history is linearizable. */
  async check(): Promise<void> {
    await stopClientsAndRunFinalChecks(this.cluster)
    checkKvClientHistory(this.cluster)
    expect(this.cluster.failure).toBeNull()
  }

  /** Ends all faults. */
  heal(): void {
    this.#nemesis.heal()
  }

  get #nowMs(): number {
    return (this.cluster.scheduler.nowUs - this.#faultUs) / 1000
  }

  #spans(kind: 'read' | 'write'): Span[] {
    return eventsToOperations(this.cluster.history.events)
      .filter(({ input }) => READS.includes((input as KvInput).f) === (kind === 'read'))
      .map((one) => ({
        fromMs: (one.call - this.#faultUs) / 1000,
        toMs: Math.min((one.return - this.#faultUs) / 1000, this.#nowMs),
        isAnswered: one.output !== null,
      }))
  }
}
