/** A client that scans, counts and flushes, and compares the replies with the committed keys. */
import { asKey, type Key } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import { databaseKeyPrefix, splitDatabaseKey } from '../../../server/redis/keys/databases.ts'
import { SIM_REDIS_RETRY_DELAY_MS, SimRedisClient } from './client.ts'
import type { SimRedisClientConnection } from './connection.ts'
import { SIM_REDIS_PORT } from './listener.ts'
import {
  type CommandWords,
  isErrorReply,
  isOutcomeUnknown,
  isRetryableError,
  parseMovedAddress,
  type RespReply,
  stringsInArrayReply,
} from './resp.ts'

/**
 * The number of a Redis database whose keys are not in any checked history, so they may be flushed at any
 * time.
 */
const BULK_DATABASE = 1
const BULK_KEY_COUNT = 60
const THINK_MS = [100, 3_000] as const
/** The client abandons a scan after the server has refused this many of its requests. */
const REFUSALS_MAX = 10
const LOST_SLOTS_ERROR = /^-ERR (invalid cursor|some slots have left)/

/** The keys that a request covers. */
interface Scope {
  /** The time at which the request began. */
  readonly sinceUs: number
  /** Converts a key name from a reply to its name in the store. */
  keyOf(name: string): Key
  /** Whether the reply must include this key, if the key existed throughout the request. */
  covers(key: Key): boolean
}

export class ScanClient extends SimRedisClient {
  protected greet(): void {}

