/** Commands about the server itself, such as INFO, CONFIG and ROLE, and stubs for unsupported commands. */
import { lastBackupUnixSeconds } from '../../../protocol/cluster.ts'
import {
  type RedisSession,
  reportsRedisReplicaRole,
  type SessionCommand,
  type SessionCommandHandler,
} from '../connection/session.ts'
import { matchesGlob, readGlobPatternArgument } from '../keys/glob.ts'
import { REDIS_VERSION } from '../listener/settings.ts'
import { type ListenerTask, serveEverywhere } from '../peers/listener-tasks.ts'
import { NO_KEY_EVENTS } from '../programs/command-events.ts'
import { normalizeKeyspaceEventClasses } from '../pubsub/keyspace-events.ts'
import { parseFloatOrNaN } from '../resp/numbers.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import {
  answerInfoAfterKeyCount,
  formatInfoReply,
  masterReplicationInfo,
  replicaReplicationInfo,
} from './info-reply.ts'
import { SLOWLOG } from './slowlog.ts'
import {
  alwaysFailingSubcommand,
  commandWithSubcommands,
  replyEmptyArray,
  replyZero,
  type SubcommandTable,
} from './subcommands.ts'

/** The maximum number of patterns in one CONFIG GET. Each pattern is compared with every setting. */
const PATTERNS_MAX = 256
const ERR_INVALID_EVENT_CLASS =
  "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
const ERR_EVENTS_UNSUPPORTED =
  "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - there are no keyspace events with this --replication"

/** Sets `notify-keyspace-events` at one server. CONFIG SET runs this task at every server. */
export const SET_EVENT_CLASSES: ListenerTask<string, void> = {
  name: 'set-event-classes',
  changesState: true,
  run({ events }, classes) {
    events.classes = classes
  },
}

/**
 * Implements CONFIG SET. Only `notify-keyspace-events` can change. Any other setting is accepted if it gets
 * the value that it already has.
 */
const setConfig: SessionCommandHandler = (session, args, reply, mayWait) => {
  const { settings } = session.listener
  let classes: string | null = null
  for (let i = 2; i < args.count; i += 2) {
    const name = args.lower(i)
    const value = i + 1 < args.count ? args.text(i + 1) : null
    if (!settings.has(name))
      throw new ReplyError(`ERR Unknown option or number of arguments for CONFIG SET - '${args.text(i)}'`)
    if (name === 'notify-keyspace-events' && value !== null) classes = parseEventClasses(session, value)
    else if (value !== settings.get(name))
      throw new ReplyError(
        `ERR CONFIG SET failed (possibly related to argument '${name}') - can't set immutable config`,
      )
  }
  if (classes === null) return reply.ok()
  const request = { task: SET_EVENT_CLASSES, input: classes, mayWait }
  return serveEverywhere(session, request, reply, (_, writer) => writer.ok())
}

/** @throws {ReplyError} a class is unknown, or this cluster has no keyspace events. */
function parseEventClasses({ listener }: RedisSession, text: string): string {
  const classes = normalizeKeyspaceEventClasses(text)
  if (classes === null) throw new ReplyError(ERR_INVALID_EVENT_CLASS)
  // K and E select the keyspace and keyevent channels. Without either, no event is published.
  const enablesEvents = classes.includes('K') || classes.includes('E')
  if (enablesEvents && !listener.changes.isSupported) throw new ReplyError(ERR_EVENTS_UNSUPPORTED)
  return classes
}

const CONFIG: SubcommandTable = {
  get: {
    arity: -3,
    serve: ({ listener }, args, reply) => {
      if (args.count - 2 > PATTERNS_MAX)
        throw new ReplyError(`ERR CONFIG GET takes at most ${PATTERNS_MAX} patterns`)
      const patterns = args.texts(2).map((_, i) => readGlobPatternArgument(args, 2 + i).toLowerCase())
      const isWanted = (name: string) => patterns.some((pattern) => matchesGlob(pattern, name))
      reply.fields(Object.fromEntries([...listener.settings].filter(([name]) => isWanted(name))))
    },
  },
  set: { arity: -4, serve: setConfig },
  resetstat: {
    arity: 2,
    serve: ({ listener }, _, reply) => {
      listener.statistics.reset()
      reply.ok()
    },
  },
  rewrite: alwaysFailingSubcommand(2, 'ERR The server is running without a config file'),
}

const LATENCY: SubcommandTable = {
  latest: { arity: 2, serve: replyEmptyArray },
  history: { arity: 3, serve: replyEmptyArray },
  reset: { arity: -2, serve: replyZero },
  doctor: {
    arity: 2,
    serve: (_, __, reply) => reply.verbatim('Latencies are in the metrics of the http listener.\n'),
  },
  histogram: { arity: -2, serve: (_, __, reply) => reply.map(0) },
}

/** DEBUG SLEEP shortens a longer sleep to this. */
const SLEEP_SECONDS_MAX = 10

/** Implements DEBUG, for tests. SLEEP delays only this connection, and JMAP does nothing. */
async function debug({ listener }: RedisSession, args: RespRequestArguments) {
  const subcommand = args.upper(1)
  if (subcommand === 'SLEEP' && args.count === 3) {
    const seconds = Math.min(SLEEP_SECONDS_MAX, Math.max(0, parseFloatOrNaN(args.text(2)) || 0))
    await new Promise<void>((resolve) => listener.environment.timers.after(seconds * 1000, resolve))
  } else if (subcommand !== 'JMAP') throw new ReplyError(`ERR DEBUG ${args.text(1)} is not supported`)
  return (reply: ReplyWriter) => reply.ok()
}

