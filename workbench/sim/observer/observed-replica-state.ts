import type { WaitingRead } from '../../../chain/events.ts'
import type { ReadQueryInFlight, Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asSeq } from '../../../protocol/ids.ts'

/** The state of one replica when the observer looked at it last. */
export interface ObservedReplicaState {
  replica: Replica
  config: ChainConfig | null
  incarnation: number
  serving: boolean
  /** The replica's commit point. */
  commit: number
  /** The number of strong reads that the replica has answered by itself. */
  localReads: number
  /** The version queries and barriers that wait for a reply. */
  queries: readonly ReadQueryInFlight[]
  /** The arrival time of the newest read that has waited for the tail, by the replica's clock. */
  waitingSince: number
  /**
   * The uncommitted entries that the replica has received, by seq. The observer keeps them, because the
   * replica's log may already have dropped an entry when the observer sees its commit.
   */
  readonly receivedEntries: Map<number, Entry>
  /** The seq of the newest entry in the replica's log. */
  last: number
  /**
   * The replica's view of its neighbours. `sent`: the last seq that it has sent to its successor. `received`:
   * the last seq that the successor has confirmed. `linked`: whether its link to its predecessor is set up.
   */
  sent: number
  received: number
  linked: boolean
}

/** Less than any time or seq, so that the first observation counts as a change. */
const NOT_OBSERVED = -1

export const createObservedReplicaState = (replica: Replica): ObservedReplicaState => ({
  replica,
  config: null,
  incarnation: replica.incarnation,
  serving: false,
  commit: 0,
  localReads: replica.counters.localReads,
  queries: [],
  waitingSince: NOT_OBSERVED,
  receivedEntries: uncommittedEntries(replica),
  last: NOT_OBSERVED,
  sent: 0,
  received: 0,
  linked: false,
})

/** True if nothing that the observer checks has changed, which is the case after most events. */
export const matchesObservedState = (observed: ObservedReplicaState, replica: Replica): boolean =>
  observed.last === replica.log.last &&
  observed.commit === replica.log.commit.seq &&
  observed.localReads === replica.counters.localReads &&
  observed.queries === replica.queries &&
  findNewReadWaitingForTail(observed, replica) === null &&
  observed.config === replica.config &&
  observed.serving === replica.serving &&
  observed.incarnation === replica.incarnation &&
  observed.sent === (replica.downstream?.sent ?? 0) &&
  observed.received === (replica.downstream?.received ?? 0) &&
  observed.linked === (replica.upstream?.linked ?? false)

export function updateObservedState(observed: ObservedReplicaState, replica: Replica): void {
  observed.config = replica.config
  observed.incarnation = replica.incarnation
  observed.serving = replica.serving
  observed.commit = replica.log.commit.seq
  observed.localReads = replica.counters.localReads
  observed.queries = replica.queries
  observed.waitingSince = findNewReadWaitingForTail(observed, replica)?.since ?? observed.waitingSince
  for (const seq of observed.receivedEntries.keys())
    if (seq <= observed.commit) observed.receivedEntries.delete(seq)
  observed.last = replica.log.last
  observed.sent = replica.downstream?.sent ?? 0
  observed.received = replica.downstream?.received ?? 0
  observed.linked = replica.upstream?.linked ?? false
}

/** Returns the newest read that waits for the tail, if it has arrived since the observer looked last. */
export function findNewReadWaitingForTail(
  observed: ObservedReplicaState,
  { waitingReads, queries }: Replica,
): WaitingRead | null {
  const read = waitingReads.at(-1) ?? queries.at(-1)?.reads.at(-1)
  return read !== undefined && read.since > observed.waitingSince ? read : null
}

/** The uncommitted entries in a replica's log, by seq. Used when the replica has just started. */
function uncommittedEntries({ log }: Replica): Map<number, Entry> {
  const entries = new Map<number, Entry>()
  for (let seq = log.commit.seq + 1; seq <= log.last; seq++) {
    const entry = log.entryAt(asSeq(seq))
    if (entry !== null) entries.set(seq, entry)
  }
  return entries
}
