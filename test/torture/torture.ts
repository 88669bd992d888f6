/**
 * The torture: a cluster of nodes under faults, with clients whose history is checked (docs/internals/TESTING.md). It
 * begins on the last release, and is upgraded to this build. In the last two thirds of a long run, one node
 * is not restarted, and is measured after each round.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { UsageError } from '../../cli/options/parse-values.ts'
import { formatShortDuration } from '../../cli/output/print.ts'
import type { Durability } from '../../protocol/cluster.ts'
import { LocalNodes } from '../../server/node/local/local-nodes.ts'
import { formatMedianAndRange, medianAndRange } from '../../workbench/compare/statistics.ts'
import type { HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { writeHistoryFile } from '../../workbench/sim/write-history.ts'
import { buildOfCommit, LAST_RELEASE_COMMIT } from '../support/build-of-commit.ts'
import { Backups } from './backups.ts'
import { CachedCounter } from './cached-counter.ts'
import { checkHistory } from './checker.ts'
import { newHistory, timeUs } from './clock.ts'
import { httpDriver, READING_DRIVERS, redisDriver } from './drivers.ts'
import { ExpiringKeys } from './expiring-keys.ts'
import { computeFaultImpact } from './fault-impact.ts'
import { afterWarmUp, formatUsage, growingQuantities, sampleUsage, type UsageSample } from './growth.ts'
import { writeDoubtfulParts } from './history-file.ts'
import { checkLastingKeys, writeLastingKeys } from './lasting-keys.ts'
import { LockHolders } from './lock-holders.ts'
import { type Machines, untilFullStrength } from './machine.ts'
import { FAULT_KINDS, type FaultTargets, MACHINE_FAULTS, type MachineFaultKind } from './machine-faults.ts'
import { PublishedMessages } from './messages.ts'
import { drawLongRun, type LongRunRecord } from './picture.ts'
import { QuietClients } from './quiet-clients.ts'
import {
  connectCachingNodeRedis,
  connectIoredisCluster,
  connectIoredisSentinel,
  connectNodeRedisSentinel,
} from './redis-connections.ts'
import { Rounds } from './rounds.ts'
import type { TortureResult, TortureTalk } from './run-torture.ts'
import { prepareTestbed, type Testbed } from './testbed.ts'
import { TortureWorkload } from './workload.ts'

interface TortureOptions {
  /** The `catenary` program. */
  readonly entry: string
  readonly durationMs: number
  readonly seed: number
  /** Null means all that this machine allows. It is an error to name a fault that it does not allow. */
  readonly faults: readonly MachineFaultKind[] | null
  readonly clients: number
  readonly durability: Durability
  readonly redis: 'sentinel' | 'cluster'
  /** The folder for the logs and the history. If null, they are kept only if something is wrong. */
  readonly out: string | null
  /** The command that is written into the history. */
  readonly command: string
}

/** The longest pause of a client. It grows with the run, because all operations are kept until the check. */
const pauseMsMaxFor = (durationMs: number) => Math.max(8, durationMs / 36_000)
/** A group of keys is read for the last time, and deleted, when it is this old. */
const KEYS_LIVE_MS = 180_000
/** The share of the time after which the upgrade begins. */
const UPGRADE_AFTER = 1 / 20
const CALM_MS = [2000, 8000] as const
/** Growth is checked only in a node that can run this long, of which the first half is its warm-up. */
const STEADY_MS_MIN = 20 * 60_000

export async function runTortureTest(options: TortureOptions, talk: TortureTalk): Promise<TortureResult> {
  // The build needs the npm registry, so it comes before the testbed replaces the name server.
  const isUpgraded = (options.faults ?? FAULT_KINDS).includes('upgrade')
  const entry = isUpgraded ? join(buildOfCommit(LAST_RELEASE_COMMIT), 'dist/cli/main.js') : options.entry
  const directory = mkdtempSync(join(tmpdir(), 'catenary-torture-'))
  const out = options.out ?? mkdtempSync(join(tmpdir(), 'catenary-torture-out-'))
  const logDirectory = join(out, 'logs')
  mkdirSync(logDirectory, { recursive: true })
  const words = ['--log-level=info', ...(options.redis === 'cluster' ? ['--no-redis-proxy'] : [])]
  const testbed = await prepareTestbed({ directory, logDirectory, entry, words })
  const history = newHistory()
  const { record, problems } = await onMachines(
    options,
    { testbed, directory, logDirectory },
    history,
    talk,
  ).finally(async () => {
    await testbed.close()
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
    if (talk.signal.aborted && options.out === null) rmSync(out, { recursive: true, force: true })
  })
  const { events } = history
  const isChecked = !mayLoseWrites(options.durability, record)
  if (isChecked) talk.say(`checking ${history.operations} operations`)
  const checked = isChecked ? await checkHistory(events, talk) : null
  const result = { figures: computeFaultImpact(events, record.faults, record), checked, problems }
  if (
    options.out === null &&
    problems.length === 0 &&
    (checked?.conclusion ?? 'linearizable') === 'linearizable'
  ) {
    rmSync(out, { recursive: true })
    return { ...result, out: null }
  }
  writeFileSync(join(out, 'long-run.svg'), drawLongRun(record))
  writeHistoryFile(join(out, 'history.ndjson'), events, { seed: options.seed, command: options.command })
  if (checked !== null) writeDoubtfulParts(out, events, checked, options)
  return { ...result, out }
}

