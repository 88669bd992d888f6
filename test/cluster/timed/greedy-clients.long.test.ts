/** Clients that overload a healthy server must not cause its removal from the chain. */
import { expect, onTestFinished, test } from 'vitest'
import { memberAt, STORY_TIMEOUT_MS, withCluster } from '../../support/cluster.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'

const MEMBERS = 100_000
const CLUSTER = { redis: 'cluster', coordinators: 1 } as const
const numbers = (count: number) => Array.from({ length: count }, (_, i) => i)

async function open(port: number): Promise<RedisWire> {
  const wire = await RedisWire.open(port)
  onTestFinished(() => wire.close())
  return wire
}

test(
  'pipelines of ZINTERCARD on 100,000 members neither block another client nor change the chain',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(CLUSTER, async ({ cluster }) => {
      const port = cluster.redisPort(await memberAt(cluster, 'head'))
      const other = await open(port)
      for (let from = 0; from < MEMBERS; from += 1000)
        await other.ask('ZADD', 'z', ...numbers(1000).flatMap((i) => [`${from + i}`, `m${from + i}`]))
      const before = await cluster.chain()
      for (const [connections, count] of [
        [1, 400],
        [40, 10],
      ] as const) {
        const wires = await Promise.all(numbers(connections).map(() => open(port)))
        let [begun, answered] = [0, 0]
        const all = wires.map(async (wire) => {
          const limits = numbers(count).map((i) => MEMBERS / 2 + i)
          const requests = limits.map((limit) => ['ZINTERCARD', '1', 'z', 'LIMIT', `${limit}`])
          wire.send(Buffer.concat([['PING'], ...requests].map(encodeRequest)))
          await wire.reply()
          begun++
          for (const limit of limits) {
            expect(await wire.reply()).toBe(`:${limit}\r\n`)
            answered++
          }
        })
        await expect.poll(() => begun, { timeout: 60_000 }).toBeGreaterThan(0)
        expect(await other.ask('SET', 'other', 'value')).toBe('+OK\r\n')
        // The other client was served before half of the pipelined requests were.
        expect(answered).toBeLessThan((connections * count) / 2)
        await Promise.all(all)
      }
      expect(await cluster.chain()).toMatchObject({ epoch: before?.epoch, members: before?.members })
    }),
)

test('the chain survives 30 endless scripts of a native client at once', { timeout: STORY_TIMEOUT_MS }, () =>
  withCluster(CLUSTER, async ({ cluster, connect }) => {
    await cluster.untilWhole()
    const [client, before] = [await connect({ timeoutMs: 60_000 }), await cluster.chain()]
    const scripts = numbers(30).map(() => client.script('while true do end', { keys: ['k'] }))
    for (const ended of await Promise.allSettled(scripts))
      expect(ended).toMatchObject({ reason: { code: 'SCRIPT_FAILED' } })
    expect(await cluster.chain()).toMatchObject({ epoch: before?.epoch, members: before?.members })
  }),
)
