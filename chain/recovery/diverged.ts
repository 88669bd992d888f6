/**
 * A joiner may have writes that its chain lacks, for example because another member has gone on alone with a
 * log that was cut short. It should still join, or the chain would go on lacking a member. So it sets its
 * store and those entries aside for the operator, and then joins by a snapshot (docs/internals/failover.md).
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asSeq, type LogPosition } from '../../protocol/ids.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { InMemoryChainLog } from '../log.ts'
import type { Replica } from '../state.ts'

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>

/**
 * Whether a log certainly lacks the entry that another replica has committed. If the log no longer reaches
 * back to that seq, only the epochs can be compared.
 */
export const lacksCommittedEntry = (log: InMemoryChainLog, commit: LogPosition): boolean =>
  log.reaches(commit.seq) ? !log.has(commit) : commit.epoch > log.start.epoch

/**
 * Whether this log is newer than the log with which another member has continued the chain alone. The extra
 * entries may have been acknowledged even if they are dirty here, because the commit point on a disk is only
 * a hint.
 */
export function outranksMemberThatWentOnAlone({ config, log, incoming }: Replica): boolean {
  const alone = config?.wentOnAlone
  if (alone === undefined || incoming !== null) return false
  const { epoch, seq } = log.lastPosition
  return epoch < alone.epoch && (epoch === alone.last.epoch ? seq > alone.last.seq : epoch > alone.last.epoch)
}

/**
 * Keeps the replica's data aside if the snapshot that it is offered lacks some of its writes.
 *
 * @returns false if the disk has no room for that. The replica must then not join, and reports why.
 */
export function setAsideIfDiverged(replica: Replica, accept: LinkAccept, out: ReplicaOutbox): boolean {
  const { config, log, incoming } = replica
  // Mutant: joiner-overwritten
  const hasDiverged =
    (accept.lacksCommit === true && incoming === null) || outranksMemberThatWentOnAlone(replica)
  if (!hasDiverged) return true
  const entries: Entry[] = []
  const sharedAtMost = Math.min(log.commit.seq, accept.from.seq, config?.wentOnAlone?.last.seq ?? log.last)
  for (let seq = Math.max(sharedAtMost, log.base.seq) + 1; seq <= log.last; seq++) {
    const entry = log.entryAt(asSeq(seq))
    if (entry !== null) entries.push(entry)
  }
  const what = `has writes that ${replica.chain} lacks`
  if (out.setStoreAside?.('diverged', entries) !== false) {
    out.note(`${what}: keeps its store and ${entries.length} entries aside`)
    replica.joinRefusal = null
    return true
  }
  const refusal = `${what}, but no room on its disk to keep them aside: it stays out`
  if (replica.joinRefusal === null) out.note(refusal)
  replica.joinRefusal = refusal
  replica.reportState = 'failed'
  return false
}
