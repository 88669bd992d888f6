/**
 * Many clients (a *fleet*) each open a mirror at once, while another client writes. A mirror loads its copy
 * of a prefix as a snapshot, page by page. The servers are slow, and the time is virtual.
 */
import { expect, test } from 'vitest'
import { asKey } from '../../../protocol/ids.ts'
import type { Driver } from '../../client/core/driver.ts'
import { SlowChain } from '../../support/slow-chain.ts'

const MIRRORS = 40
/** Each mirrored value fills one page. */
const PAGE_BYTES = 64 * 1024
/** The CPU time of any reply that is not a page. */
const SMALL_REPLY_MS = 0.2
const WRITER = { everyMs: 200, bytes: 1000 } as const
const RUN_MS_MAX = 60_000
/** A hedged read may build its page once at each replica. */
const REPLICAS = 3

interface Conditions {
  readonly pagesPerSnapshot: number
  /** The CPU time that a replica needs to build one page. */
  readonly pageMs: number
  /** The log keeps the writes of about this time. */
  readonly logMs: number
}

/** One page for each mirror takes 40 * 300 ms / 3 replicas = 4 seconds. A client retries after one second. */
const SLOW_PAGES: Conditions = { pagesPerSnapshot: 4, pageMs: 300, logMs: RUN_MS_MAX }
/** All snapshots take 40 * 16 * 20 ms / 3 replicas = 4.3 seconds, but the log keeps only two seconds. */
const SHORT_LOG: Conditions = { pagesPerSnapshot: 16, pageMs: 20, logMs: 2000 }

function put(client: Driver, key: string, bytes: number): number {
  const value = new Uint8Array(bytes)
  return client.write({ type: 'put', key: asKey(key), value, expiry: { type: 'keep' }, condition: null })
}

/** Starts the chain, fills the prefixes, and then lets a writer write `writtenKey` for ever. */
async function startChain(
  { pagesPerSnapshot, pageMs, logMs }: Conditions,
  prefixes: readonly string[],
  writtenKey = 'other',
) {
  const built = { pages: 0 }
  const chain = await SlowChain.start({
    limits: { pageBytesMax: PAGE_BYTES, retainedBytesMax: (logMs / WRITER.everyMs) * WRITER.bytes },
    costMs: (reply) => {
      if (reply.type !== 'read-reply' || reply.result.type !== 'page') return SMALL_REPLY_MS
      built.pages++
      return pageMs
    },
  })
  const writer = chain.addClient()
  for (const prefix of new Set(prefixes)) {
    const writes = Array.from({ length: pagesPerSnapshot }, (_, n) => put(writer, prefix + n, PAGE_BYTES))
    chain.runUntil(() => writes.every((write) => writer.results.has(write)), RUN_MS_MAX)
  }
  chain.every(WRITER.everyMs, () => put(writer, writtenKey, WRITER.bytes))

  const openMirror = (prefix: string) => {
    const client = chain.addClient()
    const mirror = { prefix: asKey(prefix), bytesMax: Infinity }
    client.step({ type: 'mirror', mirror, isOpen: true })
    const hasCopy = () => (client.state.mirrors.get(mirror)?.items.byName.size ?? 0) >= pagesPerSnapshot
    return { client, hasCopy }
  }
  return { chain, writer, built, openMirror }
}

const countCopies = (mirrors: readonly { hasCopy(): boolean }[]) =>
  mirrors.filter((mirror) => mirror.hasCopy()).length
const ONE_PREFIX = Array.from({ length: MIRRORS }, () => 'flags:')
const OWN_PREFIXES = Array.from({ length: MIRRORS }, (_, n) => `tenant-${n}:`)

test.each([
  { when: 'requests wait for longer than the timeout of an attempt', conditions: SLOW_PAGES },
  {
    when: 'pages also wait for the tail, because the prefix is written',
    conditions: SLOW_PAGES,
    writtenKey: 'flags:',
  },
  { when: 'the log is too short for all snapshots', conditions: SHORT_LOG },
  {
    when: 'the log is too short, and each mirror has a prefix of its own',
    conditions: SHORT_LOG,
    prefixes: OWN_PREFIXES,
  },
])(
  'every mirror gets its copy with bounded work if $when',
  async ({ conditions, prefixes = ONE_PREFIX, writtenKey }) => {
    const { chain, writer, built, openMirror } = await startChain(conditions, prefixes, writtenKey)
    const mirrors = prefixes.map(openMirror)
    chain.runUntil(() => countCopies(mirrors) === MIRRORS, RUN_MS_MAX)

    expect(countCopies(mirrors)).toBe(MIRRORS)
    expect(built.pages).toBeLessThanOrEqual(REPLICAS * MIRRORS * conditions.pagesPerSnapshot)
    expect([...writer.errors.values()]).toEqual([])
  },
)

test('mirrors that freeze in the middle of their snapshots hold up no other', async () => {
  const { chain, built, openMirror } = await startChain(SHORT_LOG, ONE_PREFIX)
  // Run until the snapshots have begun, but are not all complete.
  const frozen = ONE_PREFIX.map(openMirror)
  chain.runUntil(() => built.pages >= SHORT_LOG.pagesPerSnapshot, RUN_MS_MAX)
  expect(built.pages).toBeGreaterThanOrEqual(SHORT_LOG.pagesPerSnapshot)
  expect(countCopies(frozen)).toBeLessThan(MIRRORS)
  // The clients freeze: they ignore all further ticks and replies.
  for (const { client } of frozen) client.step = () => {}

  // A new mirror gets its copy before the log has dropped what it needs.
  const late = openMirror('flags:')
  chain.runUntil(late.hasCopy, SHORT_LOG.logMs)
  expect(late.hasCopy()).toBe(true)
})

// A server prefers the scan that has reached the greatest key. That rule alone would serve `acl:` last.
test('a mirror whose prefix sorts before that of a fleet does not wait for the whole fleet', async () => {
  const { chain, openMirror } = await startChain(SLOW_PAGES, ['acl:', 'flags:'])
  const fleet = ONE_PREFIX.map(openMirror)
  const other = openMirror('acl:')
  chain.runUntil(other.hasCopy, RUN_MS_MAX)

  expect(other.hasCopy()).toBe(true)
  expect(countCopies(fleet)).toBeLessThan(MIRRORS / 2)
})
