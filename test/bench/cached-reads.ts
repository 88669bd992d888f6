/**
 * Compares a client with a cache and a client without one, in interleaved rounds. The workloads are strong
 * reads of a thousand hot keys: alone, mixed with reads of other keys, and mixed with writes.
 *
 *     npm run bench cache -- [rounds]
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Client, connect } from '../../client/index.ts'
import { formatFactor, formatMicroseconds, formatRatePerSecond } from '../../runtime/number-text.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { medianOrZero } from '../../workbench/compare/statistics.ts'
import { buildOutputPath } from '../../workbench/compare/systems/built-files.ts'
import { inSlices, warmUp } from './slices.ts'

const HOT_KEYS = 1000
const COLD_KEYS = 100_000
const ROUND_MS = 1000
const VALUE = 'v'.repeat(100)
/**
 * The clock is read only once per this many operations, because its cost is noticeable beside a cached read.
 */
const CLOCK_EVERY = 16

/** The workloads. In a mix, every twentieth operation is something other than a read of a hot key. */
const MIXES = {
  'reads of hot keys': null,
  'one read in 20 is of another key': (client: Client, n: number) => client.get(`cold:${n % COLD_KEYS}`),
  'one operation in 20 is a write': (client: Client, n: number) => client.put(hotKey(n), VALUE),
} as const

type Other = (typeof MIXES)[keyof typeof MIXES]

/** Returns the nth hot key. The prime factor scatters consecutive numbers over the list of keys. */
const hotKey = (n: number) => `hot:${(n * 7919) % HOT_KEYS}`

async function measure(client: Client, other: Other, outstanding: number): Promise<number> {
  // Fill the cache again: its entries expire while the other client is measured.
  await Promise.all(Array.from({ length: HOT_KEYS }, (_, n) => client.get(hotKey(n))))
  const endMs = performance.now() + ROUND_MS
  let next = 0
  const work = async () => {
    while (next % CLOCK_EVERY !== 0 || performance.now() < endMs) {
      const n = next++
      await (other !== null && n % 20 === 19 ? other(client, n) : client.get(hotKey(n)))
    }
  }
  const began = performance.now()
  await Promise.all(Array.from({ length: outstanding }, work))
  return next / ((performance.now() - began) / 1000)
}

async function compare(clients: readonly [Client, Client], other: Other, outstanding: number) {
  const rateOf = (client: Client) => measure(client, other, outstanding)
  await warmUp(clients, ROUND_MS, rateOf)
  const rates = await inSlices(clients, rounds, rateOf)
  return rates.map(medianOrZero) as [number, number]
}

const rounds = Number(process.argv[2] ?? 5)
const directory = mkdtempSync(join(tmpdir(), 'catenary-cached-reads-'))
const cluster = await startLocalNodes({ directory, entry: buildOutputPath('cli/main.js'), count: 3 })
try {
  const options = cluster.connectOptions
  const [plain, caching] = [await connect(options), await connect({ ...options, cache: true })]
  for (let n = 0; n < HOT_KEYS; n++) await plain.put(`hot:${n}`, VALUE)
  for (const [name, other] of Object.entries(MIXES)) {
    for (const outstanding of [1, 64]) {
      const [without, cached] = await compare([plain, caching], other, outstanding)
      const each = formatMicroseconds(1e6 / cached)
      console.log(
        `${name}, ${outstanding} outstanding: ${formatRatePerSecond(without)} without, ${formatRatePerSecond(cached)} with the cache (${each} each): ${formatFactor(cached / without)}`,
      )
    }
  }
  await plain.close()
  await caching.close()
} finally {
  await cluster.kill()
  rmSync(directory, { recursive: true, force: true })
}
