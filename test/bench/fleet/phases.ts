/** The phases that run under the steady load. Each throws if the cluster fails it. */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { asError } from '../../../runtime/as-error.ts'
import { KINDS, type Kind, OPEN_CLIENT, TIMEOUT_MS, USER } from './clients.ts'
import type { Fleet } from './fleet.ts'
import { describeSample, GROUPS, type Monitor, mergeSamples, rateOf, type Sample } from './monitor.ts'
import { sum } from './tally.ts'

/** The numbers are the options of the command line, whose help explains them. */
export interface Run {
  readonly fleet: Fleet
  readonly monitor: Monitor
  readonly clientCount: number
  readonly rate: number
  readonly quotaPercent: number | null
  readonly windowSeconds: number
  readonly longSeconds: number
  readonly patienceSeconds: number
  report(result: string): void
}

const SHARES: Record<Kind, number> = { native: 0.56, redis: 0.2, http: 0.2, mirror: 0.04 }
const QUOTA_ROUNDS_MAX = 3
const QUOTA_TOLERANCE_PERCENT = 5
const RECOVERED_SHARE = 0.9
/** A rate is averaged over this many samples, so a recovery is reported up to this many seconds late. */
const RATE_SAMPLES = 5
const PARTITION_MS = 10_000
const OVERLOAD_FACTOR = 3
const OFFERED_FACTOR_MIN = 2.8
/** Each client process has this many requests in flight while the capacity is measured. */
const CAPACITY_IN_FLIGHT = 50
const MIRROR_WAIT_TIMEOUT_MS = 30_000

/** Starts the steady load, and gives each node twice the CPU time that the nodes need on average. */
export async function beginSteadyLoad(run: Run): Promise<void> {
  const { fleet, monitor, rate, report } = run
  const measure = (label: string) => monitor.during(label, sleep(1000 * run.windowSeconds))
  const meanPercent = ({ nodeCpuSeconds, seconds }: Sample) =>
    (100 * sum(nodeCpuSeconds)) / nodeCpuSeconds.length / seconds
  for (const kind of KINDS)
    await monitor.during(`connecting ${kind}`, fleet.resize(kind, SHARES[kind] * run.clientCount))
  report(`Clients: ${KINDS.map((kind) => `${fleet.counts[kind]} ${kind}`).join(', ')}.`)
  void monitor.followChain()
  await fleet.offer(rate)
  let steady = await measure('without a quota')
  let [quota, used] = [0, 0]
  // The nodes get faster as they warm up, so the quota may need a correction.
  for (let round = 0; round < QUOTA_ROUNDS_MAX; round++) {
    quota = run.quotaPercent ?? 2 * meanPercent(steady)
    fleet.limitCpu(quota)
    steady = await measure('steady')
    used = (100 * meanPercent(steady)) / quota
    if (run.quotaPercent !== null || Math.abs(used - 50) <= QUOTA_TOLERANCE_PERCENT) break
  }
  report(
    `Quota: ${quota.toFixed(0)} % of a core for each node. On average they use ${used.toFixed(0)} % of that.`,
  )
  if (quota * fleet.cluster.nodes.length > 100 * (availableParallelism() - 1))
    report('  The quotas leave less than one core to the clients. If these stall, lower --rate.')
  report(`Steady load: ${describeSample(steady)}.`)
  if (rateOf(steady, 'prompt') < RECOVERED_SHARE * rate) throw new Error('the steady load is not carried')
}

export async function restart(run: Run): Promise<void> {
  await run.fleet.restartNodes()
  await awaitRecovery(run, 'After the restart')
}

export async function partition(run: Run): Promise<void> {
  const heal = await run.fleet.cutNetwork()
  await run.monitor.during('without a network', sleep(PARTITION_MS))
  await heal()
  await awaitRecovery(run, 'After the partition')
}

/**
 * A read costs a client about as much as a node, so clients on the same machine cannot offer three times the
 * capacity for reads. The overload therefore has many writes.
 */
