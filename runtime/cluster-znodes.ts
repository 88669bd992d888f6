/**
 * The cluster's part of the coordinators' tree: the path of each znode, and what it holds. All content is
 * validated when it is read, because anybody with a ZooKeeper shell may have written it.
 *
 * Some formats are in other files:
 * - The orders and locks of compactions are in compaction-znodes.ts.
 * - A chain's configuration is in protocol/chain-config.ts. Replicas and clients get the same JSON in
 *   messages, and protocol/ may not import this file.
 * - The challenges to clones are in clone-znodes.ts.
 * - The record of an unfinished restore is in server/data/backup/format.ts, because backups hold it, too.
 * - The roster of nodes is in server/node/roster.ts.
 * - A user is in security/user-znode.ts. That code needs `Buffer`, and this file also runs in browsers.
 */

import * as v from 'valibot'
import { type ChainConfig, parseChainConfigJson, servingMembers } from '../protocol/chain-config.ts'
import {
  type ClusterOptions,
  clusterOptionsSchema,
  DURABILITY_MODES,
  type ReplicaReport,
  type ServerRegistration,
} from '../protocol/cluster.ts'
import { type HealthReport, healthReportSchema } from '../protocol/health.ts'
import { asChainId, asServerId, type ChainId, isValidNodeId, type ServerId } from '../protocol/ids.ts'
import {
  chainIdSchema,
  countSchema,
  epochSchema,
  incarnationSchema,
  lenientArraySchema,
  lenientObjectSchema,
  lenientRecordSchema,
  optionalIfValid,
  parseJsonWithSchema,
  portSchema,
  type Schema,
  serverIdSchema,
  slotRangesSchema,
} from '../protocol/json.ts'
import { LEASE_MS_MAX, type LeaseFence } from '../protocol/leases.ts'
import type {
  ChainResetOrder,
  ChainStatusNote,
  OperatorOrders,
  ServerDrainMode,
  SlotMoveOrder,
} from '../protocol/orders.ts'
import { type ServerDemotionRecord, serverDemotionRecordSchema } from '../protocol/probation.ts'
import { mergeRanges } from '../protocol/slots.ts'
import { registeredSpaceSchema } from '../protocol/space.ts'
import { FLOOR_MAX } from '../protocol/version-floor.ts'

export const CLUSTER_ROOT_PATH = '/catenary'

export const CLUSTER_ZNODE_PATHS = {
  cluster: '/catenary/cluster',
  servers: '/catenary/servers',
  incarnations: '/catenary/lives', // an older word for incarnations, which existing trees use
  health: '/catenary/health',
  leases: '/catenary/leases',
  fences: '/catenary/fences',
  chains: '/catenary/chains',
  manager: '/catenary/manager',
  drain: '/catenary/drain',
  orders: '/catenary/orders',
  notes: '/catenary/notes',
  probations: '/catenary/probations',
  users: '/catenary/users',
  nodes: '/catenary/nodes',
  tokens: '/catenary/tokens',
  clones: '/catenary/clones',
  slotOrders: '/catenary/slots',
  compactionOrders: '/catenary/compact',
  compactionLocks: '/catenary/compacting',
  scrubOrder: '/catenary/scrub',
  restores: '/catenary/restores',
  zxidFloor: '/catenary/zxid-floor',
} as const

export const serverRegistrationPath = (server: string) => `${CLUSTER_ZNODE_PATHS.servers}/${server}`
export const incarnationPath = (server: string, incarnation: number) =>
  `${CLUSTER_ZNODE_PATHS.incarnations}/${server}-${incarnation}`
export const healthReportPath = (server: string) => `${CLUSTER_ZNODE_PATHS.health}/${server}`
export const leasePath = (server: string) => `${CLUSTER_ZNODE_PATHS.leases}/${server}`
export const leaseFencePath = (server: string) => `${CLUSTER_ZNODE_PATHS.fences}/${server}`
export const chainConfigPath = (chain: string) => `${CLUSTER_ZNODE_PATHS.chains}/${chain}`
export const replicaReportsParentPath = (chain: string) => `${chainConfigPath(chain)}/synced`
export const replicaReportPath = (chain: string, server: string) =>
  `${replicaReportsParentPath(chain)}/${server}`
