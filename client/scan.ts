/** The scan over several chains, for the native client and for the Redis listener. */
import type { ReadResult, VersionedValue } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { asKey, type ChainId, type Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import type { Timers } from '../protocol/timers.ts'
import { sleep } from './sleep.ts'

/** Reads one page of one chain, starting after the key `after`. */
export type ScanPageReader = (chain: ChainId, after: Key | null) => Promise<ReadResult>

export interface RawChainScanItem {
  readonly chain: ChainId
  readonly key: Key
  readonly value: VersionedValue
  readonly committed: boolean
}

/** Pause before a scan retries with a newer map. */
const MOVE_PAUSE_MS = 20

type Page = ReadResult & { type: 'page' }

/**
 * Returns the key after which the next page of a scan begins. Normally that is this page's last key. A page
 * can be empty if the server has only skipped keys that belong to another chain. Then it is the last skipped
 * key.
 */
export const nextPageCursor = ({ keys, skippedTo }: Page): Key | null => keys.at(-1) ?? skippedTo ?? null

/**
 * Returns a key after which a scan can begin if it wants the keys from `start` on, or null for the first key.
 * The exact predecessor would be 4 KiB long. So the scan must skip the keys between the two, which are rare:
 * no text has the byte 255.
 */
export function cursorBefore(start: string): Key | null {
  const lastByte = start.charCodeAt(start.length - 1)
  const tail = lastByte > 0 ? String.fromCharCode(lastByte - 1) + '\xff'.repeat(16) : ''
  const cursor = (start.slice(0, -1) + tail).slice(0, KEY_BYTES_MAX)
  return cursor === '' ? null : asKey(cursor)
}

/** The scan of one chain. It holds one page at a time. */
class ChainScan {
  readonly #chain: ChainId
  readonly #readPage: ScanPageReader
  /** The first page begins after this key, or at the first key if this is null. */
  readonly #from: Key | null
  #page: Page | null = null
  /** The index of the next key in `#page`. */
  #at = 0

  constructor(chain: ChainId, readPage: ScanPageReader, from: Key | null) {
    this.#chain = chain
    this.#readPage = readPage
    this.#from = from
  }

  /** The key that comes next; null at the end. Valid after `fill`. */
  get key(): Key | null {
    return this.#page?.keys[this.#at] ?? null
  }

  /** Whether another page must be read before `key` is valid. */
  get needsPage(): boolean {
    return this.key === null && (this.#page === null || this.#page.more)
  }

  async fill(): Promise<void> {
    while (this.needsPage) {
      const page = await this.#readPage(
        this.#chain,
        this.#page === null ? this.#from : nextPageCursor(this.#page),
      )
      if (page.type !== 'page' || (page.more && nextPageCursor(page) === null)) {
        throw new Error(`a page of a scan of ${this.#chain} does not advance it`)
      }
      this.#page = page
      this.#at = 0
    }
  }

  take(): RawChainScanItem | null {
    const { key } = this
    const value = this.#page?.values[this.#at]
    if (key === null || value === undefined) return null
    this.#at++
    return { chain: this.#chain, key, value, committed: this.#page?.committed ?? false }
  }
}

/**
 * Merges the scans of all chains in byte order of the keys. It yields the items until the next page is needed
 * as one array, and only reads pages that are needed.
 *
 * @param from - the scan begins after this key, or at the first key if this is null.
 */
async function* mergeScans(
  chains: readonly ChainId[],
  readPage: ScanPageReader,
  from: Key | null = null,
): AsyncGenerator<RawChainScanItem[], void, void> {
  const scans = chains.map((chain) => new ChainScan(chain, readPage, from))
  await Promise.all(scans.map((scan) => scan.fill()))
  for (let items: RawChainScanItem[] = []; ;) {
    let first: ChainScan | null = null
    for (const scan of scans) {
      const lowestKey: Key | null = first?.key ?? null
      if (scan.key !== null && (lowestKey === null || scan.key < lowestKey)) first = scan
    }
    const taken = first?.take() ?? null
    if (first === null || taken === null) return yield items
    items.push(taken)
    if (!first.needsPage) continue
    yield items
    items = []
    await first.fill()
  }
}

/** A map of the cluster's chains, as scans and watches need it. */
export interface ClusterMapForScans {
  readonly chains: readonly ChainId[]
  /** Returns the id of the last move of keys to or from this chain. */
  lastMoveOf(chain: ChainId): number
  /** Returns the seq at which the changes of a removed chain end, or null if the chain was not removed. */
  endOf(chain: ChainId): number | null
}

/**
 * Scans all chains, even while keys move between them. A plain scan would miss keys that move to a chain that
 * it has already read. So each request for a page carries the id of the chain's last move that we know of.
 * The chain refuses the request if there was a later move. The scan then continues with the newer cluster
 * map, after the last key that it has returned.
 *
 * It yields the items in arrays, because a step of an asynchronous generator costs more than reading a key.
 *
 * @param options.from - the scan begins after this key. Default: at the first key.
 * @param options.retryTimeoutMs - the scan fails if its requests are refused for this long.
 */
export async function* scanAllChains(
  map: ClusterMapForScans,
  readPage: (chain: ChainId, after: Key | null, lastMove: number) => Promise<ReadResult>,
  options: { readonly timers: Timers; readonly retryTimeoutMs: number; readonly from?: Key | null },
): AsyncGenerator<readonly RawChainScanItem[], void, void> {
  const { timers, retryTimeoutMs } = options
  let after = options.from ?? null
  let refusedSinceMs: number | null = null
  for (;;) {
    const chains = map.chains.filter((chain) => map.endOf(chain) === null)
    const moves = new Map(chains.map((chain) => [chain, map.lastMoveOf(chain)]))
    const read: ScanPageReader = (chain, cursor) => readPage(chain, cursor, moves.get(chain) ?? 0)
    try {
      for await (const items of mergeScans(chains, read, after)) {
        after = items.at(-1)?.key ?? after
        refusedSinceMs = null
        yield items
      }
      return
    } catch (error) {
      refusedSinceMs ??= timers.nowMs()
      const haveKeysMoved = error instanceof StoreError && error.code === 'WRONG_CHAIN'
      if (!haveKeysMoved || timers.nowMs() - refusedSinceMs > retryTimeoutMs) throw error
      await sleep(timers, MOVE_PAUSE_MS)
    }
  }
}
