/**
 * Tests how a description becomes an experiment. A description has the fields of an experiment's file, which
 * are also the flags of `catenary compare`. An experiment has cases, each of which gets a chart. A case has
 * points, one for each value `x` of the parameter that varies.
 */
import { describe, expect, test } from 'vitest'
import { listBuiltInExperiments, readExperiment } from '../../../cli/compare/experiment-files.ts'
import {
  overrideExperimentWithFlags,
  parseExperimentDescription,
} from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { ExperimentError } from '../../../workbench/compare/description/experiment-error.ts'
import { findLinkConditions, replicaNameAtIndex } from '../../../workbench/compare/description/network.ts'
import { parseSweepParameterValues } from '../../../workbench/compare/description/parameters.ts'
import { routeOfClient } from '../../../workbench/compare/description/route.ts'

const experiment = (data: unknown) => buildExperiment(parseExperimentDescription(data))
function onlyPoint(data: unknown) {
  const [point, ...others] = experiment(data).points
  if (point === undefined || others.length > 0) throw new Error('expected one point')
  return point
}

describe('the values of a parameter', () => {
  test.each([
    // A wide range is divided at 1, 2, 5, 10, or at 1, 3, 10 if that would give more than seven values.
    ['rate', '1000..50000', [1000, 2000, 5000, 10_000, 20_000, 50_000]],
    ['values', '100..100kB', [100, 300, 1000, 3000, 10_000, 30_000, 100_000]],
    // A narrow range, or one from 0, is divided evenly.
    ['replicas', '3..7', [3, 4, 5, 6, 7]],
    ['reads', '0..100', [0, 20, 40, 60, 80, 100]],
    // A list is sorted, and its values are converted to ms or Mbit/s.
    ['delay', [40, '1ms', '500us', 1], [0.5, 1, 40]],
    ['bandwidth', '1Gbit,100', [100, 1000]],
  ] as const)('%s given as %j has the values %j', (name, given, values) =>
    expect(parseSweepParameterValues(name, given)).toEqual(values),
  )
})

