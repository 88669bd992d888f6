import { inspect } from 'node:util'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { connect } from '../../client/index.ts'
import { formatStoreUrl, parseStoreUrl, type StoreUrl } from '../../client/url.ts'
import { mergeUrlOptions } from '../../client/url-options.ts'
import { startSoloServer } from '../support/solo-server.ts'

afterEach(() => vi.unstubAllEnvs())

describe('the URL of a store', () => {
  // The default port is 7001.
  test.each<[string, StoreUrl]>([
    ['catenary://db', { servers: ['db:7001'] }],
    ['CATENARY://db:1/', { servers: ['db:1'] }],
    [
      'catenary://a,[::1]:2,[fe80::1%25eth0]/shop',
      { servers: ['a:7001', '[::1]:2', '[fe80::1%eth0]:7001'], cluster: 'shop' },
    ],
    ['catenary://ann@db?clusterId=x', { servers: ['db:7001'], user: 'ann', clusterId: 'x' }],
    ['catenary://ann:p@s:s+%2F%23@db', { servers: ['db:7001'], user: 'ann', password: 'p@s:s+/#' }],
    ['catenarys://db', { servers: ['db:7001'], tls: {} }],
    ['catenarys://db?ca=/a%20b/c+a.pem', { servers: ['db:7001'], tls: { ca: '/a b/c+a.pem' } }],
  ])('%s is parsed, and survives formatting', (url, parts) => {
    expect(parseStoreUrl(url)).toEqual(parts)
    expect(parseStoreUrl(formatStoreUrl(parts))).toEqual(parts)
  })

  // Each row has a URL that contains the secret `hunter2`, and a part of the expected message.
  test.each([
    ['ann:hunter2@db:7001', 'no scheme; use catenary://host:port'],
    ['redis://ann:hunter2@db', 'for Redis clients'],
    ['http://ann:hunter2@db', 'http:// is unknown'],
    ['catenary://ann:hunter2', 'write each server as'],
    ['catenary://ann:hunter2@', 'write each server as'],
    ['catenary://ann:hunter2@db:0', 'a port from 1'],
    ['catenary://ann:1/?hunter2@db', '%2F'], // the slash in the password is not percent-encoded
    ['catenary://ann:hunter2%@db', 'percent-encoding'],
    ['catenary://:hunter2@db', 'user name is missing'],
    ['catenary://db?password=hunter2', 'no option "password"'],
    ['catenary://ann:hunter2@db?ca=ca.pem', 'catenarys://'],
    ['catenarys://ann:hunter2@db?cert=c.pem', 'cert and key'],
    ['catenarys://ann:hunter2@db?ca=/no/such/file', 'ca cannot be read'],
  ])('%s is refused, and the error does not show the password', async (url, advice) => {
    const error = await connect(url).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'BAD_ARGUMENT', message: expect.stringContaining(advice) })
    expect(inspect(error)).not.toContain('hunter2')
  })

  test('an option wins over the URL, unless it is undefined', () => {
    // Only a caller in JavaScript can pass undefined, so `Object` hides the type.
    const options = Object({ password: 'new', user: undefined })
    expect(mergeUrlOptions('catenarys://ann:old@db', options)).toMatchObject({ user: 'ann', password: 'new' })
  })

  test('catenarys:// turns TLS on, with the TLS options that are given beside it', () => {
    expect(mergeUrlOptions('catenarys://db', {}).tls).toEqual({})
    expect(mergeUrlOptions('catenarys://db', { tls: { servername: 'x' } }).tls).toEqual({ servername: 'x' })
  })

  test('the default is CATENARY_URL, and then the address of `catenary dev`', () => {
    vi.stubEnv('CATENARY_URL', 'catenary://db')
    expect(mergeUrlOptions(undefined, {}).servers).toEqual(['db:7001'])
    vi.stubEnv('CATENARY_URL', '')
    expect(mergeUrlOptions(undefined, {}).servers).toEqual(['127.0.0.1:7001'])
  })
})

test('connect takes a URL object, and refuses the option `servers` together with it', async () => {
  const solo = await startSoloServer({ native: { cluster: 'shop', onProtocolError: () => {} } })
  const url = new URL(`catenary://127.0.0.1:${solo.server.address?.port}/shop`)
  try {
    await using client = await connect(url, { timeoutMs: 60_000 })
    expect(await client.get('k')).toBeNull()
    await expect(connect(url, Object({ servers: ['db:1'] }))).rejects.toThrow('either a URL or servers')
  } finally {
    await solo.close()
  }
})
