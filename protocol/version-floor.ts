/**
 * A *floor* is the least version that new writes get (docs/internals/failover.md#versions-after-a-loss).
 * After a loss of writes nobody knows which versions were given out, so the floor is the time in
 * microseconds: no chain commits a million entries in a second.
 */
import * as v from 'valibot'
import { countSchema } from './json.ts'

/** This is the year 2096. It leaves room for more versions below 2^52, where the random session ids begin. */
export const FLOOR_MAX = 4e15
/** A floor rises by this much if the clock does not give a higher one. */
const FLOOR_MARGIN = 2 ** 32

export const versionFloorSchema = v.pipe(countSchema, v.maxValue(FLOOR_MAX))

/** Returns a floor above the `previous` one: the time, unless the clock is plainly wrong. */
export function nextFloor({ wallMs, previous }: { wallMs: number; previous: number }): number {
  const nowUs = Math.floor(wallMs * 1000)
  return nowUs > previous && nowUs <= FLOOR_MAX ? nowUs : previous + FLOOR_MARGIN
}

/** Returns the highest floor of these options or configurations, or 0 if none has one. */
export const highestFloor = (
  ...records: readonly ({ readonly versionFloor?: number } | undefined)[]
): number => Math.max(0, ...records.map((record) => record?.versionFloor ?? 0))
