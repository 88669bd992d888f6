/** PUBLISH, SUBSCRIBE and related commands. */

import { asKey } from '../../../protocol/ids.ts'
import { mayPublish, mayStaySubscribed, maySubscribe } from '../access/permissions.ts'
import type { KeyspaceCommandHandler, RedisCommand, RedisRequest } from '../command.ts'
import {
  type RedisClientState,
  SUBSCRIPTION_KIND_BY_COMMAND,
  type SubscriptionKind,
} from '../connection/client-state.ts'
import type { RedisListenerServices, RedisSession, SessionCommand } from '../connection/session.ts'
import { matchesGlob, readGlobPatternArgument } from '../keys/glob.ts'
import { type ListenerTask, serveEverywhere } from '../peers/listener-tasks.ts'
import type { WorkMeter } from '../programs/work-meter.ts'
import {
  canMatchKeyspaceEventChannel,
  canMatchPublishedChannel,
  encodePubSubMessageForServers,
} from '../pubsub/channels.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { commandWithSubcommands, type Subcommand, type SubcommandTable } from './subcommands.ts'

/** The maximum number of subscriptions of each kind for one connection. */
const SUBSCRIPTIONS_MAX = 10_000
/** The units of work for examining one subscribed channel or pattern, and one of its subscribers. */
const COST_OF_NAME = 1 / 4
const COST_OF_SUBSCRIBER = 1 / 64
/** Comparing this many characters with a pattern counts as one unit of work. */
const COMPARISONS_PER_UNIT = 256

/**
 * Resolves when the subscriptions among these requests may be confirmed. A subscription to published messages
 * waits until such messages reach this server. One to keyspace events waits until the change feed has begun.
 * Returns null if there is no need to wait.
 */
export function untilSubscribable(
  { changes, channels }: RedisListenerServices,
  requests: readonly RedisRequest<Pick<RedisCommand, 'name'>>[],
): Promise<unknown> | null {
  const isAskedFor = (matches: typeof canMatchPublishedChannel) =>
    requests.some(({ command, args }) => {
      const kind = SUBSCRIPTION_KIND_BY_COMMAND[command.name]
      return kind !== undefined && args.texts(1).some((name) => matches(kind, name))
    })
  const feedBegun = isAskedFor(canMatchKeyspaceEventChannel) ? changes.untilBegun() : null
  const messagesArrive = isAskedFor(canMatchPublishedChannel) ? channels.untilCurrent() : null
  return feedBegun === null && messagesArrive === null ? null : Promise.all([feedBegun, messagesArrive])
}

/**
 * Confirms that a subscription has begun or ended, and reports how many the connection has now.
 * @param name - the channel or pattern, or null if there was no subscription to end.
 */
function writeConfirmation(
  session: RedisSession,
  commandName: string,
  name: string | null,
  kind: SubscriptionKind,
  reply: ReplyWriter,
): void {
  const { channels, patterns, shardChannels } = session.subscriptions
  reply.push(3)
  reply.text(commandName)
  reply.textOrNull(name)
  reply.integer(kind === 'shardChannels' ? shardChannels.size : channels.size + patterns.size)
}

