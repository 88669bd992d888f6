import type { Incarnation, ServerId } from './ids.ts'

/** What a server has measured on its link to one other server. */
export interface LinkHealth {
  /** The run of the other server that this is about. Evidence against an earlier run counts for nothing. */
  readonly incarnation: Incarnation
  /**
   * - `answers`: the other server answers probes.
   * - `silent`: it has answered none for the cluster's time of silence.
   * - `refuses`: its connection was reset and a new one was refused, so its process is gone.
   */
  readonly state: 'answers' | 'silent' | 'refuses'
  /** The typical recent round trip, in milliseconds. */
  readonly roundTripMs: number
  /** The shortest round trip that was measured, in milliseconds. It shows the distance between the two. */
  readonly shortestMs: number
}

/**
 * What a server has measured about itself and its links. It publishes a new report only if that says
 * something new, so a healthy cluster writes none. The manager finds slow and unreachable members in them.
 */
export interface HealthReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  /** The typical duration of recent syncs in milliseconds, or the age of a running one if that is more. */
  readonly syncMs: number
  /** Whether a sync has run for so long that the disk counts as hung. */
  readonly isDiskHung: boolean
  /** The typical lag of the event loop in milliseconds, counted only while the process uses little CPU. */
  readonly lagMs: number
  /** Whether the process uses most of a core. Its syncs and round trips then show its load, and no fault. */
  readonly isBusy: boolean
  readonly links: Readonly<Record<ServerId, LinkHealth>>
}
