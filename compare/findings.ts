/**
 * The findings of a comparison, in plain sentences. Every number and every conclusion comes from the data.
 */

import { latencyText, microsText, rateText, timesText } from '../runtime/number-text.ts'
import type { Point, Results } from './results.ts'
import { medianOf } from './statistics.ts'
import {
  advantage,
  byName,
  type Contest,
  capital,
  clientShareOf,
  contests,
  cpuUsOf,
  type Entry,
  growths,
  OURS,
  outstandingOf,
  pointsOf,
  type Rivals,
  rivals,
  systemOf,
  titleOf,
  yardstickOf,
} from './summary.ts'
import { WRITES_MEANWHILE } from './workloads.ts'

export interface Finding {
  /** `ours`: in favour; `theirs`: against; `note`: neither. */
  readonly sign: 'ours' | 'theirs' | 'note'
  readonly text: string
}

const note = (text: string): Finding => ({ sign: 'note', text })

export function findings(results: Results): Finding[] {
  const all = contests(results)
  return [
    ...all.flatMap((contest) => ratioFinding(contest, replicated(results, contest))),
    ...all.flatMap(kinFinding),
    ...price(all),
    ...scaling(results),
    ...stall(results),
    ...cpu(results, all),
    ...client(results),
    ...unreplicated(results, all),
  ]
}

/** Nearer than this, a difference may be chance. */
const NEAR = 1.05

const isReplicated = (results: Results, { point }: Entry) =>
  (systemOf(results, point.system)?.replicas ?? 1) > 1

/** Peers that keep copies, as we do. */
function replicated(results: Results, contest: Contest): Rivals | null {
  const found = rivals(contest)
  if (found === null) return null
  return { ...found, others: found.others.filter((entry) => isReplicated(results, entry)) }
}

const textOf = ({ measure }: Contest) => (measure === 'rate' ? rateText : latencyText)

/** One copy on one machine is another bargain: it is said last, and in one sentence for each. */
function unreplicated(results: Results, all: readonly Contest[]): Finding[] {
  const parts = all.flatMap((contest) => {
    const found = rivals(contest)
    return (found?.others ?? []).flatMap((other) => {
      if (found === null || isReplicated(results, other)) return []
      const ratio = timesText(1 / advantage(contest, found.ours, other))
      const text = `${uncapital(whereText(contest))} ${ratio} (${textOf(contest)(other.value.median)})`
      return [{ name: other.name, text }]
    })
  })
  return [...byName(parts, ({ name }) => name)].map(([name, list]) =>
    note(
      `${name}, without any copy, in multiples of Catenary with three: ${list.map(({ text }) => text).join('; ')}.`,
    ),
  )
}

function ratioFinding(contest: Contest, found: Rivals | null): Finding[] {
  const best = found?.others[0]
  if (found === null || best === undefined) return []
  const { ours } = found
  const ratio = advantage(contest, ours, best)
  const where = whereText(contest)
  const [mine, theirs] = [ours, best].map(({ value }) => textOf(contest)(value.median))
  const overlap = ours.value.min <= best.value.max && best.value.min <= ours.value.max
  if (overlap || (ratio < NEAR && ratio > 1 / NEAR)) {
    const why = overlap && ours.point.runs.length > 1 ? '; the rounds overlap' : ''
    const numbers = `${mine} against ${theirs}${why}`
    return [note(`${where}: Catenary and ${best.name} cannot be told apart (${numbers}).`)]
  }
  const how = contest.measure === 'rate' ? 'the rate' : 'the speed'
  const text =
    ratio > 1
      ? `Catenary has ${timesText(ratio)} ${how} of its best peer, ${best.name} (${mine} against ${theirs}).`
      : `${best.name} has ${timesText(1 / ratio)} ${how} of Catenary (${theirs} against ${mine}).`
  return [{ sign: ratio > 1 ? 'ours' : 'theirs', text: `${where}: ${text}` }]
}

function whereText({ workload, outstanding, group, entries }: Contest): string {
  const level =
    entries.some(({ level }) => level === 'linearizable') && workload !== 'writes' ? 'linearizable ' : ''
  const durable =
    workload === 'reads' ? '' : `${{ durable: 'durable', relaxed: 'relaxed', memory: 'in-memory' }[group]} `
  const what =
    workload === 'reads'
      ? `${level}reads`
      : workload === 'writes'
        ? `${durable}writes`
        : `a mix of ${workload}, ${durable}writes`
  return capital(`${what}, ${outstanding === 1 ? 'one at a time' : `${outstanding} outstanding`}`)
}

const isPure = ({ workload }: Contest) => workload === 'reads' || workload === 'writes'

/** The fairest of comparisons: one store, one disk format, one client, and only the protocol exchanged. */
function kinFinding(contest: Contest): Finding[] {
  const ours = rivals(contest)?.ours
  if (ours === undefined || contest.group !== 'durable' || !isPure(contest)) return []
  const kin = contest.entries.filter(
    (entry) => entry.kind === 'catenary' && (contest.workload === 'writes' || entry.level === ours.level),
  )
  if (kin.length < 2) return []
  const list = kin.map(
    ({ name, value }) => `${name.replace(/^Catenary, /, '')} ${textOf(contest)(value.median)}`,
  )
  return [note(`${whereText(contest)}, the same store with its protocol exchanged: ${list.join('; ')}.`)]
}