function subscribeCommand(commandName: string, kind: SubscriptionKind): SessionCommand {
  const subscribeAll = (session: RedisSession, args: RespRequestArguments, reply: ReplyWriter): void => {
    const { listener, subscriptions } = session
    const added: string[] = []
    try {
      for (const name of args.texts(1)) {
        if (kind === 'shardChannels') checkShardChannel(listener, name)
        const isNew = !subscriptions[kind].has(name)
        if (isNew && subscriptions[kind].size >= SUBSCRIPTIONS_MAX)
          throw new ReplyError(`ERR a connection has at most ${SUBSCRIPTIONS_MAX} subscriptions of a kind`)
        listener.channels.subscribe(session, kind, name)
        if (isNew) added.push(name)
        if (canMatchPublishedChannel(kind, name)) session.noteUseOfData()
        writeConfirmation(session, commandName, name, kind, reply)
      }
    } catch (error) {
      // Undo the subscriptions that this command has already added. The client gets only the error and no
      // confirmation, so it expects no messages from these channels.
      for (const name of added) listener.channels.unsubscribe(session, kind, name)
      throw error
    }
  }
  return {
    name: commandName,
    arity: -2,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    group: 'pubsub',
    summary: 'Subscribes to channels.',
    serve: (session, args, reply, mayWait) => {
      const { listener } = session
      const ready = mayWait ? untilSubscribable(listener, [{ command: { name: commandName }, args }]) : null
      if (ready === null) return subscribeAll(session, args, reply)
      return ready.then(() => (later) => {
        listener.writeReplyOrError(later, () => subscribeAll(session, args, later))
        // The user may have lost the permission for these channels while we waited.
        if (session.principal === null || !mayStaySubscribed(session.principal, session)) session.kill()
      })
    },
  }
}

const unsubscribeCommand = (commandName: string, kind: SubscriptionKind): SessionCommand => ({
  name: commandName,
  arity: -1,
  flags: ['pubsub', 'noscript', 'loading', 'stale'],
  group: 'pubsub',
  summary: 'Ends subscriptions.',
  serve: (session, args, reply) => {
    const names = args.count > 1 ? args.texts(1) : [...session.subscriptions[kind]]
    if (names.length === 0) writeConfirmation(session, commandName, null, kind, reply)
    for (const name of names) {
      session.listener.channels.unsubscribe(session, kind, name)
      writeConfirmation(session, commandName, name, kind, reply)
    }
  },
})

/**
 * Checks that this server serves a shard channel. Such a channel belongs to a slot, like a key.
 * @throws {ReplyError} no replica at this server has that slot.
 */
const checkShardChannel = (listener: RedisListenerServices, channel: string) =>
  listener.routeFor({ readOnly: true }, { flags: [] }, [asKey(channel)])

const maySeeChannel = ({ principal }: RedisSession, kind: SubscriptionKind, name: string): boolean =>
  principal !== null && maySubscribe(principal, kind, name)

/**
 * Counts subscribers. A cluster client sees each of a server's two ports as a node of its own, so only the
 * subscribers at the asker's port count for it. All count at a proxy, and if `asker` is null, which means
 * that the client is connected to another server.
 */
function countAtPort(
  clients: ReadonlySet<RedisClientState> | undefined,
  asker: RedisSession | null,
  meter: WorkMeter,
): number {
  if (clients === undefined || asker === null || asker.listener.proxies) return clients?.size ?? 0
  meter.spend(clients.size * COST_OF_SUBSCRIBER)
  let count = 0
  for (const { isReplicaPort } of clients) if (isReplicaPort === asker.isReplicaPort) count++
  return count
}

/** Lists the channels or patterns that have subscribers, and whose names match `pattern`. */
const LIST_NAMES: ListenerTask<{ kind: SubscriptionKind; pattern: string }, string[]> = {
  name: 'list-subscriptions',
  run({ channels }, { kind, pattern }, meter, asker) {
    const names: string[] = []
    for (const [name, clients] of channels.subscribersOf(kind)) {
      meter.spend(COST_OF_NAME + (pattern.length * name.length) / COMPARISONS_PER_UNIT)
      if ((pattern === '*' || matchesGlob(pattern, name)) && countAtPort(clients, asker, meter) > 0)
        names.push(name)
    }
    return names
  },
}

const COUNT_SUBSCRIBERS: ListenerTask<{ kind: SubscriptionKind; names: string[] }, number[]> = {
  name: 'count-subscribers',
  run: ({ channels }, { kind, names }, meter, asker) =>
    names.map((name) => countAtPort(channels.subscribersOf(kind).get(name), asker, meter)),
}

export const PUB_SUB_TASKS = [LIST_NAMES, COUNT_SUBSCRIBERS]

