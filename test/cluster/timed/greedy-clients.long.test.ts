/** Clients that overload a healthy server must not cause its removal from the chain. */
import { expect, onTestFinished, test } from 'vitest'
import { memberAt, STORY_TIMEOUT_MS, withCluster } from '../../support/cluster.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'

const ZSET_SIZE = 100_000
const CLUSTER = { redis: 'cluster', coordinators: 1 } as const
const numbers = (count: number) => Array.from({ length: count }, (_, i) => i)

async function open(port: number): Promise<RedisWire> {
  const wire = await RedisWire.open(port)
  onTestFinished(() => wire.close())
  return wire
}

/** Sends pipelines of slow commands on new connections, and checks that `other` need not wait for them. */
async function checkServedBesidePipelines(
  other: RedisWire,
  { port, connections, requestsEach }: { port: number; connections: number; requestsEach: number },
): Promise<void> {
  const wires = await Promise.all(numbers(connections).map(() => open(port)))
  let begun = 0
  let answered = 0
  const pipelines = wires.map(async (wire) => {
    // ZINTERCARD counts the elements of `z` one by one up to a limit, which makes it slow. Each request has
    // a different limit, which is also its reply. That shows the order of the replies.
    const limits = numbers(requestsEach).map((i) => ZSET_SIZE / 2 + i)
    const requests = limits.map((limit) => ['ZINTERCARD', '1', 'z', 'LIMIT', `${limit}`])
    wire.send(Buffer.concat([['PING'], ...requests].map(encodeRequest)))
    await wire.reply() // the answer to PING shows that the server has begun this pipeline
    begun++
    for (const limit of limits) {
      expect(await wire.reply()).toBe(`:${limit}\r\n`)
      answered++
    }
  })

  await expect.poll(() => begun, { timeout: 60_000 }).toBeGreaterThan(0)
  expect(await other.ask('SET', 'other', 'value')).toBe('+OK\r\n')
  // The other client was served before half of the pipelined requests were.
  expect(answered).toBeLessThan((connections * requestsEach) / 2)
  await Promise.all(pipelines)
}

test(
  'pipelines of ZINTERCARD on 100,000 elements neither block another client nor change the chain',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(CLUSTER, async ({ cluster }) => {
      const port = cluster.redisPort(await memberAt(cluster, 'head'))
      const other = await open(port)
      // Fill the sorted set `z`, with 1,000 pairs of a score and an element in each request.
      for (let from = 0; from < ZSET_SIZE; from += 1000)
        await other.ask('ZADD', 'z', ...numbers(1000).flatMap((i) => [`${from + i}`, `m${from + i}`]))
      const before = await cluster.chain()

      await checkServedBesidePipelines(other, { port, connections: 1, requestsEach: 400 })
      await checkServedBesidePipelines(other, { port, connections: 40, requestsEach: 10 })

      expect(await cluster.chain()).toMatchObject({ epoch: before?.epoch, members: before?.members })
    }),
)

test('the chain survives 30 endless scripts of a native client at once', { timeout: STORY_TIMEOUT_MS }, () =>
  withCluster(CLUSTER, async ({ cluster, connect }) => {
    await cluster.untilWhole()
    const client = await connect({ timeoutMs: 60_000 })
    const before = await cluster.chain()
    const scripts = numbers(30).map(() => client.script('while true do end', { keys: ['k'] }))
    for (const ended of await Promise.allSettled(scripts))
      expect(ended).toMatchObject({ reason: { code: 'SCRIPT_FAILED' } })
    expect(await cluster.chain()).toMatchObject({ epoch: before?.epoch, members: before?.members })
  }),
)