export const userZnodePath = (user: string) => `${CLUSTER_ZNODE_PATHS.users}/${user}`
export const drainOrderPath = (server: string) => `${CLUSTER_ZNODE_PATHS.drain}/${server}`
export const slotMoveOrderPath = (name: string) => `${CLUSTER_ZNODE_PATHS.slotOrders}/${name}`
export const headChangeOrderPath = (chain: string) =>
  `${CLUSTER_ZNODE_PATHS.orders}/${HEAD_ORDER_PREFIX}${chain}`
export const liftProbationOrderPath = (server: string) =>
  `${CLUSTER_ZNODE_PATHS.orders}/${LIFT_ORDER_PREFIX}${server}`
export const chainResetOrderPath = (chain: string) => `${chainConfigPath(chain)}/reset`

/** An operator's order to change a chain's head is a znode. Its name is this prefix plus the chain's id. */
const HEAD_ORDER_PREFIX = 'head-'
/** The name of an order to end a server's probation is this prefix plus the server's id. */
const LIFT_ORDER_PREFIX = 'lift-'
const BALANCE_ORDER = 'balance'
export const BALANCE_ORDER_PATH = `${CLUSTER_ZNODE_PATHS.orders}/${BALANCE_ORDER}`

/** Parses the znodes below `/catenary/orders`, given by name. Invalid orders are skipped. */
export function parseOperatorOrders(znodes: ReadonlyMap<string, string>): OperatorOrders {
  const heads = new Map<ChainId, ServerId>()
  for (const [name, data] of znodes)
    if (name.startsWith(HEAD_ORDER_PREFIX) && isValidNodeId(data))
      heads.set(asChainId(name.slice(HEAD_ORDER_PREFIX.length)), asServerId(data))
  const lifts = [...znodes.keys()].flatMap((name) =>
    name.startsWith(LIFT_ORDER_PREFIX) ? asServerId(name.slice(LIFT_ORDER_PREFIX.length)) : [],
  )
  return { heads, balance: znodes.has(BALANCE_ORDER), ...(lifts.length > 0 && { lifts }) }
}

/** Whether a znode belongs to the cluster, and not to an application that uses the same coordinators. */
export const isClusterOwnedZnodePath = (path: string): boolean =>
  path === CLUSTER_ROOT_PATH || path.startsWith(`${CLUSTER_ROOT_PATH}/`)

/**
 * The manager's explanation of a configuration change is cut to this many characters, because it appears in
 * log lines.
 */
const REASON_LENGTH_MAX = 500

/** Schemas for ids that are only compared with other ids, so that any string is acceptable. */
const anyServerIdSchema = v.pipe(v.string(), v.transform(asServerId))
const anyChainIdSchema = v.pipe(v.string(), v.transform(asChainId))

/**
 * Parses `/catenary/chains/<chain>`. Returns null if it is not a configuration of that chain. A configuration
 * without a serving member also gives null, unless the chain is marked as removed. The manager never writes
 * such a configuration, and obeying it would stop the chain permanently (docs/internals/failover.md).
 */
export function chainConfigFromJson(chain: ChainId, json: string): ChainConfig | null {
  const config = parseChainConfigJson(json)
  return config?.chain === chain && (config.removed || servingMembers(config).length > 0) ? config : null
}

/** The fields that the manager writes beside a configuration. */
const annotationsSchema = lenientObjectSchema({
  clusterId: optionalIfValid(v.string()),
  reason: optionalIfValid(v.string()),
})

/** Returns the id of the cluster for which a configuration was written, or null if it names none. */
export const clusterIdFromConfigJson = (json: string): string | null =>
  parseJsonWithSchema(annotationsSchema, json)?.clusterId ?? null

/** Returns the reason that the manager stored with a configuration, or null if there is none. */
export const changeReasonFromConfigJson = (json: string): string | null =>
  parseJsonWithSchema(annotationsSchema, json)?.reason?.slice(0, REASON_LENGTH_MAX) ?? null

const damageSchema = v.fallback(v.string(), 'unknown')
const nonZeroPortSchema = v.pipe(portSchema, v.minValue(1))
/**
 * Validates a server's list of the chains that it has on disk. An incomplete entry is dropped instead of
 * guessed, because the manager uses these entries to decide which server may restore a chain.
 */
const holdsSchema = lenientRecordSchema(
  v.object({
    epoch: epochSchema,
    last: countSchema,
    lastEpoch: v.exactOptional(epochSchema),
    commit: countSchema,
    unreadable: v.exactOptional(v.fallback(countSchema, 0)),
    damage: v.exactOptional(damageSchema),
    mayLackWrites: v.exactOptional(v.literal(true)),
    servedAs: v.exactOptional(incarnationSchema),
  }),
)

