/**
 * The demo: it runs a whole cluster, kills its processes, slows one down, lets it grow, and reports what that
 * cost.
 */

import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import cliProgress from 'cli-progress'
import { type Client, connect } from '../../client/index.ts'
import type { Lab } from '../../learn/page/serve/open-lab.ts'
import type { Durability } from '../../protocol/cluster.ts'
import { type LocalCluster, layOutCluster } from '../../sim/local-cluster/local-cluster.ts'
import { type CityRecord, loadCities } from './cities.ts'
import { FAULTS, type FaultReport, suffer } from './faults.ts'
import { grow } from './grow.ts'
import { Load } from './load.ts'
import { openDemoPage } from './page.ts'
import { faultTable, growthTable, nextSteps, periodTable, verdictText } from './report.ts'
import { slowDown } from './slow-member.ts'
import { type Verdict, verify } from './verify.ts'

interface DemoOptions {
  /** Directory for the data, or null for a temporary one that is removed at the end. */
  readonly data: string | null
  readonly exit: boolean
  readonly durability: Durability
  readonly transport: string
  /** Number of cities to import. */
  readonly cities: number
}

const CLIENTS = 4
const PAIRS_PER_CLIENT = 8
const IMPORT_OUTSTANDING = 256

const started = performance.now()
const say = (text: string) =>
  console.log(`${((performance.now() - started) / 1000).toFixed(1).padStart(6)} s  ${text}`)

/** Runs the demo. @returns the exit status: 0 if nothing was lost, done twice or read wrongly. */
export async function runDemo(options: DemoOptions): Promise<number> {
  const directory = options.data ?? mkdtempSync(join(tmpdir(), 'catenary-demo-'))
  let cluster: LocalCluster | null = null
  let lab: Lab | null = null
  let busy: string | null = 'the demo breaks things by itself until it has printed its account'
  const interrupted = new Promise<void>((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve())
  })
  const cleanUp = async () => {
    say('stopping')
    await lab?.close()
    await cluster?.stop()
    if (options.data === null) await rm(directory, { recursive: true, force: true })
  }
  try {
    say(
      `data and logs in ${directory}${options.data === null ? ' (removed at the end; --data keeps it)' : ''}`,
    )
    const entry = fileURLToPath(new URL('../main.js', import.meta.url))
    cluster = await layOutCluster({
      servers: 4,
      directory,
      entry,
      durability: options.durability,
      transport: options.transport,
      redis: 'cluster',
    })
    // The last server is started when the cluster grows.
    for (const process of cluster.processes.slice(0, -1)) process.start()
    await cluster.untilWhole()
    lab = await openDemoPage(cluster, () => busy)
    say(`the page, and this cluster live on it: ${lab.url}`)
    const finished = await Promise.race([story(cluster, options), interrupted.then(() => null)])
    if (finished === null) return 130
    if (!options.exit) {
      busy = null
      console.log(`\n${nextSteps(cluster, lab.url)}\n\nThe cluster stays up until Ctrl-C.`)
      await interrupted
    }
    return finished
  } finally {
    await cleanUp()
  }
}

async function story(cluster: LocalCluster, options: DemoOptions): Promise<number> {
  const chain = await cluster.chain()
  say(
    `three coordinators (Raft leader: ${await cluster.leader()}) and three data servers are up, as processes ${cluster.processes.flatMap((p) => p.pid ?? []).join(', ')}`,
  )
  say(
    `chain c0: ${chain?.members.map((member) => member.server).join(' -> ')} (head -> tail), durability ${options.durability}`,
  )
  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () =>
      connect({ servers: cluster.clientServers, transport: options.transport, timeoutMs: 20_000 }),
    ),
  )
  try {
    const cities = (await loadCities()).slice(0, options.cities)
    await importCities(clients, cities)
    const load = new Load(clients, cities)
    say(
      `${CLIENTS} clients, ${CLIENTS * PAIRS_PER_CLIENT} readers (strong, any replica) and as many writers (puts and increments)`,
    )
    load.start(PAIRS_PER_CLIENT)
    const reports: FaultReport[] = []
    for (const fault of FAULTS) reports.push(await suffer(cluster, load, fault, say))
    const slowness = await slowDown(cluster, load, say)
    const growth = await grow(cluster, load, say)
    await load.stop()
    const [client] = clients
    if (client === undefined) return 1
    const verdict = await verify(client, load)
    const tables = [faultTable(reports), periodTable('a slow member', slowness), growthTable(growth)]
    console.log(`\n${tables.join('\n\n')}\n\n${verdictText(verdict)}`)
    return isClean(verdict) ? 0 : 1
  } finally {
    await Promise.all(clients.map((client) => client.close()))
  }
}

const isClean = ({ lost, duplicated, wrongReads }: Verdict) =>
  lost === 0 && duplicated === 0 && wrongReads === 0

async function importCities(clients: readonly Client[], cities: readonly CityRecord[]): Promise<void> {
  const bar = new cliProgress.SingleBar(
    {
      format:
        '          importing cities |{bar}| {percentage}%  {value}/{total}  {rate}/s  {eta_formatted} left',
      noTTYOutput: false,
      hideCursor: true,
    },
    cliProgress.Presets.shades_classic,
  )
  const began = performance.now()
  bar.start(cities.length, 0, { rate: 0 })
  let next = 0
  let done = 0
  const worker = async (client: Client) => {
    for (let city = cities[next++]; city !== undefined; city = cities[next++]) {
      await client.put(city.key, city.value)
      done++
      if (done % 1000 === 0) bar.update(done, { rate: rateOf(done, began) })
    }
  }
  await Promise.all(
    Array.from({ length: IMPORT_OUTSTANDING }, (_, i) => worker(clients[i % clients.length] as Client)),
  )
  bar.update(done, { rate: rateOf(done, began) })
  bar.stop()
  say(
    `imported ${done} cities (GeoNames, CC-BY 4.0) at ${rateOf(done, began)} writes/s, each on three disks before its acknowledgement`,
  )
}

const rateOf = (count: number, began: number) => Math.round((count * 1000) / (performance.now() - began))