describe('an experiment', () => {
  test('with two lists has one case for each value of the list that `vary` does not name', () => {
    const { cases } = experiment({ replicas: '3,5', delay: [0, 40], vary: 'replicas' })
    expect(cases).toMatchObject([
      { name: 'no delay', varies: 'replicas', points: [{ x: 3 }, { x: 5 }] },
      { name: '40 ms on every link', varies: 'replicas', points: [{ x: 3 }, { x: 5 }] },
    ])
  })

  test('adds up the delays of a link, and keeps the bandwidths of hosts and links apart', () => {
    const { network } = onlyPoint({
      delay: 1,
      bandwidth: 100,
      site: ['east=n1,n2,clients', 'west=last'],
      link: ['east-west=40ms,10Mbit', 'n2=2ms,50Mbit'],
    })
    // From n3, the last replica, to n2 the delay is 1 ms of every link, 40 ms of the sites, and 2 ms of n2.
    expect(findLinkConditions(network, { from: 'n3', to: 'n2' })).toMatchObject({
      delayMs: 1 + 40 + 2,
      megabits: 10,
    })
    expect(findLinkConditions(network, { from: 'client1', to: 'n1' })).toMatchObject({
      delayMs: 1,
      megabits: null,
    })
    expect(network.bandwidths).toEqual({ n1: 100, n2: 50, n3: 100 })
  })

  test('with regions has a replica and a client in each, half a round trip apart, and a fixed rate', () => {
    const point = onlyPoint({ regions: ['us-east-1', 'eu-west-1', 'us-east-1'] })
    expect(point).toMatchObject({ replicas: 3, clients: 3, placement: 'best', loop: { perSecond: 1000 } })
    expect(point.network.sites).toMatchObject({ n2: 'eu-west-1', client2: 'eu-west-1', n3: 'us-east-1' })
    // A round trip between us-east-1 and eu-west-1 takes 70.5 ms.
    expect(findLinkConditions(point.network, { from: 'client1', to: 'n2' }).delayMs).toBe(70.5 / 2)
  })

  test('takes the figures of a published workload, except those that it sets itself', () => {
    // The figures are those of `twitter-52` in published-workloads.ts.
    expect(onlyPoint({ workload: 'twitter-52', values: 10 })).toMatchObject({
      loop: { perSecond: 24_250 },
      workload: { name: '93 % reads', valueBytes: 10, keys: { type: 'skewed', skew: 1.2117 } },
    })
    expect(onlyPoint({ workload: 'twitter-52', outstanding: 8, keys: 'uniform' })).toMatchObject({
      loop: { type: 'closed' },
      workload: { keys: { type: 'uniform' } },
    })
  })

  test('gives some writes to a published workload whose share of reads is rounded to 100 %', () => {
    // A published workload has at most 99.75 % reads.
    expect(onlyPoint({ workload: 'twitter-2' }).workload.shares.update).toBeCloseTo(0.0025)
  })

  test('sorts its faults by time, and measures until 6 s after the last one', () => {
    const { faults, sliceMs } = onlyPoint({ replicas: 5, kill: ['last@2s'], slow: ['n2=10x'] })
    expect(faults.map((fault) => ({ ...fault, replica: replicaNameAtIndex(fault.replica) }))).toEqual([
      { type: 'slow', replica: 'n2', atMs: 0, times: 10 },
      { type: 'kill', replica: 'n5', atMs: 2000 },
    ])
    expect(sliceMs).toBe(2000 + 6000)
  })

  test('applies --outstanding to all its cases, also to one that sets a rate', () => {
    const file = parseExperimentDescription({
      rate: 100,
      cases: [{ name: 'a' }, { name: 'b', rate: 5, reads: 0 }],
    })
    const { points } = buildExperiment(
      overrideExperimentWithFlags(file, parseExperimentDescription({ outstanding: '8' })),
    )
    // A closed loop replaces both rates. The cases keep their shares of reads: the default, and 0.
    expect(points.map(({ loop, workload }) => ({ loop, workload: workload.name }))).toEqual([
      { loop: { type: 'closed', outstanding: 8 }, workload: '95 % reads' },
      { loop: { type: 'closed', outstanding: 8 }, workload: 'writes' },
    ])
  })

  test('takes all figures of a workload that a flag names, and not those of its file', () => {
    const description = overrideExperimentWithFlags({ rate: 100, reads: 50 }, { workload: 'twitter-52' })
    expect(onlyPoint(description)).toMatchObject({
      loop: { perSecond: 24_250 },
      workload: { name: '93 % reads' },
    })
  })

  test('refuses a flag that contradicts the regions of its file', () => {
    const description = overrideExperimentWithFlags({ regions: ['us-east-1', 'eu-west-1'] }, { clients: 6 })
    expect(() => experiment(description)).toThrow('regions and clients exclude each other')
  })

  test.each([
    [[], 'is not an object'],
    [{ replica: 3 }, '"replica" is not one of the fields'],
    [{ cases: [{ name: 'a', protocols: [] }] }, '"protocols" is not one of the fields'],
    [{ protocols: ['paxos'] }, '"paxos" is not one of craq'],
    [{ protocols: ['craq', 'craq'] }, 'craq is named twice'],
    [{ protocols: ['etcd'], simulate: true }, 'cannot be simulated'],
    [{ protocols: ['abd'], ycsb: 'E' }, 'abd does not support'],
    [{ reads: 101 }, 'not a number from 0 % to 100 %'],
    [{ replicas: 2.5 }, 'not a whole number'],
    // `constructor` is a property of every object, so a careless lookup would find it as a unit or a region.
    [{ delay: '5constructor' }, '"5constructor" is not a number'],
    [{ regions: ['constructor'] }, '"constructor" is not one of af-south-1'],
    [{ rate: '9..1' }, 'LOWEST..HIGHEST'],
    [{ rate: 1, outstanding: 1 }, 'exclude each other'],
    [{ rate: '1,2', reads: '1,2' }, '--vary chooses'],
    [{ vary: 'rate', reads: '1,2' }, 'vary: rate has only one value'],
    [{ link: ['n5=20ms'] }, '"n5" is not one of n1, n2, n3'],
    [{ regions: ['us-east-1', 'mars'] }, '"mars" is not one of af-south-1'],
    [{ regions: [] }, 'name 1 to 15 of them'],
    [{ regions: ['us-east-1'], replicas: 3 }, 'regions and replicas exclude each other'],
    [{ regions: new Array(8).fill('us-east-1') }, 'add --placement given'],
    [{ workload: 'twitter-5' }, '"twitter-5" is unknown'],
    [{ skew: 5 }, 'not a number from 0 to 4'],
    [{ skew: 1, keys: 'zipfian' }, 'keys and skew exclude each other'],
    [{ writeSkew: 1 }, 'needs a skew of the reads'],
    [{ link: ['n1=20'] }, 'like n5=20ms'],
    [{ site: ['a=n1', 'b=n1'] }, 'n1 is in a already'],
    [{ kill: ['n4@1s'] }, 'the replicas are n1 to n3'],
    [{ kill: ['n1@5s'], seconds: 2 }, 'ends before its fault'],
    [{ slow: ['n1=1x'] }, 'a factor above 1'],
    [{ disk: ['n1=20'] }, 'like n1=20ms'],
    [{ disk: ['n3=1ms', 'last=2ms'] }, 'n3 is named twice'],
    [{ disk: ['n1=1ms'], durability: 'memory' }, 'only durable writes'],
    [{ show: ['relative-throughput'] }, 'needs a bandwidth'],
  ])('refuses %j', (data, message) => {
    expect(() => experiment(data)).toThrow(ExperimentError)
    expect(() => experiment(data)).toThrow(message)
  })

  test.each(listBuiltInExperiments())('from the built-in file %s is valid', (name) => {
    expect(buildExperiment(readExperiment(name)).points.length).toBeGreaterThan(0)
  })
})

// These are positions among three replicas.
const LEADER = 0
const FOLLOWERS = [1, 2]
const ALL = [LEADER, ...FOLLOWERS]

// `reads` is a percentage. The primary and the head count as leaders here.
test.each([
  // These clients avoid the leader only if the copies of many writes make its narrow link the busiest.
  ['raft-followers', { reads: 50 }, ALL],
  ['raft-followers', { reads: 95, bandwidth: '10Mbit' }, ALL],
  ['raft-followers', { reads: 50, bandwidth: '10Mbit' }, FOLLOWERS],
  // These clients always avoid the leader, unless several `chains` (Raft groups) give every server a leader.
  ['raft-followers-only', { reads: 95 }, FOLLOWERS],
  ['raft-followers-only', { reads: 95, chains: 3 }, ALL],
  ['primary-backup-spared', { reads: 95 }, FOLLOWERS],
  // The head of a chain sends only one copy.
  ['craq', { reads: 50, bandwidth: '10Mbit' }, ALL],
])('the clients of %s with %j read at the replicas %j', (protocol, fields, positions) => {
  const data = { protocols: [protocol], route: 'spread', ...fields }
  const [contender] = experiment(data).contenders
  if (contender === undefined) throw new Error('expected a contender')
  const firstClient = 0
  expect(routeOfClient(contender, onlyPoint(data), firstClient).positions).toEqual(positions)
})
