/**
 * CLUSTER shows chains as shards of a Redis Cluster. Node, master and replica have Redis's meanings here
 * (`RedisClusterNode`).
 */
import { asKey } from '../../../protocol/ids.ts'
import { SLOT_COUNT, type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import { checkArity } from '../command.ts'
import {
  type AsyncReply,
  type RedisSession,
  requireClusterMode,
  type SessionCommand,
  type SessionCommandHandler,
} from '../connection/session.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { ChainMemberRedisEndpoint, RedisClusterNode } from '../routing/topology.ts'
import { formatInfoFields } from './info-reply.ts'
import { scanKeysInSlot } from './scanning.ts'
import {
  alwaysFailingSubcommand,
  createSubcommandDispatcher,
  replyEmptyArray,
  replyZero,
  type SubcommandTable,
} from './subcommands.ts'

/**
 * The offset of a Redis node's cluster bus port. Our servers have no such port, but the reply needs the
 * field.
 */
const BUS_PORT_OFFSET = 10_000
const PORT_MAX = 65_535

function writeEndpoint({ id, address }: ChainMemberRedisEndpoint, reply: ReplyWriter): void {
  reply.array(4)
  reply.text(address.host)
  reply.integer(address.port)
  reply.text(id)
  reply.array(0) // further addresses
}

const slots: SessionCommandHandler = ({ listener: { topology } }, _, reply) => {
  const ranges = topology.routes.flatMap(({ config }) => {
    const endpoints = topology.endpointsOf(config)
    // Clients take the first endpoint as the master, so omit a chain whose head has no known address.
    const isHeadKnown = endpoints[0]?.server === config.members[0]?.server
    return isHeadKnown ? config.slots.map((range) => ({ range, endpoints })) : []
  })
  ranges.sort((a, b) => a.range[0] - b.range[0])
  reply.array(ranges.length)
  for (const { range, endpoints } of ranges) {
    reply.array(2 + endpoints.length)
    reply.integer(range[0])
    reply.integer(range[1])
    for (const endpoint of endpoints) writeEndpoint(endpoint, reply)
  }
}

const shards: SessionCommandHandler = (session, _, reply) => {
  const { topology, store } = session.listener
  const { routes } = topology
  reply.array(routes.length)
  for (const { config, chain } of routes) {
    const endpoints = topology.endpointsOf(config)
    reply.map(2)
    reply.text('slots')
    reply.array(2 * config.slots.length)
    for (const [first, last] of config.slots) {
      reply.integer(first)
      reply.integer(last)
    }
    reply.text('nodes')
    reply.array(endpoints.length)
    for (const { server, id, address } of endpoints) {
      reply.fields({
        id,
        port: address.port,
        ip: address.host,
        endpoint: address.host,
        role: server === config.members[0]?.server ? 'master' : 'replica',
        'replication-offset': store.committed(chain),
        health: 'online',
      })
    }
  }
}

const rangeText = ([first, last]: SlotRange) => (first === last ? `${first}` : `${first}-${last}`)

/** Returns a node's line of CLUSTER NODES. */
function nodeLine(
  { listener: { topology, store }, isReplicaPort }: RedisSession,
  node: RedisClusterNode,
): string {
  const { id, address, master, slots } = node
  const isMe = node.server === store.id && node.isReplicaPort === isReplicaPort
  const flags = [...(isMe ? ['myself'] : []), master === null ? 'master' : 'slave']
  return [
    id,
    `${address.host}:${address.port}@${Math.min(PORT_MAX, address.port + BUS_PORT_OFFSET)}`,
    flags.join(','),
    master === null ? '-' : topology.idOf(master),
    '0', // when a ping was sent
    '0', // when a pong was received
    String(topology.epoch),
    'connected',
    ...slots.map(rangeText),
  ].join(' ')
}

function formatClusterInfo({ listener: { topology } }: RedisSession): string {
  const { nodes, slotsAssigned, epoch } = topology
  return formatInfoFields({
    cluster_state: slotsAssigned === SLOT_COUNT ? 'ok' : 'fail',
    cluster_slots_assigned: slotsAssigned,
    cluster_slots_ok: slotsAssigned,
    cluster_slots_pfail: 0,
    cluster_slots_fail: 0,
    cluster_known_nodes: nodes.length,
    cluster_size: nodes.filter(({ slots }) => slots.length > 0).length,
    cluster_current_epoch: epoch,
    cluster_my_epoch: epoch,
    cluster_stats_messages_sent: 0,
    cluster_stats_messages_received: 0,
    total_cluster_links_buffer_limit_exceeded: 0,
  })
}

const listReplicas: SessionCommandHandler = (session, args, reply) => {
  const { nodes } = session.listener.topology
  const master = nodes.find(({ id }) => id === args.text(2))
  if (master === undefined) throw new ReplyError(`ERR Unknown node ${args.text(2)}`)
  if (master.master !== null) throw new ReplyError('ERR The specified node is not a master')
  const replicas = nodes.filter((node) => node.master === master.server)
  reply.array(replicas.length)
  for (const node of replicas) reply.unicode(nodeLine(session, node))
}

const refusedClusterChange = alwaysFailingSubcommand(
  -2,
  'ERR the configuration manager decides about members and slots: use `catenary slots move`, `catenary rebalance`, `catenary scale` or `catenary chain`',
)

const CLUSTER_CHANGE_SUBCOMMANDS = [
  'meet',
  'forget',
  'addslots',
  'addslotsrange',
  'delslots',
  'delslotsrange',
  'flushslots',
  'setslot',
  'replicate',
  'failover',
  'reset',
  'bumpepoch',
  'set-config-epoch',
  'saveconfig',
]

const CLUSTER: SubcommandTable = {
  slots: { arity: 2, serve: slots },
  shards: { arity: 2, serve: shards },
  nodes: {
    arity: 2,
    serve: (session, _, reply) =>
      reply.verbatim(session.listener.topology.nodes.map((node) => `${nodeLine(session, node)}\n`).join('')),
  },
  info: { arity: 2, serve: (session, _, reply) => reply.verbatim(formatClusterInfo(session)) },
  keyslot: { arity: 3, serve: (_, args, reply) => reply.integer(slotOfKey(asKey(args.text(2)))) },
  myid: {
    arity: 2,
    serve: ({ listener, isReplicaPort }, _, reply) =>
      reply.text(listener.topology.idOf(listener.store.id, isReplicaPort)),
  },
  replicas: { arity: 3, serve: listReplicas },
  slaves: { arity: 3, serve: listReplicas },
  links: { arity: 2, serve: replyEmptyArray },
  'count-failure-reports': { arity: 3, serve: replyZero },
  ...Object.fromEntries(CLUSTER_CHANGE_SUBCOMMANDS.map((name) => [name, refusedClusterChange])),
}

/** The two CLUSTER subcommands that count or list the keys of a slot, each with its number of arguments. */
const SLOT_KEY_SUBCOMMANDS = { countkeysinslot: { arity: 3 }, getkeysinslot: { arity: 4 } }
const ARITIES = new Map(Object.entries({ help: { arity: 2 }, ...CLUSTER, ...SLOT_KEY_SUBCOMMANDS }))

/** Serves CLUSTER. The usual dispatcher cannot serve the two subcommands that wait for a scan. */
async function cluster(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  const name = args.lower(1)
  const known = ARITIES.get(name)
  if (known !== undefined) {
    checkArity(known, args, `cluster|${name}`)
    requireClusterMode(session.listener)
  }
  if (Object.hasOwn(SLOT_KEY_SUBCOMMANDS, name)) {
    const keys = await scanKeysInSlot(session, args)
    return (reply) => (name === 'countkeysinslot' ? reply.integer(keys.length) : reply.texts(keys))
  }
  return (reply) =>
    session.listener.writeReplyOrError(reply, () =>
      createSubcommandDispatcher('cluster', CLUSTER)(session, args, reply, /* mayWait */ false),
    )
}

export const CLUSTER_COMMANDS: readonly SessionCommand[] = [
  {
    name: 'cluster',
    arity: -2,
    flags: ['admin', 'stale', 'loading'],
    group: 'cluster',
    summary: 'Shows the cluster: heads as masters, the other members as their replicas.',
    subcommands: Object.keys({ ...CLUSTER, ...SLOT_KEY_SUBCOMMANDS }),
    isAllowedInTransaction: () => false,
    serve: cluster,
  },
]
