/** Estimates the busiest clients and the hottest keys of a few seconds from samples, in bounded memory. */

import {
  ACTIVITY_LIMITS,
  type ActivityReport,
  type ClientIdentity,
  clientGroupId,
} from '../../../protocol/activity.ts'
import { type Caller, identifyCaller, truncatedCopy } from './caller.ts'

/** The sampling rate falls after each step of this many events: from 1 to 1/2, then to 1/3, and so on. */
const EVENTS_PER_STEP = 2048
/** The table of clients and the table of keys each have at most this many rows. */
const TABLE_ROWS_MAX = 2048
/** The most clients that are counted for one key. */
const CLIENTS_PER_KEY_MAX = 8

interface ClientCounts {
  client: ClientIdentity
  /** The vote counter of `addRequests`: by how many requests the connection in `client` leads the others. */
  lead: number
  requests: number
  writes: number
  errors: number
}

interface KeyCounts {
  reads: number
  writes: number
  dirtyReads: number
  readonly clients: BoundedTable<ClientCounts>
}

export class ActivityWindow {
  readonly #clients = createClientTable(TABLE_ROWS_MAX)
  readonly #keys = new BoundedTable<KeyCounts>(
    TABLE_ROWS_MAX,
    // A dirty read is usually among `reads` too, but not if another server has forwarded it.
    ({ reads, writes, dirtyReads }) => Math.max(reads, dirtyReads) + writes,
  )
  readonly #sample: Readonly<Record<'request' | 'key' | 'dirtyRead' | 'error', () => number>>

  constructor(random: () => number) {
    this.#sample = {
      request: createSampler(random),
      key: createSampler(random),
      dirtyRead: createSampler(random),
      error: createSampler(random),
    }
  }

  countRequest(caller: Caller, access: 'read' | 'write', keys: readonly string[]): void {
    const weight = this.#sample.request()
    if (weight > 0) {
      const counts = addRequests(this.#clients, caller, weight)
      if (access === 'write') counts.writes += weight
    }
    for (const key of keys) this.#countKey(caller, access, key)
  }

  countError(caller: Caller): void {
    const weight = this.#sample.error()
    if (weight > 0) findOrAddClientCounts(this.#clients, caller).errors += weight
  }

  /** Counts the keys of a strong read that are dirty at the replica which answers it. */
  countDirtyReads<Key extends string>(replica: { isDirty?(key: Key): boolean }, keys: readonly Key[]): void {
    for (const key of keys) {
      const weight = replica.isDirty?.(key) ? this.#sample.dirtyRead() : 0
      if (weight > 0) this.#findOrAddKeyCounts(key).dirtyReads += weight
    }
  }

  #countKey(caller: Caller, access: 'read' | 'write', key: string): void {
    const weight = this.#sample.key()
    if (weight === 0) return
    const counts = this.#findOrAddKeyCounts(key)
    if (access === 'write') counts.writes += weight
    else counts.reads += weight
    addRequests(counts.clients, caller, weight)
  }

  #findOrAddKeyCounts(key: string): KeyCounts {
    return this.#keys.findOrAdd(truncatedCopy(key, ACTIVITY_LIMITS.keyBytesMax), () => ({
      reads: 0,
      writes: 0,
      dirtyReads: 0,
      clients: createClientTable(CLIENTS_PER_KEY_MAX),
    }))
  }

  /**
   * Returns the rates of the busiest clients and the hottest keys.
   * @param seconds - the length of the window.
   */
  rates(seconds: number): Pick<ActivityReport, 'clients' | 'keys'> {
    return {
      clients: this.#clients.largest(ACTIVITY_LIMITS.rowsMax).map(([, counts]) => ({
        client: counts.client,
        requestsPerSecond: counts.requests / seconds,
        writesPerSecond: counts.writes / seconds,
        errorsPerSecond: counts.errors / seconds,
      })),
      keys: this.#keys.largest(ACTIVITY_LIMITS.rowsMax).map(([key, counts]) => ({
        key,
        readsPerSecond: counts.reads / seconds,
        writesPerSecond: counts.writes / seconds,
        dirtyReadsPerSecond: counts.dirtyReads / seconds,
        clients: counts.clients
          .largest(CLIENTS_PER_KEY_MAX)
          .map(([, { client, requests }]) => ({ client, requestsPerSecond: requests / seconds })),
      })),
    }
  }
}

/**
 * Returns a function that is called once per event, and returns the event's weight: n if it was sampled at a
 * rate of 1/n, and 0 if it is skipped. The choice is random, because a fixed stride would always miss the
 * same key of a client that repeats a sequence.
 */
function createSampler(random: () => number): () => number {
  let eventCount = 0
  return () => {
    const weight = Math.ceil(++eventCount / EVENTS_PER_STEP)
    return random() * weight < 1 ? weight : 0
  }
}

const createClientTable = (rowsMax: number) =>
  new BoundedTable<ClientCounts>(rowsMax, ({ requests, errors }) => Math.max(requests, errors))

function findOrAddClientCounts(table: BoundedTable<ClientCounts>, caller: Caller): ClientCounts {
  const client = identifyCaller(caller)
  return table.findOrAdd(clientGroupId(client), () => ({
    client,
    lead: 0,
    requests: 0,
    writes: 0,
    errors: 0,
  }))
}

/**
 * Adds requests to a client's row. If one connection sends most of the client's requests, the row shows the
 * address of that connection (Boyer-Moore majority vote).
 */
function addRequests(table: BoundedTable<ClientCounts>, caller: Caller, count: number): ClientCounts {
  const counts = findOrAddClientCounts(table, caller)
  counts.requests += count
  counts.lead += counts.client.address === caller.remote ? count : -count
  if (counts.lead < 0) {
    counts.client = identifyCaller(caller)
    counts.lead = -counts.lead
  }
  return counts
}

/**
 * A table that drops the half with the smallest counts when it is full. A new row may have been dropped
 * before, so it competes as if it had the largest count that was dropped (as in lossy counting). Otherwise a
 * client that begins late could never displace the early ones.
 */
class BoundedTable<Row> {
  /** `missedMax` is the largest count that a row can have lost, if it was dropped before. */
  readonly #entries = new Map<string, { readonly row: Row; readonly missedMax: number }>()
  /** The largest count that a dropped row can have had. */
  #droppedMax = 0
  readonly #rowsMax: number
  readonly #countOf: (row: Row) => number

  constructor(rowsMax: number, countOf: (row: Row) => number) {
    this.#rowsMax = rowsMax
    this.#countOf = countOf
  }

  findOrAdd(id: string, create: () => Row): Row {
    const found = this.#entries.get(id)
    if (found !== undefined) return found.row
    if (this.#entries.size === this.#rowsMax) this.#dropSmallerHalf()
    const row = create()
    this.#entries.set(id, { row, missedMax: this.#droppedMax })
    return row
  }

  #dropSmallerHalf(): void {
    const ranked = Array.from(this.#entries, ([id, { row, missedMax }]) => ({
      id,
      countMax: this.#countOf(row) + missedMax,
    }))
    ranked.sort((a, b) => a.countMax - b.countMax)
    for (const { id, countMax } of ranked.slice(0, this.#rowsMax / 2)) {
      this.#entries.delete(id)
      this.#droppedMax = countMax
    }
  }

  /** Returns the rows with the largest counts and their ids, the largest first. */
  largest(limit: number): (readonly [string, Row])[] {
    const rows = Array.from(this.#entries, ([id, { row }]) => [id, row] as const)
    return rows.sort(([, a], [, b]) => this.#countOf(b) - this.#countOf(a)).slice(0, limit)
  }
}
