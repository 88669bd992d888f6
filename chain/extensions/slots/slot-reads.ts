/**
 * Reads of slots that a chain has handed over (docs/internals/shards.md). The keys no longer change here, but
 * the target chain may already own and write them:
 * 1. The manager gives the slots to c1. The members of c1 adopt that configuration, and commit x = 2.
 * 2. n1 of c0 does not have the new configuration yet, and would answer x = 1.
 *
 * So n1 first asks the members of c1. A member that has a lease and is still in the old configuration knows
 * that c1 has committed no such write, because a commit needs every member.
 */
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingMemberWithLease, scheduleReadAnswer } from '../../read-path.ts'
import type { Replica } from '../../state.ts'
import { takeConfirmedReads } from './parked-reads.ts'

type SlotsQuery = Extract<ChainMessage, { type: 'slots-query' }>
type SlotsUnwritten = Extract<ChainMessage, { type: 'slots-unwritten' }>

/**
 * If reads were parked since the last query, asks the target chain to confirm that it has not written the
 * slots yet. One query serves all reads that have arrived so far.
 */
export function queryTargetForNewParkedReads(replica: Replica, out: ReplicaOutbox): void {
  const { slots, parkedReads } = replica
  if (!parkedReads.some(({ reason }) => reason.type === 'unconfirmed' && reason.query > slots.lastQuery))
    return
  slots.lastQuery++
  sendSlotsUnwrittenQuery(replica, out)
}

/**
 * Sends the newest query to the target chain, if reads still wait for the reply. The query is sent again at
 * each tick, because it may be lost or get no answer.
 */
export function sendSlotsUnwrittenQuery({ config, slots, parkedReads }: Replica, out: ReplicaOutbox): void {
  if (config?.moving === undefined || !parkedReads.some(({ reason }) => reason.type === 'unconfirmed')) return
  const { to, number: move } = config.moving
  out.sendToChain?.(to, 'members', { type: 'slots-query', epoch: config.epoch, move, query: slots.lastQuery })
}

/**
 * Confirms to the source chain that the move has not ended, so that the source may still answer reads of the
 * slots. If the move has ended, there is no reply, because the sender will soon get the new configuration.
 */
export function onSlotsUnwrittenQuery(
  replica: Replica,
  from: ServerId,
  message: SlotsQuery,
  out: ReplicaOutbox,
): void {
  const { epoch, query } = message
  // Mutant: unwritten-after-taking
  const move = replica.config?.moving
  if (move?.number !== message.move || move.to !== replica.chain || !isServingMemberWithLease(replica)) return
  out.sendToChain?.(move.from, { server: from }, { type: 'slots-unwritten', epoch, query })
}

/**
 * Answers the parked reads, because the target chain has confirmed that it has not written the slots yet. A
 * reply from another epoch is ignored, because query numbers start again at 1 after a restart, and an old
 * reply could match a new query.
 */
export function onSlotsUnwrittenReply(
  replica: Replica,
  { epoch, query }: SlotsUnwritten,
  out: ReplicaOutbox,
): void {
  if (epoch !== replica.config?.epoch) return
  for (const read of takeConfirmedReads(replica, query))
    scheduleReadAnswer(replica, { ...read, isConfirmed: true }, out)
}
