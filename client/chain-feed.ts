/**
 * Reads the changes of one chain, page by page. The next page is requested only when the previous one has
 * been consumed. So a slow reader costs the servers nothing, and buffers only one page. If a replica dies,
 * the one pending request is sent to another replica.
 */
import {
  type CollectionType,
  decodeCollectionPartKey,
  decodeCollectionRoot,
} from '../protocol/collections.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  ChangefeedSlotMove,
  ChangeRecord,
} from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { SeenPositions } from '../protocol/history.ts'
import {
  asMillis,
  asVersion,
  type ChainId,
  type FeedPosition,
  type Key,
  type Millis,
  NO_EPOCH,
  NO_STAMP,
} from '../protocol/ids.ts'
import type { Member } from './collection-commands.ts'
import { type ClusterMapForScans, nextPageCursor, type ScanPageReader } from './scan.ts'
import type { ValueType } from './stored-value.ts'

/**
 * A change as a watch reports it. Each member of a collection, such as a field of a hash, arrives under an
 * internal key. Here that key is split into the collection's `key` and the member's name, `field`. `field` is
 * null if the key itself changed. `type` is the type of the key, or null if the key was deleted.
 */
export type DecodedChange = ChangeRecord & { readonly field: string | null; readonly type: ValueType | null }

function decodeChange(record: ChangeRecord): DecodedChange {
  const part = decodeCollectionPartKey(record.key)
  if (part !== null) return { field: part.member, type: part.type, ...record, key: part.key }
  return { field: null, type: decodeValueType(record.value), ...record }
}

type CollectionChange = DecodedChange & { readonly type: CollectionType }
const isCollection = (change: DecodedChange): change is CollectionChange =>
  change.type !== null && change.type !== 'string'

const decodeValueType = (value: Uint8Array | null): ValueType | null =>
  value === null ? null : (decodeCollectionRoot(value)?.type ?? 'string')

export interface ChangeFeedItem {
  readonly chain: ChainId
  readonly change: DecodedChange
  /**
   * True if the item is a key that existed when the watch began (`snapshot: true`). False if it is a later
   * change.
   */
  readonly snapshot: boolean
}

/**
 * The prefix that a changefeed watches, and the functions with which it reads from the chains. The client
 * library and the Redis listener each provide them.
 */
export interface ChangeFeedReadFunctions {
  readonly prefix: Key
  /** Returns how long a server may hold a request while its chain has no changes. */
  waitMs(): Millis
  askChanges(chain: ChainId, command: ChangefeedCommand): Promise<ChangefeedPage>
  /** Reads one page of a scan of the prefix, for the initial snapshot. */
  readonly readPage: ScanPageReader
  /** Reads the members of a collection, for the initial snapshot. */
  readMembers(key: Key, type: CollectionType): AsyncIterator<Member, void>
  /** The current map of the chains. */
  readonly map: ClusterMapForScans
  /** Waits briefly, before a failed request is retried or a condition is checked again. */
  pause(): Promise<void>
}

/** Adds the functions with which the feed of one chain cooperates with the feeds of the other chains. */
export interface ChainFeedSource extends ChangeFeedReadFunctions {
  /**
   * Called when slots (groups of keys) have moved from chain `from` to chain `to`. Later changes of their
   * keys must be read from `to`.
   */
  onSlotsLeft(from: ChainId, to: ChainId): void
  /** Whether all changes of a chain up to this seq have been delivered. */
  hasDelivered(chain: ChainId, upTo: number): boolean
}

export interface ChainFeedStartPosition {
  readonly chain: ChainId
  /** The first seq to deliver, or null to start with the next change. */
  readonly fromSeq: number | null
  /** Log entries that an earlier watch has seen. The feed fails if the log now has other entries there. */
  readonly seen?: readonly FeedPosition[]
  /** Whether to deliver the existing keys first, as the initial snapshot. */
  readonly snapshot: boolean
}

