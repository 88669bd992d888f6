/** Commands on the connection itself. */

import { unbracketedHost } from '../../../protocol/address.ts'
import { servingMembers } from '../../../protocol/chain-config.ts'
import { DEFAULT_USER } from '../access/authenticator.ts'
import { mayStaySubscribed } from '../access/permissions.ts'
import {
  type AsyncReply,
  type RedisSession,
  reportedRedisMode,
  reportsRedisReplicaRole,
  requireClusterMode,
  type SessionCommand,
  type SessionCommandHandler,
} from '../connection/session.ts'
import { DATABASE_COUNT, databaseKeyPrefix } from '../keys/databases.ts'
import { chainRoutesVisibleToSession } from '../keys/key-listing.ts'
import { REDIS_VERSION } from '../listener/settings.ts'
import { parseInt64Argument, parseInt64OrNull, parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError, wrongArityMessage } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { describeClient, killClients, listClients } from './clients.ts'
import { commandWithSubcommands, replyOk, replyZero, type SubcommandTable } from './subcommands.ts'
import { TRACKING_SUBCOMMANDS } from './tracking.ts'

/** Longest name of a client or library. */
const NAME_BYTES_MAX = 1024
const ERR_NO_PASSWORD =
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?'
const ERR_LOGIN_NOT_CHECKED =
  'ERR this login was not checked: too many logins from your address are pending, or this server does not know its users yet; try again in a second'
const ERR_WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.'

/**
 * Checks a password, and makes its user the user of the connection.
 * @throws {ReplyError} the password is wrong, or was not checked.
 */
async function login(session: RedisSession, user: string, password: string): Promise<void> {
  const address = unbracketedHost(session.remote.replace(/:\d+$/, ''))
  const check = session.listener.access.login(user, fromUtf8(password), address, () => session.hasLeft)
  session.listener.unauthenticated.waitForCheck(session, check)
  const result = await check
  if (result === 'refused') throw new ReplyError(ERR_WRONG_PASSWORD)
  if (result === 'busy') throw new ReplyError(ERR_LOGIN_NOT_CHECKED)
  session.principal = result
  if (!session.isEncrypted) session.listener.plainLogins++
  // The connection has logged in as another user. Cancel its subscriptions if the new user is not allowed to
  // have them.
  if (!mayStaySubscribed(result, session)) session.listener.channels.forget(session)
}

/**
 * Decodes a password as UTF-8. The input is a request argument, in which each character stands for one byte.
 */
const fromUtf8 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString('utf8')

async function auth(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  if (args.count > 3) throwSyntaxError()
  if (args.count === 2 && session.listener.access.initial !== null) throw new ReplyError(ERR_NO_PASSWORD)
  if (args.count === 2) await login(session, DEFAULT_USER, args.text(1))
  else await login(session, args.text(1), args.text(2))
  return (reply) => reply.ok()
}

async function hello(session: RedisSession, args: RespRequestArguments): Promise<AsyncReply> {
  let protocol: 2 | 3 = session.protocol
  if (args.count > 1) {
    const wanted = parseInt64OrNull(args.text(1))
    if (wanted === null) throw new ReplyError('ERR Protocol version is not an integer or out of range')
    if (wanted !== 2n && wanted !== 3n) throw new ReplyError('NOPROTO unsupported protocol version')
    protocol = wanted === 3n ? 3 : 2
  }
  let name: string | null = null
  let credentials: { user: string; password: string } | null = null
  for (let i = 2; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'AUTH' && i + 2 < args.count) {
      credentials = { user: args.text(i + 1), password: args.text(i + 2) }
      i += 2
    } else if (option === 'SETNAME' && i + 1 < args.count) {
      i++
      name = parseClientName(args, i)
    } else throw new ReplyError(`ERR Syntax error in HELLO option '${args.text(i)}'`)
  }
  // The login comes last, so that an invalid option leaves the connection's user unchanged.
  if (credentials !== null) await login(session, credentials.user, credentials.password)
  if (session.principal === null && !session.listener.hasOpenSentinel)
    throw new ReplyError(
      'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
    )
  if (name !== null) session.name = name
  session.protocol = protocol
  return (reply) => writeHelloReply(session, reply)
}

