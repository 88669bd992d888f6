/** Parses the faults of an experiment: killed replicas, slow replicas and slow disks. */
import { ExperimentError } from './experiment-error.ts'
import { replicaNameAtIndex } from './network.ts'

/**
 * A fault that hits one replica. `replica` is its index, where 0 is the head, the leader or the primary.
 * `atMs` counts from the beginning of the measurement.
 */
export type ReplicaFault =
  /** The replica's process is killed, and does not return. */
  | { readonly type: 'kill'; readonly replica: number; readonly atMs: number }
  /** The replica is slow from then on. If `times` is 10, its work takes ten times as long. */
  | { readonly type: 'slow'; readonly replica: number; readonly atMs: number; readonly times: number }

const TIMES_SLOWER_MAX = 100
const SYNC_DELAY_MS_MAX = 500

const NAME = String.raw`\w+`
const NUMBER = String.raw`\d+(?:\.\d+)?`
const TIME = `${NUMBER}m?s`
const KILL_PATTERN = new RegExp(`^(${NAME})@(${TIME})$`)
const SLOW_PATTERN = new RegExp(`^(${NAME})=(${NUMBER})x(?:@(${TIME}))?$`)
const DISK_PATTERN = new RegExp(`^(${NAME})=(${TIME})$`)

/**
 * Parses `kills` such as `n3@2s`, and `slows` such as `n2=10x` or `last=10x@500ms`.
 *
 * @returns the faults in the order in which they happen.
 * @throws {ExperimentError} a text is malformed, or names a replica that does not exist or has been killed
 * by then.
 */
export function parseReplicaFaults(settings: {
  readonly replicas: number
  readonly kills: readonly string[]
  readonly slows: readonly string[]
}): ReplicaFault[] {
  const { replicas: replicaCount } = settings
  const kills = settings.kills.map((text): ReplicaFault => {
    const [, name, time] = KILL_PATTERN.exec(text) ?? []
    if (name === undefined || time === undefined)
      throw new ExperimentError(`kill: "${text}" must look like n3@2s or last@500ms`)
    return { type: 'kill', replica: parseReplicaIndex(name, replicaCount), atMs: parseMs(time) }
  })
  const slows = settings.slows.map((text): ReplicaFault => {
    const [, name, timesText, time = '0s'] = SLOW_PATTERN.exec(text) ?? []
    const times = Number(timesText)
    if (name === undefined || times <= 1 || times > TIMES_SLOWER_MAX)
      throw new ExperimentError(
        `slow: "${text}" must look like n2=10x or last=10x@2s, ` +
          `with a factor above 1 and up to ${TIMES_SLOWER_MAX}`,
      )
    return { type: 'slow', replica: parseReplicaIndex(name, replicaCount), atMs: parseMs(time), times }
  })
  const faults = [...kills, ...slows].sort((a, b) => a.atMs - b.atMs)
  for (const [i, { type, replica }] of faults.entries())
    if (faults.slice(0, i).some((earlier) => earlier.replica === replica && earlier.type === 'kill'))
      throw new ExperimentError(`${type}: ${replicaNameAtIndex(replica)} has been killed by then`)
  return faults
}

/**
 * Parses texts such as `n1=20ms`, which make every sync of a replica's log take that much longer.
 *
 * @returns the delay of each replica in milliseconds, `n1` first.
 * @throws {ExperimentError} a text is malformed, or names a replica twice, or one that does not exist.
 */
export function parseSlowDisks(texts: readonly string[], replicaCount: number): number[] {
  const delaysMs = new Array<number>(replicaCount).fill(0)
  for (const text of texts) {
    const [, name, delay] = DISK_PATTERN.exec(text) ?? []
    const delayMs = delay === undefined ? 0 : parseMs(delay)
    if (name === undefined || delayMs < 1 || delayMs > SYNC_DELAY_MS_MAX)
      throw new ExperimentError(`disk: "${text}" must look like n1=20ms, with 1 to ${SYNC_DELAY_MS_MAX} ms`)
    const index = parseReplicaIndex(name, replicaCount)
    if (delaysMs[index] !== 0) throw new ExperimentError(`disk: ${replicaNameAtIndex(index)} is named twice`)
    delaysMs[index] = delayMs
  }
  return delaysMs
}

export const hasSlowDisk = ({ syncDelaysMs }: { readonly syncDelaysMs: readonly number[] }): boolean =>
  syncDelaysMs.some((ms) => ms > 0)

export function describeReplicaFault(fault: ReplicaFault): string {
  const name = replicaNameAtIndex(fault.replica)
  return fault.type === 'kill' ? `${name} is killed` : `${name} turns ${fault.times} times slower`
}

/** Returns the index of the replica with a name such as `n2` or `last`. The index of `n1` is 0. */
function parseReplicaIndex(name: string, replicaCount: number): number {
  const number = name === 'last' ? replicaCount : Number(/^n(\d+)$/.exec(name)?.[1])
  if (number >= 1 && number <= replicaCount) return number - 1
  throw new ExperimentError(`there is no replica "${name}": the replicas are n1 to n${replicaCount}, or last`)
}

/** Converts a time such as `2s` or `500ms` to milliseconds. */
const parseMs = (time: string) => Number.parseFloat(time) * (time.endsWith('ms') ? 1 : 1000)