const registrationSchema: Schema<ServerRegistration> = lenientObjectSchema({
  server: serverIdSchema,
  clusterId: optionalIfValid(v.string()),
  incarnation: incarnationSchema,
  formerIncarnations: optionalIfValid(v.array(incarnationSchema)),
  // Other processes connect to this address, so reject a host or port that a socket would not accept.
  host: v.pipe(v.string(), v.nonEmpty()),
  port: portSchema,
  httpPort: v.fallback(countSchema, 0),
  redisPort: optionalIfValid(nonZeroPortSchema),
  isRedisProxy: optionalIfValid(v.boolean()),
  redisReplicaPort: optionalIfValid(nonZeroPortSchema),
  zone: v.fallback(v.string(), ''),
  site: optionalIfValid(v.pipe(v.string(), v.check(isValidNodeId))),
  dataId: v.fallback(v.string(), ''),
  copyId: optionalIfValid(v.string()),
  holds: v.fallback(holdsSchema, () => ({})),
  seen: v.fallback(lenientRecordSchema(epochSchema), () => ({})),
  bytes: optionalIfValid(lenientRecordSchema(countSchema)),
  durability: optionalIfValid(v.picklist(DURABILITY_MODES)),
  sessionTimeoutMs: optionalIfValid(countSchema),
  followedTimeoutMs: optionalIfValid(countSchema),
  draining: v.fallback(v.boolean(), false),
  full: optionalIfValid(v.literal(true)),
  space: optionalIfValid(registeredSpaceSchema),
  protocolVersion: optionalIfValid(countSchema),
})

/** Parses `/catenary/servers/<server>`. Returns null if it is not a valid registration. */
export const serverRegistrationFromJson = (json: string): ServerRegistration | null =>
  parseJsonWithSchema(registrationSchema, json)

const leaseSchema = v.object({ ms: v.pipe(countSchema, v.maxValue(LEASE_MS_MAX)) })

/** Parses `/catenary/leases/<server>`. If it states no valid length, the result is `LEASE_MS_MAX`. */
export const leaseMsFromJson = (json: string): number =>
  parseJsonWithSchema(leaseSchema, json)?.ms ?? LEASE_MS_MAX

const fenceSchema = v.object({ isRaised: v.boolean() })

/**
 * Parses `/catenary/fences/<server>`. An invalid fence counts as not raised, so the manager never relies on
 * it to drop a member.
 */
export const leaseFenceFromJson = (json: string): LeaseFence =>
  parseJsonWithSchema(fenceSchema, json) ?? { isRaised: false }

/** Parses `/catenary/cluster`. Returns null if it holds no valid options. */
export const clusterOptionsFromJson = (json: string): ClusterOptions | null =>
  parseJsonWithSchema(clusterOptionsSchema, json)

/** Returns the id of the cluster that the data of `/catenary/cluster` names, or null if it names none. */
export const clusterIdInZnodeData = (data: Uint8Array | null): string | null =>
  (data && clusterOptionsFromJson(new TextDecoder().decode(data))?.clusterId) ?? null

const replicaReportSchema: Schema<ReplicaReport> = lenientObjectSchema({
  server: anyServerIdSchema,
  incarnation: incarnationSchema,
  epoch: epochSchema,
  state: v.picklist(['member', 'synced', 'serving', 'left', 'yielded', 'failed']),
  suspects: v.fallback(v.nullable(anyServerIdSchema), null),
  damage: optionalIfValid(v.string()),
  hasLostRow: optionalIfValid(v.literal(true)),
  isOutvoted: optionalIfValid(v.literal(true)),
  isJoinerBehind: optionalIfValid(v.literal(true)),
  outrunsJoiner: optionalIfValid(v.literal(true)),
  refusal: optionalIfValid(v.string()),
  took: optionalIfValid(
    lenientObjectSchema({ move: countSchema, epoch: epochSchema, version: optionalIfValid(countSchema) }),
  ),
  copied: optionalIfValid(v.object({ move: countSchema, steps: countSchema, bytes: countSchema })),
  caughtUp: optionalIfValid(countSchema),
})