const RESTART_ADVICE = 'discard your copy, and watch again with snapshot: true'
/** The number of changes that one request asks for. */
const CHANGES_PER_PAGE = 1_000
const NO_WAIT_MS = asMillis(0)
/**
 * How many members of a collection, such as fields of a hash, are buffered at a time while the snapshot is
 * read.
 */
const MEMBERS_PER_PAGE = 256

/**
 * A range of keys that was read as one page of a watch's initial snapshot. That page shows the chain's state
 * at `readAtSeq`. So the feed skips changes of these keys up to that seq: the page already includes them.
 */
interface SnapshotRange {
  /** The last key of the range, or null if the range includes all remaining keys. */
  readonly lastKey: Key | null
  readonly readAtSeq: number
}

/**
 * Reads the changes of one chain for a watch. It holds the position in the chain's log, and one buffered page
 * of changes.
 */
export class ChainFeed {
  readonly chain: ChainId
  readonly #source: ChainFeedSource
  #buffer: readonly ChangeFeedItem[] = []
  /** The number of items in the buffer that the caller has taken. */
  #takenCount = 0
  /** The next request asks for the changes after this position. Null until the feed knows where it starts. */
  #after: FeedPosition | null
  /** The next page of the snapshot begins after this key. Null before the first page. */
  #snapshotCursor: Key | null = null
  /** The range of each page of the snapshot, in key order. Emptied once the feed is past all their seqs. */
  #snapshotRanges: SnapshotRange[] = []
  /** The seq at which the latest page of the initial snapshot was read, or null before the first page. */
  #lastSnapshotPageSeq: number | null = null
  /** Whether more pages of the snapshot have to be read. */
  #hasMoreSnapshotPages: boolean
  /**
   * The collections, such as hashes, that still have members to deliver. They come from the latest page of
   * the watch's initial snapshot.
   */
  #collections: CollectionChange[] = []
  /** Iterator over the members of the first of `#collections`. */
  #members: AsyncIterator<Member, void> | null = null
  /** Whether a `fill` is under way. `ChangeFeed` sets it, so that only one runs at a time. */
  isFilling = false
  /** Whether the chain has been removed, and all of its changes have been read. */
  hasEnded = false
  /**
   * Set when keys have moved here from another chain. That chain's older changes must be delivered before
   * this feed continues, so that each key's changes stay in order.
   */
  #awaitedMove: ChangefeedSlotMove | null = null
  /**
   * The seq from which a later watch must start, so that it misses no change that the caller has not handled
   * yet. Null if it is not known yet.
   */
  resumeSeq: number | null
  /** Entries that this feed has read. Requests name them, so that a replica notices if its log lacks them. */
  readonly seen: SeenPositions

  constructor({ chain, fromSeq, seen, snapshot }: ChainFeedStartPosition, source: ChainFeedSource) {
    this.chain = chain
    this.#source = source
    this.resumeSeq = fromSeq
    this.seen = new SeenPositions(seen)
    this.#after = fromSeq === null ? null : { stamp: NO_STAMP, version: asVersion(fromSeq - 1) }
    this.#hasMoreSnapshotPages = snapshot
  }

  /** Whether the feed knows its position in the log. */
  get hasBegun(): boolean {
    return this.#after !== null
  }

  /**
   * Whether the feed has finished starting: it knows its position in the log, and has read the initial
   * snapshot, if one was requested.
   */
  get isFollowing(): boolean {
    return this.hasBegun && !this.#isReadingSnapshot
  }

