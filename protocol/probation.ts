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
  /** Whether the probation has ended. The record is kept for a while, so that the next one is longer. */
  readonly isOver: boolean
  /**
   * How many members in a row, up to this server, were demoted as slow or hung and looked healthy right after
   * their demotion. It is absent if this server did not look healthy then. Release 0.4.0 ignores it.
   */
  readonly streak?: number
  /**
   * The longest time for which a disk was reported as hung during that streak and then worked again, in
   * milliseconds. It is absent if none was. Release 0.4.0 ignores it.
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
