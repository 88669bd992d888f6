/**
 * The long run: README's cluster under every fault, with the clients and the checker of the torture
 * (docs/TORTURE.md). After a quarter of the time, a rolling upgrade begins. In the last two thirds, one node
 * is not restarted, and is measured after each round.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatShortDuration } from '../../../cli/output/print.ts'
import { formatMedianAndRange, medianAndRange } from '../../../compare/statistics.ts'
import type { HistoryRecorder } from '../../../sim/client/history.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { startNameServer } from '../../support/name-server.ts'
import { buildNextRelease } from '../../support/next-release.ts'
import { checkHistory } from '../checker.ts'
import { newHistory, timeUs } from '../clock.ts'
import { computeFaultImpact } from '../fault-impact.ts'
import { writeDoubtfulParts } from '../history-file.ts'
import { connectIoredisSentinel, connectNodeRedisSentinel } from '../redis-connections.ts'
import { runSystemCommand } from '../system-command.ts'
import { prepareTestbed, type Testbed } from '../testbed.ts'
import { type TortureOptions, TortureRefusal, type TortureResult, type TortureTalk } from '../torture.ts'
import { TortureWorkload } from '../workload.ts'
import { Backups } from './backups.ts'
import { ExpiringKeys } from './expiring-keys.ts'
import { afterWarmUp, formatUsage, growingQuantities, sampleUsage, type UsageSample } from './growth.ts'
import { checkLastingKeys, writeLastingKeys } from './lasting-keys.ts'
import { Machine } from './machine.ts'
import type { FaultTargets } from './machine-faults.ts'
import { NodeCluster } from './node-cluster.ts'
import { hideNamespaces } from './own-mounts.ts'
import { drawLongRun, type LongRunRecord } from './picture.ts'
import { Rounds } from './rounds.ts'

type LongRunOptions = Pick<TortureOptions, 'entry' | 'durationMs' | 'seed' | 'out' | 'command'>

const MACHINES = ['a', 'b', 'c', 'd']
const NATIVE_CLIENTS = 6
const PAUSE_MS_MAX = 150
/** A group of keys is read for the last time, and deleted, when it is this old. */
const KEYS_LIVE_MS = 180_000
const CALM_MS = [2000, 8000] as const
/** Growth is checked only in a node that has run this long, of which the first half is its warm-up. */
const STEADY_MS_MIN = 20 * 60_000

export async function runLongRun(options: LongRunOptions, talk: TortureTalk): Promise<TortureResult> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-torture-'))
  const out = options.out ?? mkdtempSync(join(tmpdir(), 'catenary-torture-out-'))
  await hideNamespaces()
  const faults = ['partition', 'power-cut'] as const
  const testbed = await prepareTestbed({ directory, names: MACHINES, faults, transport: 'tcp' })
  try {
    const history = newHistory()
    const { record, problems } = await onMachines({ ...options, directory, out }, testbed, history, talk)
    writeFileSync(join(out, 'long-run.svg'), drawLongRun(record))
    talk.say(`checking ${history.operations} operations`)
    const checked = await checkHistory(history.events, talk)
    writeDoubtfulParts(out, history.events, checked, options)
    return { figures: computeFaultImpact(history.events, record.faults, record), checked, problems, out }
  } finally {
    await testbed.close()
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  }
}

/** Founds the cluster, lets it suffer, and restores its last backup into a new one. */
async function onMachines(
  options: LongRunOptions & { readonly directory: string; readonly out: string },
  { refused, network, bootIds, disks, site }: Testbed,
  history: HistoryRecorder,
  talk: TortureTalk,
) {
  if (network === null || bootIds === null) throw new TortureRefusal(`--nodes: ${[...refused.values()][0]}`)
  const { directory, entry } = options
  const logDirectory = join(options.out, 'logs')
  mkdirSync(logDirectory, { recursive: true })
  const machines = [...disks].map(([name, disk]) => {
    const logFile = join(logDirectory, `${name}.log`)
    writeFileSync(logFile, '')
    return new Machine({ name, network, disk, launcher: site(name).launcher, entry, logFile })
  })
  const addresses = new Map(machines.map(({ name, address }) => [name, address]))
  const nameServer = await startNameServer(network.site('clients').host, addresses)
  writeFileSync(join(directory, 'resolv.conf'), `nameserver ${network.site('clients').host}\n`)
  await runSystemCommand('mount', ['--bind', join(directory, 'resolv.conf'), '/etc/resolv.conf'])
  const killAll = () => Promise.all(machines.map((machine) => machine.kill()))
  try {
    const nextRelease = buildNextRelease(join(directory, 'next-release'))
    const place = { entry, directory, logDirectory, signal: talk.signal }
    const cluster = await NodeCluster.found({ ...place, machines })
    await cluster.untilFullStrength()
    await writeLastingKeys(cluster.connectOptions)
    const backups = new Backups(cluster, directory)
    await backups.take()
    talk.say(`three nodes and a spare are up at ${new Date().toISOString()}; seed ${options.seed}`)
    const targets = { cluster, network, bootIds, addresses, backups, nextRelease }
    const result = await suffer(options, targets, history, talk)

    await killAll()
    for (const machine of machines) {
      machine.erase()
      machine.entry = entry
    }
    await backups.restoreInto(await NodeCluster.found({ ...place, machines: machines.slice(0, 1) })).then(
      () => talk.say('the last backup is restored in a new cluster'),
      (error: Error) => result.problems.push(`the last backup: ${error.message}`),
    )
    return result
  } finally {
    await killAll()
    nameServer.close()
  }
}

