/**
 * The goals of this store, each beside what was measured. They are ratios of numbers from one run, because
 * the machine decides the numbers themselves.
 */

import { latencyText, microsText, rateText, timesText } from '../runtime/number-text.ts'
import type { Point, ReadLevel, Results } from './results.ts'
import {
  capital,
  cpuUsOf,
  GROUPS,
  type Group,
  groupOf,
  medianUsOf,
  nameOf,
  OURS,
  outstandingOf,
  plainIdOf,
  pointsOf,
  rateOf,
  systemOf,
  usualHeadline,
} from './summary.ts'
import { readShare } from './workloads.ts'

export interface Goal {
  /** The condition: `Reads, 64 outstanding`. */
  readonly what: string
  /** The system that it is compared with. */
  readonly against: string
  /** Both numbers: `133k/s, 262k/s`. */
  readonly numbers: string
  /** The ratio that was measured, and the one that was wanted: `0.51`, `≥ 0.6`. */
  readonly measured: string
  readonly goal: string
  readonly met: boolean
}

/** `14 of 20 goals met`. */
export const goalsText = (found: readonly Goal[]): string =>
  `${found.filter(({ met }) => met).length} of ${found.length} goals met`

/** The bound of a ratio, ours to the other's. */
interface Bound {
  readonly measure: (point: Point) => { readonly median: number } | null
  readonly text: (value: number) => string
  readonly least?: number
  readonly most?: number
  /** Writes the ratio as a share of the other number, or as a multiple. */
  readonly ratioText: (ratio: number) => string
}

const share = (ratio: number) => ratio.toFixed(2)
const atLeastTimes = (least: number): Bound => ({
  measure: rateOf,
  text: rateText,
  least,
  ratioText: timesText,
})
const atLeastShare = (least: number): Bound => ({ ...atLeastTimes(least), ratioText: share })
const nearlyAsFast: Bound = { measure: medianUsOf, text: latencyText, most: 1.3, ratioText: share }
const faster: Bound = { ...nearlyAsFast, most: 1, ratioText: timesText }
const cheaper: Bound = { measure: cpuUsOf, text: microsText, most: 1, ratioText: timesText }

/** One point of the headline. */
interface Wanted {
  readonly level?: ReadLevel
  /** This matters to writes alone: reads wait for no disk and are measured once. Default: durable. */
  readonly group?: Group
}
const LINEARIZABLE = { level: 'linearizable' } as const
const RELAXED = { group: 'relaxed' } as const
const MEMORY = { group: 'memory' } as const

/** Another system, measured with the same workload. */
type Other = readonly [system: string, bound: Bound, wanted?: Wanted]

interface Contest {
  readonly workload: string
  readonly isAlone?: true
  readonly ours: Wanted
  /** `peers`: each that keeps copies, by its fastest way. */
  readonly others: readonly Other[]
}

const mixed = (workload: string): Contest => {
  const others: readonly Other[] = [
    ['etcd', atLeastTimes(8), LINEARIZABLE],
    ['zookeeper', atLeastTimes(5), LINEARIZABLE],
  ]
  return { workload, ours: LINEARIZABLE, others }
}

const CONTESTS: Readonly<Record<string, Contest>> = {
  'Reads, 64 outstanding': {
    workload: 'reads',
    ours: LINEARIZABLE,
    others: [
      ['bare-read', atLeastShare(0.6)],
      ['catenary-chain', atLeastShare(0.9)],
      ['etcd', atLeastTimes(20), LINEARIZABLE],
      ['zookeeper', atLeastTimes(10), { level: 'stale' }],
      ['jetstream', atLeastTimes(5)],
    ],
  },
  'Durable writes, 64 outstanding': {
    workload: 'writes',
    ours: {},
    others: [
      ['bare-relay', atLeastShare(0.7)],
      ['etcd', atLeastTimes(5)],
      ['zookeeper', atLeastTimes(4)],
      ['redis-wait', atLeastTimes(2.5)],
      ['jetstream', atLeastTimes(2), RELAXED],
    ],
  },
  'Interval writes, 64 outstanding': {
    workload: 'writes',
    ours: RELAXED,
    others: [['jetstream', atLeastTimes(4), RELAXED]],
  },
  'In-memory writes, 64 outstanding': {
    workload: 'writes',
    ours: MEMORY,
    others: [['bare-relay', atLeastShare(0.6), MEMORY]],
  },
  'One read at a time': {
    workload: 'reads',
    isAlone: true,
    ours: LINEARIZABLE,
    others: [
      ['bare-read', nearlyAsFast],
      ['peers', faster],
    ],
  },
  'One durable write at a time': {
    workload: 'writes',
    isAlone: true,
    ours: {},
    others: [
      ['bare-relay', nearlyAsFast],
      ['etcd', faster],
      ['zookeeper', faster],
    ],
  },
  '95 % reads, durable writes, 64 outstanding': mixed('95 % reads'),
  '50 % reads, durable writes, 64 outstanding': mixed('50 % reads'),
}