export async function overload(run: Run): Promise<void> {
  const { fleet, monitor, report } = run
  await fleet.call('setMix', 'many-writes')
  const saturation = fleet.call('saturate', { inFlight: CAPACITY_IN_FLIGHT, seconds: run.windowSeconds })
  const [capacity] = await Promise.all([
    monitor.until('capacity', (samples) => samples.length >= run.windowSeconds),
    saturation,
  ])
  report(`Capacity: ${describeSample(capacity)}.`)
  await fleet.offer(OVERLOAD_FACTOR * rateOf(capacity, 'served'))
  const overloaded = await monitor.during('overload', sleep(1000 * run.longSeconds))
  await fleet.offer(run.rate)
  await fleet.call('setMix', 'usual')
  const factor = rateOf(overloaded, 'offered') / rateOf(capacity, 'served')
  report(`Overload at ${factor.toFixed(1)} times the capacity: ${describeSample(overloaded)}.`)
  await awaitRecovery(run, 'After the overload')
  if (factor < OFFERED_FACTOR_MIN) throw new Error('the clients were too slow to offer the overload')
}

export async function password(run: Run): Promise<void> {
  await sleep(TIMEOUT_MS) // The requests of the previous phase end meanwhile.
  const total = await run.monitor.during('password', changePassword(run))
  run.report(`Change of password, in ${total.seconds.toFixed(0)} s: ${describeSample(total)}.`)
  if (Object.keys(total.failed).length > 0) throw new Error('requests failed during the change of password')
  const outdated = await OPEN_CLIENT.http(run.fleet.login, 0)
  const status = await outdated.read().then(
    () => '200',
    (error) => asError(error).message,
  )
  if (status !== '401') throw new Error(`the old password was answered with ${status}, and not with 401`)
  await checkMirrors(run)
}

async function changePassword({ fleet, longSeconds }: Run): Promise<void> {
  const { cluster } = fleet
  const file = join(cluster.options.directory, 'new.password')
  await cluster.command('secret', file)
  await cluster.command('user', 'passwd', USER, '--keep-old', '--password-file', file)
  const login = { ...fleet.login, password: readFileSync(file, 'utf8').trim() }
  await fleet.call('replaceAll', { login, seconds: longSeconds })
  await cluster.command('user', 'passwd', USER, '--drop-old')
  await sleep(TIMEOUT_MS) // A request that hangs now must have the time to fail.
}

/** Waits until the chain is whole and all rates are back, and that has lasted for `windowSeconds`. */
async function awaitRecovery(run: Run, label: string): Promise<void> {
  const { monitor } = run
  const conditions = ['chain', 'all', ...GROUPS]
  /** The second since which each condition has held without a break. */
  const heldSince = new Map<string, number>()
  const hasRecovered = (seconds: number) =>
    conditions.every((name) => seconds - (heldSince.get(name) ?? seconds) >= run.windowSeconds)
  const holds = (name: string, latest: Sample) => {
    if (name === 'chain') return monitor.chain === 'whole'
    const wanted = name === 'all' ? run.rate : rateOf(latest, 'offered', name)
    return wanted > 0 && rateOf(latest, 'prompt', name) >= RECOVERED_SHARE * wanted
  }
  const total = await monitor.until(label, (samples) => {
    const { seconds } = mergeSamples(samples)
    const latest = mergeSamples(samples.slice(-RATE_SAMPLES))
    for (const name of conditions) {
      if (holds(name, latest)) heldSince.set(name, heldSince.get(name) ?? seconds)
      else heldSince.delete(name)
    }
    return hasRecovered(seconds) || seconds > run.patienceSeconds + run.windowSeconds
  })
  const time = (name: string) => (heldSince.has(name) ? `${heldSince.get(name)?.toFixed(0)} s` : 'never')
  const groups = GROUPS.map((group) => `${group} ${time(group)}`).join(', ')
  run.report(`${label}: whole chain ${time('chain')}, 90 % of the rate ${time('all')} (${groups}).`)
  run.report(`  In these ${total.seconds.toFixed(0)} s: ${describeSample(total)}.`)
  if (!hasRecovered(total.seconds)) throw new Error(`no lasting recovery within ${run.patienceSeconds} s`)
  await checkMirrors(run)
}

async function checkMirrors({ fleet, report }: Run): Promise<void> {
  const marker = randomUUID()
  await fleet.call('writeMarker', marker)
  const check = async () => {
    const count = sum(await fleet.call('countMirrorsWith', marker))
    if (count < fleet.counts.mirror) throw new Error(`only ${count} of ${fleet.counts.mirror} mirrors follow`)
  }
  await fleet.cluster.repeat(check, { timeoutMs: MIRROR_WAIT_TIMEOUT_MS })
  report(`  All ${fleet.counts.mirror} mirrors answer with a new write from their memory.`)
}
