/** Counts and logs how often the clients of this process have reached a limit on connections. */
import { REPORTED_LIMITS, type ReachedLimit, type ReportedLimit } from '../protocol/reached-limits.ts'

/** Each limit is logged at most this often, because refused clients try again. */
const WARN_EVERY_MS = 10_000

type Warn = (fields: object, text: string) => void

const reached = new Map<ReportedLimit, { count: number; client: string; atMs: number; warnedAtMs: number }>()
let warn: Warn = () => {}

/** Sets the log of this process. */
export function logReachedLimitsTo(log: Warn): void {
  warn = log
}

/**
 * @param refused - a phrase such as `the user ann` or `the address 10.0.0.9`. Null for an admin who was let in
 * anyway, so that `health` does not name itself in place of the refused client.
 */
export function noteReachedLimit(limit: ReportedLimit, refused: string | null): void {
  const client = refused ?? reached.get(limit)?.client ?? 'an admin'
  const atMs = performance.now()
  const { count = 0, warnedAtMs = -Infinity } = reached.get(limit) ?? {}
  const warns = atMs - warnedAtMs >= WARN_EVERY_MS
  reached.set(limit, { count: count + 1, client, atMs, warnedAtMs: warns ? atMs : warnedAtMs })
  const { what, advice } = REPORTED_LIMITS[limit]
  if (warns) warn({ client, count: count + 1 }, `the limit on ${what} is reached: ${advice}`)
}

export const listReachedLimits = (): ReachedLimit[] =>
  Array.from(reached, ([limit, { count, client, atMs }]) => ({
    limit,
    count,
    client,
    agoMs: Math.round(performance.now() - atMs),
  }))
