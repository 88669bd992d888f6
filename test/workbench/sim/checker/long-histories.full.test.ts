import { expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type { KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { historyOf, op } from './histories.ts'

const CLIENTS = 10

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
      isWrite: random() < 0.4,
      isOpen: random() < 0.01,
    }
  }).sort((a, b) => a.at - b.at)
  let [value, version] = ['none', 0]
  const first = op<KvInput, KvOutput>('first', -2, -1, { f: 'put', key: 'k', value }, { version: ++version })
  const others = planned.map(({ client, call, end, isWrite, isOpen }, i) => {
    const who = `p${client}`
    if (!isWrite) {
      const shown = i >= staleReadsFrom ? { value: 'none', version: 1 } : { value, version }
      return op<KvInput, KvOutput>(who, call, end, { f: 'get', key: 'k' }, { found: shown })
    }
    value = `v${i}`
    version++
    const input: KvInput = { f: 'put', key: 'k', value }
    return isOpen
      ? op<KvInput, KvOutput>(`${who}-${i}`, call, end, input)
      : op(who, call, end, input, { version })
  })
  return historyOf([first, ...others])
}

test('the checker accepts 5,000 correct operations of ten clients on one key', () => {
  expect(checkLinearizability(longHistory(5000), { model: 'key-value' }).conclusion).toBe('linearizable')
})

test('the checker finds stale reads at the end of 5,000 operations, and shrinks the history to fewer than ten', () => {
  const history = longHistory(5000, { staleReadsFrom: 4900 })
  const { conclusion, parts } = checkLinearizability(history, { model: 'key-value' })
  expect(conclusion).toBe('not-linearizable')
  expect(parts[0]?.smallest?.length).toBeLessThan(10)
})
