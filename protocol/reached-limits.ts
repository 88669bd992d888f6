/** The limits on connections that a process reports when its clients reach them, in its log and to `health`. */
import * as v from 'valibot'
import type { SchemaOutput } from './json.ts'

const RAISE_OPEN_FILES =
  'raise the limit on open files (`ulimit -n`, or `LimitNOFILE` of systemd) and restart'

/** What each limit is on, and what an operator can do about it. */
export const REPORTED_LIMITS = {
  'open-files': {
    what: 'open files for clients',
    advice: `look for leaked connections with \`catenary top\`, or ${RAISE_OPEN_FILES}`,
  },
  connections: {
    what: 'the connections of a port, a user or an address',
    advice: 'look for leaked connections with `catenary top`',
  },
  streams: { what: 'event streams', advice: `spread them over the nodes, or ${RAISE_OPEN_FILES}` },
  'zookeeper-connections': {
    what: 'ZooKeeper connections (from one address, or in all)',
    advice: `${RAISE_OPEN_FILES}. Without nodes, also raise \`catenary coordinator --max-client-connections\``,
  },
} as const

export type ReportedLimit = keyof typeof REPORTED_LIMITS

export type ReachedLimit = SchemaOutput<typeof reachedLimitSchema>
export const reachedLimitSchema = v.object({
  /** A `ReportedLimit`, or one that a later release has added. */
  limit: v.string(),
  /** How often a client has met the limit since the process started. */
  count: v.number(),
  /** The time since the latest of these. */
  agoMs: v.number(),
  /** The user or the address of the latest client. Absent where the report needs no login. */
  client: v.exactOptional(v.string()),
})
