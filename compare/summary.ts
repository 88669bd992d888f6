/** Summarizes a comparison: medians with their spread, and ratios between comparable systems. */
import type { Experiment, Point, ReadLevel, Results, Run, SystemRecord } from './results.ts'
import { type Spread, spreadOf } from './statistics.ts'
import { readShare } from './workloads.ts'

/** Groups the items by name, in the order in which the names first appear. */
export function byName<Item>(
  items: readonly Item[],
  nameOfItem: (item: Item) => string,
): Map<string, Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items) {
    const name = nameOfItem(item)
    const group = groups.get(name)
    if (group === undefined) groups.set(name, [item])
    else group.push(item)
  }
  return groups
}

export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

const over = (point: Point, pick: (run: Run) => number | null): Spread | null =>
  spreadOf(point.runs.map(pick).filter((value): value is number => value !== null && Number.isFinite(value)))

export const rateOf = (point: Point) => over(point, ({ load }) => load.perSecond)
const medianUsOf = (point: Point) => over(point, ({ load }) => load.all.p50Us)

const operationsOf = ({ load }: Run) => load.perSecond * load.seconds

/** CPU time of all server processes for one operation, in microseconds; null where it was not counted. */
const cpuUsOf = (point: Point) =>
  over(point, (run) => {
    const seconds = Object.values(run.serverCpuSeconds)
    return seconds.length === 0 || operationsOf(run) === 0
      ? null
      : (seconds.reduce((sum, one) => sum + one, 0) * 1e6) / operationsOf(run)
  })

/** Memory of all server processes together, in bytes. */
export const memoryOf = (point: Point) => over(point, ({ serverMemoryBytes }) => serverMemoryBytes ?? null)

/**
 * The share of one core that the load generator used. A value near 1 means that the load generator was the
 * bottleneck.
 */
export const clientShareOf = (point: Point) =>
  over(point, ({ load }) => (load.seconds === 0 ? null : load.clientCpuSeconds / load.seconds))

function systemOf(results: Results, id: string): SystemRecord | undefined {
  return results.systems.find((system) => system.id === id)
}

export const titleOf = (results: Results, { system }: Point): string =>
  systemOf(results, system)?.title ?? system

/** Returns the id of the measured system without the suffix for its durability setting, such as `@memory`. */
const plainIdOf = ({ system }: Point): string => system.replace(/@.*/, '')

/**
 * The number of operations that the load keeps in flight, or 0 for a load with a fixed rate (an open loop).
 */
const outstandingOf = ({ loop }: Point): number => (loop.type === 'closed' ? loop.outstanding : 0)

const groupOf = (results: Results, { system }: Point): Group => systemOf(results, system)?.group ?? 'durable'

export function pointsOf(results: Results, experiment: Experiment): readonly Point[] {
  return results.points.filter((point) => point.experiment === experiment && point.runs.length > 0)
}

/**
 * Returns the measurements of the basic experiment (`headline`) that have either one operation in flight or
 * the usual number, which is 64 by default.
 */
export function usualHeadline(results: Results): readonly Point[] {
  const usual = [1, results.asked?.plan.outstanding ?? 64]
  return pointsOf(results, 'headline').filter((point) => usual.includes(outstandingOf(point)))
}

/** Controls when the displayed name of a system includes its read mode. */
type Naming = 'where it reads' | 'always'

/** Returns the name that reports use for a system and its read mode. */
export function nameOf(results: Results, point: Point, when: Naming = 'where it reads'): string {
  const title = titleOf(results, point)
  const ways = new Set(
    results.points.filter(({ system }) => system === point.system).map(({ variant }) => variant),
  )
  return ways.size > 1 && (when === 'always' || readShare(point.workload) > 0)
    ? `${title}, ${point.variant}`
    : title
}

/**
 * A durability setting: `durable`, `relaxed` or `memory`. Only systems with the same setting are compared.
 */
export type Group = NonNullable<SystemRecord['group']>

/**
 * The results of all systems under the same workload, number of operations in flight and durability setting.
 * They come from the basic experiment (`headline`).
 */
