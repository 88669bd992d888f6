import type {
  CleanStore,
  ClientSessionRecord,
  ExpiryIndexEntry,
  SessionQuotaUsage,
  SessionWriteResults,
  StoredItem,
  StoreMeta,
} from '../../chain/store/clean-store.ts'
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type Entry } from '../../protocol/entry.ts'
import { asSessionId, type Key, type Millis, NO_EPOCH, NO_SEQ, type SessionId } from '../../protocol/ids.ts'
import type { RowRun } from '../../protocol/rows/row-run.ts'

/** A slow, obvious model of the clean store: plain arrays that are searched and sorted for every query. */
export class StoreModel implements Omit<CleanStore, 'readRun'> {
  #items: StoredItem[] = []
  #sessions: ClientSessionRecord[] = []
  meta: StoreMeta = {
    applied: { epoch: NO_EPOCH, seq: NO_SEQ },
    memberEpoch: NO_EPOCH,
    receivingSnapshot: false,
  }

  items(): StoredItem[] {
    return this.#items.toSorted((a, b) => (a.key < b.key ? -1 : 1))
  }

  get(key: Key): VersionedValue | null {
    const found = this.#items.find((item) => item.key === key)
    if (found === undefined) return null
    const { value, version, expiresAtWallMs } = found
    return { value, version, expiresAtWallMs }
  }

  scan({ prefix, after, limit }: { prefix: Key; after: Key | null; limit: number }): StoredItem[] {
    const found = this.items().filter(({ key }) => key.startsWith(prefix) && (after === null || key > after))
    return found.slice(0, limit)
  }

  applyBatch(entries: EntryBatch): void {
    for (const entry of entries) this.apply(entry)
  }

  apply({ epoch, seq, writes, origin, sessions }: Entry): void {
    for (const { key, value, expiresAtWallMs } of writes) {
      if ((this.get(key)?.version ?? 0) > seq) continue
      this.#items = this.#items.filter((item) => item.key !== key)
      if (value !== null) this.#items.push({ key, value, version: seq, expiresAtWallMs })
    }
    const opened = sessions?.id ?? asSessionId(seq)
    const opens = sessions?.opens === true && this.session(opened) === null
    if (opens) this.#store({ session: opened, owner: sessions.owner ?? '', lastSeq: seq, origins: [] })
    if (origin !== null) {
      const unknown = { session: origin.session, owner: '', lastSeq: NO_SEQ, origins: [] }
      const old = this.session(origin.session) ?? unknown
      if (old.lastSeq < seq || (opens && origin.session === opened)) {
        const open = old.origins.filter((answer) => answer.origin.requestNumber >= origin.answeredBelow)
        this.#store({ ...old, lastSeq: seq, origins: [...open, { seq, origin }] })
      }
    }
    const expired = sessions?.expired ?? []
    this.#sessions = this.#sessions.filter(({ session }) => !expired.includes(session))
    this.meta = { ...this.meta, applied: { epoch, seq } }
  }

  putSnapshotItem(item: StoredItem): void {
    this.deleteSnapshotItem(item.key)
    this.#items.push(item)
  }

  putSnapshotRun(run: RowRun): void {
    for (const item of run) this.putSnapshotItem(item)
  }

  deleteSnapshotItem(key: Key): void {
    this.#items = this.#items.filter((item) => item.key !== key)
  }

  deleteSessions(): void {
    this.#sessions = []
  }

  putSnapshotSession(record: ClientSessionRecord): void {
    if ((this.session(record.session)?.lastSeq ?? 0) <= record.lastSeq) this.#store(record)
  }

  repairItem(item: StoredItem): void {
    this.putSnapshotItem(item)
  }

  repairSession(record: ClientSessionRecord): void {
    this.putSnapshotSession(record)
  }

  clear(): void {
    this.#items = []
    this.#sessions = []
    const { memberEpoch } = this.meta
    this.meta = { applied: { epoch: NO_EPOCH, seq: NO_SEQ }, memberEpoch, receivingSnapshot: false }
  }

  setMeta(meta: Partial<StoreMeta>): void {
    this.meta = { ...this.meta, ...meta }
  }

  expired(wallMs: Millis, limit: number, from?: ExpiryIndexEntry): ExpiryIndexEntry[] {
    return this.items()
      .map(({ key, expiresAtWallMs: at }) => ({ key, at }))
      .filter(({ at }) => at > 0 && at <= wallMs)
      .filter(({ key, at }) => from === undefined || at > from.at || (at === from.at && key >= from.key))
      .sort((a, b) => a.at - b.at)
      .slice(0, limit)
  }

  session(session: SessionId): ClientSessionRecord | null {
    return this.#sessions.find((record) => record.session === session) ?? null
  }

  results(session: SessionId): SessionWriteResults | null {
    const record = this.session(session)
    if (record === null) return null
    const origins = record.origins.map(({ origin }) => origin)
    return {
      owner: record.owner,
      count: origins.length,
      bytes: origins.reduce((sum, { result }) => sum + bytesOfWriteResult(result), 0),
      answeredBelow: Math.max(0, ...origins.map(({ answeredBelow }) => answeredBelow)),
      result: (request) => origins.find(({ requestNumber }) => requestNumber === request)?.result ?? null,
    }
  }

  sessionsAfter(after: SessionId, limit: number): ClientSessionRecord[] {
    const found = this.#sessions.filter(({ session }) => session > after)
    return found.sort((a, b) => a.session - b.session).slice(0, limit)
  }

  get keyCount(): number {
    return this.#items.length
  }

  get rowCount(): number {
    return this.#items.length
  }

  get hasParts(): boolean {
    return false
  }

  get sessionCount(): number {
    return this.#sessions.length
  }

  sessionUse(owner?: string): SessionQuotaUsage {
    const used = this.#sessions.filter((record) => owner === undefined || record.owner === owner)
    const results = used.flatMap(({ origins }) => origins.map(({ origin }) => origin.result))
    return {
      count: used.length,
      bytes: results.reduce((sum, result) => sum + 200 + bytesOfWriteResult(result), 0),
    }
  }

  #store(record: ClientSessionRecord): void {
    this.#sessions = this.#sessions.filter(({ session }) => session !== record.session)
    this.#sessions.push(record)
  }
}
