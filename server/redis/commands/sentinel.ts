/**
 * The subcommands of SENTINEL with which clients find their master (`peers/sentinel.ts`). "Master" and
 * "replica" have Redis's meaning here: they are the main port and the replica port of a proxy.
 */

import { parseHostPort, resolveWildcard } from '../../../protocol/address.ts'
import type { RedisSession, SessionCommand, SessionCommandHandler } from '../connection/session.ts'
import { MASTER_NAME, nameOfReplica, type ProxyEndpoint } from '../peers/sentinel.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { commandWithSubcommands, type Subcommand, type SubcommandTable } from './subcommands.ts'

/** Replaces a wildcard in a proxy's address by the host that this client has connected to. */
const asSeenBy = ({ localAddress }: RedisSession, { server, address }: ProxyEndpoint): ProxyEndpoint => ({
  server,
  address: resolveWildcard(address, parseHostPort(localAddress)),
})

/** @throws {ReplyError} this server cannot name a master. */
function requireMaster(session: RedisSession): ProxyEndpoint {
  const master = session.listener.sentinel.masterOf(session)
  if (master === null) throw new ReplyError('CLUSTERDOWN this server knows no ready node; ask another one')
  return asSeenBy(session, master)
}

/**
 * Returns the fields that masters, replicas and sentinels have. The client library Predis reads them by their
 * positions, so their order matters. The flag `s_down` means that the sentinel seems to be down.
 */
const commonFields = (
  { listener }: RedisSession,
  { server, address }: ProxyEndpoint,
  name: string,
  flags: 'master' | 'slave' | 'sentinel' | 's_down,sentinel',
) => ({
  name,
  ip: address.host,
  port: String(address.port),
  runid: listener.topology.idOf(server, flags === 'slave'),
  flags,
})

function writeMaster(session: RedisSession, reply: ReplyWriter): void {
  reply.fields({
    ...commonFields(session, requireMaster(session), MASTER_NAME, 'master'),
    'role-reported': 'master',
    'num-slaves': String(session.listener.sentinel.replicas.length),
    'num-other-sentinels': String(session.listener.sentinel.others.length),
    quorum: '1',
  })
}

function writeReplicas(session: RedisSession, reply: ReplyWriter): void {
  const master = requireMaster(session).address
  const replicas = session.listener.sentinel.replicas.map((replica) => asSeenBy(session, replica))
  reply.array(replicas.length)
  for (const replica of replicas)
    reply.fields({
      ...commonFields(session, replica, nameOfReplica(replica.address), 'slave'),
      'role-reported': 'slave',
      'master-link-status': 'ok',
      'master-host': master.host,
      'master-port': String(master.port),
    })
}

function writeSentinels(session: RedisSession, reply: ReplyWriter): void {
  const { others } = session.listener.sentinel
  reply.array(others.length)
  for (const other of others)
    reply.fields(
      commonFields(
        session,
        asSeenBy(session, other),
        other.server,
        other.isReady ? 'sentinel' : 's_down,sentinel',
      ),
    )
}

type SentinelReply = (session: RedisSession, reply: ReplyWriter) => void

/** @throws {ReplyError} this server is not a proxy. Only proxies act as sentinels. */
function checkIsSentinel({ listener }: RedisSession): void {
  if (!listener.proxies)
    throw new ReplyError('ERR only a server with --redis-proxy is a sentinel; use a client of Redis Cluster')
}

/** Creates a subcommand without arguments. Its reply waits until we know which proxies the clients use. */
function subcommand(write: SentinelReply): Subcommand {
  const serve: SessionCommandHandler = (session, _, reply, mayWait) => {
    checkIsSentinel(session)
    const informed = mayWait ? session.listener.sentinel.untilInformed() : null
    if (informed === null) return write(session, reply)
    return informed.then(() => (later: ReplyWriter) => write(session, later))
  }
  return { arity: 2, serve }
}

/** Creates a subcommand whose one argument is the name of the master. */
function subcommandWithMasterName(write: SentinelReply): Subcommand {
  const { serve } = subcommand(write)
  return {
    arity: 3,
    serve: (session, args, reply, mayWait) => {
      checkIsSentinel(session)
      if (args.text(2) !== MASTER_NAME)
        throw new ReplyError(`ERR No such master with that name; its name is '${MASTER_NAME}'`)
      return serve(session, args, reply, mayWait)
    },
  }
}

const SENTINEL: SubcommandTable = {
  'get-master-addr-by-name': subcommandWithMasterName((session, reply) => {
    const { host, port } = requireMaster(session).address
    reply.texts([host, String(port)])
  }),
  master: subcommandWithMasterName(writeMaster),
  masters: subcommand((session, reply) => {
    // redis-py asks the next sentinel after an empty list, but not after an error.
    if (session.listener.sentinel.masterOf(session) === null) return reply.array(0)
    reply.array(1)
    writeMaster(session, reply)
  }),
  replicas: subcommandWithMasterName(writeReplicas),
  slaves: subcommandWithMasterName(writeReplicas),
  sentinels: subcommandWithMasterName(writeSentinels),
}

export const SENTINEL_COMMAND: SessionCommand = {
  ...commandWithSubcommands('sentinel', SENTINEL),
  flags: ['noscript', 'loading', 'stale'],
  group: 'server',
  summary: 'Tells a client of Redis Sentinel which proxy to use as its master.',
}
