import { Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { STORY_TIMEOUT_MS, withCluster } from '../support/cluster.ts'

const refusalOf = (operation: string) => ({
  code: 'BAD_ARGUMENT',
  outcome: 'definite',
  message: expect.stringContaining(`does not support "${operation}"`),
})

test(
  'without a leader, a cluster refuses what it cannot do, and Redis clients keep their order at any server',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(
      { protocol: 'abd', coordinators: 1, servers: 4, replication: 3, redis: 'proxy' },
      async ({ cluster, connect }) => {
        await cluster.untilWhole()
        const client = await connect()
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

        // One of the four servers is not a member, and forwards every request.
        for (const { name } of cluster.servers) {
          const redis = new Redis({ port: cluster.redisPort(name) })
          try {
            const sets = Array.from({ length: 30 }, (_, i) => redis.set(name, i))
            const gets = [redis.get(name), redis.get('absent')]
            await Promise.all(sets)
            expect(await Promise.all(gets)).toEqual(['29', null])
            await expect(redis.del(name)).rejects.toThrow('Redis commands other than GET and SET')
          } finally {
            redis.disconnect()
          }
        }
      },
    ),
)
