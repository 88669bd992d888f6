/** Tests what native and Redis clients may ask of a leaderless cluster. The protocol here is ABD. */
import { Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { STORY_TIMEOUT_MS, withCluster } from '../support/cluster.ts'

const refusalOf = (operation: string) => ({
  code: 'BAD_ARGUMENT',
  outcome: 'definite',
  message: expect.stringContaining(`does not support "${operation}"`),
})

test(
  'ABD refuses unsupported operations, and every server keeps the order of a Redis pipeline',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(
      { protocol: 'abd', coordinators: 1, servers: 4, replication: 3, redis: 'proxy' },
      async ({ cluster, connect }) => {
        await cluster.untilWhole()
        const client = await connect()

        // ABD has only plain reads and writes. Each call is listed under the name that its error gives.
        const refused = {
          increment: () => client.increment('k'),
          conditions: () => client.put('k', '1', { ifAbsent: true }),
          expiry: () => client.put('k', '1', { expiresInMs: 1000 }),
          'multi-get': () => client.getMany(['k', 'l']),
          transaction: () => client.transaction({ read: ['k'] }),
          delegations: () => connect({ cache: true }),
        }
        for (const [operation, call] of Object.entries(refused))
          await expect(call()).rejects.toMatchObject(refusalOf(operation))

        // One of the four servers is not a member, and forwards every request. At each server, a read that is
        // pipelined behind many writes must return the last of them.
        for (const { name } of cluster.servers) {
          const redis = new Redis({ port: cluster.redisPort(name) })
          try {
            const values = Array.from({ length: 30 }, (_, i) => `${i}`)
            const sets = values.map((value) => redis.set(name, value))
            const gets = [redis.get(name), redis.get('absent')]
            await Promise.all(sets)
            expect(await Promise.all(gets)).toEqual([values.at(-1), null])
            await expect(redis.del(name)).rejects.toThrow('Redis commands other than GET and SET')
          } finally {
            redis.disconnect()
          }
        }
      },
    ),
)
