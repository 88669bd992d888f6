import { expect, test } from 'vitest'
import { parseExperimentDescription } from '../../compare/description/description.ts'
import { simulatedSlices } from '../support/simulated-slices.ts'

const WRITES = { reads: 0, records: 100 }

test('a write takes as many link delays as its protocol has messages in a row', async () => {
  const delays = { craq: 8, 'raft-lease': 4, abd: 6 }
  const protocols = Object.keys(delays)
  const { of } = await simulatedSlices({
    ...WRITES,
    protocols,
    replicas: 4,
    delay: 10,
    rate: 30,
    seconds: 0.2,
  })
  for (const [protocol, count] of Object.entries(delays))
    expect(Math.floor((of(protocol).writes?.p50Us ?? 0) / 10_000), protocol).toBe(count)
})

test('on a narrow link a chain sends each value once, and a primary once for each backup', async () => {
  const protocols = ['craq', 'primary-backup']
  const load = { values: '10kB', bandwidth: '80Mbit', rate: 800, seconds: 0.2 }
  const { of } = await simulatedSlices({ ...WRITES, ...load, protocols })
  // The link carries 1,000 values a second.
  expect(of('craq').perSecond / 800).toBeCloseTo(1, 1)
  expect(of('primary-backup').perSecond).toBeGreaterThan(0.7 * 500)
  expect(of('primary-backup').perSecond).toBeLessThan(1.1 * 500)
})

test('a replica with a share of a core answers as many reads as its costs allow, and an overload shows', async () => {
  const costs = { readUs: 100, messageUs: 0, kilobyteUs: 0 }
  const { of } = await simulatedSlices({
    protocols: ['chain'],
    reads: 100,
    records: 10,
    cpu: 10,
    rate: [500, 2000],
    costs: { ...costs, batching: false },
  })
  expect(of('chain', 0).cpuUs?.[2]).toBe(100)
  expect(of('chain', 0).reads?.p99Us).toBeLessThan(3000)
  expect(of('chain', 1).perSecond / 1000).toBeCloseTo(1, 1)
  expect(of('chain', 1).reads?.p50Us).toBeGreaterThan(100_000)
})

test('a killed head is replaced without an error, and the same seed gives the same slices', async () => {
  const description = { ...WRITES, protocols: ['craq'], rate: 40, kill: ['n1@250ms'], seconds: 1 }
  const { slices, of } = await simulatedSlices(description)
  const { events, timeline, errors } = of('craq')
  expect(events.map(({ what }) => what)).toEqual([expect.stringContaining('n2, n3')])
  expect(timeline?.map(({ atMs }) => atMs)).toEqual([0, 250, 500, 750])
  expect(errors).toBe(0)
  expect(slices[1]?.isControl).toBe(true)
  expect(slices[1]?.writes).not.toEqual(slices[0]?.writes)
  expect((await simulatedSlices(description)).slices).toEqual(slices)
})

test('an aborted simulation throws the reason', async () => {
  await expect(simulatedSlices({ protocols: ['craq'] }, AbortSignal.abort('stop'))).rejects.toBe('stop')
})

test('a wrong cost is refused', () => {
  expect(() => parseExperimentDescription({ costs: { readMs: 1 } })).toThrow(/costs.*readUs, writeUs/)
  expect(() => parseExperimentDescription({ costs: { syncUs: -1 } })).toThrow(
    /costs.syncUs.*microseconds from 0/,
  )
})
