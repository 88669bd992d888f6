/**
 * Calls the HTTP API (docs/using/HTTP.md) of the page's web server, which logs in to the store itself. Names
 * and values are strings with one character for each byte (see bytes.ts).
 */
import type { LiveKeyHistory } from '../../snapshot.ts'
import { getJson, isForbidden, requestOrThrow } from '../request.ts'
import { SEPARATORS } from '../route.ts'
import { counted } from '../words.ts'
import { fromJsonField, percentEncodeBytes, toLine, toUint8Array } from './bytes.ts'
import { isJsonText } from './value-text.ts'

type Json = Readonly<Record<string, unknown>>

export interface StoredKey {
  readonly name: string
  readonly type: string
  /** The number of bytes of a string, or of members of a collection. */
  readonly size: number
  readonly version: number
  readonly etag: string
  readonly expiresAt?: string
}

/** A key, or a group of keys with a common prefix. */
export type ListEntry = StoredKey | { readonly name: string; readonly type: 'group' }

export const isGroup = (entry: ListEntry): entry is Exclude<ListEntry, StoredKey> => entry.type === 'group'

export interface KeyContent extends StoredKey {
  /** The value, or the beginning of a long one. Null for a collection. */
  readonly value: string | null
  /** Whether the whole value is valid JSON. */
  readonly isJson: boolean
  /** The first members of a collection, as lines of text. A long name or value ends in `…`. */
  readonly members: readonly { readonly field: string; readonly value: string }[]
}

export interface KeyChange {
  readonly key: string
  /** The member that has changed, if the key is a collection. */
  readonly field: string | null
  readonly seq: number
  /** Whether the whole key was deleted, and not only a member. */
  readonly deleted: boolean
}

/** The unit of a key's size, by its type. Sets and sorted sets count members. */
const SIZE_UNITS: Readonly<Record<string, string>> = { string: 'byte', hash: 'field', list: 'item' }

export const describeSize = ({ type, size }: StoredKey): string => counted(size, SIZE_UNITS[type] ?? 'member')

const toStoredKey = (item: Json): StoredKey => ({
  name: fromJsonField(item, 'key') ?? '',
  type: String(item['type']),
  size: Number(item['size']),
  version: Number(item['version']),
  etag: String(item['etag']),
  ...(typeof item['expiresAt'] === 'string' && { expiresAt: item['expiresAt'] }),
})

export interface KeyPage {
  readonly entries: readonly ListEntry[]
  readonly hasMore: boolean
  /** True if the user may not read the whole prefix. The entries are then the prefixes of the user's grants. */
  readonly isGrants: boolean
}

/** Reads one page of the keys and groups of a prefix. `after` is the last name of the previous page. */
export async function listKeys(prefix: string, after: string | null, signal: AbortSignal): Promise<KeyPage> {
  const from = after === null ? '' : `&after=${percentEncodeBytes(after)}`
  const url = `/kv?keysOnly&separators=${percentEncodeBytes(SEPARATORS)}&prefix=${percentEncodeBytes(prefix)}${from}`
  try {
    const { items, next }: { items: Json[]; next: string | null } = await getJson(url, signal)
    const entries = items.map((item): ListEntry => {
      const name = fromJsonField(item, 'prefix')
      return name === null ? toStoredKey(item) : { name, type: 'group' }
    })
    return { entries, hasMore: next !== null, isGrants: false }
  } catch (error) {
    const granted: string[] | null = isForbidden(error)
      ? (await getJson('/live/grants', signal)).prefixes
      : null
    if (granted === null || granted.some((one) => prefix.startsWith(one))) throw error
    const widest = granted.filter((one) => !granted.some((other) => other !== one && one.startsWith(other)))
    const entries = [...new Set(widest)].sort().map((name) => ({ name, type: 'group' as const }))
    return { entries, hasMore: false, isGrants: true }
  }
}

