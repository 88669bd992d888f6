/** Reads the changes of a prefix, and their records, from the retained log of each chain. */
import { Client } from '../../client/client.ts'
import { type ChainConfig, lastSlotMoveNumber } from '../../protocol/chain-config.ts'
import type { ChangefeedPage, ChangeRecord } from '../../protocol/commands.ts'
import { StoreError } from '../../protocol/errors.ts'
import {
  asMillis,
  asServerId,
  asVersion,
  type ChainId,
  type Epoch,
  type FeedPosition,
  type Key,
  NO_STAMP,
  type ServerId,
} from '../../protocol/ids.ts'
import {
  decodeHistoryRecord,
  HISTORY_CHANGE_KEY,
  type HistoryRecord,
  type ReplacedValue,
} from '../../protocol/key-history.ts'
import { printToStderr } from '../output/print.ts'

/** One change of a key. `record` is null if the head was not recording the key. */
export interface KeyChange extends ChangeRecord {
  readonly record: (Pick<HistoryRecord, 'atWallMs' | 'author'> & { readonly replaced: ReplacedValue }) | null
}

/** What a chain's log says about a prefix, in the order of the log. */
export type LogEvent =
  | { readonly type: 'change'; readonly change: KeyChange }
  | {
      readonly type: 'mark'
      readonly epoch: Epoch
      readonly atWallMs: number
      readonly prefixes: readonly Key[]
    }
  | { readonly type: 'versions-raised'; readonly epoch: Epoch }
  | { readonly type: 'slot-move' }

/** Returns the time of an event's record, or null if it has none. */
export function timeOfEvent(event: LogEvent): number | null {
  if (event.type === 'change') return event.change.record?.atWallMs ?? null
  return event.type === 'mark' ? event.atWallMs : null
}

const PAGE_CHANGES = 4096
const PROGRESS_EVERY_MS = 2000
/** The oldest entries of a log may be deleted just before they are read. */
const STARTS_MAX = 3

export class ChainLogReader {
  readonly chain: ChainId
  /** The member whose log reaches furthest back. */
  server: ServerId = asServerId('')
  readonly #client: Client
  readonly #prefix: Key
  /** The position up to which the log has been read, or null before the first page. */
  #after: FeedPosition | null = null

  private constructor(client: Client, chain: ChainId, prefix: Key) {
    this.#client = client
    this.chain = chain
    this.#prefix = prefix
  }

  /** Returns a reader for each chain that has keys. */
  static forEachChain(client: Client, prefix: Key): ChainLogReader[] {
    const configs = Client.bulkCallsOf(client)
      .configs()
      .filter(({ slots }) => slots.length > 0)
    return configs
      .map(({ chain }) => chain)
      .sort()
      .map((chain) => new ChainLogReader(client, chain, prefix))
  }

  get config(): ChainConfig | null {
    const { configs } = Client.bulkCallsOf(this.#client)
    return configs().find(({ chain }) => chain === this.chain) ?? null
  }

  /**
   * Yields the events up to the present commit point, and shows its progress. The first call begins with the
   * oldest entry, and a later one where the last has ended.
   *
   * @param signal - ends the reading early, after a whole page.
   * @throws {StoreError} `FORBIDDEN` unless the user is an admin.
   */
  async *read(signal?: AbortSignal): AsyncGenerator<LogEvent, void> {
    let page = this.#after === null ? await this.#readFirstPage() : await this.#readPage(this.#after)
    const startSeq = page.next.version
    const endSeq = (await this.#readPage(null)).next.version
    for (let reportedAtMs = performance.now(); ; page = await this.#readPage(page.next)) {
      yield* eventsOfPage(page)
      this.#after = page.next
      if (page.next.version >= endSeq || signal?.aborted) return
      if (performance.now() - reportedAtMs < PROGRESS_EVERY_MS) continue
      reportedAtMs = performance.now()
      const percent = Math.floor((100 * (page.next.version - startSeq)) / (endSeq - startSeq))
      printToStderr(`${this.chain}: reading the log of ${this.server}, ${percent} %`)
    }
  }

  async #readFirstPage(): Promise<ChangefeedPage> {
    for (let count = 1; ; count++) {
      const starts = (await this.#client.status()).flatMap(({ server, status }) => {
        const replica = status?.replicas.find(({ chain }) => chain === this.chain)
        return replica?.serving && replica.logStart !== undefined ? { server, seq: replica.logStart } : []
      })
      const [furthest] = starts.sort((a, b) => a.seq - b.seq)
      if (furthest === undefined)
        throw new Error(`no member of ${this.chain} can show its history: it is down, or has no changefeed`)
      this.server = asServerId(furthest.server)
      try {
        return await this.#readPage({ stamp: NO_STAMP, version: asVersion(furthest.seq) })
      } catch (error) {
        if (!(error instanceof StoreError) || error.code !== 'POSITION_LOST' || count === STARTS_MAX)
          throw error
      }
    }
  }

  /** Reads the page after a position. Without one, it finds the commit point by a strong read. */
  #readPage(after: FeedPosition | null): Promise<ChangefeedPage> {
    const { readChangesAt } = Client.bulkCallsOf(this.#client)
    const command = {
      type: 'changes',
      prefix: this.#prefix,
      after,
      limit: PAGE_CHANGES,
      waitMs: asMillis(0),
    } as const
    if (after !== null) return readChangesAt(this.server, this.chain, { ...command, withHistory: true })
    const { config } = this
    return readChangesAt(this.server, this.chain, {
      ...command,
      lastMove: config ? lastSlotMoveNumber(config) : 0,
    })
  }
}

export function* eventsOfPage({ changes, move }: ChangefeedPage): Generator<LogEvent, void> {
  let current: { record: HistoryRecord; seq: number; index: number } | undefined
  for (const change of changes) {
    if (change.key === HISTORY_CHANGE_KEY && change.value !== null) {
      current = { record: decodeHistoryRecord(change.value), seq: change.seq, index: 0 }
      const { atWallMs, prefixes, replaced } = current.record
      if (prefixes !== null) yield { type: 'mark', epoch: change.epoch, atWallMs, prefixes }
      else if (replaced.length === 0) yield { type: 'versions-raised', epoch: change.epoch }
      continue
    }
    const replaced = current?.seq === change.seq ? current.record.replaced[current.index++] : null
    const record =
      current && replaced
        ? { atWallMs: current.record.atWallMs, author: current.record.author, replaced }
        : null
    yield { type: 'change', change: { ...change, record } }
  }
  if (move !== undefined) yield { type: 'slot-move' }
}
