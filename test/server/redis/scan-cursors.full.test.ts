/**
 * A scan can continue at any replica of the chain. The replicas here are separate servers that got the same
 * writes.
 */
import { afterEach, expect, test } from 'vitest'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const KEYS = Array.from({ length: 300 }, (_, i) => `application:production:user:${i}`)
const open: SoloServer[] = []

afterEach(async () => {
  for (const solo of open.splice(0)) await solo.close()
})

async function replica(chains = 1): Promise<RedisWire> {
  const solo = await startSoloServer({ proxies: true, chains })
  open.push(solo)
  const wire = await RedisWire.open(solo.listener.port)
  for (const key of KEYS) await wire.ask('SET', key, 'v')
  return wire
}

async function page(wire: RedisWire, cursor: string): Promise<{ next: string; keys: string[] }> {
  const reply = await wire.ask('SCAN', cursor, 'COUNT', '7')
  const [next = 'none', ...keys] = reply.split('\r\n').filter((line) => line !== '' && !/^[$*]/.test(line))
  expect(next, reply).toMatch(/^\d+$/)
  expect(Number(next)).toBeLessThanOrEqual(Number.MAX_SAFE_INTEGER)
  return { next, keys }
}

test.each([1, 3])(
  'a scan returns each key once when its cursor moves between replicas: %i chains',
  async (chains) => {
    const replicas = [await replica(chains), await replica(chains), await replica(chains)]
    const seen: string[] = []
    let [cursor, count] = ['0', 0]
    do {
      // The third server takes over in the middle of the scan.
      const wire = replicas[count < 20 ? count % 2 : 2] as RedisWire
      const { next, keys } = await page(wire, cursor)
      seen.push(...keys)
      cursor = next
      count++
      // Other scans in between must not disturb this one.
      for (let others = 0; others < 3; others++) await page(wire, '0')
    } while (cursor !== '0')
    expect(seen.sort()).toEqual([...KEYS].sort())
    expect(count).toBeLessThan(50)
  },
)

test('keys that are deleted while they are scanned hide no others', async () => {
  const replicas = [await replica(), await replica()]
  const everywhere = async (...words: string[]) => {
    for (const wire of replicas) await wire.ask(...words)
  }
  const order = [...KEYS].sort()
  const seen = new Set<string>()
  let [cursor, count] = ['0', 0]
  do {
    const { next, keys } = await page(replicas[count % 2] as RedisWire, cursor)
    for (const key of keys) seen.add(key)
    // Delete the returned keys, and sometimes also the key that would come next.
    if (keys.length > 0) await everywhere('DEL', ...keys)
    const following = order[order.indexOf(keys.at(-1) ?? '') + 1]
    if (count % 5 === 0 && following !== undefined) {
      await everywhere('DEL', following)
      seen.add(following)
    }
    cursor = next
    count++
  } while (cursor !== '0' && count < 1000)
  expect(cursor).toBe('0')
  expect([...seen].sort()).toEqual(order)
})
