/** The state of `join-pace.ts`. The *sender* is the member that sends a joiner its data. */
import type { ServerIncarnation } from '../protocol/chain-config.ts'
import type { Millis, Seq } from '../protocol/ids.ts'

/** How fast the sender may commit during one round. */
export type CommitRate =
  /** No commit waits for the joiner. */
  | { readonly type: 'free' }
  /** Commits are limited to a share of the rate that the last free round has measured. */
  | { readonly type: 'limited'; readonly bytesPerMs: number; readonly roundsLeft: number }
  /** Commits stay below what the joiner confirms (`catch-up.ts`), because the sender is the bottleneck. */
  | { readonly type: 'below-confirmed' }

/** A period with one commit rate, and the sender's measurements during it. */
export interface Round {
  readonly rate: CommitRate
  readonly beganAt: Millis
  /** The total size of the entries that were added, and of those that had committed, at `beganAt`. */
  readonly addedBytes: number
  readonly committedBytes: number
  /** The size of the entries and snapshot pages that the joiner has confirmed in this round. */
  confirmedBytes: number
  /** The time for which the joiner has lagged and waited for the sender in this round. */
  starvedMs: number
  /** The round trip to the joiner at `beganAt`. */
  readonly hopMs: number
}

/** The sums of several rounds, from which the sender decides whether the joiner can catch up. */
export interface Trial {
  rounds: number
  /** The rounds that ended with a lag for which the sender was not the bottleneck. */
  laggingRounds: number
  committedBytes: number
  confirmedBytes: number
}

/** The sender's measurements of one joiner. They outlast new handshakes and new epochs. */
export interface JoinPace {
  readonly joiner: ServerIncarnation
  readonly beganAt: Millis
  round: Round
  trial: Trial
  /** The start of the joiner's wait for the sender that `starvedMs` does not include yet, or null. */
  starvedSince: Millis | null
  /** Samples of the sender's commit point that the joiner need not have reached yet, oldest first. */
  readonly recentCommits: { readonly seq: Seq; readonly committedAt: Millis }[]
  /** The commit point that should be durable at the joiner by now. */
  dueSeq: Seq
  /** Whether the round trip has stayed near its shortest for a round, so that distance explains it. */
  isRoundTripSteady: boolean
  /**
   * Whether the joiner lacks `dueSeq`, and so must not become a member. It cannot know that itself:
   * 1. n3 gets a small snapshot over a slow link. The appends that arrive with it were sent seconds ago.
   * 2. n3 reaches the commit point that they name, and reports that it has caught up.
   * 3. If n3 became the last member now, no write would commit until it had all that was written since.
   */
  isBehind: boolean
  /** Whether the joiner has not got closer in the last trial, or needs entries that the log has dropped. */
  isOutrun: boolean
}
