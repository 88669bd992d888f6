/**
 * The status that a chain manager reports. The manager may run in its own process or inside a coordinator's
 * process.
 */
import * as v from 'valibot'
import { clusterOptionsSchema } from '../../protocol/cluster.ts'
import type { SchemaOutput } from '../../protocol/json.ts'
import { chainStatusNoteSchema } from '../../protocol/status.ts'

export type ManagerStatus = SchemaOutput<typeof managerStatusSchema>
export const managerStatusSchema = v.object({
  name: v.string(),
  /** The state of its session with the coordinators. */
  session: v.picklist(['connecting', 'connected', 'disconnected', 'expired', 'closed']),
  leads: v.boolean(),
  /** The cluster's options, or null if they are not known yet. */
  cluster: v.nullable(clusterOptionsSchema),
  /** The chains that were waiting for something in the manager's last plan, each with the reason. */
  waiting: v.array(chainStatusNoteSchema),
  /** Chains that lack members in a site, or could use more failure zones. */
  misplaced: v.array(chainStatusNoteSchema),
  /** The running servers that are on probation, each with the evidence for its demotion. */
  demoted: v.optional(v.array(chainStatusNoteSchema), []),
  /** The move of slots that is under way, if there is one. */
  move: v.exactOptional(
    v.nullable(v.object({ reason: v.string(), copiedBytes: v.number(), isStalled: v.boolean() })),
  ),
  /** The reason for the last configuration that this manager wrote. */
  lastChange: v.nullable(v.string()),
  /** The number of configurations that this manager has written. */
  changes: v.number(),
})

/** Returns the reason that `/readyz` gives, or null if the manager is ready. */
export function whyManagerNotReady({ session, cluster }: ManagerStatus): string | null {
  if (session !== 'connected') return `no session with the coordinators: ${session}`
  return cluster === null ? 'the options of the cluster are not known yet' : null
}
