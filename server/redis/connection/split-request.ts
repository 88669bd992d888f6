/**
 * Runs a command such as MGET or DEL at a proxy, although its keys are in several chains. Each chain gets the
 * same command with its own keys, one after the other. So each part is atomic, and the whole is not.
 */
import type { Key } from '../../../protocol/ids.ts'
import { MULTI_GET_BYTES_MAX } from '../../../protocol/limits.ts'
import type { RedisCommand } from '../command.ts'
import type { AtomicRequestBatch, BatchOutcome, RedisRequestWithKeys } from '../programs/store-operations.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import type { RedisClusterTopology } from '../routing/topology.ts'

/** The maximum number of times that a request is split again, because slots moved during one of its parts. */
const RETRIES_MAX = 3

export class SplitRequest {
  readonly command: RedisCommand
  /** Whether the client may cache what it reads. */
  readonly isTracked: boolean
  /**
   * The parts that have ended, if the client uses tracking. They are tracked once the whole reply is written,
   * so that no invalidation overtakes the older value in that reply.
   */
  readonly endedParts: { readonly part: AtomicRequestBatch; readonly outcome: BatchOutcome }[] = []
  readonly #whole: RedisRequestWithKeys
  /** The indexes of the keys that have no reply yet. */
  #remainingIndexes: readonly number[]
  /** The indexes of the keys in the part that is under way. */
  #currentIndexes: readonly number[] = []
  /** The encoded value of each key, for a command that returns values, such as MGET. */
  readonly #values: Buffer[] = []
  #replyBytes = 0
  /** The sum of the parts' replies, for a command that returns a count, such as DEL. */
  #sum = 0
  #retries = 0

  /** The arguments of `whole` are not copied, so they must not change until the request has ended. */
  constructor(whole: RedisRequestWithKeys, isTracked: boolean) {
    this.isTracked = isTracked
    this.command = whole.command
    this.#whole = whole
    this.#remainingIndexes = [...whole.keys.keys()]
  }

  get isDone(): boolean {
    return this.#remainingIndexes.length === 0
  }

  get hasExecutedPart(): boolean {
    return this.#remainingIndexes.length < this.#whole.keys.length
  }

  /**
   * Counts a further attempt of a part that has had no effect.
   * @returns whether the attempt is allowed.
   */
  takeRetry(): boolean {
    return this.#retries++ < RETRIES_MAX
  }

  /** Returns the next part: the first remaining key, and all remaining keys that are now in its chain. */
  nextPart(topology: RedisClusterTopology): RedisRequestWithKeys {
    const { command, args: wholeArgs, keys } = this.#whole
    const groups = this.#remainingIndexes.map((index) => topology.requestGroupOf(keys[index] as Key))
    this.#currentIndexes = this.#remainingIndexes.filter((_, i) => groups[i] === groups[0])
    const argumentsPerKey = command.keys?.step ?? 1
    const argumentsForKey = (index: number) =>
      Array.from({ length: argumentsPerKey }, (_, i) => wholeArgs.text(1 + index * argumentsPerKey + i))
    const args = RespRequestArguments.of([command.name, ...this.#currentIndexes.flatMap(argumentsForKey)])
    args.databasePrefix = wholeArgs.databasePrefix
    return { command, args, keys: this.#currentIndexes.map((index) => keys[index] as Key) }
  }

  /**
   * Records the encoded reply of the part that is under way.
   * @throws {ReplyError} the reply is an error, or the replies together are too long.
   */
  addPartReply(reply: Buffer): void {
    if (reply.toString('latin1', 0, 1) === '-') throw new ReplyError(reply.toString('latin1', 1).trimEnd())
    this.#replyBytes += reply.length
    if (this.#replyBytes > MULTI_GET_BYTES_MAX)
      throw new ReplyError(`ERR the replies have more than ${MULTI_GET_BYTES_MAX} bytes`)
    const answered = new Set(this.#currentIndexes)
    this.#remainingIndexes = this.#remainingIndexes.filter((index) => !answered.has(index))
    if (this.command.joins === 'counts') this.#sum += Number(reply.toString('latin1', 1))
    if (this.command.joins !== 'values') return
    // Each element of the array is a bulk string, or a null. A null has only a header: `$-1` or `_`.
    let start = reply.indexOf('\n') + 1
    for (const index of this.#currentIndexes) {
      const headerEnd = reply.indexOf('\n', start) + 1
      const length = Number.parseInt(reply.toString('latin1', start + 1, headerEnd), 10)
      const end = length >= 0 ? headerEnd + length + '\r\n'.length : headerEnd
      this.#values[index] = reply.subarray(start, end)
      start = end
    }
  }

  /** Writes the reply that the command would have had in one chain. */
  writeReply(reply: ReplyWriter): void {
    if (this.command.joins === 'counts') return reply.integer(this.#sum)
    if (this.command.joins !== 'values') return reply.ok()
    reply.array(this.#values.length)
    for (const value of this.#values) reply.relay(value, 0, value.length)
  }
}
