/** A client with a client-side cache, in any mode of CLIENT TRACKING. */

import type { Key } from '../../../protocol/ids.ts'
import { databaseKeyPrefix, splitDatabaseKey } from '../../../server/redis/keys/databases.ts'
import type { SimRedisClientConnection } from './connection.ts'
import type { RedisWorkloadContext } from './context.ts'
import { formatRepliesForComparison, type RedisModelInput } from './model.ts'
import { type ExpectedNotification, NotificationClient } from './notification-client.ts'
import { type DrawnRedisCommand, redisOperationKeys } from './operation.ts'
import { isErrorReply, RESP_NULL, type RespReply, stringsInArrayReply } from './resp.ts'
import {
  ANY_KEY_TYPE_COMMAND_TEMPLATES,
  COMMAND_TEMPLATES_BY_KEY_TYPE,
  FREQUENT_COMMAND_TEMPLATES,
} from './templates.ts'

interface CachedRead {
  readonly input: RedisModelInput
  readonly keys: readonly Key[]
  /** The replies, as `formatRepliesForComparison` returns them. */
  readonly replies: string
  readonly askedUs: number
  /**
   * The invalidation message that the server still has to send because these cached replies have become
   * stale, or null if none is due.
   */
  expectedNotification: ExpectedNotification | null
}

/** The options of CLIENT TRACKING ON. The prefix `{` matches the keys that begin with a hash tag. */
const TRACKING_MODES = [[], ['OPTIN'], ['OPTOUT'], ['BCAST'], ['BCAST', 'PREFIX', '{']]
const READS_PER_ROUND = 2
const TRANSACTION_SHARE = 0.3

export class SimCacheClient extends NotificationClient {
  protected readonly rule = 'a cached key that changes is invalidated'
  /**
   * These pings take longer than 3 s. After 3 s without contact with the cluster, a server must tell its
   * clients to flush their caches.
   */
  protected readonly pingsMax = 11
  #cache: CachedRead[] = []
  #database = 0
  #isOptIn = false
  /** The connection on which the server has confirmed CLIENT TRACKING, or null if there is none yet. */
  #trackedConnection: SimRedisClientConnection | null = null

  constructor(context: RedisWorkloadContext, name: string) {
    super(context, name)
    context.changeCallbacks.push(({ key }) => this.#onChange(key))
  }

  protected greet(connection: SimRedisClientConnection): void {
    const { rng, context } = this
    const mode = rng.pick(TRACKING_MODES)
    const databases = context.isProxy(connection.server)
      ? context.groups.inUse.map(({ database }) => database)
      : []
    this.#cache = []
    this.#database = rng.pick([0, ...databases])
    this.#isOptIn = mode.includes('OPTIN')
    this.#trackedConnection = null
    connection.onPush = ([, names]) => this.#invalidate(names)
    connection.send(['hello', '3'])
    connection.send(this.#database === 0 ? ['readonly'] : ['select', `${this.#database}`])
    connection.send(['client', 'tracking', 'on', ...mode], (reply) => {
      if (reply === '+OK') this.#trackedConnection = connection
      else connection.close()
    })
  }

  /** Drops the cached reads of the named keys. A null in place of the names flushes the whole cache. */
  #invalidate(names: RespReply | undefined): void {
    const keys = new Set(stringsInArrayReply(names).map((name) => databaseKeyPrefix(this.#database) + name))
    this.#cache =
      names === RESP_NULL ? [] : this.#cache.filter((cached) => !cached.keys.some((key) => keys.has(key)))
  }

  protected async work(connection: SimRedisClientConnection): Promise<readonly ExpectedNotification[]> {
    if (this.#trackedConnection === connection && this.context.phase !== 'ending')
      for (let i = 0; i < READS_PER_ROUND; i++)
        this.#read(connection, this.#drawReads(this.rng.chance(TRANSACTION_SHARE) ? 2 : 1))
    for (const cached of this.#cache) cached.expectedNotification ??= this.#expectedNotificationFor(cached)
    return this.#cache.flatMap(({ expectedNotification }) => expectedNotification ?? [])
  }

  /** Sometimes reads a cached key just when it changes, so that the reply races with the invalidation. */
  #onChange(key: Key): void {
    const connection = this.#trackedConnection
    if (connection === null || !this.#cache.some(({ keys }) => keys.includes(key)) || this.rng.chance(0.5))
      return
    const words = ['exists', splitDatabaseKey(key).name]
    const command = { words, modelWords: words, writes: false, keys: [key], timesToLive: [] }
    this.after(0, () => this.#read(connection, [command]))
  }

  /**
   * Reads keys and caches the replies. It sends a single command, or a MULTI transaction as the Go client
   * rueidis does.
   */
  #read(connection: SimRedisClientConnection, commands: readonly DrawnRedisCommand[]): void {
    const isTransaction = commands.length > 1
    const input = { commands, databasePrefix: databaseKeyPrefix(this.#database), protocol: 3 } as const
    const askedUs = this.context.nowUs
    const sent = commands.map(({ words }) => words)
    const requests = isTransaction ? [['multi'], ...sent, ['exec']] : sent
    const cacheReply = (reply: RespReply | null) => {
      const replies = isTransaction && Array.isArray(reply) ? reply : [reply ?? RESP_NULL]
      if (reply === null || replies.some(isErrorReply)) return
      this.#cache.push({
        input,
        keys: redisOperationKeys(input),
        replies: formatRepliesForComparison(commands, replies),
        askedUs,
        expectedNotification: null,
      })
    }
    if (this.#isOptIn) connection.send(['client', 'caching', 'yes'])
    for (const [i, words] of requests.entries())
      connection.send(words, i === requests.length - 1 ? cacheReply : undefined)
  }

  #drawReads(count: number): DrawnRedisCommand[] {
    const { rng, context } = this
    const { database, tags, type } = context.groups.groupWithRoom(this.#database)
    const target = { database, tags: [rng.pick(tags)] }
    const reads: DrawnRedisCommand[] = []
    while (reads.length < count) {
      const command = context.groups.draw(
        rng,
        rng.pick(
          rng.pick([
            FREQUENT_COMMAND_TEMPLATES,
            COMMAND_TEMPLATES_BY_KEY_TYPE[type],
            ANY_KEY_TYPE_COMMAND_TEMPLATES,
          ]),
        ),
        target,
      )
      if (!command.writes) reads.push(command)
    }
    return reads
  }

  /** Returns the invalidation that is due if the read would now have other replies, or else null. */
  #expectedNotificationFor({ input, keys, replies, askedUs }: CachedRead): ExpectedNotification | null {
    const { committed, model } = this.context
    if (!keys.some((key) => committed.changedSince(key, askedUs))) return null
    if (formatRepliesForComparison(input.commands, model.run(input, committed.now).replies) === replies)
      return null
    const asked = input.commands.map(({ words }) => words.join(' ')).join('; ')
    return {
      pings: 0,
      what: `the invalidation of ${asked}, asked at ${(askedUs / 1e6).toFixed(6)} and cached as ${replies}`,
    }
  }
}