/** Creates a subcommand that lists the names that have subscribers and that the user may subscribe to. */
const listingSubcommand = (
  kind: SubscriptionKind,
  arity: number,
  writeReply: (names: string[], reply: ReplyWriter) => void,
): Subcommand => ({
  arity,
  serve: (session, args, reply, mayWait) => {
    const input = { kind, pattern: args.count > 2 ? readGlobPatternArgument(args, 2) : '*' }
    return serveEverywhere(session, { task: LIST_NAMES, input, mayWait }, reply, (lists, writer) =>
      writeReply(
        [...new Set(lists.flat())].filter((name) => maySeeChannel(session, kind, name)),
        writer,
      ),
    )
  },
})

const countingSubcommand = (kind: SubscriptionKind): Subcommand => ({
  arity: -2,
  serve: (session, args, reply, mayWait) => {
    const names = args.texts(2)
    // A name that the user may not see is sent as an empty one, so the other names keep their indices.
    const asked = names.map((name) => (maySeeChannel(session, kind, name) ? name : ''))
    const writeCounts = (countsByServer: readonly number[][], writer: ReplyWriter) => {
      writer.array(2 * names.length)
      for (const [i, name] of names.entries()) {
        const total = countsByServer.reduce((sum, counts) => sum + (counts[i] ?? 0), 0)
        writer.text(name)
        writer.integer(maySeeChannel(session, kind, name) ? total : 0)
      }
    }
    const input = { kind, names: asked }
    return serveEverywhere(session, { task: COUNT_SUBSCRIBERS, input, mayWait }, reply, writeCounts)
  },
})

const PUBSUB: SubcommandTable = {
  channels: listingSubcommand('channels', -2, (names, reply) => reply.texts(names)),
  shardchannels: listingSubcommand('shardChannels', -2, (names, reply) => reply.texts(names)),
  numsub: countingSubcommand('channels'),
  shardnumsub: countingSubcommand('shardChannels'),
  numpat: listingSubcommand('patterns', 2, (names, reply) => reply.integer(names.length)),
}

/**
 * Publishes from a script. The message is sent only after the script has committed, so the reply always
 * reports 0 receivers.
 */
const publishFromScript =
  (kind: 'channels' | 'shardChannels'): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const channel = args.text(1)
    if (keyspace.user === null) throw new ReplyError('ERR only a client of Redis can publish in a script')
    if (!mayPublish(keyspace.user, channel))
      throw new ReplyError(
        "ERR The user executing the script can't publish to the channel mentioned in the command",
      )
    keyspace.publish(encodePubSubMessageForServers(kind, channel, args.bytes(2)))
    reply.integer(0)
  }

const publishHandlers = (kind: 'channels' | 'shardChannels'): Pick<SessionCommand, 'message' | 'run'> => ({
  message: (listener, args) => {
    if (kind === 'shardChannels') checkShardChannel(listener, args.text(1))
    return encodePubSubMessageForServers(kind, args.text(1), args.bytes(2))
  },
  run: publishFromScript(kind),
})

const PUBLISH = { arity: 3, flags: ['pubsub', 'loading', 'stale', 'fast'], group: 'pubsub' } as const

export const PUB_SUB_COMMANDS: readonly SessionCommand[] = [
  subscribeCommand('subscribe', 'channels'),
  subscribeCommand('psubscribe', 'patterns'),
  subscribeCommand('ssubscribe', 'shardChannels'),
  unsubscribeCommand('unsubscribe', 'channels'),
  unsubscribeCommand('punsubscribe', 'patterns'),
  unsubscribeCommand('sunsubscribe', 'shardChannels'),
  {
    ...PUBLISH,
    name: 'publish',
    summary: 'Sends a message to all subscribers of a channel.',
    ...publishHandlers('channels'),
  },
  {
    ...PUBLISH,
    name: 'spublish',
    summary: 'Sends a message to all subscribers at the chain of the channel.',
    ...publishHandlers('shardChannels'),
  },
  {
    ...commandWithSubcommands('pubsub', PUBSUB),
    flags: ['pubsub', 'loading', 'stale'],
    group: 'pubsub',
    summary: 'Shows the subscriptions.',
  },
]