  get #isReadingSnapshot(): boolean {
    return this.#hasMoreSnapshotPages || this.#collections.length > 0
  }

  /** Whether the caller has taken every buffered item. */
  get isEmpty(): boolean {
    return this.#takenCount >= this.#buffer.length
  }

  /** Records that the caller has handled all changes that it has taken. */
  markHandled(): void {
    if (!this.isEmpty || this.#after === null || this.#isReadingSnapshot) return
    // A later watch normally resumes after the last entry that was read. There is one exception: that entry
    // moved keys here from another chain, and we still wait for that chain's older changes (`#awaitedMove`).
    // Then the later watch must read the entry again, so that it also waits for those changes.
    this.resumeSeq = this.#after.version + (this.#awaitedMove === null ? 1 : 0)
  }

  /** Returns the next buffered item, or null. Until it is handled, a later watch would deliver it again. */
  take(): ChangeFeedItem | null {
    const item = this.#buffer[this.#takenCount]
    if (item === undefined) return null
    this.#takenCount++
    if (!item.snapshot) this.resumeSeq = item.change.seq
    return item
  }

  /**
   * Whether the caller has taken all changes up to seq `upTo`, at which keys moved from this chain to another
   * one. The other chain's feed waits until this is true, so that each key's changes stay in order.
   *
   * @throws {StoreError} `POSITION_LOST`: a page of the initial snapshot was read after the move, and so
   * lacked the moved keys.
   */
  hasDelivered(upTo: number): boolean {
    if (this.#lastSnapshotPageSeq !== null && this.#lastSnapshotPageSeq >= upTo)
      throw new StoreError(
        'POSITION_LOST',
        `watch: slots left ${this.chain} while its snapshot was read; ${RESTART_ADVICE}`,
      )
    if (this.hasEnded) return true
    return this.isEmpty && !this.#isReadingSnapshot && this.#after !== null && this.#after.version >= upTo
  }

  /** Buffers the next page of the snapshot or of changes. Pauses instead if it must wait for a move. */
  fill(): Promise<void> {
    const move = this.#awaitedMove
    if (move !== null && move.upTo !== null && !this.#source.hasDelivered(move.chain, move.upTo))
      return this.#source.pause()
    this.#awaitedMove = null
    if (this.#collections.length > 0) return this.#readMembers()
    const end = this.#source.map.endOf(this.chain)
    if (end !== null) return this.#endAt(end)
    return this.#hasMoreSnapshotPages ? this.#readSnapshotPage() : this.#readChanges()
  }

  /**
   * Ends the feed of a chain that was removed from the cluster. `end` is the seq of the chain's last change.
   * The feed keeps `resumeSeq`, so that a later watch can resume there and know that it has missed no change.
   */
  async #endAt(end: number): Promise<void> {
    this.#after ??= { stamp: NO_STAMP, version: asVersion(end) }
    if (this.#after.version < end)
      throw new StoreError(
        'POSITION_LOST',
        `watch: ${this.chain} was removed before its changes from seq ${this.#after.version + 1} on were read; ${RESTART_ADVICE}`,
      )
    // The pages that were not read count as empty pages at the end of the log, so that `hasDelivered` throws.
    if (this.#hasMoreSnapshotPages) this.#lastSnapshotPageSeq = end
    this.#hasMoreSnapshotPages = false
    this.hasEnded = true
    this.markHandled()
  }

  /** Returns the chain's current commit point. */
  async commitPoint(): Promise<number> {
    return this.#source.map.endOf(this.chain) ?? (await this.#askChanges(null, NO_WAIT_MS)).next.version
  }

  /** Whether the caller has taken the snapshot, and all changes up to this seq. */
  async isCaughtUpTo(upTo: number): Promise<boolean> {
    if (!this.isEmpty || !this.isFollowing || this.#after === null) return false
    if (this.hasEnded || this.#after.version >= upTo) return true
    // The server holds the pending request while no key of the prefix changes, so `#after` may lag. Send a
    // second request that does not wait, to learn whether any change is left.
    const { changes, next, move } = await this.#askChanges(this.#after, NO_WAIT_MS)
    return changes.length === 0 && move === undefined && next.version >= upTo
  }

  #askChanges(after: FeedPosition | null, waitMs: Millis): Promise<ChangefeedPage> {
    const { prefix } = this.#source
    return this.#source.askChanges(this.chain, {
      type: 'changes',
      prefix,
      after,
      limit: CHANGES_PER_PAGE,
      waitMs,
      ...this.seen.toRequestField(after),
    })
  }

  async #readChanges(): Promise<void> {
    const { changes, next, move } = await this.#askChanges(this.#after, this.#source.waitMs())
    const newChanges = changes.map(decodeChange).filter((change) => !this.#isInSnapshot(change))
    this.#setBuffer(newChanges.map((change) => ({ chain: this.chain, change, snapshot: false })))
    if (this.#after === null) this.resumeSeq = next.version + 1
    this.#after = next
    this.seen.advanceTo(next)
    if (this.#snapshotRanges.every(({ readAtSeq }) => readAtSeq <= next.version)) this.#snapshotRanges = []
    if (move === undefined) return
    // A move without `upTo` has taken keys away from this chain. Otherwise keys have arrived.
    if (move.upTo === null) this.#source.onSlotsLeft(this.chain, move.chain)
    else this.#awaitedMove = move
  }

  #setBuffer(items: readonly ChangeFeedItem[]): void {
    this.#buffer = items
    this.#takenCount = 0
  }

  /** Whether the page of the snapshot that covers this key already includes this change. */
  #isInSnapshot({ key, seq }: ChangeRecord): boolean {
    if (this.#snapshotRanges.length === 0) return false
    const range = this.#snapshotRanges.find(({ lastKey }) => lastKey === null || key <= lastKey)
    return range !== undefined && seq <= range.readAtSeq
  }

  /**
   * Reads the next page of the initial snapshot. The chain goes on committing writes, so each page shows the
   * state at a different seq. Afterwards the feed reads the changes from the lowest of these seqs, and skips
   * those that a page already includes.
   */
  async #readSnapshotPage(): Promise<void> {
    const page = await this.#source.readPage(this.chain, this.#snapshotCursor)
    const cursor = page.type === 'page' ? nextPageCursor(page) : null
    if (page.type !== 'page' || (page.more && cursor === null))
      throw new Error(`watch: ${this.chain} gave no page with which the snapshot can continue`)
    this.#snapshotRanges.push({ lastKey: page.more ? cursor : null, readAtSeq: page.at })
    this.#after = { stamp: NO_STAMP, version: asVersion(Math.min(this.#after?.version ?? page.at, page.at)) }
    this.seen.add({ stamp: page.stamp ?? NO_STAMP, version: page.at })
    this.#snapshotCursor = cursor
    this.#lastSnapshotPageSeq = page.at
    this.#hasMoreSnapshotPages = page.more
    const plainItems: ChangeFeedItem[] = []
    for (const [i, key] of page.keys.entries()) {
      const versioned = page.values[i]
      if (versioned === undefined) continue
      const { version: seq, value, expiresAtWallMs } = versioned
      const change: DecodedChange = {
        field: null,
        type: decodeValueType(value),
        key,
        seq,
        epoch: NO_EPOCH,
        value,
        expiresAtWallMs,
      }
      if (isCollection(change)) this.#collections.push(change)
      else plainItems.push({ chain: this.chain, change, snapshot: true })
    }
    this.#setBuffer(plainItems)
  }

  /**
   * Reads more members, such as the fields of a hash, of the first collection in `#collections`.
   *
   * The members are read later than the snapshot's page that listed the collection, so they may be newer than
   * that page. That is harmless: the feed afterwards delivers all changes since the page, so the caller ends
   * with the right state.
   */
  async #readMembers(): Promise<void> {
    const [collection] = this.#collections
    if (collection === undefined) return
    const items: ChangeFeedItem[] = []
    try {
      this.#members ??= this.#source.readMembers(collection.key, collection.type)
      while (items.length < MEMBERS_PER_PAGE) {
        const next = await this.#members.next()
        if (next.done === true) break
        const { fieldBytes, value } = next.value
        const field = Buffer.from(fieldBytes).toString('latin1')
        items.push({ chain: this.chain, change: { ...collection, field, value }, snapshot: true })
      }
    } catch (error) {
      this.#members = null
      // WRONG_TYPE means that the collection has been replaced by a value of another type. Ignore that,
      // because the feed will deliver the replacement as a change.
      if (!(error instanceof StoreError && error.code === 'WRONG_TYPE')) throw error
    }
    if (items.length < MEMBERS_PER_PAGE) {
      this.#collections.shift()
      this.#members = null
    }
    this.#setBuffer(items)
  }
}