  protected async round(): Promise<void> {
    const { rng, context } = this
    await this.pause(THINK_MS)
    const address = this.drawAddress('main port')
    const bulk = context.committed.now.newestFrom({
      prefix: databaseKeyPrefix(BULK_DATABASE),
      after: null,
      limit: BULK_KEY_COUNT,
    })
    if (bulk.length < BULK_KEY_COUNT / 2) return this.#changeBulkKeys(address, BULK_KEY_COUNT / 2)
    if (rng.chance(0.2)) return this.#changeBulkKeys(address, 4)
    const command = rng.pick([
      'scan',
      'scan',
      'scan',
      'scan',
      'keys',
      'keys',
      'dbsize',
      'dbsize',
      'flushdb',
    ] as const)
    await this.#runAndCheck(
      command,
      address,
      command === 'flushdb' ? BULK_DATABASE : rng.pick([0, BULK_DATABASE]),
    )
  }

  /** Checks that every server can scan and count again. */
  protected async lastRound(): Promise<void> {
    for (const server of this.context.servers) {
      const command = this.rng.pick(['scan', 'keys', 'dbsize'] as const)
      while (!(await this.#runAndCheck(command, `${server}:${SIM_REDIS_PORT}`, BULK_DATABASE)))
        await this.sleep(SIM_REDIS_RETRY_DELAY_MS)
    }
  }

  /**
   * Waits for `afterMs`, deletes all keys, and checks that none is left. It uses a proxy if there is one. No
   * other client may write meanwhile.
   */
  async flushAll(afterMs: number): Promise<void> {
    const { servers, isProxy, cluster } = this.context
    this.waitsFor = 'FLUSHALL'
    await this.sleep(afterMs)
    const sinceUs = this.context.nowUs
    const slotsNow = () => JSON.stringify(cluster.chains.map((chain) => cluster.config(chain)?.slots))
    const slotsBefore = slotsNow()
    const masters = new Set(cluster.chains.map((chain) => cluster.members(chain)[0]?.name))
    const addresses = servers.some(isProxy)
      ? [this.drawAddress('proxy')]
      : [...masters].map((name) => `${name}:${SIM_REDIS_PORT}`)
    // A server that is no longer a head refuses every retry. In that case, begin again with the new heads.
    const isReadOnly = (reply: RespReply) => isErrorReply(reply) && reply.startsWith('-READONLY')
    for (const address of addresses)
      if (isReadOnly(await this.askUntilAccepted(address, ['flushall'], isReadOnly)))
        return this.flushAll(SIM_REDIS_RETRY_DELAY_MS)
    // A slot move that was ordered during the faults may have carried keys to a master that was already
    // flushed (docs/using/REDIS.md). Only a proxy promises to miss no key.
    if (addresses.length > 1 && slotsNow() !== slotsBefore) return this.flushAll(SIM_REDIS_RETRY_DELAY_MS)
    this.#checkFlushed('FLUSHALL', { sinceUs, keyOf: asKey, covers: () => true })
    this.waitsFor = null
  }

  /**
   * Sets or deletes keys that are spread over many hash slots. Only a proxy can select a database, so the
   * keys are written in database 0, by their names in the store.
   */
  async #changeBulkKeys(address: string, count: number): Promise<void> {
    const change = async (words: CommandWords) => {
      const master = parseMovedAddress(await this.#inDatabase(address, 0).ask(words))
      if (master !== null) await this.#inDatabase(master, 0).ask(words)
    }
    const key = () => `${databaseKeyPrefix(BULK_DATABASE)}bulk:${this.rng.below(2 * BULK_KEY_COUNT)}`
    const draw = () =>
      this.rng.pick([
        ['set', key(), 'x'],
        ['set', key(), 'y'],
        ['hset', key(), 'f', 'x'],
        ['del', key()],
      ])
    await Promise.all(Array.from({ length: count }, () => change(draw())))
  }

  /** Returns the connection to an address. At a proxy, it selects the database first. */
  #inDatabase(address: string, database: number): SimRedisClientConnection {
    const connection = this.connectionTo(address)
    if (this.context.isProxy(connection.server)) connection.send(['select', `${database}`])
    return connection
  }

  /** @returns whether the request has succeeded. */
  async #runAndCheck(
    command: 'scan' | 'keys' | 'dbsize' | 'flushdb',
    address: string,
    database: number,
  ): Promise<boolean> {
    const connection = this.#inDatabase(address, database)
    const isProxy = this.context.isProxy(connection.server)
    const scope = isProxy ? this.#databaseScope(database) : this.#masterScope(connection.server)
    if (command === 'scan') return this.#scan(connection, scope)
    // Send FLUSHDB only to proxies. On a server that is not a proxy, it would also delete the keys whose
    // histories are checked.
    if (command === 'flushdb' && !isProxy) return false
    const reply = await this.#ask(connection, command === 'keys' ? ['keys', '*'] : [command])
    if (reply === null) return false
    const what = `${command.toUpperCase()} at ${address}`
    if (command === 'keys') this.#checkListed(what, scope, stringsInArrayReply(reply))
    else if (command === 'flushdb') this.#checkFlushed(what, scope)
    else if (isProxy) this.#checkCount(what, scope, Number(reply.slice(1)))
    return true
  }

  /** Returns the reply, or null if the request did not succeed. An unexpected error fails the run. */
  async #ask(connection: SimRedisClientConnection, words: CommandWords): Promise<RespReply | null> {
    const reply = await connection.ask(words)
    if (reply !== null && !isErrorReply(reply)) return reply
    this.waitsFor = `${words.join(' ')} at ${connection.address}, which answers ${reply}`
    // One error is expected: a server that is not a proxy aborts a scan when some of its slots move to
    // another server.
    const hasLostSlots = !this.context.isProxy(connection.server) && LOST_SLOTS_ERROR.test(reply ?? '')
    if (!isOutcomeUnknown(reply) && !isRetryableError(reply) && !hasLostSlots)
      this.fail('a scan can be repeated after an error', this.waitsFor)
    return null
  }

  /** Scans to the end, and checks the listed keys. Returns false if it gave up before the end. */
  async #scan(connection: SimRedisClientConnection, scope: Scope): Promise<boolean> {
    const count = `${this.rng.scale(8, 200)}`
    const gapMs = this.rng.pick([0, 10, 100])
    const listed: string[] = []
    let cursor = '0'
    for (let refusals = 0; refusals < REFUSALS_MAX && connection.isOpen;) {
      const page = await this.#ask(connection, ['scan', cursor, 'COUNT', count])
      if (page === null) refusals++
      else {
        cursor = String(page[0]).slice(1)
        listed.push(...stringsInArrayReply(page[1]))
        if (cursor === '0') {
          this.#checkListed(`SCAN at ${connection.address}`, scope, listed)
          return true
        }
      }
      await this.sleep(page === null ? SIM_REDIS_RETRY_DELAY_MS : gapMs)
    }
    return false
  }

  #databaseScope(database: number): Scope {
    return {
      sinceUs: this.context.nowUs,
      keyOf: (name) => asKey(databaseKeyPrefix(database) + name),
      covers: (key) => splitDatabaseKey(key).database === `${database}`,
    }
  }

  /**
   * Returns the keys that a scan must find at a server that is not a proxy: those of the chains of which it
   * is the head. Chains with moving slots are left out. If the server's cluster map changes meanwhile, no key
   * is required.
   */
  #masterScope(name: string): Scope {
    const mapNow = () => this.context.cluster.server(name).server?.view.map
    const map = mapNow()
    const headedChains =
      map?.chains.filter(({ members, moving }) => members[0]?.server === name && !moving) ?? []
    return {
      sinceUs: this.context.nowUs,
      keyOf: asKey,
      covers: (key) =>
        mapNow() === map && headedChains.some(({ slots }) => rangesContainSlot(slots, slotOfKey(key))),
    }
  }

  #checkListed(what: string, { sinceUs, keyOf, covers }: Scope, names: readonly string[]): void {
    const { committed, cluster } = this.context
    const listed = new Set(names.map(keyOf))
    const missing = committed.keys.filter(
      (key) =>
        !listed.has(key) &&
        covers(key) &&
        committed.stayedSince(key, sinceUs) &&
        !cluster.atlas.wasMissingSince(key, sinceUs),
    )
    if (missing.length > 0)
      this.fail(
        'a scan shows every key that stayed',
        `${what} has left out ${missing.length} keys, such as ${missing[0]}`,
      )
    const absent = [...listed].find((key) => !committed.existedSince(key, sinceUs))
    if (absent !== undefined) this.fail('a scan shows only keys that exist', `${what} has shown ${absent}`)
  }

  #checkCount(what: string, { sinceUs, covers }: Scope, count: number): void {
    const { committed, cluster } = this.context
    const keys = committed.keys.filter(covers)
    // A row that a store has lost may be missing from a count, as from a scan (docs/using/GUARANTEES.md).
    const countMin = keys.filter(
      (key) => committed.stayedSince(key, sinceUs) && !cluster.atlas.wasMissingSince(key, sinceUs),
    ).length
    const countMax = keys.filter((key) => committed.existedSince(key, sinceUs)).length
    if (count < countMin || count > countMax)
      this.fail(
        'each key counts once',
        `${what} answers ${count}; there were ${countMin} to ${countMax} keys`,
      )
  }

  #checkFlushed(what: string, { sinceUs, covers }: Scope): void {
    const { committed } = this.context
    const left = committed.keys.filter(
      (key) => covers(key) && committed.stayedSince(key, sinceUs) && !committed.changedSince(key, sinceUs),
    )
    if (left.length > 0)
      this.fail('a flush leaves no key', `${what} has left ${left.length} keys, such as ${left[0]}`)
  }
}
