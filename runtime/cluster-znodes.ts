/**
 * The cluster's part of the coordinators' tree: the path of each znode, and what it holds. Everything is read
 * with care, because anybody with a ZooKeeper shell may have written it.
 *
 * Two formats are in other files:
 * - A chain's configuration is in protocol/chain-config.ts. Replicas and clients get the same JSON in
 *   messages, and protocol/ may not import this file.
 * - A user is in security/user-znode.ts. The simulator and the page run this file, and they have no `Buffer`.
 */

import * as v from 'valibot'
import type { ChainNote, DrainOrder, Orders, ResetOrder, SlotOrder } from '../coordinator/manager/view.ts'
import { type ChainConfig, configFromJson, servingMembers } from '../protocol/chain-config.ts'
import {
  type ClusterOptions,
  clusterOptionsSchema,
  DURABILITIES,
  type ReplicaReport,
  type ServerRegistration,
} from '../protocol/cluster.ts'
import { asChainId, asServerId, type ChainId, isNodeId, type ServerId } from '../protocol/ids.ts'
import {
  chainId,
  count,
  epoch,
  ifValid,
  incarnation,
  lenientObject,
  parseJson,
  port,
  type Schema,
  serverId,
  slotRanges,
  validByName,
  validItems,
} from '../protocol/json.ts'
import { joinRanges } from '../protocol/slots.ts'

export const TREE = '/catenary'

export const PATHS = {
  cluster: '/catenary/cluster',
  servers: '/catenary/servers',
  incarnations: '/catenary/lives',
  chains: '/catenary/chains',
  manager: '/catenary/manager',
  drain: '/catenary/drain',
  orders: '/catenary/orders',
  notes: '/catenary/notes',
  users: '/catenary/users',
  slotOrders: '/catenary/slots',
} as const

export const serverPath = (server: string) => `${PATHS.servers}/${server}`
export const incarnationPath = (server: string, incarnation: number) =>
  `${PATHS.incarnations}/${server}-${incarnation}`
export const chainPath = (chain: string) => `${PATHS.chains}/${chain}`
export const syncedPath = (chain: string) => `${chainPath(chain)}/synced`
export const reportPath = (chain: string, server: string) => `${syncedPath(chain)}/${server}`
export const userPath = (user: string) => `${PATHS.users}/${user}`
export const drainPath = (server: string) => `${PATHS.drain}/${server}`
export const slotOrderPath = (name: string) => `${PATHS.slotOrders}/${name}`
export const headOrderPath = (chain: string) => `${PATHS.orders}/${HEAD_ORDER}${chain}`
export const resetPath = (chain: string) => `${chainPath(chain)}/reset`

/** Names of orders to move a head begin with this, and end with the chain. */
const HEAD_ORDER = 'head-'
const BALANCE_ORDER = 'balance'
export const BALANCE_ORDER_PATH = `${PATHS.orders}/${BALANCE_ORDER}`

/** `/catenary/orders/<name>`, with the znodes' names and contents. Anything that is no order is left out. */
export function ordersFromData(znodes: ReadonlyMap<string, string>): Orders {
  const heads = new Map<ChainId, ServerId>()
  for (const [name, data] of znodes)
    if (name.startsWith(HEAD_ORDER) && isNodeId(data))
      heads.set(asChainId(name.slice(HEAD_ORDER.length)), asServerId(data))
  return { heads, balance: znodes.has(BALANCE_ORDER) }
}

/** Whether a znode belongs to the cluster, and not to an application that uses the same coordinators. */
export const isInTree = (path: string): boolean => path === TREE || path.startsWith(`${TREE}/`)

/** Number of characters of a reason that are shown: it goes into a log. */
const REASON_SHOWN = 500

/** Names that are only compared with others, so any text will do. */
const anyServer = v.pipe(v.string(), v.transform(asServerId))
const anyChain = v.pipe(v.string(), v.transform(asChainId))

/**
 * `/catenary/chains/<chain>`; null where it is no configuration of that chain, or one that no member serves.
 * No manager writes that unless it removes the chain, and a server that obeyed it would put the chain out of
 * service for good (ARCHITECTURE §4).
 */
export function chainFromJson(chain: ChainId, json: string): ChainConfig | null {
  const config = configFromJson(json)
  return config?.chain === chain && (config.removed || servingMembers(config).length > 0) ? config : null
}

/** The fields that the manager writes beside a configuration. */
const annotationsSchema = lenientObject({ clusterId: ifValid(v.string()), reason: ifValid(v.string()) })

