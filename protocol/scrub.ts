/**
 * The data of a scrub, which reads all rows of a chain and compares its members
 * (docs/internals/scrub.md). Messages and the store's metadata carry it as JSON.
 */
import * as v from 'valibot'
import type { Entry } from './entry.ts'
import { asKey, asServerId, type Key, type ServerId } from './ids.ts'
import { countSchema, type SchemaOutput, serverIdSchema } from './json.ts'

/** The tables of a store, in the order in which a scrub reads them. */
export const SCRUB_TABLES = ['items', 'expiries', 'sessions'] as const
export type ScrubTable = (typeof SCRUB_TABLES)[number]

const tableSchema = v.picklist(SCRUB_TABLES)
const keySchema = v.pipe(v.string(), v.transform(asKey))

/**
 * Names a row of a table. Rows are ordered by `number`, and then by `key`. The number is 0 for an item, the
 * time for a row of the expiry index, and the id for a session.
 */
export type ScrubRowId = SchemaOutput<typeof rowIdSchema>
const rowIdSchema = v.object({ number: v.number(), key: keySchema })

/**
 * The rows that the members compare in one step.
 * - `rows`: the first `limit` rows after `after`, or fewer if they are large.
 * - `row`: one row, if it exists.
 */
export type ScrubRange = SchemaOutput<typeof scrubRangeSchema>
export const scrubRangeSchema = v.variant('type', [
  v.object({
    type: v.literal('rows'),
    table: tableSchema,
    after: v.nullable(rowIdSchema),
    limit: countSchema,
  }),
  v.object({ type: v.literal('row'), table: tableSchema, row: rowIdSchema }),
])

/** One member's summary of a range. `last` is null if the range is empty. */
export type ScrubSummary = SchemaOutput<typeof scrubSummarySchema>
export const scrubSummarySchema = v.object({
  /** The number of rows in the range. */
  count: countSchema,
  /** A hash of those rows. Members with equal rows have equal digests. */
  digest: countSchema,
  last: v.nullable(rowIdSchema),
  /** The version of the last row. It is 0 in the expiry index. */
  version: countSchema,
})

/** A row in which the members differ. */
export type ScrubDifference = SchemaOutput<typeof differenceSchema>
const differenceSchema = v.object({
  table: tableSchema,
  row: rowIdSchema,
  /** Says what each member has. It names no key, because every user may read a server's status. */
  text: v.string(),
  /** Whether the members' votes have ever failed to show which of them is right. */
  wasUndecided: v.boolean(),
  // Without the following fields, no member knows the right row. So all refuse requests that
  // read the key (chain/store/guarded-store.ts), until the key is compared again.
  /** The seq at which the members were compared. A later write of the key ends the difference. */
  at: v.exactOptional(countSchema),
  /** The newest version that any member has had. */
  version: v.exactOptional(countSchema),
  /** The digest of the right row. It is absent while nothing shows which row is right. */
  rightDigest: v.exactOptional(countSchema),
  /** The members whose row may be the right one. Agreement among the others does not end the difference. */
  witnesses: v.exactOptional(v.array(serverIdSchema)),
  /** One group for each undamaged row that may be the right one. A group lists the members with that row. */
  holders: v.exactOptional(v.array(v.array(serverIdSchema))),
  /**
   * The members that have the row of `rightDigest`, until all of them have counted their rows. Meanwhile,
   * `witnesses` and `holders` also name the outvoted members, as in a tie.
   */
  majority: v.exactOptional(v.array(serverIdSchema)),
})

/** An inclusive range of keys. It encloses differing keys that did not fit into the list of differences. */
export type RefusedRange = SchemaOutput<typeof refusedRangeSchema>
const refusedRangeSchema = v.object({
  first: keySchema,
  last: keySchema,
  /** Whether the members' votes have ever failed to show the right row for one of those keys. */
  wasUndecided: v.boolean(),
  /** The members that were compared. The range is released only by a scrub in which all of them take part. */
  witnesses: v.array(serverIdSchema),
  /** The groups of all those keys together, as in `ScrubDifference.holders`. */
  holders: v.array(v.array(serverIdSchema)),
  /** The members that have won in all those keys, and so serve the range. */
  winners: v.exactOptional(v.array(serverIdSchema)),
  /** The members that have yet to count their rows, of all `ScrubDifference.majority` together. */
  majority: v.exactOptional(v.array(serverIdSchema)),
})

