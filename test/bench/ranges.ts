/**
 * Measures a mirror of a large table of ranges on three local servers: its memory, `get`, and `atOrBefore`
 * against Redis's `ZRANGE BYLEX REV LIMIT 0 1`, one call at a time. It needs `redis-server` on the PATH.
 *
 *     npm run bench ranges -- [--rows 400000]
 */
import { spawn } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { createClient } from 'redis'
import { connect } from '../../client/index.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { medianOrZero } from '../../workbench/compare/statistics.ts'
import { buildOutputPath } from '../../workbench/compare/systems/built-files.ts'
import { inSlices } from './slices.ts'

const ROWS = Number(parseArgs({ options: { rows: { type: 'string', default: '400000' } } }).values.rows)
const BATCH_ROWS = 5_000
const RANGE_LENGTH = 9_973
const BATCH_KEYS = 256
const SLICE_MS = 200
const keyOf = (address: number) => String(address).padStart(10, '0')
const random = (end: number) => Math.floor(Math.random() * end)

/** As a line of CSV, a row has about 60 bytes. */
function rowOf(n: number): { key: string; value: string } {
  const [from, to, asn] = [n * RANGE_LENGTH, (n + 1) * RANGE_LENGTH - 1, n % 70_000].map(String)
  const value = JSON.stringify({ from, to, asn, name: `Telecommunications ${asn} Company` })
  return { key: keyOf(n * RANGE_LENGTH), value }
}

async function usedMiB(): Promise<number> {
  // Buffers are freed some time after the collection that has found them.
  for (let round = 0; round < 3; round++) await sleep(100).then(() => globalThis.gc?.())
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 2 ** 20
}

/** Returns the mean time of a call in microseconds. Each call gets a new key of a random row. */
async function timeUs(call: (key: string) => Promise<unknown>, offsetMax: number): Promise<number> {
  let [totalMs, count] = [0, 0]
  for (; totalMs < SLICE_MS; count += BATCH_KEYS) {
    const keys = Array.from({ length: BATCH_KEYS }, () =>
      keyOf(random(ROWS) * RANGE_LENGTH + random(offsetMax)),
    )
    const beganMs = performance.now()
    for (const key of keys) await call(key)
    totalMs += performance.now() - beganMs
  }
  return (totalMs * 1000) / count
}

await using cleanup = new AsyncDisposableStack()
const directory = cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'catenary-ranges-'))).path
const nodes = await startLocalNodes({ directory, entry: buildOutputPath('cli/main.js'), count: 3 })
cleanup.defer(() => nodes.kill())
const client = cleanup.use(await connect(nodes.connectOptions))
const path = join(directory, 'redis.sock')
cleanup.use(spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', '']))
const redis = createClient({ socket: { path, tls: false } }).on('error', () => {}) // it retries until it is up
await redis.connect()
cleanup.defer(() => redis.destroy())

for (let first = 0; first < ROWS; first += BATCH_ROWS) {
  const rows = Array.from({ length: Math.min(BATCH_ROWS, ROWS - first) }, (_, i) => rowOf(first + i))
  await client.transaction({ write: rows.map(({ key, value }) => ({ key: `{ip}${key}`, value })) })
  await redis.zAdd(
    'ip',
    rows.map(({ key, value }) => ({ score: 0, value: key + value })),
  )
}

const [beforeMiB, beganMs] = [await usedMiB(), performance.now()]
const mirror = await client.view('{ip}').mirror()
console.log(`the mirror opens in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`)
await mirror.entries()
const [heapMiB, countedMiB] = [(await usedMiB()) - beforeMiB, mirror.status.bytes / 2 ** 20]
console.log(
  `with all values read, it uses ${heapMiB.toFixed(0)} MiB, and counts ${countedMiB.toFixed(0)} MiB`,
)

const lastOne = { BY: 'LEX', REV: true, LIMIT: { offset: 0, count: 1 } } as const
const sides = {
  get: () => timeUs((key) => mirror.get(key), 0),
  atOrBefore: () => timeUs((key) => mirror.atOrBefore(key), RANGE_LENGTH),
  ZRANGE: () => timeUs((key) => redis.zRange('ip', `[${key}~`, '-', lastOne), RANGE_LENGTH),
}
// The pause lets the mirror renew its lease, which a loop of resolved promises prevents.
const slices = await inSlices(Object.values(sides), 12, (side) => sleep(50).then(side))
for (const [i, name] of Object.keys(sides).entries())
  console.log(`${name} takes ${medianOrZero(slices[i] ?? []).toFixed(2)} µs`)
