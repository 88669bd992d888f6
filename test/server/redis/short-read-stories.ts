/**
 * Tests the fast path of Redis reads at a real listener. A short read is a small read-only command, such as
 * GET or HGET. test/mutants/stories.test.ts runs these stories, and some mutants must fail them.
 */
import assert from 'node:assert/strict'
import { asKey } from '../../../protocol/ids.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

async function withWire(
  run: (wire: RedisWire, solo: SoloServer) => Promise<void>,
  options: Parameters<typeof startSoloServer>[0] = {},
): Promise<void> {
  const solo = await startSoloServer(options)
  const wire = await RedisWire.open(solo.listener.port)
  try {
    await run(wire, solo)
    assert.deepEqual(solo.bugs, [])
  } finally {
    wire.close()
    await solo.close()
  }
}

/** Sends commands in one packet, and returns their replies with blanks in place of line ends. */
async function pipelined(wire: RedisWire, ...commands: readonly string[]): Promise<string[]> {
  wire.send(Buffer.concat(commands.map((command) => encodeRequest(command.split(' ')))))
  const replies: string[] = []
  for (const _ of commands) replies.push((await wire.reply()).replaceAll('\r\n', ' ').trim())
  return replies
}

export const SHORT_READ_STORIES = {
  'a short read follows the earlier requests of its connection': () =>
    withWire(async (wire) => {
      const replies = await pipelined(
        wire,
        'GET k',
        'SET k 1',
        'GET k',
        'HSET h f 2',
        'HGET h f',
        'GET h',
        'get k',
      )
      const wrongType = '-WRONGTYPE Operation against a key holding the wrong kind of value'
      assert.deepEqual(replies, ['$-1', '+OK', '$1 1', ':1', '$1 2', wrongType, '$1 1'])
      assert.deepEqual(await pipelined(wire, 'GET h', 'HGET k f', 'GET k'), [wrongType, wrongType, '$1 1'])
    }),

  'a GET obeys the modes of its connection': () =>
    withWire(
      async (wire) => {
        await wire.ask('SET', 'k', '1')
        assert.deepEqual(await pipelined(wire, 'MULTI', 'GET k', 'EXEC'), ['+OK', '+QUEUED', '*1 $1 1'])
        assert.deepEqual(await pipelined(wire, 'SELECT 1', 'GET k', 'SELECT 0'), ['+OK', '$-1', '+OK'])
        wire.send(
          Buffer.concat(
            [
              ['CLIENT', 'REPLY', 'SKIP'],
              ['GET', 'k'],
            ].map(encodeRequest),
          ),
        )
        assert.deepEqual(await pipelined(wire, 'GET other'), ['$-1'])
        const [, refusal] = await pipelined(wire, 'SUBSCRIBE news', 'GET k')
        assert.match(refusal ?? '', /^-ERR Can't execute 'get'/)
      },
      { proxies: true },
    ),

  'a short read of a caching client is tracked': () =>
    withWire(async (wire, { listener }) => {
      const writer = await RedisWire.open(listener.port)
      await pipelined(wire, 'HELLO 3', 'CLIENT TRACKING ON')
      for (const read of ['STRLEN k', 'GET k']) {
        await pipelined(wire, read)
        await writer.ask('SET', 'k', read)
        const timer = setTimeout(() => wire.close(), 10_000) // ends the wait for a message that never comes
        assert.match(await wire.reply().finally(() => clearTimeout(timer)), /invalidate/, read)
      }
      writer.close()
    }),

  'a caching client needs no change feed for what it writes or watches': () =>
    withWire(async (wire, { listener }) => {
      const invalidation = '>2 $10 invalidate *1 $1 k'
      const writer = await RedisWire.open(listener.port)
      // Disconnect the change feed, so that it cannot be the source of an invalidation.
      listener.changes.consumers.length = 0
      await pipelined(wire, 'HELLO 3', 'CLIENT TRACKING ON', 'GET k')
      assert.deepEqual(await pipelined(wire, 'SET k 1', 'PING'), ['+OK', invalidation])
      await wire.reply() // the reply to PING, which follows the invalidation
      for (const requests of [['WATCH k'], ['MULTI', 'EXEC']]) {
        await wire.ask('GET', 'k')
        await writer.ask('INCR', 'k')
        assert.equal((await pipelined(wire, ...requests)).at(-1), invalidation)
        await wire.reply() // the reply to the last request, which follows the invalidation
      }
      writer.close()
    }),

  'a short read needs a grant': () => {
    const initial = { name: 'ann', member: false, grants: [{ role: 'read', prefix: asKey('ann/') }] } as const
    return withWire(
      async (wire) => {
        const replies = await pipelined(wire, 'GET ann/k', 'GET bob/k', 'MGET ann/k bob/k', 'GET ann/k')
        assert.deepEqual(
          replies.map((reply) => reply.split(' ')[0]),
          ['$-1', '-NOPERM', '-NOPERM', '$-1'],
        )
      },
      { access: { ...UNRESTRICTED_AUTHENTICATOR, initial } },
    )
  },

  'a GET that arrives in two parts gets the same reply, and is counted once': () =>
    withWire(async (wire, { listener, server }) => {
      const keys = [1, 9, 10, 99, 100, 999, 1000].map((length) => 'k'.repeat(length))
      for (const key of keys) await wire.ask('SET', key, `${key.length}`)
      let count = 0
      for (const key of keys) {
        const bytes = encodeRequest(['GET', key])
        // Cut before the request, in the command's header, in the key's header, and in the last line end.
        for (const cut of [0, 5, 14, 15, 17, bytes.length - 2, bytes.length - 1]) {
          // The reply to the first request shows that the server has seen the first part of the second.
          wire.send(Buffer.concat([bytes, bytes.subarray(0, cut)]))
          const first = await wire.reply()
          wire.send(bytes.subarray(cut))
          assert.equal(first.split('\r\n')[1], `${key.length}`)
          assert.equal(await wire.reply(), first)
          count += 2
        }
      }
      await wire.ask('PING')
      const { requests, replicas } = server.status()
      const timedGets = requests.find(({ operation }) => operation === 'get')?.count
      assert.equal(listener.statistics.hits, count)
      assert.equal(replicas[0]?.counters.localReads, count)
      assert.equal(timedGets, count)
    }),
}
