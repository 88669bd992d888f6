/** The calls of docs/using/HTTP.md, which the page's web server answers with its own login. */
import { percentEncode } from '../../../../protocol/percent-encoding.ts'
import { fromJsonField, toBytes } from './bytes.ts'

type Json = Readonly<Record<string, unknown>>

export interface StoredKey {
  readonly name: string
  readonly type: string
  readonly size: number
  readonly version: number
  readonly etag: string
  readonly expiresAt?: string
}

/** A key, or a group of keys with a common prefix. */
export type ListEntry = StoredKey | { readonly name: string; readonly type: 'group' }

export const isGroup = (entry: ListEntry): entry is Exclude<ListEntry, StoredKey> => entry.type === 'group'

export interface KeyContent extends StoredKey {
  /** Null for a collection. */
  readonly value: string | null
  /** The first members of a collection, with their values cut short. */
  readonly members: readonly { readonly field: string; readonly value: string; readonly isCut: boolean }[]
}

export interface KeyChange {
  readonly key: string
  readonly field: string | null
  readonly seq: number
  readonly deleted: boolean
}

export const SEPARATORS = ':/'
const PRECONDITION_FAILED = 412

/** Keeps the secret in `sessionStorage`. Unlike a cookie, that is not shared with servers on other ports. */
export const rememberSecret = (secret: string): void => sessionStorage.setItem('secret', secret)

const encodeForUrl = (bytes: string): string => percentEncode(toBytes(bytes))

/** @throws {Error} with a sentence for the user. A condition that does not hold is not an error. */
async function requestOrThrow(url: string, init: RequestInit & { headers?: Record<string, string> } = {}) {
  const headers = { ...init.headers, authorization: `Bearer ${sessionStorage.getItem('secret')}` }
  const indefiniteNote = ' The write may have happened.'
  const response = await fetch(url, { ...init, headers }).catch(() => {
    throw new Error(
      `The server of this page does not answer.${init.method === undefined ? '' : indefiniteNote}`,
    )
  })
  if (response.ok || response.status === PRECONDITION_FAILED) return response
  const { message = response.statusText, outcome = '' } =
    (await response.json().catch(() => ({}))).error ?? {}
  throw new Error(
    `${message[0]?.toUpperCase()}${message.slice(1)}.${outcome === 'indefinite' ? indefiniteNote : ''}`,
  )
}

const getJson = async (url: string) => (await requestOrThrow(url)).json()

const toStoredKey = (item: Json) => ({ ...item, name: fromJsonField(item, 'key') }) as unknown as StoredKey

export async function listKeys(prefix: string, after: string | null) {
  const from = after === null ? '' : `&after=${encodeForUrl(after)}`
  const url = `/kv?keysOnly&separators=${encodeForUrl(SEPARATORS)}&prefix=${encodeForUrl(prefix)}${from}`
  const { items, next }: { items: Json[]; next: string | null } = await getJson(url)
  const entries = items.map((item): ListEntry => {
    const name = fromJsonField(item, 'prefix')
    return name === null ? toStoredKey(item) : { name, type: 'group' }
  })
  return { entries, hasMore: next !== null }
}

/** Reads a key with all that is known about it, in one step. Returns null if it is absent. */
export async function readKey(name: string): Promise<KeyContent | null> {
  const [item]: Json[] = (await getJson(`/kv?limit=1&prefix=${encodeForUrl(name)}`)).items
  if (item === undefined || fromJsonField(item, 'key') !== name) return null
  const key = toStoredKey(item)
  if (key.type === 'string') return { ...key, value: fromJsonField(item, 'value'), members: [] }
  const found: Json[] = await getJson(`/live/members?type=${key.type}&key=${encodeForUrl(name)}`)
  const members = found.map((member) => ({
    field: fromJsonField(member, 'field') ?? '',
    value: fromJsonField(member, 'value') ?? '',
    isCut: member['isCut'] === true,
  }))
  return { ...key, value: null, members }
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
    ? requestOrThrow(`/kv/${encodeForUrl(name)}`, { method: 'DELETE', headers })
    : requestOrThrow(`/kv/${encodeForUrl(name)}?keepExpiry`, {
        method: 'PUT',
        headers,
        body: toBytes(value),
      }))
  return response.ok
}

/**
 * Yields the changes of a prefix in batches, until the stream ends. The first batch comes when no later
 * change can be missed. An `EventSource` could not send the secret.
 */
export async function* followChanges(prefix: string, signal: AbortSignal): AsyncGenerator<KeyChange[]> {
  const { body } = await requestOrThrow(`/changes?keysOnly&prefix=${encodeForUrl(prefix)}`, { signal })
  if (body === null) return
  const reader = body.pipeThrough(new TextDecoderStream()).getReader()
  let unfinishedLine = ''
  for (;;) {
    const part = await reader.read()
    if (part.done) return
    const lines = (unfinishedLine + part.value).split('\n')
    unfinishedLine = lines.pop() ?? ''
    yield lines.filter(isChangeLine).map(parseChangeLine)
  }
}

const EVENT_DATA_PREFIX = 'data: '

/** The JSON of a change begins with its chain. The stream also has other lines. */
const isChangeLine = (line: string): boolean => line.startsWith(`${EVENT_DATA_PREFIX}{"chain"`)

function parseChangeLine(line: string): KeyChange {
  const json: Json = JSON.parse(line.slice(EVENT_DATA_PREFIX.length))
  const key = fromJsonField(json, 'key') ?? ''
  return {
    key,
    field: fromJsonField(json, 'field'),
    seq: Number(json['seq']),
    deleted: json['deleted'] === true,
  }
}