/** The protocol's own price, against bare processes. */
function price(all: readonly Contest[]): Finding[] {
  const parts = all.flatMap((contest) => {
    const bare = yardstickOf(contest)
    const ours = rivals(contest)?.ours
    if (bare === null || ours === undefined || contest.measure !== 'rate') return []
    const share = Math.round((100 * ours.value.median) / bare.value.median)
    return [`${uncapital(whereText(contest))}: ${share} % of ${bare.name}`]
  })
  if (parts.length === 0) return []
  return [note(`What is left of bare processes that do the same without any protocol: ${parts.join('; ')}.`)]
}

function scaling(results: Results): Finding[] {
  return growths(results, 'read-scaling').map(({ name, first, last, low, high }) => ({
    sign: first.system === OURS && high / low > 1.5 ? 'ours' : 'note',
    text: `Reads with equal CPU for each replica, ${name}${first.level === 'none' ? '' : `, ${first.level}`}: ${timesText(high / low)} from ${first.x} to ${last.x} replicas (${rateText(low)} to ${rateText(high)}).`,
  }))
}

/** A system stands still while it gives fewer answers than this share of the usual number. */
const STALL_SHARE = 0.05

/** The longest time with next to no answers. */
function stallMs(point: Point): number | null {
  const [run] = point.runs
  const timeline = run?.load.timeline
  if (run === undefined || timeline == null || timeline.length === 0) return null
  const bucketMs = (run.load.seconds * 1000) / timeline.length
  const usual = medianOf(timeline.map(({ done }) => done))
  let longest = 0
  let now = 0
  for (const { done } of timeline) {
    now = done === 0 || done < STALL_SHARE * usual ? now + 1 : 0
    longest = Math.max(longest, now)
  }
  return longest * bucketMs
}

/** The pauses of the reads and of the writes beside them: `reads: no pause, writes: 1.60 s`. */
export function pauseText(results: Results, reads: Point): string {
  const text = (point: Point) => {
    const ms = stallMs(point) ?? 0
    return ms < PAUSE_MS_MIN ? 'no pause' : latencyText(ms * 1000)
  }
  const writes = writesBeside(results, reads)
  return writes === null ? text(reads) : `reads: ${text(reads)}, writes: ${text(writes)}`
}

/** Less can be chance: a bucket is a tenth of a second. */
const PAUSE_MS_MIN = 250

export function writesBeside(results: Results, reads: Point): Point | null {
  const name = `${reads.workload.name}${WRITES_MEANWHILE}`
  const found = pointsOf(results, 'failure').find(
    ({ system, workload }) => system === reads.system && workload.name === name,
  )
  return found ?? null
}

/** The failures that were caused, each once: the point of its reads. The writes are found beside it. */
export function failurePoints(results: Results): Point[] {
  return pointsOf(results, 'failure').filter(
    (point) => !point.workload.name.endsWith(WRITES_MEANWHILE) && stallMs(point) !== null,
  )
}

/** One sentence for each system. */
function stall(results: Results): Finding[] {
  return [...byName(failurePoints(results), (point) => titleOf(results, point))].map(([title, points]) => {
    const parts = points.map(
      (point) => `${point.workload.name.replace('kill the ', 'the ')} (${pauseText(results, point)})`,
    )
    return note(`${title}, longest stall after a kill of ${parts.join('; ')}.`)
  })
}

function cpu(results: Results, all: readonly Contest[]): Finding[] {
  return all.flatMap((contest): Finding[] => {
    if (contest.measure !== 'rate' || contest.group !== 'durable' || !isPure(contest)) return []
    const found = replicated(results, contest)
    if (found === null) return []
    const costOf = ({ point }: Entry) => cpuUsOf(point)?.median ?? 0
    const mine = costOf(found.ours)
    const [best] = found.others.filter((entry) => costOf(entry) > 0).sort((a, b) => costOf(a) - costOf(b))
    if (mine === 0 || best === undefined) return []
    const theirs = costOf(best)
    const sign = mine < theirs / NEAR ? 'ours' : mine > theirs * NEAR ? 'theirs' : 'note'
    const text = `With ${contest.outstanding} outstanding, one of these ${contest.workload} costs Catenary’s servers ${microsText(mine)} of CPU time, all processes together; ${best.name} ${microsText(theirs)}.`
    return [{ sign, text }]
  })
}

/** A number in which the client was the bottleneck says little about the store. */
function client(results: Results): Finding[] {
  const busy = results.points.filter(
    (point) => outstandingOf(point) > 1 && (clientShareOf(point)?.median ?? 0) > 0.9,
  )
  if (busy.length === 0) return []
  const names = [...new Set(busy.map((point) => titleOf(results, point)))]
  return [
    note(
      `In ${busy.length} of ${results.points.length} points the load generator used more than 0.9 of a core: there the store may be faster than shown (${names.join(', ')}).`,
    ),
  ]
}

const uncapital = (text: string) => text.charAt(0).toLowerCase() + text.slice(1)
