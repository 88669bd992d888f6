/**
 * The changes of one chain. The next page is asked for when the one before has been taken. So a slow reader
 * costs the servers nothing, and itself one page. If a replica dies, one request is lost and sent elsewhere.
 */
import { type CollectionType, partIn, rootOf } from '../protocol/collections.ts'
import type { ChangeRecord, ChangesCommand, ChangesResult, FeedMove } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { asSeq, type ChainId, type Key, type Millis, NO_EPOCH, type Position } from '../protocol/ids.ts'
import type { Member } from './key-commands.ts'
import { endOfPage, type ReadPage, type ScanMap } from './scan.ts'
import type { ValueType } from './stored-value.ts'

/** A change whose key has been read. `field`: null, or the name of a field of a hash. */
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
  /** Whether it belongs to the snapshot with which the feed began. */
  readonly snapshot: boolean
}

/** The ways in which a feed reaches the chains: through a native client, or through a Redis listener. */
export interface FeedPorts {
  readonly prefix: Key
  /** Longest wait for a page of a chain without changes. */
  readonly waitMs: Millis
  askChanges(chain: ChainId, command: ChangesCommand): Promise<ChangesResult>
  readonly readPage: ReadPage
  readMembers(key: Key, type: CollectionType): AsyncIterator<Member, void>
  /** The present map of the chains. */
  readonly map: ScanMap
  /** Waits before a chain that could not be asked is asked again. */
  pause(): Promise<void>
}

export interface ChainFeedPorts extends FeedPorts {
  /** The next changes of some slots are in the feed of another chain. */
  onSlotsLeft(from: ChainId, to: ChainId): void
  /** Whether all changes of a chain up to this seq have been shown. */
  hasShown(chain: ChainId, upTo: number): boolean
}

export interface FeedStart {
  readonly chain: ChainId
  /** The first seq to show; null: what comes from now on. */
  readonly fromSeq: number | null
  readonly snapshot: boolean
}

const BEGIN_AGAIN = 'start again with what there is now (watch with snapshot: true), and forget what you had'
const PAGE_CHANGES = 1_000
/** Members of a collection that are shown at a time. */
const PAGE_MEMBERS = 256

/**
 * Some keys, and the commit point at which a snapshot has shown them. Their changes up to that point are
 * known.
 */
interface Covered {
  /** The last key of the part; null: all that is left. */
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
  /** Collections of the last page whose members have to be shown. */
  #collections: ReadCollection[] = []
  /** The members of the first of them. */
  #members: AsyncIterator<Member, void> | null = null
  asking = false
  /** Whether the chain has been removed, and all of its changes have been read. */
  hasEnded = false
  /** The changes that other chains have to show before this one may go on. */
  #waitsFor: FeedMove | null = null
  /** A watch from here misses no unhandled change of this chain; null: there is no such position yet. */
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

  /** Notes that the changes that were taken have been handled. */
  markHandled(): void {
    if (this.isEmpty && this.#after !== null && !this.#inSnapshot)
      // A later watch must meet the entry again at which this one waits for another chain.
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
   * Whether all changes were taken up to the seq at which the chain has given slots away.
   *
   * @throws {StoreError} a page of the snapshot was read later, so it lacked the keys of those slots.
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
   * Shows the snapshot. Each page has its own commit point. The feed then begins with the earliest of them,
   * and leaves out what the pages have shown.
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
   * Shows some members of the first collection that is left. They are read later than the page, so they may
   * be newer than its commit point. The changes since then follow, and end with the same members.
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
      // The key holds another type now. The changes tell it.
      if (!(error instanceof StoreError && error.code === 'WRONG_TYPE')) throw error
    }
    if (items.length < PAGE_MEMBERS) {
      this.#collections.shift()
      this.#members = null
    }
    this.#put(items)
  }
}