/** Returns null if the cluster does not record the key, or the user may not see its history. */
export async function readHistory(name: string, signal: AbortSignal): Promise<LiveKeyHistory | null> {
  try {
    return (await getJson(`/live/history?key=${percentEncodeBytes(name)}`, signal)).history
  } catch (error) {
    if (isForbidden(error)) return null
    throw error
  }
}

/** Reads a key, or returns null if it is absent. It uses a listing, which also gives the type and size. */
export async function readKey(name: string, signal: AbortSignal): Promise<KeyContent | null> {
  const [item]: Json[] = (await getJson(`/kv?limit=1&prefix=${percentEncodeBytes(name)}`, signal)).items
  if (item === undefined || fromJsonField(item, 'key') !== name) return null
  const key = toStoredKey(item)
  const isJson = typeof item['value'] === 'string' && isJsonText(item['value'])
  if (key.type === 'string') return { ...key, value: fromJsonField(item, 'value'), isJson, members: [] }
  const found: Json[] = await getJson(
    `/live/members?type=${key.type}&key=${percentEncodeBytes(name)}`,
    signal,
  )
  const line = (member: Json, part: string) =>
    toLine(fromJsonField(member, part) ?? '') + (member[`${part}IsCut`] === true ? '…' : '')
  const members = found.map((member) => ({ field: line(member, 'field'), value: line(member, 'value') }))
  return { ...key, value: null, isJson, members }
}

/**
 * Stores a value, or deletes the key if the value is null. The key keeps its expiry.
 *
 * @param etag - the ETag that the key must still have, or null if it must be absent.
 * @returns false if that condition does not hold. Nothing is written then.
 */
export async function writeKey(name: string, value: string | null, etag: string | null): Promise<boolean> {
  if (name === '.' || name === '..') throw new Error('A browser cannot put this key into an address.')
  const headers = etag === null ? { 'if-none-match': '*' } : { 'if-match': `"${etag}"` }
  const response = await (value === null
    ? requestOrThrow(`/kv/${percentEncodeBytes(name)}`, { method: 'DELETE', headers })
    : requestOrThrow(`/kv/${percentEncodeBytes(name)}?keepExpiry`, {
        method: 'PUT',
        headers,
        body: toUint8Array(value),
      }))
  return response.ok
}

/**
 * Yields the changes of a prefix in batches, until the stream ends. The first batch shows that the stream
 * is open, so no later change is missed. It uses `fetch`, because an `EventSource` cannot send the secret.
 */
export async function* followChanges(prefix: string, signal: AbortSignal): AsyncGenerator<KeyChange[]> {
  const { body } = await requestOrThrow(`/changes?keysOnly&prefix=${percentEncodeBytes(prefix)}`, { signal })
  if (body === null) return
  const reader = body.pipeThrough(new TextDecoderStream()).getReader()
  let unfinishedEvent = ''
  for (;;) {
    const part = await reader.read()
    if (part.done) return
    const events = (unfinishedEvent + part.value).split('\n\n')
    unfinishedEvent = events.pop() ?? ''
    yield events.map(parseChangeEvent).filter((change) => change !== null)
  }
}

const EVENT_NAME_PREFIX = 'event: '
const EVENT_DATA_PREFIX = 'data: '

/**
 * Parses a server-sent event, or returns null if it is not a change. A change has data and no name. The
 * events `ready` and `failure` have a name, and a heartbeat has no data.
 */
function parseChangeEvent(event: string): KeyChange | null {
  const lines = event.split('\n')
  const dataLine = lines.find((line) => line.startsWith(EVENT_DATA_PREFIX))
  if (dataLine === undefined || lines.some((line) => line.startsWith(EVENT_NAME_PREFIX))) return null
  const json: Json = JSON.parse(dataLine.slice(EVENT_DATA_PREFIX.length))
  const field = fromJsonField(json, 'field')
  return {
    key: fromJsonField(json, 'key') ?? '',
    field,
    seq: Number(json['seq']),
    deleted: json['deleted'] === true && field === null,
  }
}
