/** The manager's decisions in cases beyond the table of failures (docs/internals/health.md). */
import { expect, test } from 'vitest'
import { Bench, FOR_EVER } from './bench.ts'

const forMs = FOR_EVER
const memberNames = ({ cluster }: Bench) => cluster.members().map(({ name }) => name)
const demotionReasons = ({ cluster }: Bench) =>
  [...cluster.managers.values()].flatMap((manager) => manager.status().demoted.map(({ reason }) => reason))

test('two members are killed at once: both are dropped, and writes go on within 500 ms', async () => {
  const bench = await Bench.begin()
  const targets = [bench.at('head'), bench.at('tail')]
  bench.inject({ type: 'crash', targets, downMs: [forMs, forMs] })
  await bench.runForSeconds(1.5)
  expect(bench.longestStallMs).toBeLessThan(500)
  expect([...bench.dropped].sort()).toEqual(targets.map(({ name }) => name).sort())
  await bench.check()
})

test('the head of a chain of two is cut off: the head leaves, because the spare cannot reach it either', async () => {
  const bench = await Bench.begin({ shape: { servers: 3, replicationFactor: 2 } })
  const target = bench.at('head')
  bench.inject({ type: 'server-cut', target, mute: 'both', forMs })
  await bench.runForSeconds(5)
  expect(bench.longestStallMs).toBeLessThan(4_000)
  expect(bench.dropped).toEqual([target.name])
  expect(bench.cluster.isWhole).toBe(true)
})

test('a head is cut off from servers that also have another chain: the configuration stops changing', async () => {
  const bench = await Bench.begin({ shape: { chains: 2, clients: 2 } })
  const config = () => bench.cluster.config('c1') ?? expect.fail('c1 has no configuration')
  const epochBefore = config().epoch
  const member = (at: number) => ({ role: 'process', name: config().members[at]?.server ?? '' }) as const
  bench.inject(
    { type: 'crash', targets: [member(1)], downMs: [forMs] },
    { type: 'server-cut', target: member(0), mute: 'in', forMs },
  )
  await bench.runForSeconds(8)
  const { epoch } = config()
  expect(epoch).toBeGreaterThan(epochBefore)
  await bench.runForSeconds(4)
  expect(config().epoch).toBe(epoch)
})

test('a slow server stays demoted under a new manager, and returns when its disk is fast again', async () => {
  const bench = await Bench.begin({ shape: { servers: 3, clients: 2 } })
  const target = bench.at('middle')
  bench.inject({ type: 'slow-sync', target, extraMs: 200, forMs: 8_000 })
  await bench.runForSeconds(6)
  bench.inject({ type: 'crash', targets: [{ role: 'manager' }], downMs: [forMs] })
  await bench.runForSeconds(8)
  // The reason names the measured sync time, which is a little over 200 ms.
  expect(demotionReasons(bench)).toEqual([
    expect.stringMatching(/was demoted from c0, because it is slow \(sync 2/),
  ])
  expect(memberNames(bench)).not.toContain(target.name)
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
