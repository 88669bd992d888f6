/**
 * A scan can continue at any replica of the chain. The replicas here are separate servers that got the same
 * writes.
 */
import { afterEach, expect, test } from 'vitest'
import { wordsOf } from '../../support/moving-cluster.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const KEYS = Array.from({ length: 300 }, (_, i) => `application:production:user:${i}`)
const KEYS_PER_PAGE = 7
const FULL_PAGE_COUNT = KEYS.length / KEYS_PER_PAGE
/** Ends a scan that would never finish. */
const PAGES_MAX = 1000
const servers: SoloServer[] = []

afterEach(async () => {
  for (const solo of servers.splice(0)) await solo.close()
})

/** Starts a server that has all `KEYS` in this many chains, and connects to it. */
async function startReplica(chains = 1): Promise<RedisWire> {
  const solo = await startSoloServer({ proxies: true, chains })
  servers.push(solo)
  const wire = await RedisWire.open(solo.listener.port)
  for (const key of KEYS) await wire.ask('SET', key, 'v')
  return wire
}

async function scanPage(wire: RedisWire, cursor: string): Promise<{ next: string; keys: string[] }> {
  const reply = await wire.ask('SCAN', cursor, 'COUNT', `${KEYS_PER_PAGE}`)
  const [next = 'none', ...keys] = wordsOf(reply)
  expect(next, reply).toMatch(/^\d+$/)
  // Some client libraries store the cursor as a JavaScript number.
  expect(Number(next)).toBeLessThanOrEqual(Number.MAX_SAFE_INTEGER)
  return { next, keys }
}

test.each([1, 3])(
  'a scan returns each key once when its cursor moves between replicas: %i chains',
  async (chains) => {
    const replicas = [await startReplica(chains), await startReplica(chains), await startReplica(chains)]
    const seen: string[] = []
    let cursor = '0'
    let pageCount = 0
    do {
      // Two replicas alternate, until the third takes over after 20 of about 43 pages.
      const wire = replicas[pageCount < 20 ? pageCount % 2 : 2] as RedisWire
      const { next, keys } = await scanPage(wire, cursor)
      seen.push(...keys)
      cursor = next
      pageCount++
      // Other scans in between must not disturb this one.
      for (let others = 0; others < 3; others++) await scanPage(wire, '0')
    } while (cursor !== '0')
    expect(seen.sort()).toEqual([...KEYS].sort())
    // Nearly all pages are full: the scan needs less than 15% more pages than the fewest possible.
    expect(pageCount).toBeLessThan(1.15 * FULL_PAGE_COUNT)
  },
)

test('keys that are deleted while they are scanned hide no others', async () => {
  const replicas = [await startReplica(), await startReplica()]
  const askAllReplicas = async (...words: string[]) => {
    for (const wire of replicas) await wire.ask(...words)
  }
  const sortedKeys = [...KEYS].sort()
  const seenOrDeleted = new Set<string>()
  let cursor = '0'
  let pageCount = 0
  do {
    const { next, keys } = await scanPage(replicas[pageCount % 2] as RedisWire, cursor)
    for (const key of keys) seenOrDeleted.add(key)
    // Delete the returned keys, and after every fifth page also the key that would come next.
    if (keys.length > 0) await askAllReplicas('DEL', ...keys)
    const following = sortedKeys[sortedKeys.indexOf(keys.at(-1) ?? '') + 1]
    if (pageCount % 5 === 0 && following !== undefined) {
      await askAllReplicas('DEL', following)
      seenOrDeleted.add(following)
    }
    cursor = next
    pageCount++
  } while (cursor !== '0' && pageCount < PAGES_MAX)
  expect(cursor).toBe('0')
  expect([...seenOrDeleted].sort()).toEqual(sortedKeys)
})
