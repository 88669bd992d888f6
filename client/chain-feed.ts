/**
 * Reads the changes of one chain, page by page. The next page is requested only when the previous one has
 * been consumed. So a slow reader costs the servers nothing, and buffers only one page. If a replica dies,
 * the one pending request is sent to another replica.
 */
import { type CollectionType, partIn, rootOf } from '../protocol/collections.ts'
import type { ChangeRecord, ChangesCommand, ChangesResult, FeedMove } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { asSeq, type ChainId, type Key, type Millis, NO_EPOCH, type Position } from '../protocol/ids.ts'
import type { Member } from './key-commands.ts'
import { endOfPage, type ReadPage, type ScanMap } from './scan.ts'
import type { ValueType } from './stored-value.ts'

/**
 * A change whose stored key has been decoded. `field` is the changed member of a collection, or null if the
 * key itself changed.
 */
export type ReadChange = ChangeRecord & { readonly field: string | null; readonly type: ValueType | null }

function readChange(record: ChangeRecord): ReadChange {
  const part = partIn(record.key)
  if (part !== null) return { field: part.member, type: part.type, ...record, key: part.key }
  return { field: null, type: typeOf(record.value), ...record }
}

type ReadCollection = ReadChange & { readonly type: CollectionType }
const isCollection = (change: ReadChange): change is ReadCollection =>
  change.type !== null && change.type !== 'string'

const typeOf = (value: Uint8Array | null): ValueType | null =>
  value === null ? null : (rootOf(value)?.type ?? 'string')

export interface FeedItem {
  readonly chain: ChainId
  readonly change: ReadChange
  /** Whether the item belongs to the feed's initial snapshot. */
  readonly snapshot: boolean
}

/**
 * The functions with which a feed reads from the chains. The native client and the Redis listener each
 * provide them.
 */
export interface FeedPorts {
  readonly prefix: Key
  /** How long a server may hold a request while its chain has no changes. */
  readonly waitMs: Millis
  askChanges(chain: ChainId, command: ChangesCommand): Promise<ChangesResult>
  readonly readPage: ReadPage
  readMembers(key: Key, type: CollectionType): AsyncIterator<Member, void>
  /** The current map of the chains. */
  readonly map: ScanMap
  /** Waits before a failed request to a chain is retried. */
  pause(): Promise<void>
}

export interface ChainFeedPorts extends FeedPorts {
  /** Called when slots have moved, so that their next changes are in the feed of chain `to`. */
  onSlotsLeft(from: ChainId, to: ChainId): void
  /** Whether all changes of a chain up to this seq have been delivered. */
  hasShown(chain: ChainId, upTo: number): boolean
}

export interface FeedStart {
  readonly chain: ChainId
  /** The first seq to deliver, or null to start with the next change. */
  readonly fromSeq: number | null
  readonly snapshot: boolean
}

const BEGIN_AGAIN = 'start again with what there is now (watch with snapshot: true), and forget what you had'
const PAGE_CHANGES = 1_000
/** Number of members of a collection that are buffered at a time. */
const PAGE_MEMBERS = 256

/**
 * A range of keys that one page of the snapshot covered, and that page's commit point. The feed skips changes
 * of these keys up to that point.
 */
interface Covered {
  /** The last key of the range, or null if the range includes all remaining keys. */
  readonly last: Key | null
  readonly at: number
}

/** The position of a feed in one chain, and the page that it has read there. */
export class ChainFeed {
  readonly chain: ChainId
  readonly #ports: ChainFeedPorts
  #items: readonly FeedItem[] = []
  #taken = 0
  #after: Position | null
  #cursor: Key | null = null
  #covered: Covered[] = []
  /** The commit point of the newest page of the snapshot. */
  #lastPageAt = -1
  /** Whether more pages of the snapshot have to be read. */
  #hasPages: boolean
  /** Collections in the last page whose members have not been delivered yet. */
  #collections: ReadCollection[] = []
  /** Iterator over the members of the first of `#collections`. */
  #members: AsyncIterator<Member, void> | null = null
  asking = false
  /** Whether the chain has been removed, and all of its changes have been read. */
  hasEnded = false
  /** After a slot move: the other chain whose changes must be delivered before this feed may continue. */
  #waitsFor: FeedMove | null = null
  /**
   * The seq at which a new watch can resume without missing an unhandled change, or null if not known yet.
   */
  position: number | null

  constructor({ chain, fromSeq, snapshot }: FeedStart, ports: ChainFeedPorts) {
    this.chain = chain
    this.#ports = ports
    this.position = fromSeq
    this.#after = fromSeq === null ? null : { epoch: NO_EPOCH, seq: asSeq(fromSeq - 1) }
    this.#hasPages = snapshot
  }

  get begun(): boolean {
    return this.#after !== null
  }

  /** Whether the feed has its position and its snapshot, so that only changes follow. */
  get isFollowing(): boolean {
    return this.begun && !this.#inSnapshot
  }

