/**
 * Serializes a store as a snapshot, for a follower that needs entries which the log no longer has. The whole
 * snapshot is built in memory at once. That is enough for benchmarks, but not for a store of gigabytes.
 */

import { type CleanStore, DamagedRowError } from '../../../chain/store/clean-store.ts'
import type { SnapshotStore } from '../../../coordinator/process/raft-host.ts'
import type { SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type { SnapshotChunkData } from '../../../coordinator/raft/events.ts'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import { CodecError } from '../../../protocol/codec/field-reader.ts'
import { decodePeerBatch, encodePeerBatch } from '../../../protocol/codec/peer-codec.ts'
import { concatBytes } from '../../../protocol/concat-bytes.ts'
import { asChainId, asEpoch, asKey, asSeq, asSessionId, type Key, NO_SEQ } from '../../../protocol/ids.ts'
import type { PeerMessage } from '../../../protocol/peer-messages.ts'
import { NO_ROWS } from '../../../protocol/rows/row-run.ts'

const PAGE_BYTES = 256 * 1024
const ITEMS_PER_PAGE = 1_000
/** Each page of a snapshot has only one client session, because one session may hold many write results. */
const SESSIONS_PER_PAGE = 1
/** The size of the length prefix before each page. */
const LENGTH_BYTES = 4
/** A page reuses the encoding of a chain's `snapshot-page`. Its chain and epoch are only placeholders. */
const PLACEHOLDER_CHAIN = asChainId('store')
const PLACEHOLDER_EPOCH = asEpoch(0)

/** Returns the position of the store's last applied entry as a Raft log index and term. */
export const storeSnapshotMeta = ({ meta }: CleanStore): SnapshotMeta =>
  ({ lastIndex: meta.applied.seq as number, lastTerm: meta.applied.epoch as number }) as SnapshotMeta

/** @throws {DamagedRowError} a row is damaged or missing. */
export function encodeStoreSnapshot(store: CleanStore): Uint8Array {
  const pages: Uint8Array[] = []
  let rows = 0
  for (let after = null as Key | null; ;) {
    const run = store.readRun({ prefix: asKey(''), after, limit: ITEMS_PER_PAGE, bytesMax: PAGE_BYTES })
    if (run.count === 0) break
    pages.push(encodePage({ rows: run }))
    rows += run.count
    after = run.lastKey
  }
  if (rows !== store.rowCount)
    throw new DamagedRowError(`the store should have ${store.rowCount} rows, but ${rows} can be read`)
  for (let after = asSessionId(0); ;) {
    const sessions = store.sessionsAfter(after, SESSIONS_PER_PAGE)
    const last = sessions.at(-1)
    if (last === undefined) break
    pages.push(encodePage({ sessions }))
    after = last.session
  }
  return joinWithLengthPrefixes(pages)
}

type Page = Extract<PeerMessage, { type: 'snapshot-page' }>

function encodePage({ rows = NO_ROWS, sessions = [] }: Partial<Pick<Page, 'rows' | 'sessions'>>): Uint8Array {
  const message: Page = {
    type: 'snapshot-page',
    epoch: PLACEHOLDER_EPOCH,
    attempt: 0,
    page: 0,
    rows,
    endsKeys: false,
    sessions,
    done: false,
    upTo: NO_SEQ,
    rowCount: 0,
    sessionCount: 0,
  }
  return encodePeerBatch([{ chain: PLACEHOLDER_CHAIN, message }])
}

function joinWithLengthPrefixes(pages: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pages.reduce((sum, page) => sum + LENGTH_BYTES + page.length, 0))
  const view = new DataView(bytes.buffer)
  let at = 0
  for (const page of pages) {
    view.setUint32(at, page.length)
    bytes.set(page, at + LENGTH_BYTES)
    at += LENGTH_BYTES + page.length
  }
  return bytes
}

/**
 * Replaces the content of a store with a snapshot. If a crash interrupts it, the store's `receivingSnapshot`
 * stays set.
 *
 * @throws {CodecError} the bytes do not come from `encodeStoreSnapshot`.
 */
export function replaceStoreFromSnapshot(store: CleanStore, bytes: Uint8Array, meta: SnapshotMeta): void {
  store.clear()
  store.setMeta({ receivingSnapshot: true })
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  for (let at = 0; at < bytes.length;) {
    const end = at + LENGTH_BYTES + view.getUint32(at)
    for (const { message } of decodePeerBatch(bytes.subarray(at + LENGTH_BYTES, end))) {
      if (message.type !== 'snapshot-page') throw new CodecError('not a snapshot page')
      if (!message.rows.isSound()) throw new CodecError('a page does not match its checksums')
      store.putSnapshotRun(message.rows)
      for (const session of message.sessions) store.putSnapshotSession(session)
    }
    at = end
  }
  const applied = { epoch: asEpoch(meta.lastTerm), seq: asSeq(meta.lastIndex) }
  store.setMeta({ applied, receivingSnapshot: false })
}

/**
 * Provides snapshots of the store for followers that are far behind, and receives a snapshot from the leader.
 */
export class QuorumSnapshotStore implements SnapshotStore {
  readonly #store: CleanStore
  readonly #logBaseIndex: () => number
  readonly isWantedBy: (follower: RaftMemberId) => boolean
  /** The snapshot that followers are being sent. It is kept as long as a follower needs it. */
  #outgoing: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array } | null = null
  #incoming: Uint8Array[] = []

  /**
   * @param logBaseIndex - returns the index after which the leader's log begins. An older snapshot is
   * useless.
   * @param isWantedBy - whether a follower is alive. Making a snapshot stalls the leader, so a dead follower
   * gets none.
   */
  constructor(
    store: CleanStore,
    logBaseIndex: () => number,
    isWantedBy: (follower: RaftMemberId) => boolean = () => true,
  ) {
    this.isWantedBy = isWantedBy
    this.#store = store
    this.#logBaseIndex = logBaseIndex
  }

  get newest(): SnapshotMeta {
    return storeSnapshotMeta(this.#store)
  }

  read({ meta: wanted, offset: from, bytesMax }: Parameters<SnapshotStore['read']>[0]): SnapshotChunkData {
    const cached = this.#outgoing
    const continuesTransfer = wanted !== null && cached?.meta.lastIndex === wanted.lastIndex
    const isCacheUsable =
      cached !== null && (continuesTransfer || cached.meta.lastIndex >= this.#logBaseIndex())
    const { meta, bytes } = isCacheUsable
      ? cached
      : { meta: this.newest, bytes: encodeStoreSnapshot(this.#store) }
    this.#outgoing = { meta, bytes }
    const offset = continuesTransfer ? from : 0
    const end = Math.min(bytes.length, offset + bytesMax)
    return { meta, offset, bytes: bytes.subarray(offset, end), done: end === bytes.length }
  }

  drop(): void {
    this.#outgoing = null
  }

  stage({ offset, bytes }: SnapshotChunkData): void {
    if (offset === 0) this.#incoming = []
    this.#incoming.push(bytes)
  }

  finishStaged(): Uint8Array {
    return concatBytes(this.#incoming.splice(0))
  }
}