/** Parses `/catenary/chains/<chain>/synced/<server>`. Returns null if it is not a valid report. */
export const replicaReportFromJson = (json: string): ReplicaReport | null =>
  parseJsonWithSchema(replicaReportSchema, json)

/** Parses `/catenary/health/<server>`. Returns null if it is not a valid report. */
export const healthReportFromJson = (json: string): HealthReport | null =>
  parseJsonWithSchema(healthReportSchema, json)

/**
 * The range of the zxid floor, to which the zxids skip after a restore (coordinator/process/zxid-floor.ts).
 * It is a time in microseconds between the years 2001 and 2096. So a zxid stays below 2^52, and fits into a
 * JavaScript number and into the version of `/zookeeper/config`.
 */
export const ZXID_FLOOR_MIN = 1e15

/** Parses `/catenary/zxid-floor`, a decimal number. Returns null if it is invalid or out of range. */
export function zxidFloorFromText(text: string): number | null {
  const floor = /^\d{16}$/.test(text) ? Number(text) : 0
  return floor >= ZXID_FLOOR_MIN && floor <= FLOOR_MAX ? floor : null
}

const FORCE = 'force'

/** Encodes `/catenary/drain/<server>`. Null means a znode without data. */
export const drainOrderToZnodeData = (mode: ServerDrainMode): string | null =>
  mode === 'at-once' ? FORCE : null

/**
 * Parses `/catenary/drain/<server>`, an operator's order that a server leave all its chains. With the content
 * `force` it leaves at once. With any other content it waits for replacements.
 */
export const drainOrderFromZnodeData = (data: string): ServerDrainMode =>
  data === FORCE ? 'at-once' : 'once-replaced'

const resetSchema = v.object({
  server: anyServerIdSchema,
  incarnation: v.fallback(v.nullable(incarnationSchema), null),
})

/** Parses `/catenary/chains/<chain>/reset`. Returns null if it is not a valid order. */
export const chainResetOrderFromJson = (json: string): ChainResetOrder | null =>
  parseJsonWithSchema(resetSchema, json)

/**
 * Encodes an order to move hash slots, for a znode below `/catenary/slots`. These znodes have sequence
 * numbers in their names, which show which order is older.
 */
export const slotMoveOrderToJson = ({ to, slots }: Omit<SlotMoveOrder, 'name'>): string =>
  JSON.stringify({ to, slots })

const slotOrderSchema = v.object({ to: chainIdSchema, slots: slotRangesSchema })

/** Parses `/catenary/slots/<name>`. Returns null if it is not a valid order. */
export function slotMoveOrderFromJson(name: string, json: string): SlotMoveOrder | null {
  const order = parseJsonWithSchema(slotOrderSchema, json)
  return order === null ? null : { name, to: order.to, slots: mergeRanges(order.slots) }
}

/** The most notes, or probations, that the manager stores. Each of the two lists must fit into one znode. */
const LIST_ITEMS_MAX = 1000

export const chainStatusNotesToJson = (notes: readonly ChainStatusNote[]): string =>
  JSON.stringify(
    notes.slice(0, LIST_ITEMS_MAX).map(({ chain, reason, isProgress, isShortage, needsServers }) => ({
      chain,
      reason,
      isProgress,
      isShortage,
      needsServers,
    })),
  )

const notesSchema = lenientArraySchema(
  lenientObjectSchema({
    chain: anyChainIdSchema,
    reason: v.string(),
    isProgress: optionalIfValid(v.boolean()),
    isShortage: optionalIfValid(v.boolean()),
    needsServers: optionalIfValid(v.boolean()),
  }),
)

/** Parses `/catenary/notes`, the leading manager's notes about chains. Invalid notes are skipped. */
export const chainStatusNotesFromJson = (json: string): ChainStatusNote[] =>
  parseJsonWithSchema(notesSchema, json) ?? []

/**
 * Encodes `/catenary/probations`: the records of demoted servers, which say how long each must stay out. If
 * there are too many, the last ones are kept.
 */
export const serverProbationsToJson = (probations: readonly ServerDemotionRecord[]): string =>
  JSON.stringify(probations.slice(-LIST_ITEMS_MAX))

const probationsSchema = lenientArraySchema(serverDemotionRecordSchema)

/** Parses `/catenary/probations`. Invalid records are skipped. */
export const serverProbationsFromJson = (json: string): ServerDemotionRecord[] =>
  parseJsonWithSchema(probationsSchema, json) ?? []
