/**
 * A client whose requests take long, or read many keys at once. It moves amounts between the fields of one
 * large hash, the *ledger*, and checks each reply against the entries that had committed when it asked.
 */
import { asKey } from '../../../protocol/ids.ts'
import { SimRedisClient } from './client.ts'
import type { SimRedisClientConnection } from './connection.ts'
import type { RedisWorkloadContext } from './context.ts'
import { type CommandWords, parseMovedAddress, type RespReply, stringsInArrayReply } from './resp.ts'

const LEDGER_KEY = '{ledger}'
const MOVE_COUNT_KEY = '{ledger}moves'
const LOCK_KEY = '{ledger}lock'
/** The prefix of the *mark*: a single key whose name ends with the number of moves so far. */
const MARK_PREFIX = '{ledger}mark:'
/** The number of fields in the ledger. They do not fit in one page of a long read. */
const FIELD_COUNT = 300

/**
 * Makes one move: it adds 1 and -1 alternately to the fields in ARGV, so that their sum stays 0. It also
 * counts the move and replaces the mark. The first move creates the ledger.
 */
const MOVE_SCRIPT = `
  local moves = redis.call('incr', KEYS[2])
  for field = 1, moves == 1 and ${FIELD_COUNT} or 0 do redis.call('hset', KEYS[1], field, 0) end
  for i, field in ipairs(ARGV) do redis.call('hincrby', KEYS[1], field, i % 2 * 2 - 1) end
  redis.call('hset', KEYS[1], 'moves', moves)
  redis.call('del', '${MARK_PREFIX}' .. moves - 1) redis.call('set', '${MARK_PREFIX}' .. moves, '')`
const LIST_MARKS_SCRIPT = `return redis.call('keys', '${MARK_PREFIX}*')`
/**
 * The most passes of the loop in a long script. They take 2.4 s at the slowest simulated server, which is
 * longer than most session timeouts.
 */
const LOOPS_MAX = 6_000_000

/** This number is even, so that the amounts of a move add up to 0. */
const FIELDS_PER_MOVE = 16

export class LedgerClient extends SimRedisClient {
  #master: string | null = null
  #onMoveCommitted: () => void = () => {}

  constructor(context: RedisWorkloadContext, name: string) {
    super(context, name)
    context.changeCallbacks.push(({ key }) => {
      if (key === MOVE_COUNT_KEY) this.after(0, this.#onMoveCommitted)
    })
  }

  protected greet(connection: SimRedisClientConnection): void {
    if (!this.context.isProxy(connection.server)) connection.send(['readonly'])
  }

  protected async round(): Promise<void> {
    await this.pause([200, 3_000])
    if (this.context.phase !== 'faults') return
    const action = this.rng.pick([this.#runLongScript, this.#readLedger, this.#listMarks, this.#watchLock])
    await action.call(this)
  }

  protected lastRound(): Promise<void> {
    return Promise.resolve()
  }

  get #committedMoves(): number {
    return Number(
      Buffer.from(this.context.committed.now.newest(asKey(MOVE_COUNT_KEY))?.value ?? []).toString(),
    )
  }

  /** Sends a request, and follows one redirect. */
  async #ask(
    words: CommandWords,
    address = this.#master ?? this.drawAddress('main port'),
  ): Promise<RespReply | null> {
    const reply = await this.connectionTo(address).ask(words)
    const master = parseMovedAddress(reply)
    if (master !== null || reply === null) this.#master = master
    return master === null ? reply : this.connectionTo(master).ask(words)
  }

  #move(): Promise<unknown> {
    const fields = Array.from({ length: FIELDS_PER_MOVE }, () => `${this.rng.between(1, FIELD_COUNT)}`)
    return this.#ask(['eval', MOVE_SCRIPT, '2', LEDGER_KEY, MOVE_COUNT_KEY, ...fields])
  }

  /** Waits until the next move commits, or until `moving` resolves, in case no move commits. */
  #untilMoveCommitted(moving: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      this.#onMoveCommitted = resolve
      void moving.then(() => resolve())
    })
  }

  /** Keeps a server busy. `RedisWorkload.onHealed` checks that this gets no member dropped. */
  async #runLongScript(): Promise<void> {
    const loop = `for i = 1, ${Math.round(LOOPS_MAX * this.rng.fraction())} do end`
    await this.#ask([this.rng.pick(['eval', 'eval_ro']), loop, '1', LOCK_KEY], this.drawAddress('any port'))
  }

  /** Reads the whole ledger while four moves are under way, and checks that the reply shows one moment. */
  async #readLedger(): Promise<void> {
    const address = this.drawAddress('any port')
    await this.connectionTo(address).ask(['ping']) // connect now, so that the read is not delayed
    const moving = [0, 1, 2, 3].map((i) => this.sleep(i * this.rng.scale(1, 20)).then(() => this.#move()))
    await this.#untilMoveCommitted(Promise.all(moving))
    const movesBeforeRead = this.#committedMoves
    const reply = await this.#ask(['hgetall', LEDGER_KEY], address)
    const words = stringsInArrayReply(reply)
    const moves = Number(words[words.indexOf('moves') + 1] ?? 0)
    // Names and values alternate. The field `moves` is not an amount.
    const values = words.filter((_, i) => i % 2 === 1).map(Number)
    const sum = values.reduce((total, value) => total + value, 0) - moves
    if (Array.isArray(reply) && (sum !== 0 || moves < movesBeforeRead))
      this.fail(
        'a long read answers as of one moment',
        `the sum is ${sum} after ${moves} moves; ${movesBeforeRead} had committed before the read`,
      )
    await Promise.all(moving)
  }

  /** Lists the marks just after a move has committed, while only the tail knows of the commit. */
  async #listMarks(): Promise<void> {
    const address = this.drawAddress('any port')
    await this.connectionTo(address).ask(['ping']) // connect now, so that the read is not delayed
    const moving = this.#move()
    await this.#untilMoveCommitted(moving)
    const movesBeforeRead = this.#committedMoves
    const reply = await this.#ask(['eval_ro', LIST_MARKS_SCRIPT, '1', LOCK_KEY], address)
    const marks = stringsInArrayReply(reply).map((key) => Number(key.slice(MARK_PREFIX.length)))
    if (Array.isArray(reply) && (marks.length > 1 || (marks[0] ?? 0) < movesBeforeRead))
      this.fail(
        'a script lists the newest keys',
        `it has found the marks [${marks}] after ${movesBeforeRead} moves`,
      )
    await moving
  }

  /** Checks that WATCH notices a key that was created and deleted again. */
  async #watchLock(): Promise<void> {
    const watcher = this.connectionTo(this.#master ?? this.drawAddress('main port'))
    if ((await watcher.ask(['watch', LOCK_KEY])) !== '+OK') return
    const watchedAtUs = this.context.nowUs
    await this.#ask(['set', LOCK_KEY, 'held'])
    await this.#ask(['del', LOCK_KEY])
    await this.sleep(this.rng.scale(1, 3_000))
    const hasChanged = this.context.committed.changedSince(asKey(LOCK_KEY), watchedAtUs)
    watcher.send(['multi'])
    watcher.send(['del', LOCK_KEY])
    if (Array.isArray(await watcher.ask(['exec'])) && hasChanged)
      this.fail('a change of a watched key aborts the transaction', `${LOCK_KEY} was set and deleted`)
  }
}
