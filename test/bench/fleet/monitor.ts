/** Samples the fleet's requests, the CPU time and the state of the chain, and prints the progress. */
import { setTimeout as sleep } from 'node:timers/promises'
import { areAllChainsFullyReplicated } from '../../../server/node/cluster/chain-state.ts'
import { readCpuSeconds } from '../../../workbench/compare/process-cpu.ts'
import { tell } from '../large/report.ts'
import { KINDS } from './clients.ts'
import type { Fleet } from './fleet.ts'
import { mergeTallies, sum, type Tally } from './tally.ts'

export interface Sample extends Tally {
  readonly seconds: number
  readonly nodeCpuSeconds: readonly number[]
  readonly clientCpuSeconds: number
}

export const GROUPS = [...KINDS, 'writes']
const SAMPLE_MS = 1000
const SAMPLES_PER_LINE = 5
/** The nodes are asked rarely, because their answers come out of their quota. */
const STATUS_MS = 2000

export class Monitor {
  /** The chain is `unknown` while a node does not answer. */
  chain: 'whole' | 'broken' | 'unknown' = 'unknown'
  readonly #fleet: Fleet
  readonly #cpuSecondsByPid = new Map<number, number>()
  #sampledAtMs = performance.now()

  constructor(fleet: Fleet) {
    this.#fleet = fleet
  }

  /** Keeps `chain` current until the process ends. */
  async followChain(): Promise<never> {
    for (;;) {
      const statuses = await this.#fleet.cluster.serverStatuses()
      if (statuses.includes(null)) this.chain = 'unknown'
      else
        this.chain = areAllChainsFullyReplicated(statuses, { chainCount: 1, memberCount: 3 })
          ? 'whole'
          : 'broken'
      await sleep(STATUS_MS)
    }
  }

  /** Takes a sample every second until `isDone`, and returns their total. */
  async until(label: string, isDone: (samples: readonly Sample[]) => boolean): Promise<Sample> {
    await this.#takeSample() // This discards what has happened before.
    const samples: Sample[] = []
    do {
      await sleep(SAMPLE_MS)
      samples.push(await this.#takeSample())
      if (samples.length % SAMPLES_PER_LINE !== 0) continue
      const latest = describeSample(mergeSamples(samples.slice(-SAMPLES_PER_LINE)))
      tell(`${label} +${mergeSamples(samples).seconds.toFixed(0)} s: ${latest}; chain ${this.chain}`)
    } while (!isDone(samples))
    return mergeSamples(samples)
  }

  async during(label: string, work: Promise<unknown>): Promise<Sample> {
    let isDone = false
    const working = work.finally(() => {
      isDone = true
    })
    const [total] = await Promise.all([this.until(label, () => isDone), working])
    return total
  }

  async #takeSample(): Promise<Sample> {
    const { cluster, clientProcesses } = this.#fleet
    const tally = mergeTallies(await this.#fleet.call('takeTally', null))
    if (!cluster.nodes.every(({ isRunning }) => isRunning)) throw new Error('a node has died')
    const beforeMs = this.#sampledAtMs
    this.#sampledAtMs = performance.now()
    return {
      ...tally,
      seconds: (this.#sampledAtMs - beforeMs) / 1000,
      nodeCpuSeconds: cluster.nodes.map(({ pids }) => sum(pids.map((pid) => this.#takeCpuSeconds(pid)))),
      clientCpuSeconds: sum(clientProcesses.map(({ pid }) => (pid === null ? 0 : this.#takeCpuSeconds(pid)))),
    }
  }

  #takeCpuSeconds(pid: number): number {
    const before = this.#cpuSecondsByPid.get(pid) ?? 0
    const now = readCpuSeconds(pid) ?? before
    this.#cpuSecondsByPid.set(pid, now)
    return now - before
  }
}

export function mergeSamples(samples: readonly Sample[]): Sample {
  const total = (pick: (sample: Sample) => number) => sum(samples.map(pick))
  return {
    ...mergeTallies(samples),
    seconds: total(({ seconds }) => seconds),
    nodeCpuSeconds:
      samples[0]?.nodeCpuSeconds.map((_, i) => total((one) => one.nodeCpuSeconds[i] ?? 0)) ?? [],
    clientCpuSeconds: total(({ clientCpuSeconds }) => clientCpuSeconds),
  }
}

export const rateOf = (sample: Sample, field: 'offered' | 'served' | 'prompt', group = 'all'): number =>
  (sample[field][group] ?? 0) / sample.seconds

export function describeSample(sample: Sample): string {
  const percent = (cpuSeconds: number) => ((100 * cpuSeconds) / sample.seconds).toFixed(0)
  const groups = GROUPS.map((group) => `${group} ${rateOf(sample, 'served', group).toFixed(0)}`)
  const failures = Object.entries(sample.failed).map(([error, count]) => `${count} × ${error}`)
  return [
    `served ${rateOf(sample, 'served').toFixed(0)} of ${rateOf(sample, 'offered').toFixed(0)}/s (${groups.join(', ')})`,
    `promptly ${rateOf(sample, 'prompt').toFixed(0)}/s`,
    `failed: ${failures.join(', ') || 'none'}`,
    `CPU: nodes ${sample.nodeCpuSeconds.map(percent).join('/')} %, clients ${percent(sample.clientCpuSeconds)} %`,
    `clients' stall ${sample.stallMs.toFixed(0)} ms`,
  ].join('; ')
}
