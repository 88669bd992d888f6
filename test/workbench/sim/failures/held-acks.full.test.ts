/**
 * Delays the acks in a chain. A client that listens at the tail gets the answer to a write from there, and
 * need not wait until the ack has reached the head.
 */
import { expect, test } from 'vitest'
import { Bench, FOR_EVER, POSITIONS } from './bench.ts'

const HELD_MS = 60
/** Two runs notice a death at different phases of their timers, so their stalls may differ by this much. */
const TIMER_PHASE_MS = 250

/** Runs a chain for 4 s, in which the acks reach the head `HELD_MS` late. */
async function benchWithHeldAcks(listens: 'if-sooner' | 'always' | 'never'): Promise<Bench> {
  // With `echoShare: 1`, another client reads the key of every write while it is in flight.
  const bench = await Bench.begin({ shape: { listens, echoShare: 1 } })
  bench.inject({ type: 'held-acks', target: bench.at('head'), extraMs: HELD_MS, forMs: FOR_EVER })
  await bench.runForSeconds(4)
  return bench
}

const medianWriteMs = (bench: Bench): number => {
  const latencies = bench.latenciesMs('write', 2_000) // the writes of the last two seconds
  return latencies[Math.floor(latencies.length / 2)] ?? Number.NaN
}

test('AnswerAfterCommit: a listening client need not wait for acks, and its history is valid', async () => {
  const [listening, waiting] = [await benchWithHeldAcks('if-sooner'), await benchWithHeldAcks('never')]
  // Even without listening, some writes end early, because a dirty read tells the head the commit point.
  expect(medianWriteMs(waiting)).toBeGreaterThan(HELD_MS / 2)
  expect(medianWriteMs(listening)).toBeLessThan(HELD_MS / 4)
  await listening.check() // the history must be linearizable
})

test.each(POSITIONS)(
  'if the %s dies, listening at the tail loses no answered write, and hardly lengthens the stall',
  async (position) => {
    const stallMs = async (listens: 'always' | 'never') => {
      const bench = await benchWithHeldAcks(listens)
      bench.inject({ type: 'crash', targets: [bench.at(position)], downMs: [FOR_EVER] })
      await bench.runForSeconds(6)
      const { longestStallMs } = bench
      await bench.check() // this fails if an answered write is lost
      return longestStallMs
    }
    expect(await stallMs('always')).toBeLessThan((await stallMs('never')) + TIMER_PHASE_MS)
  },
)
