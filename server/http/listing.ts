/**
 * `GET /kv`: one page of the keys of a prefix or a range. With `separators`, keys that are equal up to a
 * separator form a *group*, which is listed once, like a folder.
 */
import { isAscii } from 'node:buffer'
import { badArgumentError, parsePrefixArgument } from '../../client/arguments.ts'
import type { Client, ScanItem } from '../../client/index.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { percentEncode } from '../../protocol/percent-encoding.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { type KeyCall, writeHead } from './call.ts'
import type { ETags } from './etags.ts'
import { jsonWithValue, sendPieces } from './long-answer.ts'
import { QueryParameters } from './request.ts'

const PARAMETERS = ['prefix', 'start', 'after', 'end', 'limit', 'keysOnly', 'separators']
const LIMIT = { default: 100, max: 1000 }
/** A page ends when it has this many bytes, or has taken this long to read, even if `limit` allows more. */
const PAGE_BYTES = 1024 * 1024
const PAGE_MS = 500
/** After this many keys of one group, a new scan that starts after the group is cheaper than reading on. */
const SKIPPED_KEYS_MAX = 32

interface ListingQuery {
  readonly prefix: Buffer
  readonly start: Buffer | undefined
  readonly after: Buffer | undefined
  readonly end: Buffer | undefined
  /** The first of these bytes after the prefix ends the name of a group. */
  readonly separators: Buffer
  readonly limit: number
}

/** A key, or a group of keys if `item` is null. */
interface KeyOrGroup {
  readonly name: Buffer
  readonly item: ScanItem | null
}

export async function listKeys(call: KeyCall): Promise<void> {
  const parameters = new QueryParameters(call.query, PARAMETERS)
  const listing = {
    prefix: parameters.bytes('prefix') ?? Buffer.alloc(0),
    start: parameters.bytes('start'),
    after: parameters.bytes('after'),
    end: parameters.bytes('end'),
    separators: parameters.bytes('separators') ?? Buffer.alloc(0),
    limit: parameters.wholeNumber('limit', LIMIT.max) ?? LIMIT.default,
  }
  if (!isAscii(listing.separators)) throw badArgumentError('separators: use only ASCII')
  const keysOnly = parameters.flag('keysOnly')
  await call.awaitTurn()
  call.demand('read', parsePrefixArgument(listing.prefix))
  const client = await call.client()
  const page: KeyOrGroup[] = []
  const untilMs = performance.now() + PAGE_MS
  let bytes = 0
  let hasMore = false
  for await (const keyOrGroup of scanKeysAndGroups(client, listing, call.signal())) {
    const isPageFull = page.length === listing.limit || bytes >= PAGE_BYTES
    hasMore = isPageFull || (bytes > 0 && performance.now() > untilMs)
    if (hasMore) break
    const size = keyOrGroup.name.length + (keyOrGroup.item?.value.length ?? 0)
    call.hold(size)
    page.push(keyOrGroup)
    bytes += size
  }
  // The grant may have been revoked during the scan.
  call.demand('read', parsePrefixArgument(listing.prefix))
  const last = page.at(-1)
  const next = hasMore && last !== undefined ? nextPageUrl(call.query, percentEncode(last.name)) : null
  writeHead(call.response, 200, { 'content-type': 'application/json' })
  await sendPieces(call, pageToJson(page, next, keysOnly, call.etags(client)))
  call.response.end()
}

/** Repeats the query, with another value for the parameter `after`. */
function nextPageUrl(query: string, after: string): string {
  const otherParameters = query.split('&').filter((pair) => pair !== '' && pair.split('=')[0] !== 'after')
  return `/kv?${[...otherParameters, `after=${after}`].join('&')}`
}

/** Yields the keys in order, but each group only once. A new scan skips the rest of a large group. */
async function* scanKeysAndGroups(
  client: Client,
  listing: ListingQuery,
  signal: AbortSignal,
): AsyncGenerator<KeyOrGroup> {
  const { prefix, start, end, separators, limit } = listing
  const pageSize = separators.length === 0 ? limit + 1 : 2 * SKIPPED_KEYS_MAX
  let group = listing.after === undefined ? null : groupOf(listing.after, listing)
  let needsNewScan = true
  while (needsNewScan) {
    const after = group === null ? listing.after : lastKeyOf(group)
    let skipped = 0
    needsNewScan = false
    const range = { prefix, start, end, after: after?.length ? after : undefined }
    for await (const item of client.scan({ ...range, pageSize, signal })) {
      const key = Buffer.from(item.keyBytes)
      const name = groupOf(key, listing)
      if (name !== null && group?.equals(name)) {
        skipped++
        needsNewScan = skipped === SKIPPED_KEYS_MAX
        if (needsNewScan) break
      } else {
        group = name
        skipped = 0
        yield name === null ? { name: key, item } : { name, item: null }
      }
    }
  }
}

/** Returns the key up to and including the first separator after the prefix, or null if there is none. */
function groupOf(key: Buffer, { prefix, separators }: ListingQuery): Buffer | null {
  if (separators.length === 0 || !prefix.equals(key.subarray(0, prefix.length))) return null
  const end = key.findIndex((byte, i) => i >= prefix.length && separators.includes(byte))
  return end < 0 ? null : key.subarray(0, end + 1)
}

/** Returns the greatest key that a group can have. */
const lastKeyOf = (group: Buffer): Buffer =>
  Buffer.concat([group, Buffer.alloc(Math.max(0, KEY_BYTES_MAX - group.length), 0xff)])

function* pageToJson(
  page: readonly KeyOrGroup[],
  next: string | null,
  keysOnly: boolean,
  etags: ETags,
): Generator<string> {
  yield '{"items":['
  for (const [i, { name, item }] of page.entries()) {
    if (i > 0) yield ','
    const value = item?.type === 'string' && !keysOnly ? item.value : null
    yield* jsonWithValue(
      item === null ? bytesToJsonField('prefix', name) : describeKey(name, item, etags),
      value,
    )
  }
  yield `],"next":${JSON.stringify(next)}}\n`
}

const describeKey = (key: Buffer, { type, size, version, expiresAt }: ScanItem, etags: ETags) => ({
  ...bytesToJsonField('key', key),
  type,
  size,
  version,
  etag: etags.unquoted(version),
  ...(expiresAt !== null && { expiresAt }),
})
