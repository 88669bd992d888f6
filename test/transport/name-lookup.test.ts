/** Lookups of host names, while the name server does not answer for some of them. */
import dns, { type LookupAddress } from 'node:dns'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { isAddressOfHost, lookUpName } from '../../transport/name-lookup.ts'

/** The calls of `dns.lookup` that have not ended. A test ends them with `answer` or `fail`. */
let pending: { readonly host: string; readonly end: (error: Error | null, found?: LookupAddress[]) => void }[]

beforeEach(() => {
  pending = []
  vi.spyOn(dns, 'lookup').mockImplementation(((host: string, _: unknown, end: () => void) => {
    pending.push({ host, end })
  }) as never)
})

afterEach(() => vi.restoreAllMocks())

const ipv4Result = (address: string) => [{ address, family: 4 }]
/** Ends the oldest pending lookup with an address. */
const answer = (address: string) => pending.shift()?.end(null, ipv4Result(address))
/** Ends the oldest pending lookup with an error. */
const fail = (code: string) => pending.shift()?.end(Object.assign(new Error(code), { code }))
const nextIteration = () => new Promise((resolve) => setImmediate(resolve))

async function resolveOnce(host: string, address: string): Promise<void> {
  const lookup = lookUpName(host)
  answer(address)
  await lookup
}

test('while a lookup hangs, callers share it, and get the last good address', async () => {
  await resolveOnce('a.test', '10.0.0.1')
  for (let i = 0; i < 5; i++) expect(await lookUpName('a.test')).toEqual(ipv4Result('10.0.0.1'))
  expect(pending).toHaveLength(1)

  // The late answer becomes the last good address, which callers get when the name server fails.
  answer('10.0.0.2')
  await nextIteration()
  const again = lookUpName('a.test')
  fail('EAI_AGAIN')
  expect(await again).toEqual(ipv4Result('10.0.0.2'))
})

test('a member with a host name is recognised by the address of its last lookup', async () => {
  const host = 'member.test'
  const recognised = () =>
    ['10.0.0.1', '::ffff:10.0.0.1', '10.0.0.2'].filter((address) => isAddressOfHost({ address, host }))
  expect(recognised()).toEqual([])
  await resolveOnce(host, '10.0.0.1')
  expect(recognised()).toEqual(['10.0.0.1', '::ffff:10.0.0.1'])
  await resolveOnce(host, '10.0.0.2')
  expect(recognised()).toEqual(['10.0.0.2'])
})

test('a name that no longer exists loses its address', async () => {
  await resolveOnce('b.test', '10.0.0.1')
  // ENOTFOUND says that the name does not exist. EAI_AGAIN says that the name server has failed. The second
  // lookup would therefore return the last good address, if that were still known.
  for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
    const lookup = lookUpName('b.test')
    fail(code)
    await expect(lookup).rejects.toMatchObject({ code })
  }
})

test('while one lookup hangs, another name is found without a second call of `dns.lookup`', async () => {
  const dead = lookUpName('dead.test')
  // This lookup runs in a child process, so it does not reach the mock of `dns.lookup`.
  expect(await lookUpName('localhost')).toContainEqual(ipv4Result('127.0.0.1')[0])
  expect(pending.map(({ host }) => host)).toEqual(['dead.test'])
  fail('EAI_AGAIN')
  await expect(dead).rejects.toMatchObject({ code: 'EAI_AGAIN' })
})