/** Implements ROLE. `connect` and the offset -1 mean that a Redis replica has no link to its master yet. */
const role: SessionCommandHandler = (session, _, reply) => {
  if (reportsRedisReplicaRole(session)) {
    const { host, port, offset } = replicaReplicationInfo(session)
    reply.array(5)
    reply.text('slave')
    reply.text(host)
    reply.integer(port)
    reply.text(offset === null ? 'connect' : 'connected')
    return reply.integer(offset ?? -1)
  }
  const { replicas, offset } = masterReplicationInfo(session.listener)
  reply.array(3)
  reply.text('master')
  reply.integer(offset)
  reply.array(replicas.length)
  for (const { host, port } of replicas) reply.texts([host, String(port), String(offset)])
}

/** Writes the reply of TIME: Unix seconds, and the microseconds within that second. */
function writeTime(reply: ReplyWriter, wallMs: number): void {
  reply.texts([String(Math.floor(wallMs / 1000)), String(Math.floor((wallMs % 1000) * 1000))])
}

const BASE = { flags: ['loading', 'stale'], group: 'server' } as const
const FAST = { flags: ['loading', 'stale', 'fast'], group: 'server', arity: 1 } as const
const ADMIN = { flags: ['admin', 'noscript', 'loading', 'stale'], group: 'server' } as const

/**
 * Creates a stub for a blocking command such as BLPOP, which is not supported. The stub always refuses,
 * so that a job queue library that needs the command fails at startup.
 */
const unsupportedBlockingCommand = (name: string): SessionCommand => ({
  name,
  arity: -3,
  flags: ['write', 'noscript'],
  group: 'list',
  events: NO_KEY_EVENTS,
  summary: 'Is refused, because this store has no blocking commands.',
  serve: () => {
    throw new ReplyError(
      `ERR '${name}' is not supported: this store has no commands that wait, so it cannot be used as a blocking queue`,
    )
  },
})

/** Creates a command for Redis 7 functions, which is always refused. */
const unsupportedFunctionCommand = (name: string): SessionCommand => ({
  name,
  arity: -1,
  flags: ['noscript'],
  group: 'scripting',
  summary: 'Is refused, because this store has no functions. Use EVAL.',
  serve: () => {
    throw new ReplyError('ERR FUNCTION and FCALL are not supported: send the code as a script with EVAL')
  },
})

export const SERVER_COMMANDS: readonly SessionCommand[] = [
  {
    ...BASE,
    name: 'info',
    arity: -1,
    summary: 'Describes the server and its work.',
    serve: (session, args, reply, mayWait) =>
      (mayWait ? answerInfoAfterKeyCount(session, args.texts(1)) : null) ??
      reply.verbatim(formatInfoReply(session, args.texts(1))),
  },
  {
    ...FAST,
    name: 'time',
    summary: 'Reads the wall clock.',
    serve: ({ listener }, _, reply) => writeTime(reply, listener.wallMs()),
    run: (keyspace, _, reply) => writeTime(reply, keyspace.wallMs),
  },
  {
    ...FAST,
    name: 'lastsave',
    summary: 'Returns when the last whole backup began, or 0 if there was none.',
    serve: ({ listener }, _, reply) =>
      reply.integer(lastBackupUnixSeconds(listener.programServices.settings())),
  },
  {
    ...FAST,
    flags: ['noscript', ...FAST.flags],
    name: 'role',
    summary: 'Reports whether this server appears as a Redis master or as a Redis replica.',
    serve: role,
  },
  {
    ...BASE,
    name: 'lolwut',
    arity: -1,
    summary: 'Draws a chain.',
    serve: (_, __, reply) =>
      reply.verbatim(
        `o.                     .o\n  'o.               .o'\n     'o..         ..o'\n         'oooooooo'\n\nCatenary, speaking as Redis ver. ${REDIS_VERSION}\n`,
      ),
  },
  {
    ...ADMIN,
    ...commandWithSubcommands('config', CONFIG),
    summary: 'Reads settings, sets notify-keyspace-events, or resets the statistics.',
  },
  {
    ...ADMIN,
    ...commandWithSubcommands('latency', LATENCY),
    summary: 'Returns empty reports. The latencies are in the metrics.',
  },
  { ...ADMIN, ...commandWithSubcommands('slowlog', SLOWLOG), summary: 'Lists the latest slow requests.' },
  {
    ...ADMIN,
    ...commandWithSubcommands('module', { list: { arity: 2, serve: replyEmptyArray } }),
    summary: 'Answers that there are no modules.',
  },
  {
    ...ADMIN,
    name: 'debug',
    arity: -2,
    summary: 'Sleeps, for tests.',
    isAllowedInTransaction: () => false,
    serve: debug,
  },
  ...['blpop', 'brpop', 'blmove', 'brpoplpush', 'blmpop', 'bzpopmin', 'bzpopmax', 'bzmpop'].map(
    unsupportedBlockingCommand,
  ),
  ...['function', 'fcall', 'fcall_ro'].map(unsupportedFunctionCommand),
]