function writeHelloReply(session: RedisSession, reply: ReplyWriter): void {
  reply.protocol = session.protocol
  reply.fields({
    server: 'redis',
    version: REDIS_VERSION,
    proto: session.protocol,
    id: session.id,
    mode: reportedRedisMode(session.listener),
    role: reportsRedisReplicaRole(session) ? 'replica' : 'master',
    modules: [],
  })
}

/** @throws {ReplyError} the name is too long, or has a character that would break a line of CLIENT LIST. */
function parseClientName(args: RespRequestArguments, index: number): string {
  const name = args.text(index)
  if (/[^!-~]/.test(name) || name.length > NAME_BYTES_MAX)
    throw new ReplyError('ERR Client names cannot contain spaces, newlines or special characters.')
  return name
}

const ignoreOnOffSetting: SessionCommandHandler = (_, args, reply) => {
  if (!/^(on|off)$/i.test(args.text(2))) throwSyntaxError()
  reply.ok()
}

const CLIENT: SubcommandTable = {
  id: { arity: 2, serve: ({ id }, _, reply) => reply.integer(id) },
  getname: { arity: 2, serve: ({ name }, _, reply) => (name === '' ? reply.null() : reply.text(name)) },
  setname: {
    arity: 3,
    serve: (session, args, reply) => {
      session.name = parseClientName(args, 2)
      reply.ok()
    },
  },
  // The name and version of the client's library are checked, but not stored.
  setinfo: {
    arity: 4,
    serve: (_, args, reply) => {
      const attribute = args.lower(2)
      if (args.length(3) > NAME_BYTES_MAX) throw new ReplyError('ERR the name is too long')
      if (attribute !== 'lib-name' && attribute !== 'lib-ver')
        throw new ReplyError(`ERR Unrecognized option '${args.text(2)}'`)
      reply.ok()
    },
  },
  info: { arity: 2, serve: (session, _, reply) => reply.verbatim(`${describeClient(session)}\n`) },
  list: { arity: -2, serve: listClients },
  kill: { arity: -3, serve: killClients },
  'no-evict': { arity: 3, serve: ignoreOnOffSetting },
  'no-touch': { arity: 3, serve: ignoreOnOffSetting },
  reply: {
    arity: 3,
    serve: (session, args, reply) => {
      const mode = args.upper(2)
      if (mode === 'ON') {
        session.setReplyMode('all')
        reply.ok()
      } else if (mode === 'OFF') session.setReplyMode('none')
      else if (mode === 'SKIP') session.setReplyMode('skip-next')
      else throwSyntaxError()
    },
  },
  ...TRACKING_SUBCOMMANDS,
  unblock: { arity: -3, serve: replyZero },
  unpause: { arity: 2, serve: replyOk },
}

const ERR_WAIT_AT_REPLICA =
  'ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated.'

/**
 * Implements WAIT. It answers at once, because every acknowledged write is already on all members of its
 * chain. The reply is the number of serving members of the shortest chain, without the head.
 */
const wait: SessionCommandHandler = (session, args, reply) => {
  parseInt64Argument(args, 1) // the number of replicas is only validated
  const timeout = parseInt64OrNull(args.text(2))
  if (timeout === null) throw new ReplyError('ERR timeout is not an integer or out of range')
  if (timeout < 0n) throw new ReplyError('ERR timeout is negative')
  const routes = chainRoutesVisibleToSession(session)
  if (routes.length === 0) throw new ReplyError(ERR_WAIT_AT_REPLICA)
  reply.integer(Math.min(...routes.map(({ config }) => servingMembers(config).length - 1)))
}

/** Implements PING without regard to subscriptions, as a replica runs it in a program. */
function pong(_: unknown, args: RespRequestArguments, reply: ReplyWriter): void {
  if (args.count > 2) throw new ReplyError(wrongArityMessage('ping'))
  if (args.count === 2) reply.bulk(args.bytes(1))
  else reply.simple('PONG')
}

