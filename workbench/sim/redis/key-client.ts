/** A client that sends pipelines of commands, transactions and scripts, and records the replies. */
import { databaseKeyPrefix } from '../../../server/redis/keys/databases.ts'
import { SIM_REDIS_RETRY_DELAY_MS, SimRedisClient } from './client.ts'
import type { SimRedisClientConnection } from './connection.ts'
import type { RedisWorkloadContext } from './context.ts'
import type { DrawTarget, RedisKeyGroup } from './key-groups.ts'
import { SIM_REDIS_PORT } from './listener.ts'
import type { DrawnRedisCommand, RedisOperation } from './operation.ts'
import {
  isErrorReply,
  isOutcomeUnknown,
  isRetryableError,
  parseMovedAddress,
  RESP_NULL,
  type RespReply,
} from './resp.ts'
import {
  ANY_KEY_TYPE_COMMAND_TEMPLATES,
  CLUSTER_ONLY_COMMAND_TEMPLATES,
  COMMAND_TEMPLATES_BY_KEY_TYPE,
  FREQUENT_COMMAND_TEMPLATES,
  FULL_READ_COMMAND_BY_KEY_TYPE,
  KEYLESS_COMMAND_TEMPLATES,
  PROXY_ONLY_COMMAND_TEMPLATES,
  UNSUPPORTED_COMMAND_TEMPLATES,
} from './templates.ts'

export interface KeyClientOptions {
  /**
   * A `plain` client talks to a proxy, which serves all keys. A `cluster` client follows Redis Cluster's
   * `MOVED` redirects, and also reads at replicas.
   */
  readonly mode: 'plain' | 'cluster'
  readonly database: number
  readonly thinkMs: readonly [number, number]
}

const PIPELINE_MAX = 8
const BURST_MAX = 40
/** The multi-key commands of the templates that a proxy may split by chain. */
const SPLITTABLE_COMMANDS = ['mget', 'exists', 'unlink']

/** Share of the connections of a `cluster` client that may read at replicas. */
const READONLY_CONNECTION_SHARE = 0.8
const CHECK_AND_SET_SHARE = 0.1
const DISCONNECT_SHARE = 0.02
/** Share of the rounds in which the client draws another default server. */
const NEW_ADDRESS_SHARE_BY_MODE = { plain: 0.05, cluster: 0.3 }
/** Share of the rounds that go to the server that `MOVED` has named, and not to the default server. */
const KNOWN_MASTER_SHARE = 0.8
const MIXED_SLOTS_SHARE = 0.1
const KEYLESS_SHARE = 0.1
const TRANSACTION_SHARE = 0.12
const DISCARD_SHARE = 0.01
const UNSUPPORTED_COMMAND_SHARE = 0.1
const MODE_SPECIFIC_COMMAND_SHARE = 0.2

export class KeyClient extends SimRedisClient {
  readonly #options: KeyClientOptions
  readonly #protocol = this.rng.pick([2, 3] as const)
  /**
   * Maps each hash tag (the `{...}` part of a key) to the server address that the last `MOVED` redirect has
   * named.
   */
  readonly #masters = new Map<string, string>()
  #defaultAddress: string | null = null
  #nextBurstLength = 0

  constructor(context: RedisWorkloadContext, name: string, options: KeyClientOptions) {
    super(context, name)
    this.#options = options
  }

  override burst(requests: number): void {
    this.#nextBurstLength = Math.min(requests, BURST_MAX)
  }

  protected greet(connection: SimRedisClientConnection): void {
    const { mode, database } = this.#options
    connection.send(['hello', `${this.#protocol}`])
    if (database !== 0) connection.send(['select', `${database}`])
    if (mode === 'cluster' && this.rng.chance(READONLY_CONNECTION_SHARE)) connection.send(['readonly'])
  }

