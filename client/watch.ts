/**
 * The changefeed for callers. A watch asks for the next page of a chain when the one before has been taken,
 * and uses the replicas that serve reads. So a slow watcher costs the servers nothing, and itself one page
 * for each chain. If a replica dies, one question is lost and asked again elsewhere.
 */
import { type CollectionType, isRoot, partIn, rootOf } from '../protocol/collections.ts'
import type { ChangeRecord, ChangesCommand, ChangesResult, FeedMove } from '../protocol/commands.ts'
import { ERRORS, StoreError } from '../protocol/errors.ts'
import { asMillis, asSeq, type ChainId, type Key, NO_EPOCH, type Position } from '../protocol/ids.ts'
import type { Member } from './key-commands.ts'
import type { ReadPage, ScanMap } from './scan.ts'
import { expiryDate, type ValueType } from './stored-value.ts'

const EMPTY = new Uint8Array()
const bytesOf = (text: string): Uint8Array => Buffer.from(text, 'latin1')
const toText = (text: string): string => Buffer.from(text, 'latin1').toString('utf8')

/** A change whose key has been read. `field`: null, or the name of a field of a hash. */
type ReadChange = ChangeRecord & { readonly field: string | null; readonly type: ValueType | null }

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

/** One write of one key, or of one field of a hash, as a watch shows it. */
export class Change {
  readonly chain: string
  /**
   * Number of the entry in its chain; all writes of a transaction share it. It is the key's `version` after
   * the write.
   */
  readonly seq: number
  /**
   * Epoch of the chain at that write; 0 in a snapshot. A seq only returns, under another epoch, after an
   * operator's reset.
   */
  readonly epoch: number
  /** The key read as UTF-8. */
  readonly key: string
  /**
   * The field of a hash, or the member of a set or sorted set, that has changed. It is empty in a list. Null:
   * the key itself has changed.
   */
  readonly field: string | null
  /** The type of the key; null: it was deleted, or has expired. */
  readonly type: ValueType | null
  /**
   * The value of the key or of the field, or the score of a member. Null: that was deleted, or has expired.
   * Empty, without a field: a hash or another collection has a new time to live.
   */
  readonly value: Uint8Array | null
  /** This is how it stood when the watch began (`snapshot: true`), not something that has just changed. */
  readonly snapshot: boolean
  readonly #keyBytes: string
  readonly #fieldBytes: string | null
  readonly #expiresAtWallMs: number

  constructor(chain: string, change: ReadChange, snapshot: boolean) {
    const { key, field, value } = change
    this.chain = chain
    this.seq = change.seq
    this.epoch = change.epoch
    this.key = toText(key)
    this.field = field === null ? null : toText(field)
    this.type = change.type
    this.value = field === null && value !== null && isRoot(value) ? EMPTY : value
    this.snapshot = snapshot
    this.#keyBytes = key
    this.#fieldBytes = field
    this.#expiresAtWallMs = change.expiresAtWallMs
  }

  /** Whether the key, or the field, was deleted. */
  get deleted(): boolean {
    return this.value === null
  }

