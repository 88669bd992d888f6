import * as v from 'valibot'
import type { ChainId, ServerId } from './ids.ts'
import { chainIdSchema, countSchema, type Schema, serverIdSchema } from './json.ts'

/** The reasons for which the manager takes a running server out of a chain. */
export const DEMOTION_CAUSES = ['slow', 'hung', 'unreachable', 'full'] as const
export type DemotionCause = (typeof DEMOTION_CAUSES)[number]

/** A server's last demotion from one chain. The manager stores these in the znode `/catenary/probations`. */
export interface ServerDemotionRecord {
  readonly chain: ChainId
  readonly server: ServerId
  readonly cause: DemotionCause
  /** The evidence in words, with its numbers. It continues a sentence that begins with the server's id. */
  readonly why: string
  /** The server stays out of the chain for at least this long, in milliseconds. */
  readonly lengthMs: number
  /** Whether the probation has ended. The record is kept for a while, to make the next probation longer. */
  readonly isOver: boolean
  /**
   * How many slow or hung members of this chain in a row, including this one, looked healthy soon after their
   * demotion. That suggests that replacing them gains nothing. It is absent if this server did not recover
   * that soon.
   */
  readonly streak?: number
  /**
   * The longest hang from which a disk has recovered during that streak, in milliseconds. It is absent if
   * there was no such hang.
   */
  readonly longestHangMs?: number
}

export const serverDemotionRecordSchema: Schema<ServerDemotionRecord> = v.object({
  chain: chainIdSchema,
  server: serverIdSchema,
  cause: v.picklist(DEMOTION_CAUSES),
  why: v.string(),
  lengthMs: countSchema,
  isOver: v.boolean(),
  streak: v.exactOptional(countSchema),
  longestHangMs: v.exactOptional(countSchema),
})
