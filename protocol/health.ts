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
   * - `silent`: the other server has sent nothing, not even a reply to a probe, for the cluster's
   *   `silenceMs`. Or it says that this server is silent.
   * - `refuses`: its connection was reset and a new one was refused, so its process is gone.
   */
  readonly state: 'answers' | 'silent' | 'refuses'
  /** The typical recent round trip, in milliseconds. */
  readonly roundTripMs: number
  /** The shortest round trip that was measured, in milliseconds. It shows how far away the server is. */
  readonly shortestMs: number
  /**
   * How much the round trip varies, in milliseconds: the second largest recent decrease from one round trip
   * to the next. Absent if the jitter is small.
   */
  readonly jitterMs?: number
}

/**
 * A server's measurements of itself and its links. The server publishes a new report only if something has
 * changed, so a healthy cluster writes none. From these reports, the manager finds slow and unreachable
 * members.
 */
export interface HealthReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  /**
   * The typical duration of recent syncs in milliseconds, or the age of a running one if that is more. It is
   * 0 in every durability mode except `sync`, because in those modes no write waits for a sync.
   */
  readonly syncMs: number
  /** Whether a sync has run for so long that the disk counts as hung. */
  readonly isDiskHung: boolean
  /** The typical lag of the event loop in milliseconds, counted only while the process uses little CPU. */
  readonly lagMs: number
  /** The typical lag of the event loop in milliseconds while the process works hard. It shows the load. */
  readonly loadMs: number
  /** Whether the process uses over a quarter of a CPU core. Slow syncs may then be due to load alone. */
  readonly isBusy: boolean
  /**
   * Whether the server is busy with a crowd of mirrors. They would follow the head to any other server, so its
   * round trips do not make it slow. Default: false.
   */
  readonly isCrowded?: boolean
  /** Whether the wall clocks of the other servers have outvoted this server's clock. Default: false. */
  readonly isClockWrong?: boolean
  /** The links that have been measured. A missing one is unknown. */
  readonly links: Readonly<Record<ServerId, LinkHealth>>
}

const durationSchema = v.pipe(v.number(), v.finite(), v.minValue(0))

export const healthReportSchema: Schema<HealthReport> = v.object({
  server: serverIdSchema,
  incarnation: incarnationSchema,
  syncMs: durationSchema,
  isDiskHung: v.boolean(),
  lagMs: durationSchema,
  loadMs: durationSchema,
  isBusy: v.boolean(),
  isCrowded: v.exactOptional(v.boolean()),
  isClockWrong: v.exactOptional(v.boolean()),
  links: lenientRecordSchema(
    v.object({
      incarnation: incarnationSchema,
      state: v.picklist(['answers', 'silent', 'refuses']),
      roundTripMs: durationSchema,
      shortestMs: durationSchema,
      jitterMs: v.exactOptional(durationSchema),
    }),
  ),
})
