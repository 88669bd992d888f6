/**
 * A distant member must not count as a slow one (CRAQ §3). Two rules keep a timer from discarding an answer
 * that is under way:
 * - A request keeps its number when it is repeated, so the answer to any of its copies counts. Such a repeat
 *   may use a fixed interval.
 * - A timeout that gives something up grows with the chain's measured round trip.
 *
 * Each replica measures the round trip to its successor. Appends carry the sum of these times down the chain,
 * and acks carry it up, so every replica knows the round trip between the head and the tail.
 */
import type { ServerId } from '../protocol/ids.ts'
import type { ReplicaOutbox } from './events.ts'
import type { Replica } from './state.ts'

/** Returns the round trip between the head and this replica, in ms. */
export const roundTripToHeadMs = ({ upstream }: Replica): number => upstream?.aboveMs ?? 0

/** Returns the round trip between this replica and the end of the chain, in ms. */
export const roundTripToTailMs = ({ downstream }: Replica): number =>
  downstream === null ? 0 : downstream.hopMs + downstream.belowMs

const ROUND_TRIPS_WAITED = 4

/**
 * Returns how long to wait before giving up. `nearMs` is the timeout for members that are close together.
 * The round trip counts only up to `stallMs`, because a longer one indicates a fault and not a distance.
 */
export const timeoutWithRoundTripMs = (replica: Replica, nearMs: number): number =>
  nearMs +
  ROUND_TRIPS_WAITED *
    Math.min(replica.limits.stallMs, roundTripToHeadMs(replica) + roundTripToTailMs(replica))

/**
 * Returns for how long a neighbour has been silent. The time in which its messages may have waited behind a
 * large value, or behind the entries of other chains, does not count.
 */
export const neighbourSilenceMs = (
  { nowMs }: Replica,
  { server, heardAt }: { readonly server: ServerId; readonly heardAt: number },
  out: ReplicaOutbox,
): number => (out.deliveredUntilMs?.(server) ?? nowMs) - heardAt
