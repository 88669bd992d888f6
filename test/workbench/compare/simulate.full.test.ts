/**
 * Tests simulated experiments. `sliceOf(protocol, index)` returns the measurement of a protocol at one point:
 * the index selects a case, or a value of the parameter that is a list. `reads` and `cpu` are percentages.
 */
import { beforeAll, describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

const WRITES = { reads: 0, records: 100 }

test('a write takes as many link delays as its protocol has messages in a row', async () => {
  // The client's request and its reply are two messages. Between them, CRAQ has three hops from head to tail,
  // Raft has one round trip to the followers, and ABD has two round trips.
  const delays = { craq: 5, 'raft-lease': 4, abd: 6 }
  const protocols = Object.keys(delays)
  const { of: sliceOf } = await simulatedSlices({
    ...WRITES,
    protocols,
    replicas: 4,
    delay: 10,
    rate: 300,
    seconds: 1,
  })
  const linkDelayUs = 10_000
  for (const [protocol, count] of Object.entries(delays)) {
    const medianUs = sliceOf(protocol).writes?.p50Us ?? 0
    expect(Math.floor(medianUs / linkDelayUs), protocol).toBe(count)
  }
})

test('on a narrow link a chain sends each value once, and a primary once for each backup', async () => {
  const protocols = ['craq', 'primary-backup']
  const load = { values: '10kB', bandwidth: '80Mbit', rate: 800, seconds: 0.2 }
  const { of: sliceOf } = await simulatedSlices({ ...WRITES, ...load, protocols })
  // A link carries 1,000 values a second. So the chain keeps up with the offered 800, and a primary with two
  // backups reaches at most 500.
  expect(sliceOf('craq').perSecond / 800).toBeCloseTo(1, 1)
  expect(sliceOf('primary-backup').perSecond).toBeGreaterThan(0.7 * 500)
  expect(sliceOf('primary-backup').perSecond).toBeLessThan(1.1 * 500)
})

test('a replica answers as many reads as its share of a core allows, and further reads wait', async () => {
  const costs = { readUs: 100, messageUs: 0, kilobyteUs: 0, batching: false }
  const { of: sliceOf } = await simulatedSlices({
    protocols: ['chain'],
    reads: 100,
    records: 10,
    cpu: 10,
    rate: [500, 2000],
    costs,
  })
  // With 10 % of a core and 100 µs for a read, the tail answers 1,000 reads a second.
  const tail = 2
  const [halfLoad, overload] = [sliceOf('chain', 0), sliceOf('chain', 1)]
  expect(halfLoad.cpuUs?.[tail], 'the CPU time for each request').toBe(costs.readUs)
  expect(halfLoad.reads?.p99Us).toBeLessThan(3000)
  expect(overload.perSecond / 1000).toBeCloseTo(1, 1)
  expect(overload.reads?.p50Us).toBeGreaterThan(100_000)
})

describe('an experiment that kills the head', () => {
  const description = { ...WRITES, protocols: ['craq'], rate: 40, kill: ['n1@250ms'], seconds: 1 }
  let result: Awaited<ReturnType<typeof simulatedSlices>>
  beforeAll(async () => {
    result = await simulatedSlices(description)
  })

  test('goes on with the other replicas, without an error', () => {
    const { events, timeline, errors } = result.of('craq')
    expect(events.map(({ what }) => what)).toEqual([expect.stringContaining('the members were n2, n3,')])
    // The timeline covers the whole second, in intervals of 250 ms.
    expect(timeline?.map(({ atMs }) => atMs)).toEqual([0, 250, 500, 750])
    expect(errors).toBe(0)
  })

  test('has a control that is a run of its own, with other latencies', () => {
    const [measured, control] = result.slices
    expect(control?.isControl).toBe(true)
    expect(control?.writes).not.toEqual(measured?.writes)
  })

  test('gives the same slices when it is repeated', async () => {
    expect((await simulatedSlices(description)).slices).toEqual(result.slices)
  })
})

test('a slow disk delays a chain, but not Raft, even at its leader', async () => {
  const { of: sliceOf } = await simulatedSlices({
    ...WRITES,
    protocols: ['craq', 'raft-lease'],
    rate: 500,
    disk: ['n1=20ms'],
  })
  expect(sliceOf('craq').writes?.p50Us).toBeGreaterThan(20_000)
  expect(sliceOf('raft-lease').writes?.p50Us).toBeLessThan(2000)
})

test('reads of a key that is written all the time go to the tail, so few of them are dirty', async () => {
  const load = { protocols: ['craq'], reads: 50, rate: 1000, delay: 5, route: 'own', seconds: 1 }
  const { of: sliceOf } = await simulatedSlices({ ...load, records: [1, 1000] })
  // `dirtyShare` is the share of reads that need a version query. With one record, the key is always dirty
  // except at the tail. The other clients soon read at the tail too, and only probe their own replica.
  const shareOfClientsNotAtTail = 2 / 3
  const probeEvery = 16 // as in client/core/hot-keys.ts
  const [oneRecord, manyRecords] = [sliceOf('craq', 0), sliceOf('craq', 1)]
  expect(oneRecord.dirtyShare).toBeGreaterThan(shareOfClientsNotAtTail / probeEvery)
  expect(oneRecord.dirtyShare).toBeLessThan(0.2)
  // With many records, a key is seldom dirty anyway.
  expect(manyRecords.dirtyShare).toBeLessThan(0.03)
})

test('each point of a sweep over the skew draws its keys with its own skew', async () => {
  const load = {
    protocols: ['raft-quorum-leases'],
    reads: 90,
    rate: 1000,
    delay: 5,
    route: 'own',
    seconds: 1,
  }
  const { of: sliceOf } = await simulatedSlices({ ...load, records: 1000, skew: [0, 2] })
  // Without skew, a key is written once in ten seconds. With a skew of 2, one key gets most reads and writes.
  // A read is dirty if it meets a write of its key.
  const [even, skewed] = [sliceOf('raft-quorum-leases', 0), sliceOf('raft-quorum-leases', 1)]
  expect(even.dirtyShare).toBeLessThan(0.03)
  expect(skewed.dirtyShare).toBeGreaterThan(0.1)
})

test('reads avoid the leader only if writes fill its link', async () => {
  const load = {
    replicas: 3,
    values: '10kB',
    bandwidth: '80Mbit',
    route: 'own',
    outstanding: 12,
    records: 100,
  }
  const cases = [
    { name: 'few writes', reads: 85 },
    { name: 'many writes', reads: 50 },
  ]
  const { of: sliceOf } = await simulatedSlices({ ...load, protocols: ['raft-followers'], cases })
  // Under Raft, `dirtyShare` counts the reads that ask the leader, which are exactly those at followers.
  const followerReadShare = (caseIndex: number) => sliceOf('raft-followers', caseIndex).dirtyShare
  const [fewWrites, manyWrites] = [0, 1]
  // Each replica has one client. The leader's client moves to the followers only if there are many writes.
  expect(followerReadShare(fewWrites)).toBeLessThan(0.9)
  expect(followerReadShare(manyWrites)).toBeGreaterThan(0.95)
})

test('an aborted simulation throws the reason', async () => {
  await expect(simulatedSlices({ protocols: ['craq'] }, { signal: AbortSignal.abort('stop') })).rejects.toBe(
    'stop',
  )
})

test('an unknown or negative cost is refused', () => {
  expect(() => parseExperimentDescription({ costs: { readMs: 1 } })).toThrow(/costs.*readUs, writeUs/)
  expect(() => parseExperimentDescription({ costs: { syncUs: -1 } })).toThrow(
    /costs.syncUs.*microseconds from 0/,
  )
})
