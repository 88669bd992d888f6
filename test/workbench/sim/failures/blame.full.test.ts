/**
 * Tests which servers the manager blames, in cases beyond the table of failures (docs/internals/health.md).
 * A `Bench` is a simulated chain of three with a spare and working clients, unless `shape` says otherwise.
 */
import { expect, test } from 'vitest'
import { Bench, FOR_EVER } from './bench.ts'

const memberNames = ({ cluster }: Bench) => cluster.members().map(({ name }) => name)
const demotionReasons = ({ cluster }: Bench) =>
  [...cluster.managers.values()].flatMap((manager) => manager.status().demoted.map(({ reason }) => reason))

test('two members are killed at once: both are dropped, and writes go on within 500 ms', async () => {
  const bench = await Bench.begin()
  const targets = [bench.at('head'), bench.at('tail')]
  bench.inject({ type: 'crash', targets, downMs: [FOR_EVER, FOR_EVER] })
  await bench.runForSeconds(1.5)
  expect(bench.longestStallMs).toBeLessThan(500)
  expect([...bench.dropped].sort()).toEqual(targets.map(({ name }) => name).sort())
  await bench.check()
})

test('the head of a chain of two is cut off: it is dropped, as the spare cannot reach it', async () => {
  const bench = await Bench.begin({ shape: { servers: 3, replicationFactor: 2 } })
  const target = bench.at('head')
  bench.inject({ type: 'server-cut', target, mute: 'both', forMs: FOR_EVER })
  await bench.runForSeconds(5)
  expect(bench.longestStallMs).toBeLessThan(4_000)
  expect(bench.dropped).toEqual([target.name])
  expect(bench.cluster.isWhole).toBe(true)
})

test('a member dies, and its head cannot hear other servers: the configuration stops changing', async () => {
  const bench = await Bench.begin({ shape: { chains: 2, clients: 2 } })
  const config = () => bench.cluster.config('c1') ?? expect.fail('c1 has no configuration')
  const epochBefore = config().epoch
  const memberAt = (index: number) =>
    ({ role: 'process', name: config().members[index]?.server ?? '' }) as const
  const [head, middle] = [memberAt(0), memberAt(1)]
  bench.inject(
    { type: 'crash', targets: [middle], downMs: [FOR_EVER] },
    { type: 'server-cut', target: head, mute: 'in', forMs: FOR_EVER },
  )
  await bench.runForSeconds(8)
  const epochAfter = config().epoch
  expect(epochAfter).toBeGreaterThan(epochBefore)
  await bench.runForSeconds(4)
  expect(config().epoch).toBe(epochAfter)
})

test('a slow server stays demoted under a new manager, and returns after its probation', async () => {
  const bench = await Bench.begin({ shape: { servers: 3, clients: 2 } })
  const target = bench.at('middle')
  bench.inject({ type: 'slow-sync', target, extraMs: 200, forMs: 8_000 })
  await bench.runForSeconds(6)
  bench.inject({ type: 'crash', targets: [{ role: 'manager' }], downMs: [FOR_EVER] })
  await bench.runForSeconds(8)
  // The reason names the measured sync time, which is a little over 200 ms and so begins with a 2.
  expect(demotionReasons(bench)).toEqual([
    expect.stringMatching(/was demoted from c0, because it is slow \(sync 2/),
  ])
  expect(memberNames(bench)).not.toContain(target.name)
  // The disk has been fast for six seconds, and the server's probation is about to end.
  await bench.runForSeconds(5)
  expect(demotionReasons(bench)).toEqual([])
  expect(memberNames(bench)).toContain(target.name)
})

test('a server whose links fail again and again is kept out of the chain most of the time', async () => {
  const bench = await Bench.begin({ shape: { servers: 3, clients: 2 } })
  const target = bench.at('tail')
  /** The numbers of the cuts that found the server in the chain. */
  const cutsAsMember: number[] = []
  for (let cut = 1; cut <= 8; cut++) {
    if (memberNames(bench).includes(target.name)) cutsAsMember.push(cut)
    bench.inject({ type: 'server-cut', target, mute: 'both', forMs: 1_500 })
    await bench.runForSeconds(5)
  }
  expect(bench.dropped).toEqual([target.name])
  // The server rejoins after the first cut. It is a member before at most one of the last four.
  expect(cutsAsMember.slice(0, 2)).toEqual([1, 2])
  expect(cutsAsMember.filter((cut) => cut > 4).length).toBeLessThanOrEqual(1)
})
