/**
 * `node dist/test/fuzz/main.js --native 1000000 --http 100000 --redis 0 --zookeeper 0 --seed 1` sends this
 * many mutated, absurd and random inputs to each listener of a cluster of real processes. `--native` means
 * the native port of two data servers and the peer port of their coordinator. With `--secured`, the cluster
 * has a secret, and must accept no payload from a client without it. The program exits with status 1 at the
 * first failure.
 */
import { randomBytes } from 'node:crypto'
import { parseArgs } from 'node:util'
import { type FuzzCounts, type FuzzResult, fuzz } from './fuzz.ts'
import { megabytes, startProcessTarget } from './process-target.ts'

const LISTENERS = ['native', 'http', 'redis', 'zookeeper'] as const
const count = { type: 'string', default: '0' } as const

const { values } = parseArgs({
  options: {
    native: count,
    http: count,
    redis: count,
    zookeeper: count,
    seed: { type: 'string', default: '1' },
    secured: { type: 'boolean', default: false },
  },
})

function numberOf(name: (typeof LISTENERS)[number] | 'seed'): number {
  const number = Number(values[name])
  if (Number.isSafeInteger(number) && number >= 0) return number
  throw new Error(`--${name}: give a whole number, unlike ${values[name]}`)
}

function tellCounts(counts: FuzzCounts): void {
  const { connections, mutated, right, replayed, refused, explained } = counts
  console.log(
    `${mutated} mutated inputs (${right} right, ${replayed} said again) over ${connections} connections, ${refused} of them closed by the other side` +
      `${explained > 0 ? `, ${explained} with the expected line in its log` : ''}`,
  )
}

function tell(listener: string, result: FuzzResult): void {
  const { seconds, connections, mutated, witnessCalls, witnessMaxMs, memory } = result
  console.log(
    `${listener}, ${seconds.toFixed(0)} s, ${Math.round(mutated / seconds)} inputs/s, ${Math.round(connections / seconds)} connections/s:`,
  )
  tellCounts(result)
  console.log(
    `the well-behaved client made ${witnessCalls} calls, the slowest pair took ${witnessMaxMs.toFixed(0)} ms`,
  )
  for (const [name, { before, peak, after }] of Object.entries(memory))
    console.log(
      `memory of ${name}: ${megabytes(before)} before, ${megabytes(peak)} at most, ${megabytes(after)} after`,
    )
}

const secret = values.secured ? randomBytes(32).toString('base64url') : null
const target = await startProcessTarget({ secret, servers: 2 })
try {
  for (const listeners of LISTENERS) {
    const mutated = numberOf(listeners)
    if (mutated > 0)
      tell(
        listeners,
        await fuzz(target, { seed: numberOf('seed'), listeners, mutated, onProgress: tellCounts }),
      )
  }
} finally {
  await target.close()
}
console.log('nothing failed, hung or was left behind')
