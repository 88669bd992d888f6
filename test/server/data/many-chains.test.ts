import { expect, onTestFinished, test } from 'vitest'
import { asKey, asMillis } from '../../../protocol/ids.ts'
import { TRANSPORT_LIMITS } from '../../../protocol/transport.ts'
import { type MemoryServers, startMemoryServers } from '../../support/memory-servers.ts'

const put = (servers: MemoryServers, key: string, value: Uint8Array) =>
  servers.write(asKey(key), {
    type: 'put',
    key: asKey(key),
    value,
    condition: null,
    expiry: { type: 'set', atWallMs: asMillis(0) },
  })

const MIB = 1024 * 1024
/** All size limits are 64 times smaller than in real servers. */
const SCALE = 64

test('24 chains of three servers take 400 values of nearly the largest size at once, and no link breaks', async () => {
  const servers = await startMemoryServers({
    servers: 3,
    chains: 24,
    limits: {
      valueBytesMax: (8 * MIB) / SCALE,
      appendBytesMax: MIB / SCALE,
      inFlightBytesMax: (8 * MIB) / SCALE,
      linkBytesMax: (16 * MIB) / SCALE,
    },
    transport: {
      frameBytesMax: TRANSPORT_LIMITS.frameBytesMax / SCALE,
      queueBytesMax: TRANSPORT_LIMITS.queueBytesMax / SCALE,
    },
  })
  onTestFinished(() => servers.close())
  // A value is just below `inFlightBytesMax`, so each chain may send two at a time. All chains share the same
  // links, and 24 times two values would overflow a link's queue (`queueBytesMax`).
  const value = new Uint8Array(8_000_000 / SCALE)
  await put(servers, 'first', new Uint8Array(1)) // this write opens the links
  const keys = Array.from({ length: 400 }, (_, i) => `key-${i}`)
  const results = await Promise.all(keys.map((key) => put(servers, key, value)))
  expect(new Set(results)).toEqual(new Set(['written']))
  expect(servers.broken, 'the reasons why links broke').toEqual([])
})