/** Implements PING. A subscribed RESP2 client expects the reply in the form of a Pub/Sub message. */
const ping: SessionCommandHandler = (session, args, reply) => {
  if (args.count > 2 || session.protocol === 3 || !session.isSubscribed) pong(session, args, reply)
  else reply.texts(['pong', args.count === 2 ? args.text(1) : ''])
}

const quit: SessionCommandHandler = (session, _, reply) => {
  reply.ok()
  session.end()
}

const reset: SessionCommandHandler = (session, _, reply) => {
  session.reset()
  reply.protocol = session.protocol
  reply.simple('RESET')
}

const setReadOnly =
  (readOnly: boolean): SessionCommandHandler =>
  (session, _, reply) => {
    requireClusterMode(session.listener)
    session.readOnly = readOnly
    reply.ok()
  }

const BASE = { flags: ['noscript', 'loading', 'stale', 'fast'], group: 'connection' } as const
const BEFORE_LOGIN = { ...BASE, flags: [...BASE.flags, 'no_auth', 'allow_busy'] } as const
const ROUTING = { flags: ['loading', 'stale', 'fast'], group: 'cluster', arity: 1 } as const

export const CONNECTION_COMMANDS: readonly SessionCommand[] = [
  { ...BASE, flags: ['fast'], name: 'ping', arity: -1, summary: 'Answers PONG.', serve: ping, run: pong },
  {
    ...BASE,
    flags: ['loading', 'stale', 'fast'],
    name: 'echo',
    arity: 2,
    summary: 'Answers with its argument.',
    serve: (_, args, reply) => reply.bulk(args.bytes(1)),
    run: (_, args, reply) => reply.bulk(args.bytes(1)),
  },
  {
    ...BEFORE_LOGIN,
    name: 'hello',
    arity: -1,
    summary: 'Chooses the protocol.',
    isAllowedInTransaction: () => false,
    serve: hello,
  },
  {
    ...BEFORE_LOGIN,
    name: 'auth',
    arity: -2,
    summary: 'Logs in.',
    isAllowedInTransaction: () => false,
    serve: auth,
  },
  { ...BEFORE_LOGIN, name: 'quit', arity: -1, summary: 'Closes the connection.', serve: quit },
  { ...BEFORE_LOGIN, name: 'reset', arity: 1, summary: 'Makes the connection like a new one.', serve: reset },
  {
    ...BASE,
    name: 'select',
    arity: 2,
    summary: 'Chooses a database.',
    // A proxy refuses SELECT inside MULTI. A command's keys get the prefix of their database when the command
    // is queued, so a SELECT that runs only at EXEC would come too late.
    isAllowedInTransaction: ({ proxies }) => !proxies,
    serve: (session, args, reply) => {
      const database = parseIntegerArgument(args, 1)
      if (!session.listener.proxies && database !== 0)
        throw new ReplyError('ERR SELECT is not allowed in cluster mode')
      if (database < 0 || database >= DATABASE_COUNT) throw new ReplyError('ERR DB index is out of range')
      session.databasePrefix = databaseKeyPrefix(database)
      reply.ok()
    },
  },
  { ...BASE, ...commandWithSubcommands('client', CLIENT), summary: 'Lists and changes connections.' },
  { ...ROUTING, name: 'readonly', summary: 'Lets this replica answer reads.', serve: setReadOnly(true) },
  { ...ROUTING, name: 'readwrite', summary: 'Sends reads to the head again.', serve: setReadOnly(false) },
  {
    ...ROUTING,
    flags: ['fast'],
    name: 'asking',
    summary: 'Has no effect: a slot moves all at once.',
    serve: ({ listener }, _, reply) => {
      requireClusterMode(listener)
      reply.ok()
    },
  },
  {
    flags: ['noscript'],
    group: 'generic',
    name: 'wait',
    arity: 3,
    summary: 'Counts the other members that have all writes of this connection.',
    serve: wait,
  },
]
