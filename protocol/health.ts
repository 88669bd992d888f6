import * as v from 'valibot'
import type { Incarnation, ServerId } from './ids.ts'
import { incarnationSchema, lenientRecordSchema, type Schema, serverIdSchema } from './json.ts'

/** Wall clocks agree if they differ by no more than this. */
export const CLOCK_OFFSET_MS_MAX = 30_000

/** A server's measurements of its link to one other server. */
export interface LinkHealth {
  /** The other server's incarnation. Measurements of an earlier incarnation are ignored. */
  readonly incarnation: Incarnation
  /**
   * - `answers`: the other server answers probes.
   * - `silent`: it has answered none, and has sent nothing else, for the cluster's `silenceMs`. Or it
   *   says the same about this server.
   * - `refuses`: its connection was reset and a new one was refused, so its process is gone.
   */
  readonly state: 'answers' | 'silent' | 'refuses'
  /** The typical recent round trip, in milliseconds. */
  readonly roundTripMs: number
  /** The shortest round trip that was measured, in milliseconds. It shows the distance between the two. */
  readonly shortestMs: number
  /** The second largest recent fall of the round trip, in milliseconds. It is absent if it is small. */
  readonly jitterMs?: number
}

/**
 * A server's measurements of itself and its links. It publishes a new report only if that says
 * something new, so a healthy cluster writes none. The manager finds slow and unreachable members in them.
 */
export interface HealthReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  /**
   * The typical duration of recent syncs in milliseconds, or the age of a running one if that is more. It is
   * 0 unless the durability is `sync`, because no write waits for a sync then.
   */
  readonly syncMs: number
  /** Whether a sync has run for so long that the disk counts as hung. */
  readonly isDiskHung: boolean
  /** The typical lag of the event loop in milliseconds, counted only while the process uses little CPU. */
  readonly lagMs: number
  /** The typical lag of the event loop in milliseconds while the process works hard. It shows the load. */
  readonly loadMs: number
  /** Whether the process uses over a quarter of a core. Its syncs may then show its load, and no fault. */
  readonly isBusy: boolean
  /** Whether the other servers have outvoted this one's wall clock. Absent: they have not. */
  readonly isClockWrong?: boolean
  /** The links that have been measured. A missing one is unknown. */
  readonly links: Readonly<Record<ServerId, LinkHealth>>
}

const duration = v.pipe(v.number(), v.finite(), v.minValue(0))

export const healthReportSchema: Schema<HealthReport> = v.object({
  server: serverIdSchema,
  incarnation: incarnationSchema,
  syncMs: duration,
  isDiskHung: v.boolean(),
  lagMs: duration,
  loadMs: duration,
  isBusy: v.boolean(),
  isClockWrong: v.exactOptional(v.boolean()),
  links: lenientRecordSchema(
    v.object({
      incarnation: incarnationSchema,
      state: v.picklist(['answers', 'silent', 'refuses']),
      roundTripMs: duration,
      shortestMs: duration,
      jitterMs: v.exactOptional(duration),
    }),
  ),
})
