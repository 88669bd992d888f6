/**
 * Measures Redis commands at one node against one redis-server, with `redis-benchmark -c 16 -P 16`, and
 * prints the ratios of their rates. The servers take turns in short slices. redis-server is measured twice:
 * its second column would be 1 on a quiet machine. A build is the folder of a checkout; the default is `.`.
 *
 *     npm run bench redis -- [--rows get,hget] [--rounds 5] [BUILD...]
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { inSlices, warmUp } from '../slices.ts'
import { fill, Load, SLICE_MS, type Slice } from './load.ts'
import { ROWS, type Row } from './rows.ts'
import { type Server, startBuild, startRedis } from './servers.ts'

/** A replica moves new data from memory to LMDB within this time. The reads should find it there. */
const SETTLE_MS = 6000

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { rows: { type: 'string' }, rounds: { type: 'string' } },
})

function chosenRows(): readonly Row[] {
  const known = new Set(ROWS.map(({ name }) => name))
  const names = options.rows?.toLowerCase().split(',') ?? [...known]
  const unknown = names.find((name) => !known.has(name))
  if (unknown !== undefined) refuse(`--rows: "${unknown}" is not one of ${[...known].join(', ')}`)
  return ROWS.filter(({ name }) => names.includes(name))
}

function refuse(message: string): never {
  console.error(message)
  process.exit(2)
}

const printLine = (cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`)
const rounded = (number: number): string =>
  number.toLocaleString('en', { maximumSignificantDigits: number < 1 ? 2 : 3 })
const total = (slices: readonly Slice[], figure: keyof Slice): number =>
  slices.reduce((sum, slice) => sum + slice[figure], 0)
const rateOf = (slices: readonly Slice[]): number => total(slices, 'requests') / total(slices, 'seconds')
const cpuText = (slices: readonly Slice[]): string =>
  `${rounded(total(slices, 'cpuUs') / total(slices, 'requests'))} us`

async function measure(row: Row, redis: Server, builds: readonly Server[], rounds: number): Promise<void> {
  const loads = builds.map((server) => new Load(server, row))
  const ofRedis = new Load(redis, row)
  for (const load of [ofRedis, ...loads]) await load.probe()
  await ofRedis.slice() // Redis compiles nothing, but the length of its slices must be found
  const pipelined = loads.filter(({ isSlow }) => !isSlow)
  await warmUp(pipelined, SLICE_MS, async (load) => rateOf([await load.slice()]))
  const [base = [], ...others] = await inSlices([ofRedis, ...loads, ofRedis], rounds, (load) => load.slice())
  const cells = others.map((slices, i) => {
    const ratio = rounded(rateOf(slices) / rateOf(base))
    if (i === loads.length) return ratio
    const slow = loads[i]?.isSlow ? `; ${rounded(rateOf(slices))}/s, one at a time` : ''
    return `${ratio} (${cpuText(slices)}${slow})`
  })
  const rate = `${rounded(rateOf(base))}/s (${cpuText(base)})`
  printLine([row.title, String(row.target ?? ''), rate, ...cells])
}

const rows = chosenRows()
const rounds = Number(options.rounds ?? 5)
if (!Number.isInteger(rounds) || rounds < 1) refuse('--rounds must be a whole number from 1 on')
const directory = mkdtempSync(join(tmpdir(), 'catenary-redis-bench-'))
const servers: Server[] = []
try {
  const redis = await startRedis(join(directory, 'redis'))
  servers.push(redis)
  for (const [i, build] of (positionals.length > 0 ? positionals : ['.']).entries())
    servers.push(await startBuild(build, join(directory, String(i))))
  for (const data of new Set(rows.flatMap((row) => row.data ?? []))) {
    const commands = data()
    await Promise.all(servers.map((server) => fill(server, commands)))
  }
  await sleep(SETTLE_MS)
  console.log("The rate against redis-server's, and the server's CPU time for a request, over all slices.\n")
  const head = ['Command', 'Target', ...servers.map(({ name }) => name), 'redis-server again']
  printLine(head)
  printLine(head.map(() => '---'))
  for (const row of rows) await measure(row, redis, servers.slice(1), rounds)
} finally {
  await Promise.all(servers.map((server) => server.stop()))
  rmSync(directory, { recursive: true, force: true })
}
