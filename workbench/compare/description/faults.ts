/** The faults of an experiment. Times count from the beginning of the measurement. */
import { ExperimentError } from './experiment-error.ts'

/** `replica` is a position that counts from 0, where 0 is the head, the leader or the primary. */
export type ReplicaFault =
  /** The replica's process is killed, and does not return. */
  | { readonly type: 'kill'; readonly replica: number; readonly atMs: number }
  /** The replica is slower by the factor `times` from then on. */
  | { readonly type: 'slow'; readonly replica: number; readonly atMs: number; readonly times: number }

const SLOWDOWN_MAX = 100
const SYNC_DELAY_MS_MAX = 500

const NAME = String.raw`\w+`
const NUMBER = String.raw`\d+(?:\.\d+)?`
const TIME = `${NUMBER}m?s`
const KILL_PATTERN = new RegExp(`^(${NAME})@(${TIME})$`)
const SLOW_PATTERN = new RegExp(`^(${NAME})=(${NUMBER})x(?:@(${TIME}))?$`)
const DISK_PATTERN = new RegExp(`^(${NAME})=(${TIME})$`)

/**
 * Reads texts such as `n3@2s` (kills), and `n2=10x` or `last=10x@500ms` (slow replicas).
 *
 * @returns the faults in the order of their times.
 * @throws {ExperimentError} a text is malformed, or names a replica that does not exist.
 */
export function parseReplicaFaults(settings: {
  readonly replicas: number
  readonly kills: readonly string[]
  readonly slows: readonly string[]
}): ReplicaFault[] {
  const { replicas } = settings
  const kills = settings.kills.map((text): ReplicaFault => {
    const [, name, time] = KILL_PATTERN.exec(text) ?? []
    if (name === undefined || time === undefined)
      throw new ExperimentError(`kill: write "${text}" like n3@2s or last@500ms`)
    return { type: 'kill', replica: parsePosition(name, replicas), atMs: parseMs(time) }
  })
  const slows = settings.slows.map((text): ReplicaFault => {
    const [, name, factor, time = '0s'] = SLOW_PATTERN.exec(text) ?? []
    const times = Number(factor)
    if (name === undefined || times <= 1 || times > SLOWDOWN_MAX)
      throw new ExperimentError(
        `slow: write "${text}" like n2=10x or last=10x@2s, with a factor above 1 and up to ${SLOWDOWN_MAX}`,
      )
    return { type: 'slow', replica: parsePosition(name, replicas), atMs: parseMs(time), times }
  })
  const faults = [...kills, ...slows].sort((a, b) => a.atMs - b.atMs)
  for (const [i, { type, replica }] of faults.entries())
    if (faults.slice(0, i).some((earlier) => earlier.replica === replica && earlier.type === 'kill'))
      throw new ExperimentError(`${type}: n${replica + 1} has been killed by then`)
  return faults
}

/**
 * Reads texts such as `n1=20ms`, which make every sync of a replica's log take that much longer.
 *
 * @returns the delay of each replica in milliseconds, `n1` first.
 * @throws {ExperimentError} a text is malformed, or names a replica twice, or one that does not exist.
 */
export function parseSlowDisks(texts: readonly string[], replicas: number): number[] {
  const delaysMs = new Array<number>(replicas).fill(0)
  for (const text of texts) {
    const [, name, time = '0s'] = DISK_PATTERN.exec(text) ?? []
    if (name === undefined || parseMs(time) < 1 || parseMs(time) > SYNC_DELAY_MS_MAX)
      throw new ExperimentError(`disk: write "${text}" like n1=20ms, with 1 to ${SYNC_DELAY_MS_MAX} ms`)
    const position = parsePosition(name, replicas)
    if (delaysMs[position] !== 0) throw new ExperimentError(`disk: n${position + 1} is named twice`)
    delaysMs[position] = parseMs(time)
  }
  return delaysMs
}

export const hasSlowDisk = ({ syncDelaysMs }: { readonly syncDelaysMs: readonly number[] }): boolean =>
  syncDelaysMs.some((ms) => ms > 0)

export const describeReplicaFault = (fault: ReplicaFault): string =>
  `n${fault.replica + 1} ${fault.type === 'kill' ? 'is killed' : `turns ${fault.times} times slower`}`

function parsePosition(name: string, replicas: number): number {
  const number = name === 'last' ? replicas : Number(/^n(\d+)$/.exec(name)?.[1])
  if (number >= 1 && number <= replicas) return number - 1
  throw new ExperimentError(
    `a fault or a disk names "${name}", but the replicas are n1 to n${replicas}, and last`,
  )
}

const parseMs = (time: string) => Number.parseFloat(time) * (time.endsWith('ms') ? 1 : 1000)
