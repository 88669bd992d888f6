/**
 * The data of a scrub, which reads all rows of a chain and compares its members
 * (docs/architecture/damage.md). Messages and the store's metadata carry it as JSON.
 */
import * as v from 'valibot'
import { asKey } from './ids.ts'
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

/** The first `limit` rows after `after`, or fewer if they are large. Or just one row, if it exists. */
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

/** What one member has found in a range. `last` is null if the range is empty. */
export type ScrubSummary = SchemaOutput<typeof scrubSummarySchema>
export const scrubSummarySchema = v.object({
  count: countSchema,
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
})

/** A position between two rows. Where it is nullable, null is the end of the last table. */
export type ScrubCursor = SchemaOutput<typeof cursorSchema>
const cursorSchema = v.object({ table: tableSchema, after: v.nullable(rowIdSchema) })

export const SCRUB_START: ScrubCursor = { table: 'items', after: null }

/** The rows between two positions. */
export interface ScrubSpan {
  readonly from: ScrubCursor
  readonly to: ScrubCursor | null
}

/** The state of the running scrub, or of the last one. Each member stores it, so that any can continue. */
export type ScrubProgress = SchemaOutput<typeof scrubProgressSchema>
export const scrubProgressSchema = v.object({
  /** The id of the operator's order for which this scrub began, or null. */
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
  /** Each of the `readers` that has missed ranges has one span here, which encloses them. */
  gaps: v.exactOptional(
    v.array(v.object({ server: serverIdSchema, from: cursorSchema, to: v.nullable(cursorSchema) })),
  ),
  beganAtWallMs: v.number(),
  /** When the last whole scrub ended, or 0 if none has. */
  endedAtWallMs: v.number(),
  differences: v.array(differenceSchema),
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
