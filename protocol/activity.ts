/**
 * The report on what the clients of one process are doing. The process serves it to admins at `/top`, and
 * `catenary top` merges the reports of a cluster. It never holds a value. A key or a name is a string with
 * one character for each byte. A client chooses it, so it must be escaped before it is shown.
 *
 * A *holder* is a client that holds delegations, which let it cache or mirror keys. A write of such a key
 * waits for the holder.
 */

import * as v from 'valibot'
import type { SchemaOutput } from './json.ts'

export const ACTIVITY_LIMITS = {
  /** A process counts requests for this long before it returns a report. */
  windowMs: 2000,
  /** A report lists at most this many clients, this many keys, and this many holders. */
  rowsMax: 100,
  /** A holder is reported with at most this many prefixes. */
  prefixesMax: 8,
  /** A request is slow if it takes at least this long. */
  slowMs: 50,
  slowRequestsMax: 128,
  /** A client with an old password is reported for this long after its connection has closed. */
  closedClientMs: 600_000,
  closedClientsMax: 10_000,
  /** Longer keys and names are cut. */
  keyBytesMax: 512,
  nameBytesMax: 64,
} as const

export type ClientIdentity = SchemaOutput<typeof clientSchema>
const clientSchema = v.object({
  listener: v.picklist(['native', 'redis', 'http', 'zookeeper']),
  /** `host:port` of one of the client's connections. Over NATS, it is the client's id. */
  address: v.string(),
  /** The user is empty if the client has not logged in. */
  user: v.string(),
  name: v.string(),
  usesOldPassword: v.boolean(),
})

export type BusyClient = SchemaOutput<typeof busyClientSchema>
const busyClientSchema = v.object({
  client: clientSchema,
  requestsPerSecond: v.number(),
  /** The rate of writes is null at a coordinator, which does not count them for each connection. */
  writesPerSecond: v.nullable(v.number()),
  errorsPerSecond: v.number(),
})

export type HotKey = SchemaOutput<typeof hotKeySchema>
const hotKeySchema = v.object({
  key: v.string(),
  readsPerSecond: v.number(),
  writesPerSecond: v.number(),
  /** Strong reads that found the key dirty here. Their callers may be connected to another server. */
  dirtyReadsPerSecond: v.number(),
  /** The busiest clients of this key, the busiest first. */
  clients: v.array(v.object({ client: clientSchema, requestsPerSecond: v.number() })),
})

export type SlowRequest = SchemaOutput<typeof slowRequestSchema>
const slowRequestSchema = v.object({
  /** The number of earlier slow requests since the server started. */
  id: v.number(),
  endedAtWallMs: v.number(),
  durationMs: v.number(),
  client: clientSchema,
  operation: v.string(),
  /** The first key of the request, if it has one. */
  key: v.nullable(v.string()),
})

export type OldPasswordClient = SchemaOutput<typeof oldPasswordClientSchema>
const oldPasswordClientSchema = v.object({
  client: clientSchema,
  openConnections: v.number(),
  /** The time since its last connection closed, or 0 while one is open. */
  lastSeenMsAgo: v.number(),
})

/** A holder, and how long writes have waited for it. Delays that the head has caused do not count. */
export type DelegationHolder = SchemaOutput<typeof holderSchema>
const holderSchema = v.object({
  /** The client's id, which is the same at all servers. */
  id: v.string(),
  client: clientSchema,
  /** The prefixes of its mirrors. */
  prefixes: v.array(v.string()),
  hasCache: v.boolean(),
  /** The total time for which it has kept writes waiting. */
  waitedMs: v.number(),
  longestWaitMs: v.number(),
  /** How often it has kept a write waiting for longer than the setting `lateAfterMs`. */
  lateCount: v.number(),
  /** The time until a paused holder gets delegations again, or 0 if this holder is not paused. */
  pausedForMs: v.number(),
})

/** Sorts paused holders first, then by how often a holder was late, then by its total wait. */
export const worstHolderFirst = (a: DelegationHolder, b: DelegationHolder): number =>
  Math.sign(b.pausedForMs) - Math.sign(a.pausedForMs) || b.lateCount - a.lateCount || b.waitedMs - a.waitedMs

export type ActivityReport = SchemaOutput<typeof activityReportSchema>
export const activityReportSchema = v.object({
  clients: v.array(busyClientSchema),
  keys: v.array(hotKeySchema),
  slowRequests: v.array(slowRequestSchema),
  /** All clients that use an old password, also idle ones. This list is not sampled. */
  oldPasswordClients: v.array(oldPasswordClientSchema),
  /** Only data servers report holders. */
  holders: v.exactOptional(v.array(holderSchema)),
})

/**
 * Returns a text that is the same for all connections that count as one client. It leaves out the client's
 * port, because a pool, or a script that connects for each request, would otherwise never look busy.
 */
export const clientGroupId = ({ listener, address, user, name, usesOldPassword }: ClientIdentity): string =>
  `${listener} ${address.replace(/:\d+$/, '')} ${user} ${usesOldPassword} ${name}`
