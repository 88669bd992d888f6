/**
 * Merges the changes of several chains into one feed. The changes of a key stay in order even when its slot
 * moves. The native client's `watch` and the Redis listener both use it.
 */
import { ERRORS, StoreError } from '../protocol/errors.ts'
import type { ChainId } from '../protocol/ids.ts'
import {
  ChainFeed,
  type ChainFeedSource,
  type ChainFeedStartPosition,
  type ChangeFeedItem,
  type ChangeFeedReadFunctions,
} from './chain-feed.ts'
import { toSavedFields } from './saved-positions.ts'

export interface ChangeFeedSource extends ChangeFeedReadFunctions {
  /**
   * Called when keys move to a chain `to` that is unknown: this feed does not read it, and the cluster map
   * does not list it yet. By default, the feed starts to read that chain from its first entry.
   */
  onUnknownChain?(from: ChainId, to: ChainId): void
}

/** The start of a feed whose client does not know the chains yet. */
export interface LateStarts {
  /** Waits until the chains are known. It fails as a read does, and is then called again. */
  find(): Promise<readonly ChainFeedStartPosition[]>
  /** The feed's `positions` until then. */
  readonly positions: Readonly<Record<string, number>>
}

const isNeverRetried = (error: unknown): boolean =>
  !(error instanceof StoreError) || ERRORS[error.code].retry === 'never'

/** Whether the servers have refused the password. A feed throws this error, but stays open for a retry. */
export const isRefusedLogin = (error: unknown): boolean =>
  error instanceof StoreError && error.code === 'UNAUTHENTICATED'

export class ChangeFeed {
  /** One `ChainFeed` for each chain that is read. */
  #chainFeeds: ChainFeed[] = []
  readonly #source: ChainFeedSource
  /** Whether the caller has asked for the existing keys first. */
  #wantsSnapshot = false
  /** How the feed will learn its chains, or null if it knows them. */
  #lateStarts: LateStarts | null = null
  /** Chooses the chain that `take` tries next, modulo the number of chains. */
  #roundRobinCounter = 0
  #error: unknown = null
  #closed = false
  /** Whether the caller has taken a change, and has not asked for the next one yet. */
  #isHandling = false
  /** The calls of `ready` and `next` that wait for the next page. */
  #wakers: (() => void)[] = []

