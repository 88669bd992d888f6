/**
 * A key is hot if most of its reads find it dirty. A client sends the reads of a hot key to the tail. The
 * tests count the reads that go there. By default, every read at another replica finds the key dirty.
 */
import { expect, test } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const TAIL = 'n3'
const READS = 200
/** Only the last reads are counted, when the client has adapted. This number divides by 3 and by 16. */
const COUNTED = 96
/** The tail's share if the reads are spread over the three replicas. */
const EVEN_SHARE = COUNTED / 3
/**
 * One in 16 reads of a hot key is a probe, which goes the way that seems slower. It follows the read policy
 * if the tail seems faster, and otherwise goes to the tail.
 */
const PROBES = COUNTED / 16
/** With this value for `dirtyEvery`, every read finds the key clean. */
const NEVER = Infinity
const DEFAULT_LATENCY_MS = { clean: 40, dirty: 80, tail: 40 }

const ZONES = { n1: 'west', n2: 'middle', [TAIL]: 'east' }
const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', TAIL] })], ZONES)
const client = (options: Parameters<typeof Driver.knowing>[1] = {}) => Driver.knowing(map, options)

interface Reads extends NonNullable<Parameters<Driver['get']>[0]> {
  /** One in this many reads at other replicas than the tail finds the key dirty. Default: 1. */
  readonly dirtyEvery?: number
  /** The times of a clean read, a dirty read, and a read at the tail. */
  readonly latencyMs?: typeof DEFAULT_LATENCY_MS
}

/** Makes reads, one after the other, and returns how many of the counted ones went to the tail. */
function readsAtTail(
  driver: Driver,
  { dirtyEvery = 1, latencyMs = DEFAULT_LATENCY_MS, ...options }: Reads = {},
): number {
  let readsElsewhere = 0
  const servers = Array.from({ length: READS }, () => {
    driver.nowMs += 1 // after a pause, the policy `spread` goes to the next replica
    driver.get(options)
    const all = driver.take()
    for (const { to, message } of all)
      if (message.type === 'map-request') driver.reply(to, { type: 'map-reply', call: message.call, map })
    const sent = all.find(({ message }) => message.type === 'read')
    if (sent === undefined) throw new Error('nothing was sent')

    const isAtTail = sent.to === TAIL
    if (!isAtTail) readsElsewhere++
    const isDirty = !isAtTail && readsElsewhere % dirtyEvery === 0
    if (isAtTail) driver.nowMs += latencyMs.tail
    else driver.nowMs += isDirty ? latencyMs.dirty : latencyMs.clean
    // A replica that has found the key dirty names the tail in `cleanAt`.
    driver.answerRead(sent, isDirty ? { cleanAt: asServerId(TAIL) } : {})
    return sent.to
  })
  return servers.slice(-COUNTED).filter((server) => server === TAIL).length
}

test('a hot key is read at the tail, but other keys and weak reads are still spread', () => {
  const driver = client()
  // The probes are spread, so a third of them reach the tail, too.
  expect(readsAtTail(driver)).toBe(COUNTED - PROBES + PROBES / 3)
  expect(readsAtTail(driver, { key: 'other', dirtyEvery: NEVER })).toBe(EVEN_SHARE)
  expect(readsAtTail(driver, { dirtyEvery: NEVER, consistency: { type: 'eventual' } })).toBe(EVEN_SHARE)
})

test('a client in the zone of the head reads a hot key at the tail, except for its probes', () => {
  const driver = client({ zone: ZONES.n1 })
  expect(readsAtTail(driver, { policy: 'nearest' })).toBe(COUNTED - PROBES)
})

test('the reads of a key spread again when it is no longer hot', () => {
  const driver = client()
  expect(readsAtTail(driver)).toBeGreaterThan(EVEN_SHARE)
  readsAtTail(driver, { dirtyEvery: NEVER }) // the probes find the key clean
  expect(readsAtTail(driver, { dirtyEvery: NEVER })).toBe(EVEN_SHARE)
})

test.each<[condition: string, reads: Reads, expectedAtTail: number]>([
  ['only some reads find it dirty', { dirtyEvery: 3 }, EVEN_SHARE],
  ['a dirty read is too fast to matter', { latencyMs: { clean: 0.5, dirty: 1.5, tail: 0.5 } }, EVEN_SHARE],
  // The tail gets the probes, and a third of the other reads.
  [
    'the tail is hardly faster, which the probes find out',
    { latencyMs: { clean: 40, dirty: 80, tail: 70 } },
    PROBES + (COUNTED - PROBES) / 3,
  ],
  ['the policy is head', { policy: 'head' }, 0],
  ['the policy is no-tail', { policy: 'no-tail' }, 0],
])('the reads of a key follow their policy if %s', (_, reads, expectedAtTail) => {
  expect(readsAtTail(client(), reads)).toBe(expectedAtTail)
})

// Such a client needs delegations, which only the head grants.
test('a client with a cache does not prefer the tail for a hot key', () => {
  expect(readsAtTail(client({ cache: { keysMax: 10, bytesMax: 1000 } }))).toBe(EVEN_SHARE)
})

test('no read goes to a tail that is down', () => {
  const driver = client()
  expect(readsAtTail(driver)).toBeGreaterThan(EVEN_SHARE)
  driver.down(TAIL)
  for (let i = 0; i < 20; i++) driver.get()
  const servers = driver.takeRequests().map(({ to }) => to)
  expect(servers).toHaveLength(20)
  expect(servers).not.toContain(TAIL)
})