/** Something that members may have to refuse. */
export type ScrubFinding = ScrubDifference | RefusedRange

/** A position between two rows. Where it is nullable, null is the end of the last table. */
export type ScrubCursor = SchemaOutput<typeof cursorSchema>
const cursorSchema = v.object({ table: tableSchema, after: v.nullable(rowIdSchema) })

export const SCRUB_START: ScrubCursor = { table: 'items', after: null }

/** The rows between two positions. */
export interface ScrubSpan {
  readonly from: ScrubCursor
  readonly to: ScrubCursor | null
}

/** The state of the running or the last scrub. Each member stores it, so that a new head can go on. */
export type ScrubProgress = SchemaOutput<typeof scrubProgressSchema>
export const scrubProgressSchema = v.object({
  /** The operator's order for which this scrub began, or null. `orderWithout` describes its format. */
  order: v.nullable(v.string()),
  isRunning: v.boolean(),
  /** Where the next range begins. Null once all tables are read. */
  cursor: v.nullable(cursorSchema),
  /** Where the scrub ends, if it has gone back for the ranges that a member has missed. Otherwise absent. */
  until: v.exactOptional(v.nullable(cursorSchema)),
  /** Number of rows that this scrub has read. */
  rows: countSchema,
  /** The members that have taken part. Absent before the first range. */
  readers: v.exactOptional(v.array(serverIdSchema)),
  /** One span for each of the `readers` that has missed ranges. The span encloses all that it has missed. */
  gaps: v.exactOptional(
    v.array(v.object({ server: serverIdSchema, from: cursorSchema, to: v.nullable(cursorSchema) })),
  ),
  beganAtWallMs: v.number(),
  /** When the last whole scrub ended, or 0 if none has. */
  endedAtWallMs: v.number(),
  differences: v.array(differenceSchema),
  // The following fields are absent until the members differ.
  /**
   * Keys in which the members agree again. A server that was away or was joining may still have a wrong row.
   */
  settled: v.exactOptional(v.array(v.object({ ...differenceSchema.entries, sinceWallMs: v.number() }))),
  /** The members that have had a stale row. They are rebuilt at the end of the scrub, if that is safe. */
  stale: v.exactOptional(v.array(v.object({ server: serverIdSchema, text: v.string() }))),
  /** The members that may be wrong in rows that did not fit into `differences`. */
  unlisted: v.exactOptional(v.array(serverIdSchema)),
  /**
   * The members that have won in this scrub's first difference, and in each later one on which they have
   * voted. Nobody wins a tie. Absent until the first difference.
   */
  trusted: v.exactOptional(v.array(serverIdSchema)),
  /** The ranges of keys that the members refuse as a whole. */
  refusedRanges: v.exactOptional(v.array(refusedRangeSchema)),
  /**
   * The seq from which all members refuse the listed keys. A mirror or a slot move from before that seq
   * begins again. Until the head has written that entry, the value is a placeholder beyond the log.
   */
  copiesFrom: v.exactOptional(countSchema),
})

/** The number of a store's items up to and including a key. */
export type CountedRows = SchemaOutput<typeof countedRowsSchema>
export const countedRowsSchema = v.object({ upTo: keySchema, count: v.number() })

export const isRowBefore = (a: ScrubRowId, b: ScrubRowId): boolean =>
  a.number < b.number || (a.number === b.number && a.key < b.key)

export function isCursorBefore(a: ScrubCursor | null, b: ScrubCursor | null): boolean {
  if (a === null || b === null) return a !== null
  if (a.table !== b.table) return SCRUB_TABLES.indexOf(a.table) < SCRUB_TABLES.indexOf(b.table)
  return b.after !== null && (a.after === null || isRowBefore(a.after, b.after))
}

export const isSameRow = (a: ScrubRowId, b: ScrubRowId): boolean => a.number === b.number && a.key === b.key