/** The cluster for which the manager wrote that configuration; null where an older version wrote it. */
export const ownerFromJson = (json: string): string | null =>
  parseJson(annotationsSchema, json)?.clusterId ?? null

/** Why the manager wrote that configuration, as it says beside it; null where nobody said. */
export const reasonFromJson = (json: string): string | null =>
  parseJson(annotationsSchema, json)?.reason?.slice(0, REASON_SHOWN) ?? null

const openPort = v.pipe(port, v.minValue(1))
/** An incomplete entry is left out, because the manager decides by these entries who may seed a chain. */
const holdsSchema = validByName(
  v.object({ epoch, last: count, commit: count, unreadable: v.exactOptional(v.fallback(count, 0)) }),
)

const registrationSchema: Schema<ServerRegistration> = lenientObject({
  server: serverId,
  clusterId: ifValid(v.string()),
  incarnation,
  // Every reader dials this address: a name or a port that no socket takes must not get that far.
  host: v.pipe(v.string(), v.nonEmpty()),
  port,
  httpPort: v.fallback(count, 0),
  redisPort: ifValid(openPort),
  redisReplicaPort: ifValid(openPort),
  zone: v.fallback(v.string(), ''),
  dataId: v.fallback(v.string(), ''),
  holds: v.fallback(holdsSchema, () => ({})),
  seen: v.fallback(validByName(epoch), () => ({})),
  bytes: ifValid(validByName(count)),
  durability: ifValid(v.picklist(DURABILITIES)),
  sessionTimeoutMs: ifValid(count),
  followedTimeoutMs: ifValid(count),
  draining: v.fallback(v.boolean(), false),
  full: ifValid(v.literal(true)),
  protocolVersion: ifValid(count),
})

/** `/catenary/servers/<id>`; null where it is no registration. */
export const registrationFromJson = (json: string): ServerRegistration | null =>
  parseJson(registrationSchema, json)

/** `/catenary/cluster`; null where it holds no options. */
export const clusterOptionsFromJson = (json: string): ClusterOptions | null =>
  parseJson(clusterOptionsSchema, json)

const reportSchema: Schema<ReplicaReport> = lenientObject({
  server: anyServer,
  incarnation,
  epoch,
  state: v.picklist(['member', 'synced', 'serving', 'left', 'yielded', 'failed']),
  suspects: v.fallback(v.nullable(anyServer), null),
  took: ifValid(lenientObject({ move: count, epoch, version: ifValid(count) })),
})

/** `/catenary/chains/<id>/synced/<server>`; null where it is no report. */
export const reportFromJson = (json: string): ReplicaReport | null => parseJson(reportSchema, json)

const FORCE = 'force'
export const drainToData = (order: DrainOrder): string | null => (order === 'at-once' ? FORCE : null)

/** `/catenary/drain/<server>`: what counts is that it is there. */
export const drainFromData = (data: string): DrainOrder => (data === FORCE ? 'at-once' : 'once-replaced')

const resetSchema = v.object({ server: anyServer, incarnation: v.fallback(v.nullable(incarnation), null) })

/** `/catenary/chains/<id>/reset`; null where it is no order. */
export const resetFromJson = (json: string): ResetOrder | null => parseJson(resetSchema, json)

/** The content of a znode below `/catenary/slots`. The znodes are sequential: their names say the order. */
export const slotOrderToJson = ({ to, slots }: Omit<SlotOrder, 'name'>): string =>
  JSON.stringify({ to, slots })

const slotOrderSchema = v.object({ to: chainId, slots: slotRanges })

/** `/catenary/slots/<name>`; null where it is no order. */
export function slotOrderFromJson(name: string, json: string): SlotOrder | null {
  const order = parseJson(slotOrderSchema, json)
  return order === null ? null : { name, to: order.to, slots: joinRanges(order.slots) }
}

/** Number of chains in the notes: one znode holds them all. */
const NOTES_MAX = 1000

export const notesToJson = (notes: readonly ChainNote[]): string =>
  JSON.stringify(notes.slice(0, NOTES_MAX).map(({ chain, reason }) => ({ chain, reason })))

const notesSchema = validItems(v.object({ chain: anyChain, reason: v.string() }))

/** `/catenary/notes`: what the manager in office says about chains. Anything that is no note is left out. */
export const notesFromJson = (json: string): ChainNote[] => parseJson(notesSchema, json) ?? []
