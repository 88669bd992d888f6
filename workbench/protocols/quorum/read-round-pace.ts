import type { ReplicaOutbox } from '../../../chain/events.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { mayBeginQuery } from '../../../chain/query-pace.ts'
import type { RaftOutbox } from '../../../coordinator/raft/events.ts'
import {
  beginReadRound,
  hasReadsAwaitingRound,
  readRoundsInFlight,
} from '../../../coordinator/raft/read-index.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { Millis } from '../../../protocol/ids.ts'

interface PacingHost extends Pick<ReplicaOutbox, 'flushAt'> {
  readonly nowMs: Millis
  readonly limits: ChainLimits
}

/**
 * Begins Raft's read rounds at the same pace as a chain's version queries, so that a read does not wait for
 * the end of an earlier round. The Raft core cannot do that itself, because its ticks are too coarse.
 */
export class ReadRoundPace {
  readonly #startByRound = new WeakMap<object, { readonly askedAt: Millis }>()

  /** Begins a round for the waiting reads, if its time has come. Call it when an iteration ends. */
  onFlush(raft: RaftNodeState, host: PacingHost, out: RaftOutbox): void {
    if (hasReadsAwaitingRound(raft)) {
      const inFlight = readRoundsInFlight(raft).map((round) => this.#recordStart(round, host.nowMs))
      if (mayBeginQuery(inFlight, host, host)) beginReadRound(raft, out)
    }
    const newest = readRoundsInFlight(raft).at(-1)
    if (newest !== undefined) this.#recordStart(newest, host.nowMs)
  }

  /** Records that a round began now, unless its start is recorded already. Returns the recorded start. */
  #recordStart(round: object, nowMs: Millis): { readonly askedAt: Millis } {
    const start = this.#startByRound.get(round) ?? { askedAt: nowMs }
    this.#startByRound.set(round, start)
    return start
  }
}
