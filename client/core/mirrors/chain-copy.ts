/**
 * The part of a mirror that one chain supplies. It reads a snapshot, and then follows the head's changefeed,
 * whose pages carry the delegations (`chain/extensions/client-caches/mirrors.ts` has the protocol). While the
 * mirror is not read, the copy asks for no delegation, and follows any replica.
 *
 * A copy is tied to the slots that its chain had when it began. The chain refuses it once slots have moved,
 * and the mirror then replaces it.
 */
import type {
  CacheRefusal,
  ChangefeedCommand,
  ChangefeedPage,
  ChangeRecord,
  ReadResult,
} from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import { SeenPositions } from '../../../protocol/history.ts'
import {
  asMillis,
  asVersion,
  type ChainId,
  type FeedPosition,
  type Key,
  NEVER_EXPIRES,
  NO_STAMP,
} from '../../../protocol/ids.ts'
import { withJitter } from '../../../protocol/jitter.ts'
import { rangesContainSlot, type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import { delegatedUntilMs } from '../delegated-reads.ts'
import type { PendingRequest } from '../state.ts'
import { type MirrorItem, newMirrorItem } from './item.ts'
import { MirrorItems } from './items.ts'
import { beginOwnRead, cancelOwnRead, invalidatesMirror, type MirrorContext } from './own-reads.ts'

/** The slots of a chain, and the number of the last move that has changed them. */
export interface ChainLayout {
  readonly chain: ChainId
  readonly slots: readonly SlotRange[]
  readonly lastMove: number
  readonly generation: number
}

/** The keys that were read so far. They enter the mirror only when they show one state of the chain. */
interface Snapshot {
  readonly items: MirrorItems
  after: Key | null
  hasMorePages: boolean
}

/**
 * A request for the next page of the snapshot or of changes. A *round* is the id of one request for a
 * delegation, and of the delegation that its reply may grant. It is `NO_ROUND` if the request asks for none.
 */
interface PageRequest {
  readonly request: PendingRequest
  readonly round: number
  readonly sentAtMs: number
}

const LONG_AGO = Number.NEGATIVE_INFINITY
const NO_ROUND = 0
/** The id by which a head tells copies apart is a random number below this one. */
const ID_LIMIT = 2 ** 48
const PAGE_KEYS = 1_024
/** How long a replica without changes may hold a request. The head renews a delegation sooner. */
const WAIT_MS = 500
/** A pacing head may hold a request for this many of its intervals, which leaves room for a longer interval. */
const PACED_WAIT_INTERVALS = 2
/** A head that cannot carry this mirror is asked again after up to this long. */
const CROWD_PAUSE_MS = 20_000
/** The pause after a request that has failed. */
const RETRY_PAUSE_MS = 100

export class ChainCopy {
  readonly layout: ChainLayout
  /** When the delegation ends, by the client's monotonic clock. */
  #untilMs = LONG_AGO
  /** The names of the keys that the delegation does not cover. */
  readonly #dirty = new Set<string>()
  /** Whether the chain no longer has the changes that this copy needs, so that it must be replaced. */
  isLost = false
  /** Why the head has refused the last delegation, or null. */
  refusal: CacheRefusal | null = null
  /** The time between two pages if the head paced its mirrors when we last asked for a delegation, or else 0. */
  paceMs = 0
  /** The highest seq that a listing (`listing.ts`) has asked this copy to reach. */
  wantedSeq = 0
  /** The log positions that this copy has seen. With them, a replica notices that its chain was set back. */
  readonly seen = new SeenPositions()
  readonly #id: number
  #snapshot: Snapshot | null
  #position: FeedPosition | null = null
  /** The newest seq that any item of this copy may show. */
  #changedUpTo = 0
  /** The delegation that we have not returned yet: its round, and the head that granted it. */
  #delegation: { readonly round: number; readonly server: string | null } | null = null
  /** The wall-clock time in the newest reply, and when its request was sent, by our monotonic clock. */
  #clock = { wallMs: 0, atMs: LONG_AGO }
  #pageRequest: PageRequest | null = null
  /** A request for the changes up to `wantedSeq`, which does not wait for the head's next page. */
  #catchUp: PendingRequest | null = null
  #pausedUntilMs = LONG_AGO
  /** Until when this copy asks for no delegation, because the head has too many mirrors. */
  #refusedUntilMs = LONG_AGO

  constructor({ state, mirror }: MirrorContext, layout: ChainLayout) {
    this.layout = layout
    this.#id = Math.floor(state.rng.next() * ID_LIMIT)
    this.#snapshot = { items: new MirrorItems(mirror.handle.prefix), after: null, hasMorePages: true }
  }

  /** The seq up to which the mirror's items show this chain, or null while the snapshot is being read. */
  get shownSeq(): number | null {
    return this.#snapshot === null ? (this.#position?.version ?? null) : null
  }

  get snapshotBytes(): number {
    return this.#snapshot?.items.bytes ?? 0
  }

  owns(key: Key): boolean {
    return rangesContainSlot(this.layout.slots, slotOfKey(key))
  }

  /** Whether the delegation covers the key with this name. */
  covers(name: string, nowMs: number): boolean {
    return nowMs < this.#untilMs && (this.#dirty.size === 0 || !this.#dirty.has(name))
  }

  /** Whether the head has announced a write of the key with this name, or of any key if the name is null. */
  isDirty(name: string | null): boolean {
    return this.#delegation !== null && (name === null ? this.#dirty.size > 0 : this.#dirty.has(name))
  }

  /** Whether an item that the delegation covers may be shown. */
  mayShow(item: MirrorItem, nowMs: number): boolean {
    return !item.isCollection && !this.mayHaveExpired(item, nowMs)
  }

  /** Whether all keys of this copy may be shown. */
  mayShowAll(items: MirrorItems, nowMs: number): boolean {
    // Mutant: sync-ignores-dirty-keys
    const isClean = this.#dirty.size === 0
    if (nowMs >= this.#untilMs || !isClean) return false
    return items.collectionCount === 0 && !items.mayAnyHaveExpired(this, nowMs)
  }

  /** Whether an item's time to live may have ended. Only the chain can tell. */
  // Mutant: mirror-shows-expired
  mayHaveExpired({ expiresAtWallMs }: { readonly expiresAtWallMs: number }, nowMs: number): boolean {
    const { wallMs, atMs } = this.#clock
    // The remaining time to live gets the same safety margins as a delegation.
    return expiresAtWallMs !== NEVER_EXPIRES && nowMs >= delegatedUntilMs(atMs, expiresAtWallMs - wallMs)
  }

  /** Takes the answers that have come, and sends the next requests. */
  advance(context: MirrorContext): void {
    const pending = this.#pageRequest
    const catchUp = this.#catchUp
    if (catchUp?.outcome) {
      this.#catchUp = null
      if (catchUp.outcome instanceof StoreError) this.#onFailure(context, catchUp.outcome)
      else if (catchUp.outcome.type === 'changes') this.#onChanges(context, catchUp.outcome)
    }
    const outcome = pending?.request.outcome
    if (pending && outcome) {
      this.#pageRequest = null
      if (outcome instanceof StoreError) this.#onFailure(context, outcome)
      else if (outcome.type === 'page') this.#onSnapshotPage(outcome)
      else if (outcome.type === 'changes') this.#onChangesPage(context, outcome, pending)
    }
    this.sendRequests(context)
  }

  /** Sends the requests that are due. */
  sendRequests(context: MirrorContext): void {
    if (this.isLost || context.mirror.error !== null || context.state.nowMs < this.#pausedUntilMs) return
    // The mirror is being read again and needs a delegation, so cancel the long poll that asks for none.
    // Mutant: mirror-wakes-late
    if (this.#snapshot === null && this.#pageRequest?.round === NO_ROUND && this.#wantsDelegation(context)) {
      cancelOwnRead(context, this.#pageRequest.request)
      this.#pageRequest = null
    }
    if (this.#pageRequest === null) this.#requestNextPage(context)
    if (this.#catchUp === null && (this.shownSeq ?? Infinity) < this.wantedSeq)
      this.#catchUp = this.#requestChanges(context, { round: NO_ROUND, returnsBelow: NO_ROUND }, asMillis(0))
  }

  #wantsDelegation({ state, mirror }: MirrorContext): boolean {
    return mirror.isBeingRead(state) && state.nowMs >= this.#refusedUntilMs
  }

  #requestNextPage(context: MirrorContext): void {
    const { state, mirror } = context
    const { chain, lastMove } = this.layout
    if (this.#snapshot?.hasMorePages) {
      const { after } = this.#snapshot
      const scan = { type: 'scan', prefix: mirror.handle.prefix, after, limit: PAGE_KEYS, lastMove } as const
      const request = beginOwnRead(context, chain, scan)
      this.#pageRequest = { request, round: NO_ROUND, sentAtMs: state.nowMs }
      return
    }
    const wantsDelegation = this.#wantsDelegation(context)
    if (!wantsDelegation || state.nowMs >= this.#untilMs) this.returnDelegation(context)
    // A round takes a call id, so that the head cannot confuse its `returned` message with a cached key's.
    const round = wantsDelegation ? state.nextCall++ : NO_ROUND
    // Once the snapshot is complete, ask for an immediate reply, because the reply installs the snapshot. An
    // idle chain that grants no delegation would otherwise hold the request.
    const isComplete = this.#snapshot !== null && (this.#position?.version ?? 0) >= this.#changedUpTo
    const returnsBelow = this.#delegation?.round ?? round
    const waitMs = isComplete ? 0 : Math.max(WAIT_MS, PACED_WAIT_INTERVALS * this.paceMs)
    const request = this.#requestChanges(context, { round, returnsBelow }, asMillis(waitMs))
    this.#pageRequest = { request, round, sentAtMs: state.nowMs }
  }

  /** @param rounds.returnsBelow - the request gives back the delegations of all rounds below this one. */
  #requestChanges(
    context: MirrorContext,
    rounds: { readonly round: number; readonly returnsBelow: number },
    waitMs: ChangefeedCommand['waitMs'],
  ): PendingRequest {
    const { chain, lastMove } = this.layout
    return beginOwnRead(context, chain, {
      type: 'changes',
      prefix: context.mirror.handle.prefix,
      after: this.#position,
      limit: PAGE_KEYS,
      waitMs,
      lastMove,
      mirror: { id: this.#id, ...rounds },
      ...this.seen.toRequestField(this.#position),
    })
  }

  /** Adds a page to the snapshot. Pages show different seqs, so the changefeed starts at the lowest. */
  #onSnapshotPage({
    keys,
    values,
    more,
    at,
    skippedTo,
    stamp = NO_STAMP,
  }: ReadResult & { type: 'page' }): void {
    const snapshot = this.#snapshot
    if (snapshot === null) return
    for (const [i, key] of keys.entries()) {
      const found = values[i]
      if (found !== undefined) snapshot.items.set(snapshot.items.nameOf(key), newMirrorItem(found))
    }
    snapshot.after = skippedTo ?? keys.at(-1) ?? snapshot.after
    snapshot.hasMorePages = more
    this.#position = { stamp: NO_STAMP, version: asVersion(Math.min(at, this.#position?.version ?? at)) }
    this.#changedUpTo = Math.max(at, this.#changedUpTo)
    // Mutant: snapshot-of-two-histories
    this.seen.add({ stamp, version: at })
  }

  #onChanges(context: MirrorContext, { changes, next }: ChangefeedPage): void {
    const appliedSeq = this.#position?.version ?? 0
    for (const change of changes) {
      if (change.seq <= appliedSeq) continue
      this.#changedUpTo = Math.max(change.seq, this.#changedUpTo)
      const name = context.mirror.items.nameOf(change.key)
      if (this.#snapshot !== null) this.#snapshot.items.set(name, itemOf(change))
      else {
        // Treat the key as dirty until the next delegation. The head commits a write without waiting for us
        // if it believes that our item has expired, or is a collection.
        // Mutant: mirror-catch-up-is-clean
        this.#dirty.add(name)
        applyChange(context, name, itemOf(change))
      }
    }
    if (next.version < appliedSeq) return
    this.#position = next
    this.seen.advanceTo(next)
  }

  /** Handles a page: its changes, the snapshot that they may complete, and its delegation. */
  #onChangesPage(context: MirrorContext, page: ChangefeedPage, pageRequest: PageRequest): void {
    this.#onChanges(context, page)
    this.#notePaceAndRefusal(context, page, pageRequest)
    if (page.mirror !== undefined) this.#clock = { wallMs: page.mirror.wallMs, atMs: pageRequest.sentAtMs }
    if (this.#snapshot !== null && this.#isNewest(page)) this.#install(context, this.#snapshot)
    this.#adoptDelegation(context, page, pageRequest)
  }

  #notePaceAndRefusal({ state }: MirrorContext, page: ChangefeedPage, { round }: PageRequest): void {
    if (round !== NO_ROUND) {
      this.paceMs = page.paceMs ?? 0
      this.refusal = page.cacheRefusal ?? null
      if (this.refusal === 'crowd')
        this.#refusedUntilMs = state.nowMs + withJitter(CROWD_PAUSE_MS, state.rng.next())
    }
    // Keep only `no-grant`, which lasts until the user's permissions change. Other refusals end by
    // themselves, and a mirror that asks for no delegation would never learn that they have ended.
    else if (this.refusal !== 'no-grant' && state.nowMs >= this.#refusedUntilMs) this.refusal = null
  }

  /** Whether no item of this copy shows a later seq than the page's end. */
  #isNewest(page: ChangefeedPage): boolean {
    return page.next.version >= this.#changedUpTo
  }

  /** Uses the page's delegation if it is wanted and valid. Otherwise the copy is left without any. */
  #adoptDelegation(context: MirrorContext, page: ChangefeedPage, pageRequest: PageRequest): void {
    const { state, mirror } = context
    const delegation = page.mirror?.delegation
    const { server } = pageRequest.request
    if (delegation !== undefined && !this.#wantsDelegation(context)) {
      // No further request goes to the head, so both the new and the old delegation need a message.
      this.#sendReturned(context, { round: pageRequest.round, server })
      return this.returnDelegation(context)
    }
    if (delegation === undefined || !this.#isNewest(page) || pageRequest.sentAtMs <= state.distrustedAtMs)
      return this.returnDelegation(context)
    if (server !== this.#delegation?.server) this.returnDelegation(context)
    this.#delegation = { round: pageRequest.round, server }
    // Mutant: mirror-lease-from-the-reply
    const sinceMs = pageRequest.sentAtMs
    this.#untilMs = delegatedUntilMs(sinceMs, delegation.ms)
    this.#dirty.clear()
    // Mutant: mirror-reads-dirty-key
    for (const key of delegation.dirty) this.#dirty.add(mirror.items.nameOf(key))
  }

  /** Replaces the mirror's keys in this copy's slots by the snapshot. Only the differences are reported. */
  #install(context: MirrorContext, { items }: Snapshot): void {
    const { byName } = context.mirror.items
    for (const name of byName.keys())
      if (!items.byName.has(name) && this.owns(items.keyOf(name))) applyChange(context, name, null)
    for (const [name, item] of items.byName)
      if (!byName.get(name)?.isSameWrite(item)) applyChange(context, name, item)
    this.#snapshot = null
  }

  #onFailure(context: MirrorContext, error: StoreError): void {
    if (invalidatesMirror(error)) context.mirror.error ??= error
    this.isLost ||= error.code === 'POSITION_LOST'
    this.#pausedUntilMs = context.state.nowMs + RETRY_PAUSE_MS
  }

  /** Stops using the delegation, and tells its head at once, because the next request may go elsewhere. */
  returnDelegation(context: MirrorContext): void {
    // Mutant: mirror-uses-returned-lease
    this.#untilMs = LONG_AGO
    this.#dirty.clear()
    if (this.#delegation !== null) this.#sendReturned(context, this.#delegation)
    this.#delegation = null
  }

  #sendReturned(
    { mirror, out }: MirrorContext,
    { round, server }: { round: number; server: string | null },
  ): void {
    if (server !== null)
      out.send(server, { type: 'returned', call: round, chain: this.layout.chain, key: mirror.handle.prefix })
  }

  /** Cancels the requests, and returns the delegations, including one that a pending request may get. */
  end(context: MirrorContext): void {
    const pending = this.#pageRequest
    this.returnDelegation(context)
    if (pending !== null && pending.round !== NO_ROUND)
      this.#sendReturned(context, { round: pending.round, server: pending.request.server })
    cancelOwnRead(context, pending?.request ?? null)
    cancelOwnRead(context, this.#catchUp)
  }
}

function applyChange({ mirror, out }: MirrorContext, name: string, item: MirrorItem | null): void {
  if (mirror.items.set(name, item)) out.onMirrorChange?.(mirror.handle, mirror.items.keyOf(name), item)
}

const itemOf = ({ value, seq, expiresAtWallMs }: ChangeRecord): MirrorItem | null =>
  value === null ? null : newMirrorItem({ value, version: seq, expiresAtWallMs })
