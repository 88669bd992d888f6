/**
 * Reads of slots that a chain has given up (ARCHITECTURE §3.4). The keys no longer change here, but the new
 * chain may already own and write them:
 * 1. The manager gives the slots to c1. The members of c1 hear of it, and commit x = 2.
 * 2. n1 of c0 has not heard of it yet, and would answer x = 1.
 *
 * So n1 first asks the members of c1. One that has a lease and still obeys the old configuration knows that
 * c1 has committed no such write, because that would need every member.
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ServerId } from '../../protocol/ids.ts'
import type { Outbox } from '../events.ts'
import { takeConfirmed } from '../parking/parked.ts'
import { answerLater, isSurelyMember } from '../read-path.ts'
import type { Replica } from '../state.ts'

type SlotsQuery = Extract<ChainMessage, { type: 'slots-query' }>
type SlotsUnwritten = Extract<ChainMessage, { type: 'slots-unwritten' }>

/** Sends one query for the reads of this iteration. Its answer also counts for all reads that came before. */
export function askIfUnwritten(replica: Replica, out: Outbox): void {
  const { slots, parked } = replica
  if (!parked.some(({ query = 0 }) => query > slots.queries)) return
  slots.queries++
  sendSlotsQuery(replica, out)
}

/** Sends the last query, if reads wait for it. Each tick repeats it, because it may be lost or unanswered. */
export function sendSlotsQuery({ config, slots, parked }: Replica, out: Outbox): void {
  if (config?.moving === undefined || !parked.some(({ read }) => read !== undefined)) return
  const { to, number: move } = config.moving
  out.tellChain?.(to, 'members', { type: 'slots-query', epoch: config.epoch, move, query: slots.queries })
}

/** Says nothing if the move has ended: the asker is about to hear of that from the coordinators. */
export function onSlotsQuery(replica: Replica, from: ServerId, asked: SlotsQuery, out: Outbox): void {
  const { epoch, query } = asked
  // Rule: unwritten-after-taking
  const move = replica.config?.moving
  if (move?.number !== asked.move || move.to !== replica.chain || !isSurelyMember(replica)) return
  out.tellChain?.(move.from, { server: from }, { type: 'slots-unwritten', epoch, query })
}

/**
 * Answers the reads of a query. Its epoch must fit, because each incarnation of a server counts queries from
 * 1.
 */
export function onSlotsUnwritten(replica: Replica, { epoch, query }: SlotsUnwritten, out: Outbox): void {
  if (epoch !== replica.config?.epoch) return
  for (const read of takeConfirmed(replica, query)) answerLater(replica, { ...read, isConfirmed: true }, out)
}
