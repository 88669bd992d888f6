/**
 * Reads of slots that a chain has given up (ARCHITECTURE §3.4). The keys no longer change here, but the
 * target chain may already own and write them:
 * 1. The manager gives the slots to c1. The members of c1 adopt that configuration, and commit x = 2.
 * 2. n1 of c0 does not have the new configuration yet, and would answer x = 1.
 *
 * So n1 first asks the members of c1. A member that has a lease and is still in the old configuration knows
 * that c1 has committed no such write, because a commit needs every member.
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ServerId } from '../../protocol/ids.ts'
import type { Outbox } from '../events.ts'
import { takeConfirmed } from '../parking/parked.ts'
import { answerLater, isSurelyMember } from '../read-path.ts'
import type { Replica } from '../state.ts'

type SlotsQuery = Extract<ChainMessage, { type: 'slots-query' }>
type SlotsUnwritten = Extract<ChainMessage, { type: 'slots-unwritten' }>

/** Sends one query for the reads of this iteration. Its reply also covers all earlier reads. */
export function askIfUnwritten(replica: Replica, out: Outbox): void {
  const { slots, parked } = replica
  if (!parked.some(({ query = 0 }) => query > slots.queries)) return
  slots.queries++
  sendSlotsQuery(replica, out)
}

/**
 * Sends the newest query, if reads wait for it. Each tick repeats it, because it may be lost or unanswered.
 */
export function sendSlotsQuery({ config, slots, parked }: Replica, out: Outbox): void {
  if (config?.moving === undefined || !parked.some(({ read }) => read !== undefined)) return
  const { to, number: move } = config.moving
  out.tellChain?.(to, 'members', { type: 'slots-query', epoch: config.epoch, move, query: slots.queries })
}

/**
 * Confirms that the move is unfinished. If it has ended, there is no reply: the sender will soon get the new
 * configuration.
 */
export function onSlotsQuery(replica: Replica, from: ServerId, asked: SlotsQuery, out: Outbox): void {
  const { epoch, query } = asked
  // Rule: unwritten-after-taking
  const move = replica.config?.moving
  if (move?.number !== asked.move || move.to !== replica.chain || !isSurelyMember(replica)) return
  out.tellChain?.(move.from, { server: from }, { type: 'slots-unwritten', epoch, query })
}

/**
 * Answers the reads of a confirmed query. The epoch must match, because each incarnation of a server numbers
 * its queries from 1.
 */
export function onSlotsUnwritten(replica: Replica, { epoch, query }: SlotsUnwritten, out: Outbox): void {
  if (epoch !== replica.config?.epoch) return
  for (const read of takeConfirmed(replica, query)) answerLater(replica, { ...read, isConfirmed: true }, out)
}
