/**
 * A connection breaks if 64 MiB are queued for it. So a server refuses further reads while a client has not
 * read its earlier answers, and the client retries them.
 */
import { expect, test } from 'vitest'
import { connect } from '../../../client/index.ts'
import { startSoloServer } from '../../support/solo-server.ts'

test('300 concurrent reads of a 1 MB value are all answered over one connection', async () => {
  const cluster = 'unread'
  const protocolErrors: string[] = []
  const solo = await startSoloServer({
    native: { cluster, onProtocolError: (_, reason) => protocolErrors.push(reason) },
  })
  const { host, port } = solo.server.address ?? expect.fail('the server does not listen')
  const client = await connect({ servers: [`${host}:${port}`], cluster, timeoutMs: 240_000 })
  try {
    await client.put('large', Buffer.alloc(1_000_000, 'x'))
    const sizes = Array.from({ length: 300 }, async () => (await client.get('large'))?.value.length)
    expect(new Set(await Promise.all(sizes))).toEqual(new Set([1_000_000]))
    expect(protocolErrors).toEqual([])
  } finally {
    await client.close()
    await solo.close()
  }
})
