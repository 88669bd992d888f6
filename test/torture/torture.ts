/**
 * The torture test: runs clients and faults against a cluster of real processes, and checks the recorded
 * history.
 */
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type LocalCluster, prepareLocalCluster } from '../../launcher/local-cluster.ts'
import type { Durability } from '../../protocol/cluster.ts'
import type { LinearizabilityVerdict } from '../../sim/checker/verdict.ts'
import type { HistoryRecorder } from '../../sim/client/history.ts'
import { Rng } from '../../sim/kernel/rng.ts'
import { LocalClusterAdmin } from '../../sim/local-cluster/local-operator.ts'
import { writeHistoryFile } from '../../sim/write-history.ts'
import { checkHistory } from './checker.ts'
import { newHistory, timeUs } from './clock.ts'
import { computeFaultImpact, type FaultImpactStats } from './fault-impact.ts'
import { TORTURE_FAULT_KINDS, type TortureFaultKind } from './faults.ts'
import { writeDoubtfulParts } from './history-file.ts'
import { TortureNemesis } from './nemesis.ts'
import { findBugsInProcessOutput } from './process-output.ts'
import { connectIoredisCluster } from './redis-connections.ts'
import { planFaults } from './schedule.ts'
import { prepareTestbed, type Testbed } from './testbed.ts'
import { TortureWorkload } from './workload.ts'

export interface TortureOptions {
  /** The `catenary` program. */
  readonly entry: string
  readonly durationMs: number
  readonly seed: number
  /**
   * The faults to inject, or null for all that this machine allows. It is an error to name a fault that the
   * machine does not allow.
   */
  readonly faults: readonly TortureFaultKind[] | null
  readonly clients: number
  readonly coordinators: number
  readonly servers: number
  readonly chains: number
  readonly transport: string
  readonly durability: Durability
  /**
   * Directory for the history. If null, the history is written only if something is wrong, and to a temporary
   * directory.
   */
  readonly out: string | null
  /** The command that is written into the history. */
  readonly command: string
}

export interface TortureTalk {
  say(text: string): void
  progress(text: string): void
  /** Aborts the run. The torture then cleans up and throws. */
  readonly signal: AbortSignal
}

export interface TortureResult {
  readonly figures: readonly FaultImpactStats[]
  /** Null if the history was not checked, because a power cut was allowed to lose writes. */
  readonly checked: LinearizabilityVerdict | null
  /**
   * Problems besides the history: processes that ended unexpectedly, keys that cannot be read, a cluster that
   * does not recover.
   */
  readonly problems: readonly string[]
  /** Directory of the logs and the other files; null: nothing was written. */
  readonly out: string | null
}

/** Thrown if this machine cannot run the torture test with the requested options. */
export class TortureRefusal extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'TortureRefusal'
  }
}

const SESSION_TIMEOUT_MS = 2000
const REPLICATION_MAX = 3
const WHOLE_TIMEOUT_MS = 90_000
const PROGRESS_MS = 500
/** Longest pause between two operations of one client. */
const PAUSE_MS = 8
/**
 * In a run that is longer than this, clients pause longer between operations. That limits the memory, because
 * all recorded operations are kept until they are checked.
 */
const FULL_RATE_MS = 5 * 60_000
/** How long the clients keep working after the last fault has ended. */
const AFTERMATH_MS = 1500

export async function runTortureTest(options: TortureOptions, talk: TortureTalk): Promise<TortureResult> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-torture-'))
  let testbed: Testbed | null = null
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  try {
    testbed = await prepareTestbed({
      directory,
      names: namesOf(options),
      faults: options.faults ?? TORTURE_FAULT_KINDS,
      transport: options.transport,
    })
    process.on('exit', remove) // registered last, so the disks are unmounted before it runs
    talk.signal.throwIfAborted()
    const faults = allowedFaults(options, testbed, talk)
    return await onTestbed(options, { directory, testbed, faults }, talk)
  } finally {
    await testbed?.close()
    process.off('exit', remove)
    remove()
  }
}

/** Names of the processes, as `prepareLocalCluster` gives them. */
const namesOf = ({ coordinators, servers }: TortureOptions) => [
  ...Array.from({ length: coordinators }, (_, i) => `coordinator-${i + 1}`),
  ...Array.from({ length: servers }, (_, i) => `n${i + 1}`),
]

function allowedFaults(
  { faults }: TortureOptions,
  { refused }: Testbed,
  { say }: TortureTalk,
): TortureFaultKind[] {
  for (const [kind, reason] of refused) {
    if (faults?.includes(kind)) throw new TortureRefusal(`--faults ${kind}: not here: ${reason}`)
    if (faults === null) say(`without ${kind}: ${reason}`)
  }
  return (faults ?? TORTURE_FAULT_KINDS).filter((kind) => !refused.has(kind))
}

interface Stage {
  readonly directory: string
  readonly testbed: Testbed
  readonly faults: readonly TortureFaultKind[]
}

