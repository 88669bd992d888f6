/**
 * Measures how fast simulations are: `npm run bench sim -- [seeds]`. It counts CPU time, so
 * that other work on the machine matters little. It measures after the JIT has warmed up, because most of a
 * long run is spent in that state.
 */
import { SimCluster } from '../../sim/cluster.ts'
import type { SimClusterAndWorkloadSpec } from '../../sim/cluster-shape.ts'
import { Rng } from '../../sim/kernel/rng.ts'
import { simulate } from '../../sim/simulate.ts'

const SEEDS = 50
const WARM_SEEDS = 15
const WARM_FROM_SEED = 1_000_000
const WARM_S = 1_000
const MEASURED_S = 1_000
const BOOT_S = 10
/**
 * Heartbeats, ticks and retries are this many times slower in a cluster whose parts are far from each other.
 */
const WIDE_AREA_PACE = 5

interface Cost {
  readonly virtualSeconds: number
  readonly events: number
  readonly cpuSeconds: number
}

/**
 * A cluster without faults: three coordinators, one chain of three servers, and eight clients that each send
 * one request a second.
 */
const calm = (pace: number): Partial<SimClusterAndWorkloadSpec> => ({
  coordinators: 3,
  clients: 8,
  sessionTimeoutMs: 4_000 * pace,
  thinkMs: [500, 1_500],
  plainClients: 0.25,
  retainedBytesMax: 1024 * 1024,
  pace,
})

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function costOfCalm(pace: number): Promise<Cost> {
  const cluster = new SimCluster({ shape: calm(pace), rng: new Rng(1) })
  const { scheduler } = cluster
  const pass = async (seconds: number) => {
    await cluster.seconds(seconds)
    if (cluster.failure !== null) throw new Error(cluster.failure.what)
  }
  cluster.boot()
  await pass(BOOT_S * pace)
  cluster.startClients()
  await pass(WARM_S)
  const eventsBefore = scheduler.count
  const began = cpuSeconds()
  await pass(MEASURED_S)
  return {
    virtualSeconds: MEASURED_S,
    events: scheduler.count - eventsBefore,
    cpuSeconds: cpuSeconds() - began,
  }
}

async function costOfSeeds(from: number, count: number): Promise<Cost> {
  const began = cpuSeconds()
  let virtualSeconds = 0
  let events = 0
  for (let seed = from; seed < from + count; seed++) {
    const result = await simulate({ seed })
    if (result.failure !== null) console.log(`seed ${seed} fails: ${result.failure.what}`)
    virtualSeconds += result.virtualSeconds
    events += result.events
  }
  return { virtualSeconds, events, cpuSeconds: cpuSeconds() - began }
}

function say(what: string, { virtualSeconds, events, cpuSeconds }: Cost, seeds = 0): void {
  const fields = [
    `${(virtualSeconds / cpuSeconds).toFixed(0)} simulated seconds per CPU second`,
    `${(events / virtualSeconds).toFixed(0)} events per simulated second`,
    `${((cpuSeconds / events) * 1e6).toFixed(1)} us per event`,
    ...(seeds === 0 ? [] : [`${(seeds / cpuSeconds).toFixed(1)} seeds per CPU second`]),
  ]
  console.log(`${what}: ${fields.join(', ')}`)
}

const seeds = Number(process.argv[2] ?? SEEDS)
if (!Number.isSafeInteger(seeds) || seeds < 0)
  throw new RangeError(`${process.argv[2]} seeds: give a whole number`)
say('3 coordinators, 3 servers, 8 clients', await costOfCalm(1))
say(`the same, heartbeats ${WIDE_AREA_PACE} times slower`, await costOfCalm(WIDE_AREA_PACE))
if (seeds > 0) {
  await costOfSeeds(WARM_FROM_SEED, WARM_SEEDS)
  say(`${seeds} drawn seeds, faults on, checked`, await costOfSeeds(1, seeds), seeds)
}