  /** The key as it is stored: not every key is text. */
  get keyBytes(): Uint8Array {
    return bytesOf(this.#keyBytes)
  }

  /** The name of the field as it is stored. */
  get fieldBytes(): Uint8Array | null {
    return this.#fieldBytes === null ? null : bytesOf(this.#fieldBytes)
  }

  /** The value read as UTF-8; empty where it was deleted. */
  text(): string {
    const { buffer, byteOffset, byteLength } = this.value ?? new Uint8Array()
    return Buffer.from(buffer, byteOffset, byteLength).toString('utf8')
  }

  /** When the head of the chain will delete the key; null: never. */
  get expiresAt(): Date | null {
    return this.value === null ? null : expiryDate(this.#expiresAtWallMs)
  }
}

/** The parts of its client that a watch needs. */
interface WatchPorts {
  readonly prefix: Key
  askChanges(chain: ChainId, command: ChangesCommand): Promise<ChangesResult>
  readonly readPage: ReadPage
  readMembers(key: Key, type: CollectionType): AsyncIterator<Member, void>
  /** Slots have moved to this chain, whose changes must be shown from now on. */
  follow(chain: ChainId): void
  /** Whether all changes of a chain up to this seq have been shown. */
  hasShown(chain: ChainId, upTo: number): boolean
  /** The client's present map of the chains. */
  readonly map: ScanMap
  /** Waits before a chain that could not be asked is asked again. */
  pause(): Promise<void>
}

interface WatchStart {
  readonly chain: ChainId
  /** The first seq to show; null: what comes from now on. */
  readonly fromSeq: number | null
  readonly snapshot: boolean
}

/** Longest wait for a page of a chain without changes. A dead replica is noticed a second later. */
const WAIT_MS = asMillis(2_000)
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

/** One chain of a watch. */
class Feed {
  readonly chain: ChainId
  readonly #ports: WatchPorts
  #items: readonly Change[] = []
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

  constructor({ chain, fromSeq, snapshot }: WatchStart, ports: WatchPorts) {
    this.chain = chain
    this.#ports = ports
    this.position = fromSeq
    this.#after = fromSeq === null ? null : { epoch: NO_EPOCH, seq: asSeq(fromSeq - 1) }
    this.#hasPages = snapshot
  }

  get begun(): boolean {
    return this.#after !== null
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

  take(): Change | null {
    const change = this.#items[this.#taken]
    if (change === undefined) return null
    this.#taken++
    if (!change.snapshot) this.position = change.seq
    return change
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
    const { prefix } = this.#ports
    const command = {
      type: 'changes',
      prefix,
      after: this.#after,
      limit: PAGE_CHANGES,
      waitMs: WAIT_MS,
    } as const
    const { changes, next, move } = await this.#ports.askChanges(this.chain, command)
    const fresh = changes.map(readChange).filter((change) => !this.#isKnown(change))
    this.#put(fresh.map((change) => new Change(this.chain, change, false)))
    this.#after = next
    if (this.#covered.every(({ at }) => at <= next.seq)) this.#covered = []
    if (move === undefined) return
    if (move.upTo === null) this.#ports.follow(move.chain)
    else this.#waitsFor = move
  }

  #put(items: readonly Change[]): void {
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
    const last = page.type === 'page' ? (page.keys.at(-1) ?? null) : null
    if (page.type !== 'page' || (page.more && last === null))
      throw new Error(`a page of a scan of ${this.chain} does not advance it`)
    this.#covered.push({ last: page.more ? last : null, at: page.at })
    this.#after = { epoch: NO_EPOCH, seq: asSeq(Math.min(this.#after?.seq ?? page.at, page.at)) }
    this.#cursor = last
    this.#lastPageAt = page.at
    this.#hasPages = page.more
    const plain: Change[] = []
    for (const [i, key] of page.keys.entries()) {
      const versioned = page.values[i]
      if (versioned === undefined) continue
      const { version: seq, value, expiresAtWallMs } = versioned
      const item: ReadChange = {
        field: null,
        type: typeOf(value),
        ...{ key, seq, epoch: NO_EPOCH, value, expiresAtWallMs },
      }
      if (isCollection(item)) this.#collections.push(item)
      else plain.push(new Change(this.chain, item, true))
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
    const items: Change[] = []
    try {
      this.#members ??= this.#ports.readMembers(collection.key, collection.type)
      while (items.length < PAGE_MEMBERS) {
        const next = await this.#members.next()
        if (next.done === true) break
        const { fieldBytes, value } = next.value
        const field = Buffer.from(fieldBytes).toString('latin1')
        items.push(new Change(this.chain, { ...collection, field, value }, true))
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

/** The result of `watch`: an async iterable without an end. Leaving a `for await` loop closes it. */
export class Watch implements AsyncIterableIterator<Change, void, void> {
  readonly #feeds: Feed[]
  readonly #pause: () => Promise<void>
  readonly #starts: readonly WatchStart[]
  readonly #ports: WatchPorts
  #turn = 0
  #error: unknown = null
  #closed = false
  #wakers: (() => void)[] = []

  /** Use `client.watch`. */
  constructor(starts: readonly WatchStart[], ports: Omit<WatchPorts, 'follow' | 'hasShown'>) {
    this.#pause = () => ports.pause()
    const own: WatchPorts = {
      ...ports,
      follow: (chain) => {
        // A chain that this watch does not know was added after it began, so all of its changes are new.
        if (this.#find(chain) === undefined)
          this.#feeds.push(new Feed({ chain, fromSeq: 1, snapshot: false }, own))
      },
      hasShown: (chain, upTo) => this.#find(chain)?.hasShown(upTo) ?? true,
    }
    this.#starts = starts
    this.#ports = own
    this.#feeds = starts.map((start) => new Feed(start, own))
    for (const feed of this.#feeds) this.#ask(feed)
  }

  /**
   * Resolves once the watch has a place in every chain: whatever is written from then on will be shown.
   *
   * @example
   * const watch = client.watch('user:')
   * await watch.ready()
   */
  async ready(): Promise<void> {
    while (!this.#closed && this.#error === null && !this.#feeds.every((feed) => feed.begun))
      await this.#news()
    if (this.#error !== null) throw this.#error
  }

  /**
   * The position for a later watch: pass it as `fromSeq`. The last returned change counts as handled when the
   * next one is asked for. It may be shown again with its whole transaction, so drop changes that you know by
   * `chain` and `seq`. Chains with an unfinished snapshot are missing.
   */
  get positions(): Readonly<Record<string, number>> {
    const known = this.#feeds.flatMap(({ chain, position }) =>
      position === null ? [] : [[chain, position] as const],
    )
    return Object.fromEntries(known)
  }

  async next(): Promise<IteratorResult<Change, void>> {
    if (!this.#closed) for (const feed of this.#feeds) feed.markHandled()
    for (;;) {
      const change = this.#closed ? null : this.#take()
      if (change !== null) return { value: change, done: false }
      if (this.#closed) return { value: undefined, done: true }
      if (this.#error !== null) {
        this.close()
        throw this.#error
      }
      for (const feed of this.#feeds) if (!feed.asking && !feed.hasEnded) this.#ask(feed)
      await this.#news()
    }
  }

  /**
   * Returns all available changes, with whole entries of each chain, and waits if there are none. They count
   * as handled when it returns. Empty: the watch was closed.
   *
   * @throws as `next` does.
   *
   * @example
   * for (let page = await watch.nextPage(); page.length > 0; page = await watch.nextPage())
   * await index(page, watch.positions)
   */
  async nextPage(): Promise<Change[]> {
    const first = await this.next()
    const page = first.done === true ? [] : [first.value]
    for (let change = this.#take(); change !== null; change = this.#take()) page.push(change)
    for (const feed of this.#feeds) feed.markHandled()
    return page
  }

  /** Ends the watch: whoever waits for a change hears that there will be none. */
  close(): void {
    this.#closed = true
    this.#wake()
  }

  async return(): Promise<IteratorResult<Change, void>> {
    this.close()
    return { value: undefined, done: true }
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /** Slots have moved while this watch began, perhaps to a chain that is new. */
  #addChains(): void {
    const [first] = this.#starts
    for (const chain of this.#ports.map.chains)
      if (this.#find(chain) === undefined)
        this.#feeds.push(new Feed({ chain, fromSeq: null, snapshot: first?.snapshot ?? false }, this.#ports))
  }

  #find(chain: ChainId): Feed | undefined {
    return this.#feeds.find((feed) => feed.chain === chain)
  }

  /** Chains in turn, so that a busy one does not silence the others. */
  #take(): Change | null {
    for (let i = 0; i < this.#feeds.length; i++) {
      const change = this.#feeds[this.#turn++ % this.#feeds.length]?.take() ?? null
      if (change !== null) return change
    }
    return null
  }

  #ask(feed: Feed): void {
    feed.asking = true
    void this.#fill(feed).then(() => {
      feed.asking = false
      this.#wake()
    })
  }

  /** A chain that nobody serves for a while is waited for: a watch has no deadline. */
  async #fill(feed: Feed): Promise<void> {
    while (!this.#closed) {
      try {
        return await feed.fill()
      } catch (error) {
        const waits = error instanceof StoreError && ERRORS[error.code].retry !== 'never'
        if (!waits) {
          this.#error ??= error
          return
        }
        await this.#pause()
        if (error instanceof StoreError && error.code === 'WRONG_CHAIN') this.#addChains()
      }
    }
  }

  #news(): Promise<void> {
    return new Promise((resolve) => this.#wakers.push(resolve))
  }

  #wake(): void {
    for (const wake of this.#wakers.splice(0)) wake()
  }
}
