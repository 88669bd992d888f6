import { asSeq, NO_SEQ } from '../../protocol/ids.ts'
import type { ReplicaOutbox, ReplicaRecord } from '../events.ts'
import type { Replica } from '../state.ts'

/**
 * Writes a *rewrite*, which is a `truncate` or `reset` record, to the write-ahead log. The replica then
 * ignores each `durable` event that does not cover this record, because such an event describes the old log.
 */
export function persistRewrite(
  replica: Replica,
  record: Extract<ReplicaRecord, { type: 'truncate' | 'reset' }>,
  out: ReplicaOutbox,
): void {
  replica.rewrites++
  replica.walDurable = record.type === 'reset' ? NO_SEQ : asSeq(Math.min(replica.walDurable, record.to.seq))
  replica.hooks.onLogReplaced(replica)
  out.persist(record)
}