/** Whether the run may lose acknowledged writes and held locks: it has a power cut without `sync`. */
const mayLoseWrites = (durability: Durability, { faults }: LongRunRecord) =>
  durability !== 'sync' && faults.some(({ kind }) => kind === 'power-cut')

function allowedFaults(
  { faults }: TortureOptions,
  { refused }: Testbed,
  talk: TortureTalk,
): MachineFaultKind[] {
  return [...new Set(faults ?? FAULT_KINDS)].filter((kind) => {
    const { needs } = MACHINE_FAULTS[kind]
    const reason = needs && refused.get(needs)
    if (reason !== undefined && faults !== null) throw new UsageError(`--faults ${kind}: not here: ${reason}`)
    if (reason !== undefined) talk.say(`without ${kind}: ${reason}`)
    return reason === undefined
  })
}

/** Founds the cluster, lets it suffer, and restores its last backup into a new one. */
async function onMachines(
  options: TortureOptions,
  { testbed, directory, logDirectory }: { testbed: Testbed; directory: string; logDirectory: string },
  history: HistoryRecorder,
  talk: TortureTalk,
) {
  const { entry, durability } = options
  const faults = allowedFaults(options, testbed, talk)
  const clusterOf = (nodes: Testbed['machines']) =>
    new LocalNodes({ directory: logDirectory, entry, nodes, signal: talk.signal })
  const cluster = clusterOf(testbed.machines)
  await cluster.found(
    cluster.nodes,
    durability === 'sync' ? [] : [['settings', '--durability', durability, '--yes']],
  )
  await untilFullStrength(cluster)
  await writeLastingKeys(cluster.connectOptions)
  const backups = new Backups(cluster, directory)
  await backups.take()
  talk.say(`three nodes and a spare are up at ${new Date().toISOString()}; seed ${options.seed}`)
  const result = await suffer({ ...options, faults }, { ...testbed, cluster, backups, entry }, history, talk)

  await cluster.kill()
  for (const machine of cluster.nodes) {
    machine.erase()
    machine.entry = entry
  }
  const restored = clusterOf(cluster.nodes.slice(0, 1))
  await restored.found()
  await backups.restoreInto(restored).then(
    () => talk.say('the last backup is restored in a new cluster'),
    (error: Error) => result.problems.push(`the last backup: ${error.message}`),
  )
  return result
}

