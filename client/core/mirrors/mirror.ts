/**
 * A mirror: the client's copy of all keys with one prefix, from which it answers strong reads
 * (docs/internals/mirrors.md). Each chain supplies one part of it, a *chain copy* (`chain-copy.ts`). Like a
 * replica, the mirror answers a read of a clean key by itself while it has a delegation, and otherwise asks
 * the chain.
 */
import { lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { CacheRefusal } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import { type ChainId, NEVER_EXPIRES, NO_VERSION } from '../../../protocol/ids.ts'
import { withJitter } from '../../../protocol/jitter.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { completeRequest, failRequest } from '../attempts.ts'
import { keyOfStrongGet } from '../delegated-reads.ts'
import type { ClientOutbox, MirrorHandle, OperationResult } from '../events.ts'
import type { RequestRouter } from '../routing.ts'
import type { ClientMirror, ClientState, MirrorCondition, PendingRequest } from '../state.ts'
import { ChainCopy, type ChainLayout } from './chain-copy.ts'
import { MirrorFreshness } from './freshness.ts'
import type { MirrorItem } from './item.ts'
import { MirrorItems } from './items.ts'
import { MirrorListing } from './listing.ts'
import { isUnfinished, type MirrorContext } from './own-reads.ts'
import { MISS_GAP_MS, SharedMisses } from './shared-misses.ts'

/** The pause before a mirror without a copy tries again. It doubles with each failure. */
const RETRY_MS = { min: 500, max: 30_000 } as const
/** An attempt that ends with TOO_LARGE has read `bytesMax` bytes, so the pause grows with `bytesMax`. */
const RETRY_BYTES_PER_MS = 8 * 1024
/** The limit on running listings (`listing.ts`). Further calls of `sync` wait, and then share one. */
const LISTINGS_MAX = 8
/** Under a pacing head, the requests for a dirty key are this share of its interval apart. */
const PACED_GAP_SHARE = 1 / 3
const CURRENT = { type: 'current', error: null } as const

export class MirrorState implements ClientMirror {
  readonly handle: MirrorHandle
  items: MirrorItems
  error: StoreError | null = null
  condition: MirrorCondition = { type: 'opening', error: null }
  /** When a strong read last used the mirror, and when the one before it did. Opening counts as both. */
  #readAtMs: number
  #previousReadAtMs: number
  /** No two chain copies share a slot. */
  #chainCopies: ChainCopy[] = []
  hasAllSlots = false
  /** The value of the router's `changeCount` for which the chain copies were made. */
  #routerChangeCount: number | null = null
  /** The reads that must ask the chain. The mirror answers one if its key becomes clean first. */
  readonly #misses = new SharedMisses({
    tryAnswer: (context, name, request) => this.#tryAnswerRead(context, name, request),
    gapMs: (name) => this.#missGapMs(name),
  })
  /** The running listings, each with the calls of `sync` that were made before it began. */
  readonly #listings = new Map<MirrorListing, readonly PendingRequest[]>()
  /** The calls of `sync` that wait for the next listing. A running one may miss writes that precede them. */
  readonly #waitingSyncs: PendingRequest[] = []
  /** When the last listing began, and when the next one must, so that each `sync` has half of its time left. */
  #listedAtMs = Number.NEGATIVE_INFINITY
  #latestListingAtMs = Number.POSITIVE_INFINITY
  readonly #freshness = new MirrorFreshness()
  /** When a mirror without a copy tries again, and the last pause before its jitter. */
  #retry = { atMs: 0, pauseMs: 0 }

  constructor(handle: MirrorHandle, nowMs: number) {
    this.#readAtMs = nowMs
    this.#previousReadAtMs = nowMs
    this.handle = handle
    this.items = new MirrorItems(handle.prefix)
  }

  get refusal(): CacheRefusal | null {
    return this.#chainCopies.find((chainCopy) => chainCopy.refusal !== null)?.refusal ?? null
  }

  isPacedBy(chain: ChainId): boolean {
    return this.#chainCopies.some(({ layout, paceMs }) => paceMs > 0 && layout.chain === chain)
  }

  get currentAtMs(): number {
    return this.#freshness.currentAtMs
  }

  get hasCopy(): boolean {
    return this.condition.type === 'current' || this.condition.type === 'cut-off'
  }

  // Mutant: unread-mirror-keeps-lease
  isBeingRead({ nowMs, limits: { mirrorUnreadMs } }: ClientState): boolean {
    return (
      nowMs - this.#readAtMs <= mirrorUnreadMs && this.#readAtMs - this.#previousReadAtMs <= mirrorUnreadMs
    )
  }

  /** Counts a read: one that is answered at once, or else one that `onRead` takes. */
  #noteRead(nowMs: number): void {
    this.#previousReadAtMs = this.#readAtMs
    this.#readAtMs = nowMs
  }

  trySync(nowMs: number): boolean {
    if (!this.#mayShowAll(nowMs)) return false
    this.#noteRead(nowMs)
    return true
  }

  #mayShowAll(nowMs: number): boolean {
    for (const chainCopy of this.#chainCopies) if (!chainCopy.mayShowAll(this.items, nowMs)) return false
    return this.hasAllSlots
  }

  find(name: string, nowMs: number): MirrorItem | null | undefined {
    const item = this.#lookUp(name, nowMs)
    if (item !== undefined) this.#noteRead(nowMs)
    return item
  }

  #lookUp(name: string, nowMs: number): MirrorItem | null | undefined {
    const item = this.items.byName.get(name) ?? null
    // Nearly always all chain copies can answer, so that the key's slot need not be computed.
    const isPlain = item === null || (item.expiresAtWallMs === NEVER_EXPIRES && !item.isCollection)
    if (this.hasAllSlots && isPlain) {
      let isCovered = true
      for (const chainCopy of this.#chainCopies) isCovered &&= chainCopy.covers(name, nowMs)
      if (isCovered) return item
    }
    const key = this.items.keyOf(name)
    const chainCopy = this.#chainCopies.find((candidate) => candidate.owns(key))
    if (chainCopy === undefined || !chainCopy.covers(name, nowMs)) return undefined
    return item === null || chainCopy.mayShow(item, nowMs) ? item : undefined
  }

  onRead(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
    // The application's `sync` arrives as a `scan`. Every other read of a mirror is a strong `get`.
    const key = keyOfStrongGet(request.operation)
    this.#noteRead(state.nowMs)
    request.wakeAtMs = request.deadlineMs
    request.phase = 'queued'
    state.waiting.add(request)
    if (key === null) return this.#onSync(state, request, out)
    const context = { state, out, mirror: this }
    const name = this.items.nameOf(key)
    if (!this.#tryAnswerRead(context, name, request)) this.#misses.add(context, name, request)
  }

  #onSync(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
    if (this.condition.type === 'no-copy') return failRequest(state, request, this.condition.error, out)
    request.lastFailure = { code: 'TIMEOUT', message: 'the mirror has not caught up with its chains' }
    this.#waitingSyncs.push(request)
    const halfTimeAtMs = request.deadlineMs - request.operation.timeoutMs / 2
    this.#latestListingAtMs = Math.min(this.#latestListingAtMs, halfTimeAtMs)
    if (this.#isListingDue(state.nowMs)) state.dueMirrors.add(this.handle)
  }

  onReadEnded(
    state: ClientState,
    request: PendingRequest,
    outcome: OperationResult | StoreError,
    out: ClientOutbox,
  ): void {
    const key = keyOfStrongGet(request.operation)
    if (key !== null)
      this.#misses.onReadEnded({ state, out, mirror: this }, this.items.nameOf(key), request, outcome)
  }

  #tryAnswerRead({ state, out }: MirrorContext, name: string, request: PendingRequest): boolean {
    const item = this.#lookUp(name, state.nowMs)
    if (item === undefined) return false
    completeRequest(state, request, { type: 'values', values: [item], committed: true, at: NO_VERSION }, out)
    return true
  }

  /** Returns the least time between two requests for the key with this name, or for `sync` if it is null. */
  #missGapMs(name: string | null): number {
    let gapMs = 0
    for (const chainCopy of this.#chainCopies)
      if (chainCopy.isDirty(name)) gapMs = Math.max(gapMs, MISS_GAP_MS, chainCopy.paceMs * PACED_GAP_SHARE)
    return gapMs
  }

  advance(state: ClientState, out: ClientOutbox): void {
    const context = { state, out, mirror: this }
    // A mirror that is being read stays so while its readers wait.
    const hasWaitingReads = this.#listings.size + this.#waitingSyncs.length > 0 || this.#misses.hasReads
    if (hasWaitingReads && this.isBeingRead(state)) this.#noteRead(state.nowMs)
    if (state.nowMs >= this.#retry.atMs) this.#advanceChainCopies(context)
    if (this.error?.code === 'OTHER_CLUSTER') return this.end(state, this.error, out)
    if (this.error !== null) this.#dropCopyAndPause(context, this.error)
    this.#misses.advance(context)
    out.onMirrorAdvance?.(this.handle)
  }

  #advanceChainCopies(context: MirrorContext): void {
    this.#followRouting(context)
    for (const chainCopy of this.#chainCopies) if (this.error === null) chainCopy.advance(context)
    this.#checkSize()
    if (this.error !== null) return
    this.#advanceListings(context)
    this.#checkFreshness(context)
    for (const chainCopy of this.#chainCopies) chainCopy.sendRequests(context)
  }

  #advanceListings(context: MirrorContext): void {
    for (const [listing, requests] of this.#listings) this.#advanceListing(context, listing, requests)
    const { nowMs } = context.state
    if (this.#waitingSyncs.length === 0 || !this.#isListingDue(nowMs)) return
    this.#listedAtMs = nowMs
    this.#latestListingAtMs = Number.POSITIVE_INFINITY
    const listing = new MirrorListing(nowMs)
    const requests = this.#waitingSyncs.splice(0)
    this.#listings.set(listing, requests)
    this.#advanceListing(context, listing, requests)
  }

  #isListingDue(nowMs: number): boolean {
    const dueAtMs = Math.min(this.#listedAtMs + this.#missGapMs(null), this.#latestListingAtMs)
    return nowMs >= dueAtMs && this.#listings.size < LISTINGS_MAX
  }

  #advanceListing(context: MirrorContext, listing: MirrorListing, requests: readonly PendingRequest[]): void {
    const { state, out } = context
    const isWaiting = (request: PendingRequest) => isUnfinished(state, request)
    // The newest call is usually the last to time out.
    if (requests.findLast(isWaiting) !== undefined) {
      const isReady = listing.advance(context, this.#chainCopies)
      if (!isReady) return
      this.#becomeCurrent(state, listing.beganAtMs)
      for (const request of requests.filter(isWaiting))
        completeRequest(state, request, { type: 'mirrored', items: this.items }, out)
    }
    listing.end(context)
    this.#listings.delete(listing)
  }

  /** Sets the condition to `current` if there is a proof of that, or to `cut-off` if a proof is overdue. */
  #checkFreshness(context: MirrorContext): void {
    const { state } = context
    const isDelegated = this.#mayShowAll(state.nowMs)
    if (isDelegated) this.#freshness.endProbe(context)
    const currentAtMs = isDelegated ? state.nowMs : this.#freshness.advanceProbe(context, this.#chainCopies)
    if (currentAtMs !== null) return this.#becomeCurrent(state, currentAtMs)
    const error = this.hasCopy ? this.#freshness.findCutOffError(context, this.condition.error) : null
    if (error !== null) this.condition = { type: 'cut-off', error }
  }

  #becomeCurrent(state: ClientState, atMs: number): void {
    this.#freshness.confirm(state, atMs)
    this.condition = CURRENT
  }

  /** Drops all keys, and plans the next attempt with jitter, so that clients do not retry together. */
  #dropCopyAndPause(context: MirrorContext, error: StoreError): void {
    const { nowMs, rng } = context.state
    const hadRecovered = this.hasCopy && nowMs - this.#retry.atMs > RETRY_MS.max
    const grownMs = hadRecovered ? 0 : 2 * this.#retry.pauseMs
    const copyingMs = error.code === 'TOO_LARGE' ? this.handle.bytesMax / RETRY_BYTES_PER_MS : 0
    const pauseMs = Math.min(RETRY_MS.max, Math.max(RETRY_MS.min, grownMs, copyingMs))
    this.#retry = { atMs: nowMs + withJitter(pauseMs, rng.next()), pauseMs }
    this.condition = { type: 'no-copy', error }
    this.error = null
    this.#dropCopy(context, error)
  }

  #dropCopy(context: MirrorContext, error: StoreError): void {
    this.hasAllSlots = false
    this.#routerChangeCount = null
    this.items = new MirrorItems(this.handle.prefix)
    this.#freshness.endProbe(context)
    for (const chainCopy of this.#chainCopies.splice(0)) chainCopy.end(context)
    for (const listing of this.#listings.keys()) listing.end(context)
    for (const request of [...this.#listings.values(), this.#waitingSyncs.splice(0)].flat())
      if (isUnfinished(context.state, request)) failRequest(context.state, request, error, context.out)
    this.#listings.clear()
  }

  /** Replaces the chain copies whose chains have other slots now, or have lost the changes that they need. */
  #followRouting(context: MirrorContext): void {
    const { routing } = context.state
    if (routing.changeCount === this.#routerChangeCount && !this.#chainCopies.some(({ isLost }) => isLost))
      return
    this.#routerChangeCount = routing.changeCount
    const old = this.#chainCopies
    this.#chainCopies = layoutsOf(routing).map(
      (layout) =>
        old.find((chainCopy) => !chainCopy.isLost && isSameLayout(chainCopy.layout, layout)) ??
        new ChainCopy(context, layout),
    )
    for (const chainCopy of old) if (!this.#chainCopies.includes(chainCopy)) chainCopy.end(context)
    const ranges = this.#chainCopies.flatMap(({ layout }) => layout.slots)
    // Mutant: mirror-lacks-slots
    this.hasAllSlots = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0) === SLOT_COUNT
  }

  get neededBytes(): number {
    const snapshotBytes = this.#chainCopies.reduce((sum, chainCopy) => sum + chainCopy.snapshotBytes, 0)
    // If the mirror has a copy, the snapshots will replace its items, so the two sizes do not add up.
    return this.hasCopy ? Math.max(this.items.bytes, snapshotBytes) : this.items.bytes + snapshotBytes
  }

  /** Sets `error` to TOO_LARGE if the keys need more than `bytesMax`. */
  #checkSize(): void {
    if (this.neededBytes <= this.handle.bytesMax) return
    const message = `mirror ${JSON.stringify(this.handle.prefix)}: its keys need more than ${this.handle.bytesMax} bytes; raise bytesMax, or mirror a longer prefix`
    this.error ??= new StoreError('TOO_LARGE', message)
  }

  returnDelegation(state: ClientState, out: ClientOutbox, chain: string | null = null): void {
    for (const chainCopy of this.#chainCopies)
      if (chain === null || chainCopy.layout.chain === chain)
        chainCopy.returnDelegation({ state, out, mirror: this })
  }

  end(state: ClientState, error: StoreError, out: ClientOutbox): void {
    if (!state.mirrors.delete(this.handle)) return
    this.condition = { type: 'closed', error }
    this.#misses.end({ state, out, mirror: this })
    this.#dropCopy({ state, out, mirror: this }, error)
    out.onMirrorEnd?.(this.handle, error)
  }
}

/**
 * Returns the chains that have slots. A chain is left out while a newer configuration of another one claims
 * some of its slots, because its own configuration is then outdated.
 */
function layoutsOf({ configs, generation }: RequestRouter): ChainLayout[] {
  const layouts: ChainLayout[] = []
  for (const config of configs.sort((a, b) => b.epoch - a.epoch)) {
    const { chain, slots } = config
    const taken = layouts.flatMap((layout) => layout.slots)
    const overlaps = slots.some(([first, last]) => taken.some(([from, to]) => from <= last && first <= to))
    if (slots.length > 0 && !overlaps)
      layouts.push({ chain, slots, lastMove: lastSlotMoveNumber(config), generation })
  }
  return layouts
}

const isSameLayout = (a: ChainLayout, b: ChainLayout): boolean => JSON.stringify(a) === JSON.stringify(b)
