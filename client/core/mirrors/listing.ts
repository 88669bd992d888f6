import { StoreError } from '../../../protocol/errors.ts'
import { asMillis } from '../../../protocol/ids.ts'
import type { PendingRequest } from '../state.ts'
import type { ChainCopy } from './chain-copy.ts'
import { beginOwnRead, cancelOwnRead, invalidatesMirror, type MirrorContext } from './own-reads.ts'

/** The seq that one chain's copy must reach before a listing may show it. */
interface Goal {
  /** The listing's current step at the chain. */
  step: 'commit-point' | 'expired-keys' | 'done'
  /** The reads of this step. Their answers raise `seq`. */
  reads: PendingRequest[]
  seq: number
}

const KEYS_PER_READ = 256

/**
 * A listing waits until a mirror is current, so that `sync` and `entries` may show all its keys. A copy that
 * has a delegation and only clean keys can be shown at once. Otherwise the listing asks the chain for its
 * commit point, and waits until the copy has reached it. So it never waits for a write that another mirror
 * delays. The keys that may have expired are then read at the chain, which makes the head delete them.
 */
export class MirrorListing {
  readonly beganAtMs: number
  readonly #goals = new Map<ChainCopy, Goal>()

  constructor(beganAtMs: number) {
    this.beganAtMs = beganAtMs
  }

  /**
   * Takes the answers that have come, and sends the next reads.
   *
   * @returns whether each copy shows a state that its chain has had since the listing began.
   */
  advance(context: MirrorContext, copies: readonly ChainCopy[]): boolean {
    // Advance all goals, even after one that is not reached, so that the chains are read in parallel.
    return copies.map((copy) => this.#advanceGoal(context, copy)).every(Boolean) && context.mirror.hasAllSlots
  }

  /** Sends the next reads for a copy, and returns whether it has reached its goal. */
  #advanceGoal(context: MirrorContext, copy: ChainCopy): boolean {
    const { mirror, state } = context
    if (copy.shownSeq === null) return false
    const goal = this.#goals.get(copy) ?? this.#newGoal(copy)
    // Mutant: listing-skips-commit-point
    if (copy.mayShowAll(mirror.items, state.nowMs)) {
      goal.step = 'done'
      return true
    }
    // A read that has failed, for example while slots move, is repeated at the next tick.
    if (goal.reads.some(({ outcome }) => outcome instanceof StoreError)) {
      this.#startOver(context, copy)
      return false
    }

    if (goal.step === 'commit-point' && goal.reads.length === 0) goal.reads = [readCommitPoint(context, copy)]
    for (const { outcome } of goal.reads) {
      if (outcome === null || outcome instanceof StoreError) return false
      if (outcome.type === 'changes') goal.seq = Math.max(goal.seq, outcome.next.version)
      if (outcome.type === 'values') goal.seq = Math.max(goal.seq, outcome.at)
    }
    copy.wantedSeq = Math.max(copy.wantedSeq, goal.seq)
    if (copy.shownSeq < goal.seq) return false
    goal.reads = goal.step === 'commit-point' ? readExpiredKeys(context, copy) : []
    goal.step = goal.reads.length > 0 ? 'expired-keys' : 'done'
    return goal.step === 'done'
  }

  #newGoal(copy: ChainCopy): Goal {
    const goal: Goal = { step: 'commit-point', reads: [], seq: 0 }
    this.#goals.set(copy, goal)
    return goal
  }

  /** Drops a goal whose read has failed, and passes a lasting error on to the mirror or the copy. */
  #startOver(context: MirrorContext, copy: ChainCopy): void {
    for (const read of this.#goals.get(copy)?.reads ?? []) {
      // TOO_LARGE means here that one reply was too long, not that the mirror is too large.
      if (invalidatesMirror(read.outcome) && read.outcome.code !== 'TOO_LARGE')
        context.mirror.error ??= read.outcome
      copy.isLost ||= read.outcome instanceof StoreError && read.outcome.code === 'POSITION_LOST'
      cancelOwnRead(context, read)
    }
    this.#goals.delete(copy)
  }

  end(context: MirrorContext): void {
    for (const { reads } of this.#goals.values()) for (const read of reads) cancelOwnRead(context, read)
  }
}

function readCommitPoint(
  context: MirrorContext,
  { layout: { chain, lastMove }, seen }: ChainCopy,
): PendingRequest {
  const { prefix } = context.mirror.handle
  return beginOwnRead(context, chain, {
    type: 'changes',
    prefix,
    after: null,
    limit: 1,
    waitMs: asMillis(0),
    lastMove,
    ...seen.toRequestField(null),
  })
}

function readExpiredKeys(context: MirrorContext, copy: ChainCopy): PendingRequest[] {
  const { mirror, state } = context
  if (!mirror.items.mayAnyHaveExpired(copy, state.nowMs)) return []
  const keys = [...mirror.items.expiring].flatMap(([name, item]) => {
    const key = mirror.items.keyOf(name)
    return copy.mayHaveExpired(item, state.nowMs) && copy.owns(key) ? key : []
  })
  return Array.from({ length: Math.ceil(keys.length / KEYS_PER_READ) }, (_, i) =>
    beginOwnRead(context, copy.layout.chain, {
      type: 'get',
      keys: keys.slice(i * KEYS_PER_READ, (i + 1) * KEYS_PER_READ),
    }),
  )
}