async function onTestbed(options: TortureOptions, stage: Stage, talk: TortureTalk): Promise<TortureResult> {
  const { chains, servers, coordinators, transport, entry, durability } = options
  const cluster = await prepareLocalCluster({
    directory: stage.directory,
    entry,
    coordinators,
    servers,
    chains,
    transport,
    durability,
    replication: Math.min(REPLICATION_MAX, servers),
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    redis: 'cluster',
    site: stage.testbed.site,
  })
  const end = () => void cluster.kill()
  talk.signal.addEventListener('abort', end)
  try {
    for (const process of cluster.processes) process.start()
    await untilWhole(cluster, talk.signal)
    talk.say(
      `${coordinators} coordinators and ${servers} servers with ${chains} chains are up; faults: ${stage.faults.join(', ')}; seed ${options.seed}`,
    )
    return await checked(options, cluster, await suffered(options, stage, cluster, talk), talk)
  } catch (error) {
    talk.signal.throwIfAborted() // errors are expected after an abort
    const out = options.out ?? mkdtempSync(join(tmpdir(), 'catenary-torture-out-'))
    cpSync(cluster.logDirectory, join(out, 'logs'), { recursive: true })
    throw new Error(`the torture could not be ended: ${(error as Error).message}; all logs: ${out}`, {
      cause: error,
    })
  } finally {
    talk.signal.removeEventListener('abort', end)
    await cluster.kill()
  }
}

interface Suffered {
  readonly history: HistoryRecorder
  readonly nemesis: TortureNemesis
  readonly problems: string[]
  readonly whole: { readonly fromUs: number; readonly toUs: number }
}

/**
 * The main phase of a run: clients work during the faults, the cluster heals and recovers, and every key is
 * read.
 */
async function suffered(
  options: TortureOptions,
  { testbed, faults }: Stage,
  cluster: LocalCluster,
  talk: TortureTalk,
): Promise<Suffered> {
  const { seed, durationMs, clients, servers, coordinators, chains } = options
  const rng = new Rng(seed)
  const history = newHistory()
  const plan = planFaults({
    rng: rng.fork('plan'),
    durationMs,
    faults,
    servers,
    coordinators,
    chains,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
  })
  const listeners = cluster.servers.map(({ name }) => ({
    host: cluster.host(name),
    port: cluster.redisPort(name),
  }))
  const load = await TortureWorkload.start({
    history,
    rng: rng.fork('load'),
    connect: { servers: cluster.clientServers, transport: options.transport },
    clients,
    chains,
    redis: new Map(['ioredis-1', 'ioredis-2'].map((name) => [name, connectIoredisCluster(listeners)])),
    pauseMsMax: PAUSE_MS * Math.max(1, durationMs / FULL_RATE_MS),
  })
  const operator = new LocalClusterAdmin(cluster)
  talk.signal.addEventListener('abort', () => void operator.close())
  const nemesis = new TortureNemesis({
    cluster,
    operator,
    testbed,
    rng: rng.fork('victims'),
    say: talk.say,
  })
  const problems: string[] = []
  const fromUs = timeUs()
  const endsAt = performance.now() + durationMs
  const ticker = setInterval(() => {
    const left = Math.max(0, Math.round((endsAt - performance.now()) / 1000))
    talk.progress(
      `${left} s left, ${history.operations} operations, ${nemesis.inflicted.length} of ${plan.length} faults`,
    )
  }, PROGRESS_MS)
  try {
    await nemesis.run(plan, durationMs, talk.signal)
    await sleep(Math.max(0, endsAt - performance.now()), undefined, { signal: talk.signal })
    const healedAt = performance.now()
    await operator.untilSlotsRest().catch((error: Error) => problems.push(error.message))
    await untilWhole(cluster, talk.signal).catch((error: Error) => problems.push(error.message))
    talk.signal.throwIfAborted()
    talk.say(`healed; full strength after ${((performance.now() - healedAt) / 1000).toFixed(1)} s`)
    await sleep(AFTERMATH_MS, undefined, { signal: talk.signal })
    await load.stop()
    const toUs = timeUs()
    if (!(await load.readBack(talk.signal))) problems.push('not every key can be read at the end')
    await load.readBackAtServers(talk.signal)
    problems.push(...nemesis.stumbles, ...findBugsInProcessOutput(cluster, nemesis.metFullDisks))
    return { history, nemesis, problems, whole: { fromUs, toUs } }
  } finally {
    clearInterval(ticker)
    await Promise.all([load.close(), operator.close()])
  }
}

/**
 * Waits until the cluster has fully recovered. Stops waiting if the run is aborted, because recovery may then
 * never happen.
 */
function untilWhole(cluster: LocalCluster, signal: AbortSignal): Promise<void> {
  const stopped = new Promise<never>((_, reject) => {
    if (signal.aborted) reject(new Error('stopped'))
    signal.addEventListener('abort', () => reject(new Error('stopped')), { once: true })
  })
  return Promise.race([cluster.untilWhole({ timeoutMs: WHOLE_TIMEOUT_MS }), stopped])
}

async function checked(
  options: TortureOptions,
  cluster: LocalCluster,
  { history, nemesis, problems, whole }: Suffered,
  talk: TortureTalk,
): Promise<TortureResult> {
  await cluster.stop()
  const { events } = history
  const mayLoseWrites =
    options.durability !== 'sync' && nemesis.inflicted.some(({ kind }) => kind === 'power-cut')
  if (!mayLoseWrites) talk.say(`checking ${history.operations} operations`)
  const verdict = mayLoseWrites ? null : await checkHistory(events, talk)
  const isClean = (verdict === null || verdict.conclusion === 'linearizable') && problems.length === 0
  const out = options.out ?? (isClean ? null : mkdtempSync(join(tmpdir(), 'catenary-torture-out-')))
  if (out !== null) {
    mkdirSync(out, { recursive: true })
    writeHistoryFile(join(out, 'history.ndjson'), events, { seed: options.seed, command: options.command })
    if (verdict !== null) writeDoubtfulParts(out, events, verdict, options)
    cpSync(cluster.logDirectory, join(out, 'logs'), { recursive: true })
  }
  return { figures: computeFaultImpact(events, nemesis.inflicted, whole), checked: verdict, problems, out }
}
