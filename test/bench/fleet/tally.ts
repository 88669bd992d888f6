/** Counts the requests of some period. */
export interface Tally {
  /** A request counts under `all`, under its kind of client, and under `writes` if it is one. */
  readonly offered: Counts
  readonly served: Counts
  /** The requests that were served within `PROMPT_MS`. A backlog that drains is not yet a recovery. */
  readonly prompt: Counts
  /** A failed request counts under its kind of client and its error code, as in `http 503`. */
  readonly failed: Counts
  /** The longest stall of a client process's event loop. */
  stallMs: number
}

export type Counts = Record<string, number>

export const PROMPT_MS = 2000

export const emptyTally = (): Tally => ({ offered: {}, served: {}, prompt: {}, failed: {}, stallMs: 0 })

export const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0)

export function addCount(counts: Counts, name: string, count = 1): void {
  counts[name] = (counts[name] ?? 0) + count
}

export function mergeTallies(tallies: readonly Tally[]): Tally {
  const merged = emptyTally()
  for (const tally of tallies) {
    merged.stallMs = Math.max(merged.stallMs, tally.stallMs)
    for (const field of ['offered', 'served', 'prompt', 'failed'] as const)
      for (const [name, count] of Object.entries(tally[field])) addCount(merged[field], name, count)
  }
  return merged
}
