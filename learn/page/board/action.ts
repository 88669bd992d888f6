/**
 * All actions that a visitor can perform in a run. Each action is recorded with its time, so a link that
 * contains all actions can replay the run.
 */
import {
  type Check,
  flag,
  maybe,
  nullable,
  number,
  type OneOf,
  oneOf,
  recordOf,
  text,
  whole,
} from './checks.ts'

/** The highest event number or message number that an action may name. */
export const EVENTS_MAX = 1e9

const node: Check<string> = (value) =>
  typeof value === 'string' && /^(n|coordinator-|client-)[1-9][0-9]?$/.test(value)
    ? null
    : 'must name a process, as n1, coordinator-1 or client-1'

const path: Check<string> = (value) =>
  typeof value === 'string' && /^(\/[A-Za-z0-9._-]{1,40}){1,8}$/.test(value)
    ? null
    : 'must be a path, as /app/lock'

const key = text(1, 64)
const value = text(0, 256)

const CLIENT_OPERATIONS = {
  put: { key, value },
  append: { key, value },
  increment: { key, by: whole(-1_000_000, 1_000_000) },
  /** If `expect` is null, the key must be absent. */
  cas: { key, expect: nullable(value), value },
  delete: { key },
  get: {
    key,
    /** The replica that must answer. By default the client chooses one. */
    at: maybe(node),
    /** Default: strong. */
    consistency: maybe(oneOf('strong', 'eventual', 'bounded-age', 'bounded-versions')),
    /** The staleness bound: in ms for `bounded-age`, in versions for `bounded-versions`. */
    bound: maybe(whole(0, 1_000_000)),
  },
}

const ZNODE_OPERATIONS = {
  create: { path, data: value, ephemeral: maybe(flag), sequential: maybe(flag) },
  set: { path, data: value },
  get: { path, watch: maybe(flag) },
  delete: { path },
  sync: { path },
}

const LINK = { from: node, to: node }

const ACTIONS = {
  client: { client: node, op: recordOf(CLIENT_OPERATIONS) },
  /** A request to the coordinators, sent in the visitor's own session. */
  znode: { op: recordOf(ZNODE_OPERATIONS) },
  crash: { node },
  restart: { node },
  pause: { node },
  resume: { node },
  'power-cut': { node },
  /** All servers and coordinators lose power at once. */
  blackout: {},
  /** Adds `costMs` to every event that the process handles. 0 restores the normal speed. */
  slow: { node, costMs: number(0, 5_000) },
  /** Sets the rate of the process's clock. A correct clock has rate 1. */
  skew: { node, rate: number(0.2, 5) },
  cut: { ...LINK, both: flag },
  heal: { ...LINK, both: flag },
  /** Cuts a process off from all servers and coordinators. Clients still reach it. */
  isolate: { node },
  rejoin: { node },
  'heal-all': {},
  'slow-link': { ...LINK, factor: number(1, 1_000) },
  message: {
    id: whole(1, EVENTS_MAX),
    /**
     * Links are FIFO. So `deliver` also delivers the earlier messages of the link, and `hold` and `delay`
     * also block the later ones.
     */
    do: oneOf('drop', 'deliver', 'hold', 'delay'),
    /** Length of a `delay`. Default: 100. */
    byMs: maybe(number(0, 60_000)),
  },
  /** The operator asks a server to leave its chains, or lets it come back. */
  drain: { node },
  undrain: { node },
  /** Adds an empty server. */
  'add-server': {},
  /** The operator moves the hash slot (the group of keys) that contains this key to the next chain. */
  'move-slot': { key },
}

export type ClientOperation = OneOf<typeof CLIENT_OPERATIONS>
export type ZnodeOperation = OneOf<typeof ZNODE_OPERATIONS>
export type Action = OneOf<typeof ACTIONS>
export type ReadConsistency = NonNullable<Extract<ClientOperation, { type: 'get' }>['consistency']>

/** Validates an action. Returns an error message, or null if the action is valid. */
export const wrongAction = recordOf(ACTIONS)

export interface TimedAction {
  /** Virtual ms since the run began. */
  readonly atMs: number
  /**
   * The number of simulator events that run before the action. If it is omitted, as in handwritten scenarios,
   * the action runs after all events up to `atMs`.
   */
  readonly after?: number
  readonly action: Action
}