/** The goals that this run can judge. */
export function goals(results: Results): Goal[] {
  return [
    ...Object.entries(CONTESTS).flatMap(([what, contest]) => checkContest(results, what, contest)),
    ...underWrites(results),
    ...['reads', '95 % reads'].flatMap((workload) => scaling(results, workload)),
    ...['reads', 'writes'].flatMap((workload) => cpu(results, workload)),
  ]
}

function checkContest(results: Results, what: string, contest: Contest): Goal[] {
  const { workload, isAlone, ours, others } = contest
  const among = headlineOf(results, workload, isAlone)
  const mine = find(results, among, OURS, ours)
  return others.flatMap(([system, bound, wanted = {}]) => {
    const against = system === 'peers' ? fastestPeers(results, among) : [find(results, among, system, wanted)]
    return against.flatMap((other) => judge(results, what, [mine, other], bound))
  })
}

const headlineOf = (results: Results, workload: string, isAlone = false): readonly Point[] =>
  usualHeadline(results).filter(
    (point) => point.workload.name === workload && (outstandingOf(point) === 1) === isAlone,
  )

function find(
  results: Results,
  among: readonly Point[],
  system: string,
  { level, group = 'durable' }: Wanted,
): Point | undefined {
  return among.find(
    (point) =>
      plainIdOf(point) === system &&
      (level === undefined || point.level === level) &&
      (readShare(point.workload) === 1 || groupOf(results, point) === group),
  )
}

/** One point for each system, the best by what is measured. */
function bestOfEach(points: readonly Point[], measure: (point: Point) => number | undefined): Point[] {
  const best = new Map<string, Point>()
  for (const point of points) {
    const before = best.get(point.system)
    const value = measure(point) ?? Infinity
    if (before === undefined || value < (measure(before) ?? Infinity)) best.set(point.system, point)
  }
  return [...best.values()]
}

const fastestPeers = (results: Results, among: readonly Point[]): Point[] => {
  const isReplicatedPeer = ({ system }: Point) => {
    const record = systemOf(results, system)
    return record?.kind === 'peer' && record.replicas > 1
  }
  return bestOfEach(among.filter(isReplicatedPeer), (point) => medianUsOf(point)?.median)
}

/**
 * Compares with reads of the same keys without writes. On one machine the writes take CPU from the reads,
 * too.
 */
function underWrites(results: Results): Goal[] {
  const [busy, alone] = ['reads of keys under write', 'reads of the same keys'].map((name) =>
    pointsOf(results, 'reads-under-writes').find(
      ({ system, level, workload }) => system === OURS && level === 'linearizable' && workload.name === name,
    ),
  )
  const against = 'the same reads without writes'
  return judge(results, 'Reads while the same keys are written', [busy, alone], atLeastShare(0.7), against)
}

function scaling(results: Results, name: string): Goal[] {
  const at = (replicas: number) =>
    pointsOf(results, 'read-scaling').find(
      ({ system, x, workload }) => system === OURS && x === replicas && workload.name === name,
    )
  const wanted = Object.entries({ 3: 2.8, 5: 4.6, 7: 6.4 })
  return wanted.flatMap(([replicas, times]) => {
    const what = `${capital(name)} of ${replicas} replicas, equal CPU each`
    return judge(results, what, [at(Number(replicas)), at(1)], atLeastTimes(times), 'one replica')
  })
}

/**
 * Every peer by its cheapest way to read: what costs less than that costs less than all. Peers are measured
 * with the strictest durability that they have. The report says what that is.
 */
function cpu(results: Results, workload: string): Goal[] {
  const among = headlineOf(results, workload)
  const ours = find(results, among, OURS, workload === 'reads' ? LINEARIZABLE : {})
  const isStrictest = (point: Point) => {
    const groups = pointsOf(results, 'headline')
      .filter((one) => plainIdOf(one) === plainIdOf(point))
      .map((one) => groupOf(results, one))
    const strictest = GROUPS.find((group) => groups.includes(group))
    return groupOf(results, point) === strictest
  }
  const peers = among.filter(
    (point) =>
      systemOf(results, point.system)?.kind === 'peer' && cpuUsOf(point) !== null && isStrictest(point),
  )
  return bestOfEach(peers, (point) => cpuUsOf(point)?.median).flatMap((peer) =>
    judge(results, `CPU of one of the ${workload}, all processes`, [ours, peer], cheaper),
  )
}

/** @param against - Default: the name of the other system. */
function judge(
  results: Results,
  what: string,
  [ours, other]: readonly (Point | undefined)[],
  { measure, text, least, most, ratioText }: Bound,
  against?: string,
): Goal[] {
  const [mine, theirs] = [ours, other].map((point) => (point === undefined ? null : measure(point)))
  if (!mine?.median || !theirs?.median || other === undefined) return []
  const ratio = mine.median / theirs.median
  const bound = least === undefined ? `≤ ${most}` : `≥ ${least}`
  return [
    {
      what,
      against: against ?? nameOf(results, other),
      numbers: `${text(mine.median)} : ${text(theirs.median)}`,
      measured: ratioText(ratio),
      goal: `${bound}${ratioText === timesText ? '×' : ''}`,
      met: least === undefined ? ratio <= (most ?? 0) : ratio >= least,
    },
  ]
}