  protected async round(): Promise<void> {
    const { rng } = this
    await this.pause(this.#options.thinkMs)
    // The round uses the server of one of a group's two hash tags.
    const tagIndex = rng.below(2)
    const connection = this.#connectionFor(this.#groupWithRoom().tags[tagIndex] ?? '')
    const length = Math.max(this.#nextBurstLength, rng.scale(1, PIPELINE_MAX))
    const gapMs = this.#nextBurstLength > 0 ? 0 : rng.pick([0, 0, 3, 30, 100])
    this.#nextBurstLength = 0
    const answered: Promise<unknown>[] = []
    for (let i = 0; i < length && connection.isOpen; i++) {
      answered.push(this.#sendAny(connection, tagIndex))
      if (gapMs > 0) await this.sleep(gapMs * rng.fraction())
    }
    await Promise.all(answered)
    if (rng.chance(CHECK_AND_SET_SHARE)) await this.#checkAndSet(connection, tagIndex)
    if (rng.chance(DISCONNECT_SHARE)) await this.#disconnect(connection)
    if (!connection.isOpen) this.#forgetAddress(connection.address)
  }

  /** Checks that every server accepts a write, and that every key of this client's groups can be read. */
  protected async lastRound(): Promise<void> {
    const { servers, isProxy, groups } = this.context
    for (const server of servers)
      if (this.#options.mode === 'cluster' || isProxy(server))
        await this.askUntilAccepted(`${server}:${SIM_REDIS_PORT}`, [
          'set',
          `${this.name} at ${server}`,
          'well',
        ])
    for (const group of groups.all.filter(({ operations }) => operations[0]?.client === this.name))
      for (const tag of group.tags) await this.#readAll(group, tag)
  }

  async #readAll(group: RedisKeyGroup, tag: string): Promise<void> {
    const templates = [
      'get $s',
      'get $n',
      ...['$a', '$b'].map((key) => FULL_READ_COMMAND_BY_KEY_TYPE[group.type].replace('$', key)),
    ]
    const commands = templates.map((template) => this.#draw(template, { ...group, tags: [tag] }))
    for (;;) {
      this.waitsFor = `the keys of ${tag}`
      const { outcome } = await this.#perform(this.#connectionFor(tag), group, commands)
      if (outcome === 'done') return
      await this.sleep(SIM_REDIS_RETRY_DELAY_MS)
    }
  }

  /** Returns the group for the next operation. It may change between calls, as a full group is replaced. */
  #groupWithRoom(): RedisKeyGroup {
    return this.context.groups.groupWithRoom(this.#options.database)
  }

  #connectionFor(tag: string): SimRedisClientConnection {
    const { mode } = this.#options
    if (this.#defaultAddress === null || this.rng.chance(NEW_ADDRESS_SHARE_BY_MODE[mode]))
      this.#defaultAddress = this.drawAddress(mode === 'plain' ? 'proxy' : 'any port')
    const master = this.rng.chance(KNOWN_MASTER_SHARE) ? this.#masters.get(tag) : undefined
    return this.connectionTo(master ?? this.#defaultAddress)
  }

  #forgetAddress(address: string): void {
    if (this.#defaultAddress === address) this.#defaultAddress = null
    for (const [tag, master] of this.#masters) if (master === address) this.#masters.delete(tag)
  }

  async #disconnect(connection: SimRedisClientConnection): Promise<void> {
    await connection.ask([this.rng.pick(['quit', 'reset'])])
    connection.close()
  }

  /**
   * Draws the hash tags for the keys of a request. A request to a proxy may mix keys of two slots, which the
   * proxy accepts if one chain owns both.
   */
  #drawTarget(
    { database, tags }: RedisKeyGroup,
    connection: SimRedisClientConnection,
    tagIndex: number,
  ): DrawTarget {
    if (!this.context.isProxy(connection.server)) return { database, tags: [tags[tagIndex] ?? ''] }
    return { database, tags: this.rng.chance(MIXED_SLOTS_SHARE) ? tags : [this.rng.pick(tags)] }
  }

  #draw(template: string, target: DrawTarget): DrawnRedisCommand {
    return this.context.groups.draw(this.rng, template, target)
  }

  #drawCommands(group: RedisKeyGroup, target: DrawTarget, count: number): DrawnRedisCommand[] {
    const templateLists = [
      FREQUENT_COMMAND_TEMPLATES,
      FREQUENT_COMMAND_TEMPLATES,
      COMMAND_TEMPLATES_BY_KEY_TYPE[group.type],
      COMMAND_TEMPLATES_BY_KEY_TYPE[group.type],
      ANY_KEY_TYPE_COMMAND_TEMPLATES,
    ]
    const drawTemplate = () => this.rng.pick(this.rng.pick(templateLists))
    return Array.from({ length: count }, () => this.#draw(drawTemplate(), target))
  }

  /** Sends a random request: a command without keys, a command on keys, or a transaction. */
  #sendAny(connection: SimRedisClientConnection, tagIndex: number): Promise<unknown> {
    if (this.rng.chance(KEYLESS_SHARE)) return this.#sendKeyless(connection)
    const group = this.#groupWithRoom()
    const count = this.rng.chance(TRANSACTION_SHARE) ? this.rng.between(2, 4) : 1
    const target = this.#drawTarget(group, connection, tagIndex)
    const commands = this.#drawCommands(group, target, count)
    // A proxy may split a multi-key command by chain, but the model knows only atomic commands. So add a
    // second command to make it a transaction, which is never split.
    const maySplit = target.tags.length > 1 && SPLITTABLE_COMMANDS.includes(commands[0]?.words[0] ?? '')
    if (maySplit && count === 1) commands.push(...this.#drawCommands(group, target, 1))
    if (!this.rng.chance(DISCARD_SHARE)) return this.#perform(connection, group, commands)
    // This transaction will be discarded, so it is not recorded in the history. If it had any effect, the
    // checker would report that as a violation.
    for (const words of [['multi'], ...commands.map(({ words }) => words)]) connection.send(words)
    return connection.ask(['discard'])
  }

  #drawKeylessTemplates({ server }: SimRedisClientConnection): readonly string[] {
    const isProxy = this.context.isProxy(server)
    if (this.rng.chance(UNSUPPORTED_COMMAND_SHARE)) return UNSUPPORTED_COMMAND_TEMPLATES
    if (!this.rng.chance(MODE_SPECIFIC_COMMAND_SHARE)) return KEYLESS_COMMAND_TEMPLATES
    return isProxy ? PROXY_ONLY_COMMAND_TEMPLATES : CLUSTER_ONLY_COMMAND_TEMPLATES
  }

  /** Sends a command without keys, and checks that it gets an error only if it is unsupported. */
  async #sendKeyless(connection: SimRedisClientConnection): Promise<void> {
    const templates = this.#drawKeylessTemplates(connection)
    const { words } = this.#draw(this.rng.pick(templates), { database: 0, tags: [] })
    const expectsError = templates === UNSUPPORTED_COMMAND_TEMPLATES
    const reply = await connection.ask(words)
    if (isOutcomeUnknown(reply) || isRetryableError(reply) || isErrorReply(reply) === expectsError) return
    this.fail('a command without keys has its usual reply', `${words.join(' ')}: ${JSON.stringify(reply)}`)
  }

  /**
   * Reads a key under WATCH, and later sends a transaction. Redis may run that transaction only if the key
   * has not changed since the WATCH.
   */
  async #checkAndSet(connection: SimRedisClientConnection, tagIndex: number): Promise<void> {
    const group = this.#groupWithRoom()
    const target = this.#drawTarget(group, connection, tagIndex)
    const template = this.rng.pick([
      'get $s',
      'get $n',
      FULL_READ_COMMAND_BY_KEY_TYPE[group.type].replace('$', '$a'),
    ])
    const read = this.#draw(template, target)
    const watch = () => connection.ask(['watch', read.words[1] ?? ''])
    const watching = watch()
    const reading = this.#perform(connection, group, [read])
    const isWatched = (await watching) === '+OK'
    const watchedAtUs = this.context.nowUs
    const { outcome, replies } = await reading
    if (isWatched && outcome === 'done') {
      await this.sleep(this.rng.scale(1, 300))
      const hasChanged = read.keys.some((key) => this.context.committed.changedSince(key, watchedAtUs))
      if (this.rng.chance(0.5)) await watch() // a second WATCH must not forget a change
      const operation = await this.#perform(connection, group, this.#drawCommands(group, target, 2))
      if (operation.outcome === 'done') {
        if (hasChanged) this.fail('a change of a watched key aborts the transaction', read.words.join(' '))
        // The key has not changed, so the read must still hold at the moment of the transaction. Adding it to
        // the recorded operation makes the checker verify that.
        operation.commands = [read, ...operation.commands]
        operation.replies = [...replies, ...operation.replies]
      }
    }
    await connection.ask(['unwatch'])
  }