  get #inSnapshot(): boolean {
    return this.#hasPages || this.#collections.length > 0
  }

  get isEmpty(): boolean {
    return this.#taken >= this.#items.length
  }

  /** Records that the caller has handled all changes that it has taken. */
  markHandled(): void {
    if (this.isEmpty && this.#after !== null && !this.#inSnapshot)
      // If this feed waits for another chain, a resumed watch must read that entry again, so that it also
      // waits.
      this.position = this.#after.seq + (this.#waitsFor === null ? 1 : 0)
  }

  take(): FeedItem | null {
    const item = this.#items[this.#taken]
    if (item === undefined) return null
    this.#taken++
    if (!item.snapshot) this.position = item.change.seq
    return item
  }

  /**
   * Whether all changes up to `upTo`, the seq at which slots left this chain, have been taken.
   *
   * @throws {StoreError} if a page of the snapshot was read after the move, and so lacked the keys of those
   * slots.
   */
  hasShown(upTo: number): boolean {
    if (this.#lastPageAt >= upTo)
      throw new StoreError(
        'POSITION_LOST',
        `watch: slots left ${this.chain} while its snapshot was read; ${BEGIN_AGAIN}`,
      )
    if (this.hasEnded) return true
    return this.isEmpty && !this.#inSnapshot && this.#after !== null && this.#after.seq >= upTo
  }

  fill(): Promise<void> {
    const { chain, upTo } = this.#waitsFor ?? {}
    if (chain !== undefined && upTo != null && !this.#ports.hasShown(chain, upTo)) return this.#ports.pause()
    this.#waitsFor = null
    if (this.#collections.length > 0) return this.#nextMembers()
    const end = this.#ports.map.endOf(this.chain)
    if (end !== null) return this.#endAt(end)
    return this.#hasPages ? this.#nextOfSnapshot() : this.#nextChanges()
  }

  /**
   * Ends the feed of a removed chain. It keeps a position, which tells a later watch that nothing is missing.
   */
  async #endAt(end: number): Promise<void> {
    this.#after ??= { epoch: NO_EPOCH, seq: asSeq(end) }
    if (this.#after.seq < end)
      throw new StoreError(
        'POSITION_LOST',
        `watch: ${this.chain} was removed before its changes from seq ${this.#after.seq + 1} on were read; ${BEGIN_AGAIN}`,
      )
    if (this.#hasPages) this.#lastPageAt = end
    this.#hasPages = false
    this.hasEnded = true
    this.markHandled()
  }

  async #nextChanges(): Promise<void> {
    const { prefix, waitMs } = this.#ports
    const command = { type: 'changes', prefix, after: this.#after, limit: PAGE_CHANGES, waitMs } as const
    const { changes, next, move } = await this.#ports.askChanges(this.chain, command)
    const fresh = changes.map(readChange).filter((change) => !this.#isKnown(change))
    this.#put(fresh.map((change) => ({ chain: this.chain, change, snapshot: false })))
    if (this.#after === null) this.position = next.seq + 1
    this.#after = next
    if (this.#covered.every(({ at }) => at <= next.seq)) this.#covered = []
    if (move === undefined) return
    if (move.upTo === null) this.#ports.onSlotsLeft(this.chain, move.chain)
    else this.#waitsFor = move
  }

  #put(items: readonly FeedItem[]): void {
    this.#items = items
    this.#taken = 0
  }

  #isKnown({ key, seq }: ChangeRecord): boolean {
    if (this.#covered.length === 0) return false
    const part = this.#covered.find(({ last }) => last === null || key <= last)
    return part !== undefined && seq <= part.at
  }

  /**
   * Reads the next page of the snapshot. Each page has its own commit point. The changes are then read from
   * the earliest commit point, and those that a page already includes are skipped.
   */
  async #nextOfSnapshot(): Promise<void> {
    const page = await this.#ports.readPage(this.chain, this.#cursor)
    const last = page.type === 'page' ? endOfPage(page) : null
    if (page.type !== 'page' || (page.more && last === null))
      throw new Error(`a page of a scan of ${this.chain} does not advance it`)
    this.#covered.push({ last: page.more ? last : null, at: page.at })
    this.#after = { epoch: NO_EPOCH, seq: asSeq(Math.min(this.#after?.seq ?? page.at, page.at)) }
    this.#cursor = last
    this.#lastPageAt = page.at
    this.#hasPages = page.more
    const plain: FeedItem[] = []
    for (const [i, key] of page.keys.entries()) {
      const versioned = page.values[i]
      if (versioned === undefined) continue
      const { version: seq, value, expiresAtWallMs } = versioned
      const item: ReadChange = {
        field: null,
        type: typeOf(value),
        key,
        seq,
        epoch: NO_EPOCH,
        value,
        expiresAtWallMs,
      }
      if (isCollection(item)) this.#collections.push(item)
      else plain.push({ chain: this.chain, change: item, snapshot: true })
    }
    this.#put(plain)
  }

  /**
   * Reads the next members of the first pending collection. They are read after the page, so they may be
   * newer than its commit point. That is harmless: the feed then delivers all changes since that point, which
   * lead to the same state.
   */
  async #nextMembers(): Promise<void> {
    const [collection] = this.#collections
    if (collection === undefined) return
    const items: FeedItem[] = []
    try {
      this.#members ??= this.#ports.readMembers(collection.key, collection.type)
      while (items.length < PAGE_MEMBERS) {
        const next = await this.#members.next()
        if (next.done === true) break
        const { fieldBytes, value } = next.value
        const field = Buffer.from(fieldBytes).toString('latin1')
        items.push({ chain: this.chain, change: { ...collection, field, value }, snapshot: true })
      }
    } catch (error) {
      this.#members = null
      // The key holds another type by now. The feed will deliver that change later.
      if (!(error instanceof StoreError && error.code === 'WRONG_TYPE')) throw error
    }
    if (items.length < PAGE_MEMBERS) {
      this.#collections.shift()
      this.#members = null
    }
    this.#put(items)
  }
}
