/**
 * A replica with one protocol rule disabled. It is the real replica code, in a wrapper that changes its
 * events or its state.
 */
import type { ReplicaEvent, ReplicaOutbox } from '../../../chain/events.ts'
import { SLOT_HANDOVER_KEY } from '../../../chain/extensions/slots/slot-records.ts'
import { versionOfLastEntry } from '../../../chain/extensions/versions/versions.ts'
import { dirtyVersionToValue } from '../../../chain/log.ts'
import { answerFromCleanStore, validateRead } from '../../../chain/read-path.ts'
import { isLeaseValid, ownMemberRecord, type Replica } from '../../../chain/state.ts'
import { step as stepReplica } from '../../../chain/step.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asMillis, asSeq, NO_SEQ } from '../../../protocol/ids.ts'
import type { BrokenReplicaBehaviour } from './rule.ts'

const FOREVER = asMillis(Number.MAX_SAFE_INTEGER)

type Step = (event: ReplicaEvent) => void
type Get = Extract<ReplicaEvent, { type: 'read' }> & { readonly command: { readonly type: 'get' } }

/** Lets the replica handle one event, with the rule that `broken` describes disabled. */
export function stepWithBrokenRule(
  broken: BrokenReplicaBehaviour,
  replica: Replica,
  event: ReplicaEvent,
  out: ReplicaOutbox,
): void {
  const realStep: Step = (given) => stepReplica(replica, given, out)
  if (broken.ignoresLease === 'always' || (broken.ignoresLease !== undefined && isVersionQuery(event)))
    stepAssumingLease(replica, event, realStep)
  else if (broken.step !== undefined) broken.step(replica, event, realStep, out)
  else realStep(event)
}

const isVersionQuery = (event: ReplicaEvent): boolean =>
  event.type === 'message' && event.message.type === 'version-query'

/** Lets the replica handle one event as if its lease were valid. The real lease is put back afterwards. */
function stepAssumingLease(replica: Replica, event: ReplicaEvent, step: Step): void {
  if (event.type === 'lease') return step(event)
  const { leaseUntil } = replica
  replica.leaseUntil = FOREVER
  step(event)
  replica.leaseUntil = leaseUntil
}

/**
 * Lets the replica handle one event as if every entry that is on its own disk were also on the disks of its
 * predecessors.
 */
export function stepAssumingUpstreamDurable(replica: Replica, event: ReplicaEvent, step: Step): void {
  replica.upstreamDurable = replica.log.last
  step(event)
}

/** Makes the replica forget at each new configuration what is durable at its predecessors. */
export function stepForgettingUpstreamDurable(replica: Replica, event: ReplicaEvent, step: Step): void {
  if (event.type === 'config') replica.upstreamDurable = NO_SEQ
  step(event)
}

/**
 * Lets the replica handle one event as if its whole log were already on its own disk and on those of its
 * predecessors.
 */
export function stepAssumingWholeLogDurable(replica: Replica, event: ReplicaEvent, step: Step): void {
  if (event.type === 'durable') return step(event)
  const { walDurable } = replica
  const { last } = replica.log
  replica.upstreamDurable = last
  replica.walDurable = last
  step(event)
  if (replica.walDurable === last) replica.walDurable = asSeq(Math.min(walDurable, replica.log.last))
}

/** Runs one step in which a message of an older epoch is treated as one of the current epoch. */
export function stepWithoutEpochFence({ config }: Replica, event: ReplicaEvent, step: Step): void {
  const isOld = event.type === 'message' && config !== null && event.message.epoch < config.epoch
  if (!isOld || event.message.type === 'config' || event.message.type === 'config-request') step(event)
  else step({ ...event, message: { ...event.message, epoch: config.epoch } })
}

/** Makes a predecessor report its commit point as the end of its log, so that a handoff ends too early. */
export const rewriteLinkAcceptToCommitSeq = ({ log }: Replica, message: ChainMessage): ChainMessage =>
  message.type === 'link-accept' ? { ...message, last: log.commit.seq } : message

/** Lets a new member serve without waiting for its handoff. */
export function stepServingBeforeCatchUp(replica: Replica, event: ReplicaEvent, step: Step): void {
  step(event)
  if (ownMemberRecord(replica) !== null && replica.incoming === null) replica.serving = true
}

/**
 * Lets the head handle one event as if no slots were moving to another chain. So it wrongly accepts writes to
 * the moving slots, until the log entry that gives them away has committed.
 */
export function stepIgnoringSlotMove(replica: Replica, event: ReplicaEvent, step: Step): void {
  const { config, log } = replica
  if (event.type !== 'write' || config === null || !log.isDirty(SLOT_HANDOVER_KEY)) return step(event)
  const { moving: _, ...configWithoutMove } = config
  replica.config = configWithoutMove
  step(event)
  replica.config = config
}

/** Answers a strong read of a dirty key with its uncommitted version, without asking the tail. */
export function stepReadingDirtyVersion(
  replica: Replica,
  event: ReplicaEvent,
  step: Step,
  out: ReplicaOutbox,
): void {
  if (!isDirtyRead(replica, event) || validateRead(replica, event.command) !== null) return step(event)
  const values = event.command.keys.map((key) => {
    const dirty = replica.log.newestDirtyVersion(key)
    return dirty === null ? replica.store.get(key) : dirtyVersionToValue(dirty)
  })
  out.reply(event.request, { type: 'values', values, committed: false, at: versionOfLastEntry(replica) })
}

/** Answers a strong read of a dirty key with the newest clean version, without asking the tail. */
export function stepReadingStaleCleanVersion(
  replica: Replica,
  event: ReplicaEvent,
  step: Step,
  out: ReplicaOutbox,
): void {
  if (isDirtyRead(replica, event) && validateRead(replica, event.command) === null)
    answerFromCleanStore(replica, event, out)
  else step(event)
}

function isDirtyRead(replica: Replica, event: ReplicaEvent): event is Get {
  if (event.type !== 'read' || event.options.consistency.type !== 'strong') return false
  if (event.command.type !== 'get' || !isLeaseValid(replica)) return false
  return event.command.keys.some((key) => replica.log.isDirty(key))
}
