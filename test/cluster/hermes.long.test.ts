/** Runs the Hermes protocol on real processes, and kills them while clients increment a counter. */
import { expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { StoreError } from '../../protocol/errors.ts'
import { STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

/** These keys have 1 MB of values, so copying them to a joining member takes several pages. */
const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`)
const contentOf = (key: string) => key.padEnd(10_000, '.')

/** Starts three loops that increment one counter. `results` has the acknowledged values. */
function startIncrements(client: Client) {
  const results: number[] = []
  let indefiniteCount = 0
  let isOver = false
  const keepIncrementing = async () => {
    while (!isOver) {
      try {
        results.push(await client.increment('counter'))
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        if (error.outcome === 'indefinite') indefiniteCount++
      }
    }
  }
  const untilProgress = (when: string) => {
    const before = results.length
    return until(`increments succeed ${when}`, () => results.length > before + 20)
  }
  const loops = Promise.all([keepIncrementing(), keepIncrementing(), keepIncrementing()])
  const stop = async () => {
    isOver = true
    await loops
  }
  return { results, indefiniteCount: () => indefiniteCount, untilProgress, stop }
}

test(
  'hermes loses no write when each member is killed, one loses its disk, and all are killed at once',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(
      { protocol: 'hermes', servers: 3, replication: 3, sessionTimeoutMs: 2000 },
      async ({ cluster, connect }) => {
        await cluster.untilWhole()
        const client = await connect()
        const names = cluster.servers.map(({ name }) => name)
        const textOf = async (key: string) => Buffer.from((await client.get(key))?.value ?? []).toString()
        await Promise.all(KEYS.map((key) => client.put(key, contentOf(key))))

        const load = startIncrements(client)
        try {
          // Each member is killed in turn, and rejoins by copying the data. The first also loses its disk.
          for (const name of names) {
            await load.untilProgress('with all members')
            await cluster.process(name).kill()
            await load.untilProgress(`without ${name}`)
            if (name === names[0]) await cluster.wipe(name)
            cluster.process(name).start()
            await cluster.untilWhole()
          }

          // All members are killed at once.
          await Promise.all(names.map((name) => cluster.process(name).kill()))
          for (const name of names) cluster.process(name).start()
          await load.untilProgress('after the kill of all members')
        } finally {
          await load.stop()
        }
        await cluster.untilWhole()

        // Each acknowledged increment counts once. One with an indefinite outcome may or may not count.
        const { results } = load
        expect(new Set(results).size).toBe(results.length)
        const total = Number(await textOf('counter'))
        expect(total).toBeGreaterThanOrEqual(results.length)
        expect(total).toBeLessThanOrEqual(results.length + load.indefiniteCount())

        // Every member has all keys, and the counter.
        for (const key of KEYS) expect(await textOf(key)).toBe(contentOf(key))
        for (const name of names)
          expect((await cluster.serverStatus(name))?.replicas[0]).toMatchObject({ keys: KEYS.length + 1 })
      },
    ),
)
