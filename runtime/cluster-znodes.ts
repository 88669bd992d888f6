/**
 * The cluster's part of the coordinators' tree: the path of each znode, and what it holds. Everything is read
 * with care, because anybody with a ZooKeeper shell may have written it.
 *
 * Two formats are in other files:
 * - A chain's configuration is in protocol/chain-config.ts. Replicas and clients get the same JSON in
 *   messages, and protocol/ may not import this file.
 * - A user is in security/user-znode.ts. The simulator and the page run this file, and they have no `Buffer`.
 */
import type { ChainNote, DrainOrder, Orders, ResetOrder, SlotOrder } from '../coordinator/manager/view.ts'
import { type ChainConfig, configFromJson, isSlotRange, servingMembers } from '../protocol/chain-config.ts'
import {
  type ClusterOptions,
  DURABILITIES,
  REPLICATIONS,
  type ReplicaReport,
  type ServerRegistration,
} from '../protocol/cluster.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asServerId,
  type ChainId,
  isNodeId,
  type ServerId,
} from '../protocol/ids.ts'
import { joinRanges, SLOT_COUNT } from '../protocol/slots.ts'

export const TREE = '/catenary'

export const PATHS = {
  cluster: '/catenary/cluster',
  servers: '/catenary/servers',
  lives: '/catenary/lives',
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
  `${PATHS.lives}/${server}-${incarnation}`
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

const parse = (json: string): Record<string, unknown> | null => {
  try {
    const data: unknown = JSON.parse(json)
    return isRecord(data) ? data : null
  } catch {
    return null
  }
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isPort = (value: unknown): value is number => isCount(value) && value > 0 && value <= 0xffff

/**
 * `/catenary/chains/<chain>`; null where it is no configuration of that chain, or one that no member serves.
 * No manager writes that unless it removes the chain, and a server that obeyed it would put the chain out of
 * service for good (ARCHITECTURE §4).
 */
export function chainFromJson(chain: ChainId, json: string): ChainConfig | null {
  const config = configFromJson(json)
  return config?.chain === chain && (config.removed || servingMembers(config).length > 0) ? config : null
}

/** The cluster for which the manager wrote that configuration; null where an older version wrote it. */
export function ownerFromJson(json: string): string | null {
  const owner = parse(json)?.['clusterId']
  return typeof owner === 'string' ? owner : null
}

/** Why the manager wrote that configuration, as it says beside it; null where nobody said. */
export function reasonFromJson(json: string): string | null {
  const reason = parse(json)?.['reason']
  return typeof reason === 'string' ? reason.slice(0, REASON_SHOWN) : null
}

/** `/catenary/servers/<id>`; null where it is no registration. */
export function registrationFromJson(json: string): ServerRegistration | null {
  const data = parse(json)
  if (data === null) return null
  const { server, clusterId, incarnation, host, port, httpPort, zone, dataId } = data
  const { redisPort, redisReplicaPort, sessionTimeoutMs, followedTimeoutMs } = data
  if (typeof server !== 'string' || !isNodeId(server) || !isCount(incarnation)) return null
  // Every reader dials this address: a name or a port that no socket takes must not get that far.
  if (typeof host !== 'string' || host === '' || !isCount(port) || port > 0xffff) return null
  return {
    server: asServerId(server),
    ...(typeof clusterId === 'string' && { clusterId }),
    incarnation: asIncarnation(incarnation),
    host,
    port,
    httpPort: isCount(httpPort) ? httpPort : 0,
    ...(isPort(redisPort) && { redisPort }),
    ...(isPort(redisReplicaPort) && { redisReplicaPort }),
    zone: typeof zone === 'string' ? zone : '',
    dataId: typeof dataId === 'string' ? dataId : '',
    holds: holdsFromData(data['holds']),
    seen: countsFromData(data['seen']),
    ...(isRecord(data['bytes']) && { bytes: countsFromData(data['bytes']) }),
    ...durabilityFromData(data['durability']),
    ...(isCount(sessionTimeoutMs) && { sessionTimeoutMs }),
    ...(isCount(followedTimeoutMs) && { followedTimeoutMs }),
    draining: data['draining'] === true,
    ...(data['full'] === true && { full: true }),
    ...(data['movesSlots'] === true && { movesSlots: true }),
  }
}

function durabilityFromData(data: unknown): Pick<ServerRegistration, 'durability'> {
  const durability = DURABILITIES.find((known) => known === data)
  return durability === undefined ? {} : { durability }
}

/** Keeps only complete entries: the manager decides by them who may seed a chain. */
function holdsFromData(data: unknown): ServerRegistration['holds'] {
  const holds: Record<string, unknown> = {}
  for (const [chain, held] of Object.entries(isRecord(data) ? data : {})) {
    if (isRecord(held) && isCount(held['epoch']) && isCount(held['last']) && isCount(held['commit']))
      holds[chain] = held
  }
  return holds as ServerRegistration['holds']
}

function countsFromData<Count extends number>(data: unknown): Record<ChainId, Count> {
  const counts = Object.entries(isRecord(data) ? data : {}).filter(([, count]) => isCount(count))
  return Object.fromEntries(counts) as Record<ChainId, Count>
}

/** `/catenary/cluster`; null where it holds no options. */
export function clusterOptionsFromJson(json: string): ClusterOptions | null {
  const data = parse(json)
  if (data === null) return null
  const {
    clusterId,
    chainCount,
    replicationFactor,
    durability,
    replication = 'craq',
    sessionTimeoutMs,
    generation,
    revision,
    replaced,
    unwantedChains,
  } = data
  const isDurability = DURABILITIES.find((known) => known === durability)
  const isReplication = REPLICATIONS.find((known) => known === replication)
  if (typeof clusterId !== 'string' || !isCount(chainCount) || !isCount(replicationFactor)) return null
  if (isDurability === undefined || isReplication === undefined || !isCount(sessionTimeoutMs)) return null
  if (chainCount < 1 || chainCount > SLOT_COUNT || replicationFactor < 1) return null
  return {
    clusterId,
    chainCount,
    replicationFactor,
    durability: isDurability,
    replication: isReplication,
    sessionTimeoutMs,
    ...(data['autoBalance'] === true && { autoBalance: true }),
    ...(Array.isArray(unwantedChains) && {
      unwantedChains: unwantedChains.filter((chain) => typeof chain === 'string').map(asChainId),
    }),
    ...chainReplicasFromData(data['chainReplicas']),
    ...(isCount(generation) && generation > 0 && { generation }),
    ...(isCount(revision) && revision > 0 && { revision }),
    ...(typeof replaced === 'string' && { replaced }),
  }
}

/** Keeps only what can be obeyed: at least one member. */
function chainReplicasFromData(data: unknown): Pick<ClusterOptions, 'chainReplicas'> {
  const wanted = Object.entries(isRecord(data) ? data : {}).filter(([, count]) => isCount(count) && count > 0)
  return wanted.length === 0 ? {} : { chainReplicas: Object.fromEntries(wanted) as Record<ChainId, number> }
}

const STATES: readonly ReplicaReport['state'][] = ['member', 'synced', 'serving', 'left', 'yielded', 'failed']

/** `/catenary/chains/<id>/synced/<server>`; null where it is no report. */
export function reportFromJson(json: string): ReplicaReport | null {
  const data = parse(json)
  const state = STATES.find((known) => known === data?.['state'])
  if (!data || !state || typeof data['server'] !== 'string') return null
  const { server, incarnation, epoch, suspects, took } = data
  if (!isCount(incarnation) || !isCount(epoch)) return null
  return {
    server: asServerId(server),
    incarnation: asIncarnation(incarnation),
    epoch: asEpoch(epoch),
    state,
    suspects: typeof suspects === 'string' ? asServerId(suspects) : null,
    ...(isRecord(took) &&
      isCount(took['move']) &&
      isCount(took['epoch']) && {
        took: {
          move: took['move'],
          epoch: asEpoch(took['epoch']),
          ...(isCount(took['version']) && { version: took['version'] }),
        },
      }),
  }
}

const FORCE = 'force'
export const drainToData = (order: DrainOrder): string | null => (order === 'at-once' ? FORCE : null)

/** `/catenary/drain/<server>`: what counts is that it is there. */
export const drainFromData = (data: string): DrainOrder => (data === FORCE ? 'at-once' : 'once-replaced')

/** `/catenary/chains/<id>/reset`; null where it is no order. */
export function resetFromJson(json: string): ResetOrder | null {
  const data = parse(json)
  if (typeof data?.['server'] !== 'string') return null
  const { server, incarnation } = data
  return { server: asServerId(server), incarnation: isCount(incarnation) ? asIncarnation(incarnation) : null }
}

/** The content of a znode below `/catenary/slots`. The znodes are sequential: their names say the order. */
export const slotOrderToJson = ({ to, slots }: Omit<SlotOrder, 'name'>): string =>
  JSON.stringify({ to, slots })

/** `/catenary/slots/<name>`; null where it is no order. */
export function slotOrderFromJson(name: string, json: string): SlotOrder | null {
  const { to, slots } = parse(json) ?? {}
  if (typeof to !== 'string' || !isNodeId(to) || !Array.isArray(slots)) return null
  return slots.every(isSlotRange) ? { name, to: asChainId(to), slots: joinRanges(slots) } : null
}

/** Number of chains in the notes: one znode holds them all. */
const NOTES_MAX = 1000

export const notesToJson = (notes: readonly ChainNote[]): string =>
  JSON.stringify(notes.slice(0, NOTES_MAX).map(({ chain, reason }) => ({ chain, reason })))

/** `/catenary/notes`: what the manager in office says about chains. Anything that is no note is left out. */
export function notesFromJson(json: string): ChainNote[] {
  const notes: unknown = parse(json)
  if (!Array.isArray(notes)) return []
  return notes.flatMap((note: { chain?: unknown; reason?: unknown } | null) =>
    typeof note?.chain === 'string' && typeof note.reason === 'string'
      ? [{ chain: asChainId(note.chain), reason: note.reason }]
      : [],
  )
}