/**
 * Returns the least key from `start` on that a scrub has not compared with a server's row, because the server
 * has missed it or the cursor has not reached it. Returns null if there is none.
 */
export function firstUncomparedKey(progress: ScrubProgress, server: ServerId, start: Key): Key | null {
  const { readers, gaps = [], cursor } = progress
  if (readers?.includes(server) === false) return start
  const afterStart = { table: 'items', after: { number: 0, key: start } } as const
  // Mutant: missed-key-ends-refusal
  const gap = gaps.find((one) => one.server === server && !isCursorBefore(one.to, afterStart))
  const from = gap !== undefined && isCursorBefore(gap.from, cursor) ? gap.from : cursor
  if (from?.table !== 'items') return null
  // Appending a zero byte gives the next key in byte order.
  return from.after === null || from.after.key < start ? start : asKey(`${from.after.key}\0`)
}

/** Returns the keys that a member refuses unless it has the right row. */
export function listedKeys(progress: ScrubProgress | undefined): ReadonlyMap<Key, ScrubDifference> {
  const { settled = [], differences = [] } = progress ?? {}
  const items = [...settled, ...differences].filter(({ table }) => table === 'items')
  return new Map(items.map((difference) => [difference.row.key, difference]))
}

/** Removes from `differences` and `settled` each key that `entries` have written after its comparison. */
export function withoutOverwrittenKeys(progress: ScrubProgress, entries: Iterable<Entry>): ScrubProgress {
  const writtenAt = new Map<Key, number>()
  for (const { seq, writes } of entries) for (const { key } of writes) writtenAt.set(key, seq)
  const remains = ({ table, row, at = 0 }: ScrubDifference) =>
    table !== 'items' || (writtenAt.get(row.key) ?? 0) <= at
  const { differences, settled } = progress
  return {
    ...progress,
    differences: differences.filter(remains),
    ...(settled && { settled: settled.filter(remains) }),
  }
}

export const findRefusedRange = (ranges: readonly RefusedRange[], key: Key): RefusedRange | undefined =>
  ranges.find(({ first, last }) => first <= key && key <= last)

/** Returns the members that are known to have the right row, or all right rows of a range. */
export function winnersOf(finding: ScrubFinding): readonly ServerId[] {
  if (!('row' in finding)) return finding.winners ?? []
  return finding.rightDigest === undefined ? [] : (finding.majority ?? finding.witnesses ?? [])
}

/** Returns the ranges that a member refuses, because it has not won in all their differing keys. */
export function rangesRefusedBy(progress: ScrubProgress | undefined, member: ServerId): RefusedRange[] {
  // Mutant: majority-refuses-range
  const isRefusedHere = (range: RefusedRange) => !winnersOf(range).includes(member)
  return progress?.refusedRanges?.filter(isRefusedHere) ?? []
}

/** Whether a server belongs to a majority that has not counted its rows yet. */
export const isInUncountedMajority = (
  { differences, refusedRanges = [] }: ScrubProgress,
  server: ServerId,
): boolean => [...differences, ...refusedRanges].some(({ majority }) => majority?.includes(server))

/** Whether a server has an undamaged row that may be the right one, and that no other witness has. */
export const isOnlyHolder = ({ witnesses = [], holders = [] }: ScrubFinding, server: ServerId): boolean =>
  witnesses.includes(server) &&
  holders.some(
    (group) => group.includes(server) && group.every((one) => one === server || !witnesses.includes(one)),
  )

/**
 * Any client of the coordinators may have written an order, so a server keeps only this much of it. That is
 * enough for a UUID and the longest server id.
 */
export const SCRUB_ORDER_BYTES_MAX = 128

const WITHOUT = ' without '

/**
 * Returns an order by which the operator also gives up the rows of a server that is gone.
 *
 * An order is one string: `<id>`, or `<id> without <server>`. The format must stay, because the command line
 * and the servers may run different releases.
 */
export const orderWithout = (id: string, server: string): string => id + WITHOUT + server

/** Returns the server that `orderWithout` has put into an order, or null if the order names none. */
export function serverGivenUpBy(order: string): ServerId | null {
  const [, server] = order.split(WITHOUT)
  return server === undefined ? null : asServerId(server)
}
