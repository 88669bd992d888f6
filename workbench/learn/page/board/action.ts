/**
 * All actions that a visitor can perform in a run. Each action is recorded with its time, so a link that
 * contains all actions can replay the run.
 */
import * as v from 'valibot'
import type { SchemaOutput } from '../../../../protocol/json.ts'
import {
  describeFirstSchemaError,
  integerInRangeSchema,
  numberInRangeSchema,
  stringMatchingSchema,
} from './field-schemas.ts'

export const DEFAULT_MESSAGE_DELAY_MS = 100

/** The name of any simulated process: a server, a coordinator or a client. */
const node = stringMatchingSchema(
  /^(n|coordinator-|client-)[1-9][0-9]?$/,
  'must name a process, as n1, coordinator-1 or client-1',
)
const path = stringMatchingSchema(/^(\/[A-Za-z0-9._-]{1,40}){1,8}$/, 'must be a path, as /app/lock')
// Texts must be printable, with one byte for each character, because keys are byte strings.
const key = stringMatchingSchema(/^[\x20-\x7e]{1,64}$/, 'must be a text of 1 to 64 plain characters')
const value = stringMatchingSchema(/^[\x20-\x7e]{0,256}$/, 'must be a text of 0 to 256 plain characters')

const variant = <const Type extends string, const Fields extends v.ObjectEntries>(
  type: Type,
  fields: Fields,
) => v.strictObject({ type: v.literal(type), ...fields })

const CLIENT_OPERATION = v.variant('type', [
  variant('put', { key, value }),
  variant('append', { key, value }),
  variant('increment', { key, by: integerInRangeSchema(-1_000_000, 1_000_000) }),
  /** If `expect` is null, the key must be absent. */
  variant('cas', { key, expect: v.nullable(value), value }),
  variant('delete', { key }),
  variant('get', {
    key,
    /** The replica that must answer. By default the client chooses one. */
    at: v.optional(node),
    /** Default: strong. */
    consistency: v.optional(v.picklist(['strong', 'eventual', 'bounded-age', 'bounded-versions'])),
    /** The staleness bound: in ms for `bounded-age`, in versions for `bounded-versions`. */
    bound: v.optional(integerInRangeSchema(0, 1_000_000)),
  }),
])

const ZNODE_OPERATION = v.variant('type', [
  variant('create', {
    path,
    data: value,
    ephemeral: v.optional(v.boolean()),
    sequential: v.optional(v.boolean()),
  }),
  variant('set', { path, data: value }),
  variant('get', { path, watch: v.optional(v.boolean()) }),
  variant('delete', { path }),
  variant('sync', { path }),
])

/** A client's session at the coordinators, and the operator, send messages under names of their own. */
const messageEnd = stringMatchingSchema(/^[\w.-]{1,40}$/, 'must name a process')

/** Names a message in a way that stays valid if other messages are added to the run, or are missing. */
const MESSAGE_NAME = v.strictObject({
  from: messageEnd,
  to: messageEnd,
  kind: stringMatchingSchema(/^[\w -]{1,60}$/, 'must be a kind of message, as append'),
  /** Counts the messages of this kind on this link, from 1. */
  ordinal: integerInRangeSchema(1, 1e9),
})

const LINK = { from: node, to: node }

const ACTION = v.variant('type', [
  variant('client', { client: node, op: CLIENT_OPERATION }),
  /** A request to the coordinators, sent in the visitor's own session. */
  variant('znode', { op: ZNODE_OPERATION }),
  variant('crash', { node }),
  variant('restart', { node }),
  variant('pause', { node }),
  variant('resume', { node }),
  /** Unlike `crash`, this also loses the writes that the disk has not synced. */
  variant('power-cut', { node }),
  /** All servers and coordinators lose power at once. */
  variant('blackout', {}),
  /** Adds `costMs` to every event that the process handles. 0 restores the normal speed. */
  variant('slow', { node, costMs: numberInRangeSchema(0, 5_000) }),
  /** Sets the rate of the process's clock. A correct clock has rate 1. */
  variant('skew', { node, rate: numberInRangeSchema(0.2, 5) }),
  /** With `both`, the link is also cut or healed in the opposite direction. */
  variant('cut', { ...LINK, both: v.boolean() }),
  variant('heal', { ...LINK, both: v.boolean() }),
  /** Cuts a process off from all servers and coordinators. Clients still reach it. */
  variant('isolate', { node }),
  variant('rejoin', { node }),
  variant('heal-all', {}),
  /** Multiplies the latency of a link by `factor`. */
  variant('slow-link', { ...LINK, factor: numberInRangeSchema(1, 1_000) }),
  variant('message', {
    message: MESSAGE_NAME,
    /**
     * Links are FIFO. So `deliver` also delivers the earlier messages of the link, and `hold` and `delay`
     * also block the later ones.
     */
    do: v.picklist(['drop', 'deliver', 'hold', 'delay']),
    /** Length of a `delay`. Default: `DEFAULT_MESSAGE_DELAY_MS`. */
    byMs: v.optional(numberInRangeSchema(0, 60_000)),
  }),
  /** The operator asks a server to leave its chains, or lets it come back. */
  variant('drain', { node }),
  variant('undrain', { node }),
  /** Adds an empty server. */
  variant('add-server', {}),
  /** The operator moves the hash slot (the group of keys) that contains this key to the next chain. */
  variant('move-slot', { key }),
])

export type ClientOperation = SchemaOutput<typeof CLIENT_OPERATION>
export type ZnodeOperation = SchemaOutput<typeof ZNODE_OPERATION>
export type MessageName = SchemaOutput<typeof MESSAGE_NAME>
export type VisitorAction = SchemaOutput<typeof ACTION>
export type ReadConsistency = NonNullable<Extract<ClientOperation, { type: 'get' }>['consistency']>

/** Validates an action. Returns an error message, or null if the action is valid. */
export const validateVisitorAction = (action: unknown): string | null =>
  describeFirstSchemaError(ACTION, action)

export interface TimedVisitorAction {
  /** Virtual ms since the run began. The action comes after all events up to this time. */
  readonly atMs: number
  readonly action: VisitorAction
}