  /** Sends one command, or several as a transaction. Records the operation, and any `MOVED` redirect. */
  #perform(
    connection: SimRedisClientConnection,
    group: RedisKeyGroup,
    commands: readonly DrawnRedisCommand[],
  ): Promise<RedisOperation> {
    const operation: RedisOperation = {
      client: this.name,
      commands,
      databasePrefix: databaseKeyPrefix(group.database),
      protocol: this.#protocol,
      connection,
      callUs: this.context.nowUs,
      returnUs: Number.POSITIVE_INFINITY,
      outcome: connection.isOpen ? 'open' : 'refused',
      replies: [],
    }
    group.operations.push(operation)
    const sent = commands.map(({ words }) => words)
    const requests = sent.length === 1 ? sent : [['multi'], ...sent, ['exec']]
    return new Promise((resolve) => {
      for (const [i, words] of requests.entries())
        connection.send(words, (reply) => {
          const master = parseMovedAddress(reply)
          const tag = /\{.*\}/.exec(commands[0]?.keys[0] ?? '')?.[0]
          if (master !== null && tag !== undefined) this.#masters.set(tag, master)
          if (i < requests.length - 1) return
          this.#onReply(operation, reply)
          resolve(operation)
        })
    })
  }

  #onReply(operation: RedisOperation, reply: RespReply | null): void {
    if (reply === null || isOutcomeUnknown(reply)) return
    const isTransaction = operation.commands.length > 1
    operation.returnUs = this.context.nowUs
    // The copy of a long list may exceed the simulator's small limit of a write, which the model does not have.
    const isTooLarge = isErrorReply(reply) && reply.startsWith('-ERR transaction: its values have')
    const isRefused = isRetryableError(reply) || isTooLarge || (isTransaction && reply === RESP_NULL)
    operation.outcome = isRefused ? 'refused' : 'done'
    operation.replies = isTransaction && typeof reply !== 'string' ? reply : [reply]
    // Inside a transaction, a script that the server does not know is refused, while the other commands still
    // run. Keep only the commands that ran.
    const ran = operation.replies.map((each) => !isRetryableError(each))
    if (operation.outcome === 'done' && ran.includes(false)) {
      operation.commands = operation.commands.filter((_, i) => ran[i])
      operation.replies = operation.replies.filter((_, i) => ran[i])
    }
  }
}
