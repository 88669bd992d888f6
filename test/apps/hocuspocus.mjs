/**
 * Two Hocuspocus servers share documents that are only in memory. A server that opens one asks PUBSUB whether
 * another one has it, and then waits for its content.
 */
import { Redis as RedisExtension } from '@hocuspocus/extension-redis'
import { Hocuspocus } from '@hocuspocus/server'
import { half, ioredis, report, untilSubscribed } from './rig.mjs'

// The extension misses an answer that overtakes the reply to its own PUBLISH, and then waits out this
// timeout.
const extensions = [1, 2].map(
  () => new RedisExtension({ createClient: ioredis, awaitInitialSyncTimeout: 3000 }),
)
const servers = extensions.map((extension) => new Hocuspocus({ extensions: [extension] }))

async function work(prefix) {
  await untilSubscribed(extensions.map(({ sub }) => sub))
  const seen = []
  for (let i = 0; i < 8; i++) {
    const [writer, reader] = i % 2 === 0 ? servers : servers.toReversed()
    const written = await writer.openDirectConnection(prefix + i)
    await written.transact((document) => document.getText('text').insert(0, `text ${i}`))
    const read = await reader.openDirectConnection(prefix + i)
    seen.push(read.document.getText('text').toString())
  }
  return seen
}

const seen = [await work('before')]
await half()
report([...seen, await work('after')])