  constructor(starts: readonly ChainFeedStartPosition[] | LateStarts, source: ChangeFeedSource) {
    const { onUnknownChain = (_, to) => this.addNew(to) } = source
    this.#source = {
      ...source,
      onSlotsLeft: (from, to) => {
        if (source.map.chains.includes(to)) this.addNew(to)
        else if (!this.has(to)) onUnknownChain(from, to)
      },
      // A chain that is not read has no changes to wait for.
      hasDelivered: (chain, upTo) => this.#find(chain)?.hasDelivered(upTo) ?? true,
    }
    if ('positions' in starts) {
      this.#lateStarts = starts
      void this.#beginLate(starts)
    } else this.#begin(starts)
  }

  #begin(starts: readonly ChainFeedStartPosition[]): void {
    this.#lateStarts = null
    this.#wantsSnapshot = starts.some(({ snapshot }) => snapshot)
    for (const start of starts) this.add(start)
  }

  async #beginLate(starts: LateStarts): Promise<void> {
    while (!this.#closed && this.#lateStarts !== null && this.#error === null) {
      try {
        this.#begin(await starts.find())
      } catch (error) {
        if (isNeverRetried(error) && !this.#closed) this.#error = error
      }
    }
    this.#wake()
  }

  has(chain: ChainId): boolean {
    return this.#find(chain) !== undefined
  }

  /** Starts to read the changes of a chain, unless this feed reads them already. */
  add(start: ChainFeedStartPosition): void {
    if (this.has(start.chain)) return
    const chainFeed = new ChainFeed(start, this.#source)
    this.#chainFeeds.push(chainFeed)
    this.#startFilling(chainFeed)
  }

  /**
   * Starts to read a chain from its first entry. This is for a chain that was created after this feed began.
   */
  addNew(chain: ChainId): void {
    this.add({ chain, fromSeq: 1, snapshot: false })
  }

  remove(chain: ChainId): void {
    this.#chainFeeds = this.#chainFeeds.filter((chainFeed) => chainFeed.chain !== chain)
  }

  /**
   * Whether the caller has taken all changes of this chain up to seq `upTo`. False if the feed does not read
   * that chain.
   */
  hasDelivered(chain: ChainId, upTo: number): boolean {
    return this.#find(chain)?.hasDelivered(upTo) ?? false
  }

  /** Resolves once the feed knows its starting position in the log of every chain. */
  async ready(): Promise<void> {
    this.#resumeAfterRefusedLogin()
    while (
      !this.#closed &&
      this.#error === null &&
      (this.#lateStarts !== null || !this.#chainFeeds.every((chainFeed) => chainFeed.hasBegun))
    )
      await this.#untilWoken()
    if (this.#error !== null) throw this.#error
  }

  /**
   * Waits until the caller has handled all changes that had committed before this call.
   *
   * @returns false if the feed was closed first.
   */
  async caughtUp(): Promise<boolean> {
    this.#resumeAfterRefusedLogin()
    const goals = new Map<ChainFeed, number>()
    const hasReached = async (chainFeed: ChainFeed) => {
      try {
        const goal = goals.get(chainFeed) ?? (await chainFeed.commitPoint())
        goals.set(chainFeed, goal)
        return await chainFeed.isCaughtUpTo(goal)
      } catch (error) {
        if (isNeverRetried(error) && !this.#closed) throw error
        return false
      }
    }
    while (!this.#closed && this.#error === null) {
      const reached = await Promise.all(this.#chainFeeds.map(hasReached))
      const hasAllChains =
        this.#lateStarts === null && this.#source.map.chains.every((chain) => this.has(chain))
      const haveFeedsChanged = reached.length !== this.#chainFeeds.length // a chain was added or removed while we asked
      if (reached.every(Boolean) && !haveFeedsChanged && hasAllChains && !this.#isHandling)
        return !this.#closed
      await this.#source.pause()
    }
    if (this.#error !== null) throw this.#error
    return false
  }

  /** The positions from which a later watch can resume, in the form that `fromSeq` takes. */
  get positions(): Readonly<Record<string, number>> {
    if (this.#lateStarts !== null) return this.#lateStarts.positions
    const known = this.#chainFeeds.flatMap(({ chain, resumeSeq, seen }) =>
      resumeSeq === null ? [] : toSavedFields(chain, resumeSeq, seen.all),
    )
    return Object.fromEntries(known)
  }

  /**
   * Waits for the next change, and marks the earlier ones as handled. Returns null if the feed was closed.
   */
  async next(): Promise<ChangeFeedItem | null> {
    this.#resumeAfterRefusedLogin()
    while (!this.#closed) {
      // Advance the positions even if no change matches the prefix. Otherwise they get too old for a resume.
      this.markHandled()
      const item = this.take()
      if (item !== null) return item
      if (this.#error !== null) {
        if (!isRefusedLogin(this.#error)) this.close()
        throw this.#error
      }
      // Start to read a new chain as soon as the cluster map lists it. A chain keeps only its recent entries,
      // and a new chain writes many entries while it copies keys from other chains. If we started later, its
      // first entries would already be deleted.
      if (this.#lateStarts === null && this.#chainFeeds.every((chainFeed) => chainFeed.isFollowing))
        for (const chain of this.#source.map.chains) this.addNew(chain)
      for (const chainFeed of this.#chainFeeds)
        if (!chainFeed.isFilling && !chainFeed.hasEnded) this.#startFilling(chainFeed)
      await this.#untilWoken()
    }
    return null
  }

  /**
   * Takes a change that is already buffered. Chains are served round-robin, so that a busy chain cannot
   * starve the others.
   */
  take(): ChangeFeedItem | null {
    for (let i = 0; i < this.#chainFeeds.length; i++) {
      const item = this.#chainFeeds[this.#roundRobinCounter++ % this.#chainFeeds.length]?.take() ?? null
      if (item === null) continue
      this.#isHandling = true
      return item
    }
    return null
  }

  /** Records that the caller has handled all changes that it has taken, so that `positions` passes them. */
  markHandled(): void {
    this.#isHandling = false
    for (const chainFeed of this.#chainFeeds) chainFeed.markHandled()
  }

  close(): void {
    this.#closed = true
    this.#wake()
  }

  #resumeAfterRefusedLogin(): void {
    if (!isRefusedLogin(this.#error)) return
    this.#error = null
    if (this.#lateStarts !== null) void this.#beginLate(this.#lateStarts)
    for (const chainFeed of this.#chainFeeds)
      if (!chainFeed.isFilling && !chainFeed.hasBegun) this.#startFilling(chainFeed)
  }

  #find(chain: ChainId): ChainFeed | undefined {
    return this.#chainFeeds.find((chainFeed) => chainFeed.chain === chain)
  }

  #startFilling(chainFeed: ChainFeed): void {
    chainFeed.isFilling = true
    void this.#fill(chainFeed).then(() => {
      chainFeed.isFilling = false
      this.#wake()
    })
  }

  /** Reads the next page of one chain. While that chain is unavailable, this retries without a deadline. */
  async #fill(chainFeed: ChainFeed): Promise<void> {
    while (!this.#closed && this.#chainFeeds.includes(chainFeed)) {
      try {
        return await chainFeed.fill()
      } catch (error) {
        if (isNeverRetried(error)) {
          if (!this.#closed && this.#chainFeeds.includes(chainFeed)) this.#error ??= error
          return
        }
        await this.#source.pause()
        // Keys have moved between chains while this chain's feed was starting, perhaps to a chain that is
        // not read yet. So add every chain of the current map.
        if (error instanceof StoreError && error.code === 'WRONG_CHAIN' && !chainFeed.isFollowing)
          for (const chain of this.#source.map.chains)
            this.add({ chain, fromSeq: null, snapshot: this.#wantsSnapshot })
      }
    }
  }

  #untilWoken(): Promise<void> {
    return new Promise((resolve) => this.#wakers.push(resolve))
  }

  #wake(): void {
    for (const wake of this.#wakers.splice(0)) wake()
  }
}
