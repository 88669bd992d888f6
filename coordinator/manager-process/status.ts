/**
 * The status that a chain manager reports. The manager may run in its own process or inside a coordinator's
 * process.
 */
import * as v from 'valibot'
import { clusterOptionsSchema } from '../../protocol/cluster.ts'
import type { Parsed } from '../../protocol/json.ts'
import { chainNoteSchema } from '../../protocol/status.ts'

export type ManagerStatus = Parsed<typeof managerStatusSchema>
export const managerStatusSchema = v.object({
  name: v.string(),
  session: v.picklist(['connecting', 'connected', 'disconnected', 'expired', 'closed']),
  leads: v.boolean(),
  cluster: v.nullable(clusterOptionsSchema),
  /** The chains that were waiting for something in the manager's last plan, each with the reason. */
  waiting: v.array(chainNoteSchema),
  /** Chains that lack members in a site, or could use more failure zones. */
  misplaced: v.array(chainNoteSchema),
  /** The running servers that are on probation, each with the evidence for its demotion. */
  demoted: v.optional(v.array(chainNoteSchema), []),
  /** The move of slots that is under way, if there is one. */
  move: v.exactOptional(
    v.nullable(v.object({ reason: v.string(), copiedBytes: v.number(), isStalled: v.boolean() })),
  ),
  /** The reason for the last configuration that this manager wrote. */
  lastChange: v.nullable(v.string()),
  changes: v.number(),
})

/** @returns null if the manager is ready, else the reason that `/readyz` gives. */
export function whyManagerNotReady({ session, cluster }: ManagerStatus): string | null {
  if (session !== 'connected') return `no session with the coordinators: ${session}`
  return cluster === null ? 'the options of the cluster are not known yet' : null
}
