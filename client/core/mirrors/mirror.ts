/**
 * A mirror: the client's copy of all keys with one prefix, from which it answers strong reads
 * (docs/internals/mirrors.md). Each chain supplies one part (`chain-copy.ts`). Like a replica, the mirror
 * answers a read of a clean key by itself while it has a delegation, and otherwise asks the chain.
 */
import { lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { CacheRefusal } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import { asKey, NO_SEQ } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { completeRequest, dispatchRequest, failRequest } from '../attempts.ts'
import { keyOfStrongGet } from '../delegated-reads.ts'
import type { ClientOutbox, MirrorHandle } from '../events.ts'
import type { RequestRouter } from '../routing.ts'
import type { ClientMirror, ClientState, PendingRequest } from '../state.ts'
import { ChainCopy, type ChainLayout } from './chain-copy.ts'
import { type MirrorItem, MirrorItems } from './items.ts'
import { MirrorListing } from './listing.ts'
import { isUnfinished, type MirrorContext } from './own-reads.ts'

export class MirrorState implements ClientMirror {
  readonly handle: MirrorHandle
  items: MirrorItems
  error: StoreError | null = null
  refusal: CacheRefusal | null = null
  /** The copies of the chains. No two share a slot. */
  #copies: ChainCopy[] = []
  #hasAllSlots = false
  /** The value of the router's `changeCount` for which the copies were made. */
  #routerChangeCount: number | null = null
  /** The reads that were sent to the chain. The mirror answers one if its key becomes clean first. */
  #reads: PendingRequest[] = []
  #listings: MirrorListing[] = []

  constructor(handle: MirrorHandle) {
    this.handle = handle
    this.items = new MirrorItems(handle.prefix)
  }

  find(name: string, nowMs: number): MirrorItem | null | undefined {
    const item = this.items.byName.get(name) ?? null
    // Nearly always all copies can answer, so that the key's slot need not be computed.
    if (this.#hasAllSlots && (item === null || (item.expiresAtWallMs === 0 && !item.isCollection))) {
      let isCovered = true
      for (const copy of this.#copies) isCovered &&= copy.covers(name, nowMs)
      if (isCovered) return item
    }
    const key = asKey(this.handle.prefix + name)
    const copy = this.#copies.find((one) => one.owns(key))
    if (copy === undefined || !copy.covers(name, nowMs)) return undefined
    return item === null || copy.mayShow(item, nowMs) ? item : undefined
  }

  onRead(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
    const key = keyOfStrongGet(request.operation)
    request.wakeAtMs = request.deadlineMs
    request.phase = 'queued'
    state.waiting.add(request)
    if (key === null) {
      request.lastFailure = { code: 'TIMEOUT', message: 'the mirror has not caught up with its chains' }
      this.#listings.push(new MirrorListing(request))
      state.dueMirrors.add(this.handle)
    } else if (!this.#tryAnswerRead({ state, out, mirror: this }, request)) {
      this.#reads.push(request)
      dispatchRequest(state, request, out)
    }
  }

  #tryAnswerRead({ state, out }: MirrorContext, request: PendingRequest): boolean {
    const key = keyOfStrongGet(request.operation)
    const item = key === null ? undefined : this.find(this.items.nameOf(key), state.nowMs)
    if (item === undefined) return false
    completeRequest(state, request, { type: 'values', values: [item], committed: true, at: NO_SEQ }, out)
    return true
  }

  advance(state: ClientState, out: ClientOutbox): void {
    const context = { state, out, mirror: this }
    if (this.error === null) this.#followRouting(context)
    for (const copy of this.#copies) if (this.error === null) copy.advance(context)
    this.#checkSize()
    if (this.error !== null) return this.end(state, this.error, out)
    if (this.#reads.length > 0)
      this.#reads = this.#reads.filter(
        (read) => isUnfinished(state, read) && !this.#tryAnswerRead(context, read),
      )
    if (this.#listings.length === 0) return
    this.#listings = this.#listings.filter((listing) => !this.#tryEndListing(context, listing))
    for (const copy of this.#copies) copy.sendRequests(context)
  }

  #tryEndListing(context: MirrorContext, listing: MirrorListing): boolean {
    const { state, out } = context
    if (isUnfinished(state, listing.request)) {
      if (!listing.isReady(context, this.#copies) || !this.#hasAllSlots) return false
      completeRequest(state, listing.request, { type: 'mirrored', items: this.items.sorted }, out)
    }
    listing.end(context)
    return true
  }

  /** Replaces the copies whose chains have other slots now, or have lost the changes that they need. */
  #followRouting(context: MirrorContext): void {
    const { routing } = context.state
    if (routing.changeCount === this.#routerChangeCount && !this.#copies.some(({ isLost }) => isLost)) return
    this.#routerChangeCount = routing.changeCount
    const old = this.#copies
    this.#copies = layoutsOf(routing).map(
      (layout) =>
        old.find((copy) => !copy.isLost && isSameLayout(copy.layout, layout)) ??
        new ChainCopy(context, layout),
    )
    for (const copy of old) if (!this.#copies.includes(copy)) copy.end(context)
    const ranges = this.#copies.flatMap(({ layout }) => layout.slots)
    this.#hasAllSlots = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0) === SLOT_COUNT
  }

  #checkSize(): void {
    const snapshotBytes = this.#copies.reduce((sum, copy) => sum + copy.snapshotBytes, 0)
    if (Math.max(this.items.bytes, snapshotBytes) <= this.handle.bytesMax) return
    const message = `mirror ${JSON.stringify(this.handle.prefix)}: its keys need more than ${this.handle.bytesMax} bytes; raise bytesMax, or mirror a longer prefix`
    this.error ??= new StoreError('TOO_LARGE', message)
  }

  returnDelegation(state: ClientState, out: ClientOutbox, chain: string | null = null): void {
    for (const copy of this.#copies)
      if (chain === null || copy.layout.chain === chain) copy.returnDelegation({ state, out, mirror: this })
  }

  end(state: ClientState, error: StoreError, out: ClientOutbox): void {
    if (!state.mirrors.delete(this.handle)) return
    const context = { state, out, mirror: this }
    this.error = error
    this.#hasAllSlots = false
    this.items = new MirrorItems(this.handle.prefix)
    this.#reads = []
    for (const copy of this.#copies.splice(0)) copy.end(context)
    for (const listing of this.#listings.splice(0)) {
      listing.end(context)
      if (isUnfinished(state, listing.request)) failRequest(state, listing.request, error, out)
    }
    out.onMirrorEnd?.(this.handle, error)
  }
}

/**
 * Returns the chains that have slots. A chain is left out while a newer configuration of another one claims
 * some of its slots, because its own is then outdated.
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