export interface Contest {
  readonly workload: string
  readonly outstanding: number
  readonly group: Group
  /**
   * How the systems are ranked: by throughput if many operations are in flight, and by latency if only one
   * is.
   */
  readonly measure: 'rate' | 'latency'
  readonly entries: readonly Entry[]
}

export interface Entry {
  readonly point: Point
  readonly name: string
  readonly level: ReadLevel
  /** Operations in a second, or the median latency in microseconds. */
  readonly value: Spread
  readonly cpuUs: Spread | null
}

export const GROUPS = ['durable', 'relaxed', 'memory'] as const

/**
 * Groups the results of the basic experiment (`headline`) by load and durability setting, so that each group
 * can be ranked. Read-only loads do not wait for the disk, so they all go into the `durable` group.
 */
export function contests(results: Results): Contest[] {
  const groupIn = (point: Point): Group =>
    readShare(point.workload) === 1 ? 'durable' : groupOf(results, point)
  const points = pointsOf(results, 'headline').filter(({ loop }) => loop.type === 'closed')
  const found = byName(points, (point) =>
    JSON.stringify([groupIn(point), point.workload.name, outstandingOf(point)]),
  )
  return [...found.values()]
    .map((alike): Contest => {
      const [first] = alike as [Point, ...Point[]]
      const outstanding = outstandingOf(first)
      const measure = outstanding === 1 ? 'latency' : 'rate'
      const entries = entriesOf(results, alike, measure)
      return { workload: first.workload.name, outstanding, group: groupIn(first), measure, entries }
    })
    .sort((a, b) => GROUPS.indexOf(a.group) - GROUPS.indexOf(b.group))
}

function entriesOf(results: Results, points: readonly Point[], measure: Contest['measure']): Entry[] {
  const entries = points.flatMap((point): Entry[] => {
    const value = measure === 'rate' ? rateOf(point) : medianUsOf(point)
    if (value === null) return []
    return [{ point, name: nameOf(results, point), level: point.level, value, cpuUs: cpuUsOf(point) }]
  })
  const better = (a: Entry, b: Entry) =>
    measure === 'rate' ? b.value.median - a.value.median : a.value.median - b.value.median
  return entries.sort(better)
}

/** The system that reports call "ours": Catenary with CRAQ. */
export const OURS = 'catenary-craq'

export function oursIn({ entries }: Contest): Entry | null {
  const ours = entries.filter(({ point }) => plainIdOf(point) === OURS)
  return ours.find(({ level }) => level === 'linearizable') ?? ours[0] ?? null
}

/**
 * How many times better `ours` is than `other`. Above 1 means that ours wins, for both rates and latencies.
 */
export function advantage(contest: Contest, ours: Entry, other: Entry): number {
  return contest.measure === 'rate'
    ? ours.value.median / other.value.median
    : other.value.median / ours.value.median
}

const GROUP_WORDS = { durable: 'durable', relaxed: 'relaxed sync', memory: 'memory' } as const

export function contestTitle({ workload, outstanding, group, measure }: Contest): string {
  const isRead = workload === 'reads'
  const what =
    isRead || (group === 'durable' && workload !== 'writes')
      ? capital(workload)
      : `${capital(GROUP_WORDS[group])} ${workload}`
  return `${what}, ${outstanding} outstanding${measure === 'latency' ? ', median' : ''}`
}

/** A table of rates, by system and read mode, and by workload. A cell is null if it was not measured. */
export function rateMatrix(results: Results, points: readonly Point[], when: Naming) {
  const columns = [...new Set(points.map(({ workload }) => workload.name))]
  const rows = [...byName(points, (point) => nameOf(results, point, when))].map(([name, own]) => {
    const at = (column: string) => own.find(({ workload }) => workload.name === column)
    const rates = columns
      .map(at)
      .map((point) => (point === undefined ? null : (rateOf(point)?.median ?? null)))
    return { name, rates }
  })
  return { head: ['', ...columns.map((column) => column.replace(/^YCSB /, ''))], rows }
}