/** Runs the clients and the rounds of faults, and reads every key at the end. */
async function suffer(
  {
    seed,
    durationMs,
    clients,
    faults,
    durability,
    redis: mode,
  }: TortureOptions & { readonly faults: readonly MachineFaultKind[] },
  targets: FaultTargets,
  history: HistoryRecorder,
  talk: TortureTalk,
): Promise<{ record: LongRunRecord; problems: string[] }> {
  const { cluster } = targets
  const rng = new Rng(seed)
  const { app: password, ca } = cluster.logins
  const sentinels = cluster.nodes.map(({ options: { host, ports } }) => ({ host, port: ports['redis-port'] }))
  const login = { sentinels, username: 'app', password, ca }
  const quiet = new QuietClients(cluster)
  talk.say(`${await quiet.open(login)} quiet clients are connected`)
  const connectIoredis = mode === 'cluster' ? connectIoredisCluster : connectIoredisSentinel
  const redis = new Map([['ioredis', connectIoredis(login)]])
  if (mode === 'cluster') redis.set('ioredis-2', connectIoredis(login))
  else redis.set('node-redis', await connectNodeRedisSentinel(login))
  const load = await TortureWorkload.start({
    history,
    rng: rng.fork('load'),
    connect: cluster.connectOptions,
    clients,
    chains: 2,
    redis,
    pauseMsMax: pauseMsMaxFor(durationMs),
  })
  const expiring = new ExpiringKeys(connectIoredis(login), rng.fork('expiring'))
  const locks = await LockHolders.start(cluster.connectOptions, rng.fork('locks'))
  const clientCount = () => load.clientCount
  const rounds = new Rounds({ targets, history, clientCount, quiet, rng: rng.fork('faults'), talk })
  const messages = new PublishedMessages(connectIoredis(login), login)
  const repeating = load.add('ioredis-repeating', {
    ...redisDriver(connectIoredis(login)),
    repeatsWrites: true,
  })
  load.add('http', httpDriver(cluster))
  for (const [name, open] of Object.entries(READING_DRIVERS)) load.add(name, await open(cluster))
  // The client with a cache follows no redirects, so it needs nodes that are proxies.
  const counter =
    mode === 'sentinel'
      ? new CachedCounter(await connectCachingNodeRedis(login), connectIoredis(login))
      : null
  const [usage, problems]: [UsageSample[], string[]] = [[], []]
  const retiring = new AbortController()
  const retired = retireOldKeys(load, retiring.signal)
  const fromUs = timeUs()
  try {
    await runRounds(rounds, cluster, { durationMs, rng, usage, faults }).catch((error: Error) => {
      talk.signal.throwIfAborted()
      problems.push(`the run has ended early: ${error.message}`)
      talk.say(`PROBLEM: ${problems.at(-1)}`)
    })
    const record = { events: history.events, faults: rounds.inflicted, usage, fromUs, toUs: timeUs() }
    retiring.abort()
    await Promise.all([retired, load.stop(), expiring.stop(), locks.stop(), messages.stop(), counter?.stop()])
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
    talk.say(`repeated Redis writes: ${repeating.repeatCount}`)
    talk.say(`locks: ${locks.counts.taken} taken, of which ${locks.counts.lost} were lost`)
    if (locks.counts.taken === 0) problems.push('no lock was taken')
    if (!mayLoseWrites(durability, record)) problems.push(...locks.problems)
    const { acknowledged, checked, connections } = messages.counts
    talk.say(`messages: ${acknowledged} acknowledged, ${checked} checked at ${connections} connections`)
    problems.push(...messages.problems, ...(checked === 0 ? ['no message has arrived'] : []))
    if (counter !== null) {
      const { own, others } = counter.checked
      talk.say(
        `Redis cache: ${counter.hitCount} hits; it has seen ${own} own writes, and ${others} of others`,
      )
      problems.push(...counter.problems, ...(counter.hitCount === 0 ? ['the Redis cache had no hit'] : []))
    }
    if (usage[0] !== undefined) {
      talk.say(
        `one node was not restarted in the last ${((record.toUs - usage[0].atUs) / 60e6).toFixed(1)} minutes`,
      )
      talk.say(`its use in the second half of that time:\n${formatUsage(afterWarmUp(usage))}`)
      problems.push(...growingQuantities(usage).map((quantity) => `this grows with time: ${quantity}`))
    }
    return { record, problems: [...problems, ...rounds.problems, ...expiring.problems] }
  } finally {
    retiring.abort()
    quiet.close()
    await Promise.all([load.close(), expiring.stop(), locks.stop(), messages.stop(), counter?.stop()])
  }
}

interface Schedule {
  readonly durationMs: number
  readonly faults: readonly MachineFaultKind[]
  readonly rng: Rng
  /** Gets the samples of the steady node. */
  readonly usage: UsageSample[]
}

/** Runs rounds until the time is over, and a steady node has had two thirds of it. */
async function runRounds(
  rounds: Rounds,
  cluster: Machines,
  { durationMs, faults, rng, usage }: Schedule,
): Promise<void> {
  const runWhile = async (goesOn: () => boolean) => {
    while (goesOn()) {
      await rounds.runOne()
      await sleep(rng.between(...CALM_MS))
      if (rounds.steady !== null) usage.push(await sampleUsage(cluster, rounds.steady, usage.at(-1)))
    }
  }
  const beganMs = performance.now()
  rounds.drawFrom(faults.filter((kind) => kind !== 'upgrade'))
  if (faults.includes('upgrade')) {
    await runWhile(() => performance.now() < beganMs + durationMs * UPGRADE_AFTER)
    rounds.toUpgrade = [...cluster.nodes]
    await runWhile(() => rounds.toUpgrade.length > 0)
    await cluster.repeat(() => cluster.command('upgrade', 'finish'))
  }
  // Even a short run gives this build a round.
  await rounds.runOne()
  await runWhile(() => performance.now() < beganMs + durationMs / 3)
  if ((2 * durationMs) / 3 < STEADY_MS_MIN) return runWhile(() => performance.now() < beganMs + durationMs)
  const steady = rng.pick(cluster.nodes.filter(({ hasCoordinator }) => hasCoordinator))
  const { pid } = steady
  rounds.steady = steady
  usage.push(await sampleUsage(cluster, steady))
  const endsMs = performance.now() + (2 * durationMs) / 3
  await runWhile(() => performance.now() < endsMs)
  if (steady.pid !== pid) throw new Error(`${steady.label} was restarted while it was measured`)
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
