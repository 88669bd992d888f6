/**
 * The demo: it loads real data into a cluster, kills, slows down and damages its members, and counts what was
 * lost.
 */

import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import cliProgress from 'cli-progress'
import { type Client, connect } from '../../client/index.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import { type LocalNodes, startLocalNodes } from '../../server/node/local/local-nodes.ts'
import type { RunningLabServer } from '../../workbench/console/lab-server.ts'
import { UsageError } from '../options/parse-values.ts'
import { EXIT_CODE_INTERRUPTED, printToStdout } from '../output/print.ts'
import { type CityRecord, loadCities } from './cities.ts'
import { generateDemoFaults } from './faults.ts'
import { serveDemoWebPage } from './page.ts'
import {
  DEMO_INTRODUCTION_TEXT,
  DEMO_NEXT_STEPS_TEXT,
  formatCount,
  formatDemoSuggestions,
  formatDemoVerdict,
  formatFaultImpact,
  formatFaultLabel,
} from './report.ts'
import { type DemoVerdict, verifyDemoData } from './verify.ts'
import { DemoWorkload } from './workload.ts'

interface DemoOptions {
  /** Directory for the data, or null for a temporary one that is removed at the end. */
  readonly data: string | null
  /** Whether the demo ends after its result, instead of running until Ctrl-C. */
  readonly exit: boolean
  /** Number of cities to import. */
  readonly cities: number
}

const NODE_COUNT = 3
const CLIENT_COUNT = 4
const READER_WRITER_PAIRS_PER_CLIENT = 8
/** Number of writes that each client has in flight while the cities are imported. */
const IMPORT_WORKERS_PER_CLIENT = 128
/** The workload runs for this long before each fault. */
const PAUSE_BEFORE_FAULT_MS = 1000
/** These limits are long, so that a request waits for the repair of a fault instead of failing. */
const CLIENT_TIMEOUTS = { timeoutMs: 20_000, connectTimeoutMs: 60_000 } as const
const CITIES_PER_PROGRESS_UPDATE = 1000
const AMSTERDAM_KEY = 'city/NL/07/Amsterdam#1'

/** Runs the demo. @returns the exit status: 0 if nothing was lost, applied twice or read wrongly. */
export async function runDemo(options: DemoOptions): Promise<number> {
  if (options.data !== null && existsSync(options.data) && readdirSync(options.data).length > 0)
    throw new UsageError(
      `--data: ${options.data} is not empty, and the demo needs a new cluster to count lost writes`,
    )
  const directory = options.data ?? mkdtempSync(join(tmpdir(), 'catenary-demo-'))
  let cluster: LocalNodes | null = null
  let page: RunningLabServer | null = null
  /** Why the page may not kill or restart nodes yet, or null once it may. */
  let busyReason: string | null = 'the demo breaks things by itself until it has printed its result'
  const stop = new AbortController()
  const interrupted = once(stop.signal, 'abort')
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort())
  try {
    printToStdout(`${DEMO_INTRODUCTION_TEXT}\n`)
    printToStdout(`Data and logs: ${directory}${options.data === null ? ' (removed at the end)' : ''}`)
    const entry = resolvePackageFilePath('dist/cli/main.js')
    const moreOptionsOf = () => ['--log-level=info']
    const { signal } = stop
    cluster = await startLocalNodes({ directory, entry, count: NODE_COUNT, moreOptionsOf, signal })
    const cities = (await loadCities()).slice(0, options.cities)
    await cluster.untilWhole()
    page = await serveDemoWebPage(cluster, () => busyReason)
    printToStdout(`Watch it live: ${page.url}\n`)

    const verdict = await Promise.race([runScenario(cluster, cities), interrupted.then(() => null)])
    if (verdict === null) {
      printToStdout('\nInterrupted.')
      return EXIT_CODE_INTERRUPTED
    }
    printToStdout(`${formatDemoVerdict(verdict)}\n`)

    if (!options.exit)
      printToStdout(formatDemoSuggestions(cluster, { pageUrl: page.url, key: chooseExampleKey(cities) }))
    printToStdout(DEMO_NEXT_STEPS_TEXT)
    busyReason = null
    if (!options.exit) await interrupted
    return verdict.lost === 0 && verdict.duplicated === 0 && verdict.wrongReads === 0 ? 0 : 1
  } catch (error) {
    if (stop.signal.aborted) return EXIT_CODE_INTERRUPTED
    throw error
  } finally {
    await page?.close()
    // Temporary data is removed anyway, so its nodes need no clean shutdown.
    await Promise.all(cluster?.nodes.map((node) => (options.data === null ? node.kill() : node.stop())) ?? [])
    if (options.data === null) await rm(directory, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** Chooses the city that the user is invited to read. With `--cities`, Amsterdam may be missing. */
function chooseExampleKey(cities: readonly CityRecord[]): string {
  const city = cities.find(({ key }) => key === AMSTERDAM_KEY) ?? cities[0]
  return city?.key ?? AMSTERDAM_KEY
}

async function runScenario(cluster: LocalNodes, cities: readonly CityRecord[]): Promise<DemoVerdict> {
  const members = (await cluster.members()).map(({ name }) => name)
  printToStdout(
    `Started ${NODE_COUNT} nodes with TLS. They form the chain ${members.join(' -> ')}, and repair it.`,
  )
  const connectClient = () => connect({ ...cluster.connectOptions, ...CLIENT_TIMEOUTS })
  // The first client is listed separately, so that the compiler knows that `clients[0]` exists.
  const clients = await Promise.all([
    connectClient(),
    ...Array.from({ length: CLIENT_COUNT - 1 }, connectClient),
  ])
  try {
    await importCities(clients, cities)
    printToStdout(
      `Stored ${formatCount(cities.length)} cities from GeoNames, each on the disks of all ${NODE_COUNT} nodes.`,
    )
    const workload = new DemoWorkload(clients, cities)
    await workload.start(READER_WRITER_PAIRS_PER_CLIENT)
    printToStdout('Each reader first checks a changing permission in a mirror, its local copy.')
    printToStdout(`${CLIENT_COUNT} clients now read and write all the time, while we:`)
    for await (const { label, injectAndRepair } of generateDemoFaults(cluster, clients[0])) {
      await sleep(PAUSE_BEFORE_FAULT_MS)
      process.stdout.write(formatFaultLabel(label))
      const { impact, result: remark } = await workload.measure(injectAndRepair)
      printToStdout(formatFaultImpact(impact))
      if (remark !== undefined) printToStdout(`    ${remark}`)
    }
    await workload.stop()
    return await verifyDemoData(clients[0], cities, workload)
  } finally {
    await Promise.all(clients.map((client) => client.close({ timeoutMs: 0 })))
  }
}

async function importCities(clients: readonly Client[], cities: readonly CityRecord[]): Promise<void> {
  const bar = new cliProgress.SingleBar(
    { format: 'Storing cities |{bar}| {value} of {total}', clearOnComplete: true },
    cliProgress.Presets.shades_classic,
  )
  bar.start(cities.length, 0)
  const remaining = cities.values() // all workers share this iterator
  let done = 0
  const worker = async (client: Client) => {
    for (const city of remaining) {
      await client.put(city.key, city.value)
      done++
      if (done % CITIES_PER_PROGRESS_UPDATE === 0) bar.update(done)
    }
  }
  const startWorkers = (client: Client) =>
    Array.from({ length: IMPORT_WORKERS_PER_CLIENT }, () => worker(client))
  await Promise.all(clients.flatMap(startWorkers)).finally(() => bar.stop())
}