/** Runs the clients and the rounds of faults, and reads every key at the end. */
async function suffer(
  { seed, durationMs }: LongRunOptions,
  targets: FaultTargets,
  history: HistoryRecorder,
  talk: TortureTalk,
): Promise<{ record: LongRunRecord; problems: string[] }> {
  const { cluster } = targets
  const rng = new Rng(seed)
  const redis = new Map([
    ['ioredis', connectIoredisSentinel(cluster.sentinelLogin)],
    ['node-redis', await connectNodeRedisSentinel(cluster.sentinelLogin)],
  ])
  const load = await TortureWorkload.start({
    history,
    rng: rng.fork('load'),
    connect: cluster.connectOptions,
    clients: NATIVE_CLIENTS,
    chains: 2,
    redis,
    pauseMsMax: PAUSE_MS_MAX,
  })
  const expiring = new ExpiringKeys(connectIoredisSentinel(cluster.sentinelLogin), rng.fork('expiring'))
  const writers = NATIVE_CLIENTS + redis.size
  const rounds = new Rounds({ targets, history, writers, rng: rng.fork('faults'), talk })
  const [usage, problems]: [UsageSample[], string[]] = [[], []]
  const retiring = new AbortController()
  const retired = retireOldKeys(load, retiring.signal)
  const fromUs = timeUs()
  try {
    await runRounds(rounds, cluster, { durationMs, rng, usage }).catch((error: Error) => {
      talk.signal.throwIfAborted()
      problems.push(`the run has ended early: ${error.message}`)
      talk.say(`PROBLEM: ${problems.at(-1)}`)
    })
    const record = { events: history.events, faults: rounds.inflicted, usage, fromUs, toUs: timeUs() }
    retiring.abort()
    await Promise.all([retired, load.stop(), expiring.stop()])
    if (!(await load.readBack(talk.signal))) problems.push('not every key can be read at the end')
    await load.readBackAtServers(talk.signal)
    await checkLastingKeys(cluster.connectOptions).catch((error: Error) => problems.push(error.message))
    await cluster.command('scrub').catch((error: Error) => problems.push(error.message))

    const recovery = medianAndRange(rounds.recoveriesMs)
    if (recovery !== null)
      talk.say(
        `${rounds.recoveriesMs.length} rounds; recovery: ${formatMedianAndRange(recovery, formatShortDuration)}`,
      )
    talk.say(
      `expiring keys: ${expiring.checked.present} read before their end, ${expiring.checked.absent} after it`,
    )
    const steadyMs = (record.toUs - (usage[0]?.atUs ?? record.toUs)) / 1000
    const warm = afterWarmUp(usage)
    talk.say(`one node was not restarted in the last ${(steadyMs / 60_000).toFixed(1)} minutes`)
    talk.say(`its use in the second half of that time:\n${formatUsage(warm)}`)
    if (steadyMs < STEADY_MS_MIN) talk.say('that is too short to tell whether anything grows')
    else problems.push(...growingQuantities(warm).map((quantity) => `this grows with time: ${quantity}`))
    return { record, problems: [...problems, ...rounds.problems, ...expiring.problems] }
  } finally {
    retiring.abort()
    await Promise.all([load.close(), expiring.stop()])
  }
}

/** Runs rounds until the time is over, and the steady node has had two thirds of it. Adds to `usage`. */
async function runRounds(
  rounds: Rounds,
  cluster: NodeCluster,
  { durationMs, rng, usage }: { durationMs: number; rng: Rng; usage: UsageSample[] },
): Promise<void> {
  const runWhile = async (goesOn: () => boolean) => {
    while (goesOn()) {
      await rounds.runOne()
      await sleep(rng.between(...CALM_MS))
      if (rounds.steady !== null) usage.push(await sampleUsage(cluster, rounds.steady, usage.at(-1)))
    }
  }
  const beganMs = performance.now()
  await runWhile(() => performance.now() < beganMs + durationMs / 4)
  rounds.toUpgrade = [...cluster.machines]
  await runWhile(() => rounds.toUpgrade.length > 0 || performance.now() < beganMs + durationMs / 3)
  await cluster.repeat(() => cluster.command('upgrade', 'finish'))
  const steady = rng.pick(cluster.machines.filter(({ hasCoordinator }) => hasCoordinator))
  const { pid } = steady
  rounds.steady = steady
  usage.push(await sampleUsage(cluster, steady))
  const endsMs = performance.now() + (2 * durationMs) / 3
  await runWhile(() => performance.now() < endsMs)
  if (steady.pid !== pid) throw new Error(`${steady.name} was restarted while it was measured`)
}

/** Keeps the amount of data the same, until the signal. */
async function retireOldKeys(load: TortureWorkload, signal: AbortSignal): Promise<void> {
  const counts: { atMs: number; groups: number }[] = []
  try {
    for (;;) {
      await sleep(1000, undefined, { signal })
      counts.push({ atMs: performance.now(), groups: load.groupCount })
      const old = counts.findLast(({ atMs }) => performance.now() - atMs > KEYS_LIVE_MS)
      // The newest groups may still be in use, if the cluster has been down all that time.
      await load.retire(Math.max(0, (old?.groups ?? 0) - 10), signal)
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}
