/** If a scrub finds that the members disagree about a key, Redis and HTTP clients get a clear error. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { asKey, asServerId } from '../../../protocol/ids.ts'
import type { ScrubProgress } from '../../../protocol/scrub.ts'
import { HttpTurns } from '../../../server/data/clients/http-turns.ts'
import type { DataServer } from '../../../server/data/data-server.ts'
import { createKeyGateway } from '../../../server/data/process/key-gateway.ts'
import { KeyApi } from '../../../server/http/key-api.ts'
import { progressWithTie } from '../../chain/scrubbed-chain.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { SOLO_FORWARDING, startSoloServer, VolatileStore } from '../../support/solo-server.ts'

const REFUSAL = /the members of c0 differ in .* See "Scrubs" in docs/
/** The scrub lists the key `tied`, because none of its values has a majority. A write of it ends the tie. */
const LISTED = progressWithTie(asKey('tied'))
/** The keys from `t` to `u`. Only a scrub that includes the absent server `away` could release them. */
const RANGE = {
  first: asKey('t'),
  last: asKey('u'),
  wasUndecided: true,
  witnesses: [asServerId('away')],
  holders: [],
}
/** The scrub refuses a whole range that contains `tied`. A write of one key does not end that. */
const IN_RANGE: ScrubProgress = { ...LISTED, differences: [], refusedRanges: [RANGE] }

/** Starts a server whose store has this result of a scrub, and sets the undisputed key `other` to 1. */
async function start(scrub: ScrubProgress) {
  const store = new VolatileStore()
  store.setMeta({ scrub })
  const solo = await startSoloServer({
    proxies: true,
    native: { cluster: 'catenary', onProtocolError: () => {} },
    environment: { openStore: () => store },
  })
  const redis = await RedisWire.open(solo.listener.port)
  onTestFinished(async () => {
    redis.close()
    await solo.close()
    expect(solo.bugs).toEqual([])
  })
  await expect.poll(() => redis.ask('SET', 'other', '1')).toBe('+OK\r\n')
  return { redis, server: solo.server }
}

/** Serves the keys of a data server over HTTP, and returns the URL. */
async function listenForHttp(server: DataServer): Promise<string> {
  const api = new KeyApi({
    gateway: createKeyGateway(server, SOLO_FORWARDING),
    readLocally: new HttpTurns(server).readLocally,
    onFault: (error) => expect.fail(String(error)),
  })
  const http = createServer((request, response) => {
    const { pathname, search } = new URL(request.url ?? '', 'http://localhost')
    const target = {
      path: pathname,
      query: search.slice(1),
      markAuthenticated: () => {},
      exemptFromLimit: () => {},
      whyEnding: () => null,
    }
    void api.answer(request, response, target, async () => UNRESTRICTED_PRINCIPAL)
  })
  await once(http.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(async () => {
    http.close().closeAllConnections()
    await api.close()
  })
  return `http://127.0.0.1:${(http.address() as AddressInfo).port}`
}

describe.each([
  { name: 'a listed key', scrub: LISTED, isReadableAfterWrite: true },
  { name: 'a key in a refused range', scrub: IN_RANGE, isReadableAfterWrite: false },
])('$name', ({ scrub, isReadableAfterWrite }) => {
  test('fails the Redis commands that read it, but not a plain SET', async () => {
    const { redis } = await start(scrub)
    const commands = [
      'GET tied',
      'MGET other tied',
      'EXISTS tied',
      'TTL tied',
      'TYPE tied',
      'INCR tied',
      'SET tied 1 NX',
      'SET tied 1 GET',
      'HSET tied a 1',
      'RENAME tied other',
      'SCAN 0',
      'KEYS *',
    ]
    for (const command of commands)
      expect.soft(await redis.ask(...command.split(' ')), command).toMatch(REFUSAL)
    expect(await redis.ask('EVAL', `return redis.call('GET', 'tied')`, '1', 'tied')).toMatch(REFUSAL)

    for (const words of [['MULTI'], ['INCR', 'other'], ['INCR', 'tied']]) await redis.ask(...words)
    expect(await redis.ask('EXEC')).toMatch(REFUSAL)
    // The transaction has failed as a whole, so this is the first increment of `other`.
    expect(await redis.ask('INCR', 'other')).toBe(':2\r\n')

    expect(await redis.ask('SET', 'tied', 'new')).toBe('+OK\r\n')
    expect(await redis.ask('GET', 'tied')).toMatch(isReadableAfterWrite ? '$3\r\nnew\r\n' : REFUSAL)
  })

  test('fails the HTTP requests that read it, but not a plain PUT', async () => {
    const url = await listenForHttp((await start(scrub)).server)
    const put = { method: 'PUT', body: 'new' }
    for (const [path, init] of [
      ['/kv/tied', {}],
      ['/kv?prefix=t', {}],
      ['/kv/tied', { ...put, headers: { 'if-none-match': '*' } }], // the condition reads the key
    ] as const) {
      const response = await fetch(url + path, init)
      expect.soft(response.status, path).toBe(500)
      expect.soft(await response.json()).toMatchObject({
        error: { code: 'DAMAGED', outcome: 'definite', message: expect.stringMatching(REFUSAL) },
      })
    }
    expect((await fetch(`${url}/kv/other`)).status).toBe(200)
    expect((await fetch(`${url}/kv/tied`, put)).ok).toBe(true)
    expect((await fetch(`${url}/kv/tied`)).ok).toBe(isReadableAfterWrite)
  })
})

test('a refused range that encloses all keys and internal rows does not block the deletion of a listed key', async () => {
  const veryHighKey = asKey('\xff'.repeat(9))
  const refusedRanges = [{ ...RANGE, first: asKey(''), last: veryHighKey }]
  const url = await listenForHttp((await start({ ...LISTED, refusedRanges })).server)
  expect((await fetch(`${url}/kv/tied`, { method: 'DELETE' })).ok).toBe(true)
})
