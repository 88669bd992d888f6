import { expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type { KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { historyOf, op } from './histories.ts'

const CLIENTS = 10
const WRITE_SHARE = 0.4
/** The share of writes that are never answered. */
const OPEN_SHARE = 0.01
/** What the key holds before the clients begin. */
const FIRST = { value: 'first', version: 1 }

/**
 * Builds a long history of ten clients on one key. Some writes are never answered. From the operation with
 * the index `staleReadsFrom` on, reads return the first value. By default, the history is correct.
 */
function longHistory(count: number, { staleReadsFrom = Number.POSITIVE_INFINITY } = {}) {
  // A linear congruential generator (constants from Numerical Recipes) makes the history repeatable.
  let bits = 1
  const random = () => {
    bits = (Math.imul(bits, 1664525) + 1013904223) | 0
    return (bits >>> 0) / 2 ** 32
  }
  const clientIdleAt = new Float64Array(CLIENTS)
  const planned = Array.from({ length: count }, (_, i) => {
    const client = i % CLIENTS
    const call = (clientIdleAt[client] ?? 0) + random()
    const end = call + random() * 5
    clientIdleAt[client] = end
    return {
      client,
      call,
      end,
      // The operation takes effect at this time.
      at: call + random() * (end - call),
      isWrite: random() < WRITE_SHARE,
      isOpen: random() < OPEN_SHARE,
    }
  }).sort((a, b) => a.at - b.at)
  let { value, version } = FIRST
  // An operation is `op(client, call time, return time, input, output)`. Without an output, it stays open.
  const firstWrite = op<KvInput, KvOutput>('setup', -2, -1, { f: 'put', key: 'k', value }, { version })
  const others = planned.map(({ client, call, end, isWrite, isOpen }, i) => {
    const who = `p${client}`
    if (!isWrite) {
      const shown = i >= staleReadsFrom ? FIRST : { value, version }
      return op<KvInput, KvOutput>(who, call, end, { f: 'get', key: 'k' }, { found: shown })
    }
    value = `v${i}`
    version++
    const input: KvInput = { f: 'put', key: 'k', value }
    // A client has only one call at a time, so an open write gets a client of its own.
    return isOpen
      ? op<KvInput, KvOutput>(`${who}-${i}`, call, end, input)
      : op(who, call, end, input, { version })
  })
  return historyOf([firstWrite, ...others])
}

test('the checker accepts 5,000 correct operations of ten clients on one key', () => {
  expect(checkLinearizability(longHistory(5000), { model: 'key-value' }).conclusion).toBe('linearizable')
})

test('stale reads at the end of 5,000 operations are found, and shrunk to under ten operations', () => {
  const history = longHistory(5000, { staleReadsFrom: 4900 })
  const { conclusion, parts } = checkLinearizability(history, { model: 'key-value' })
  expect(conclusion).toBe('not-linearizable')
  expect(parts[0]?.smallest?.length).toBeLessThan(10)
})
