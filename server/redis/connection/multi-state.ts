/** The commands that a connection has queued since MULTI, and the keys that it watches. */

import { asVersion, type Key } from '../../../protocol/ids.ts'
import { totalKeyCostBytes } from '../../../protocol/limits.ts'
import type { WatchedVersion } from '../../../protocol/programs.ts'
import type { RedisCommand, RedisRequest } from '../command.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import type { WorkMeter } from '../programs/work-meter.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

/** The estimated memory overhead of a queued command, in addition to its arguments. */
const COMMAND_OVERHEAD_BYTES = 256

/** Commands that are never queued: they are executed immediately, even inside MULTI. */
const NEVER_QUEUED = new Set(['exec', 'discard', 'multi', 'watch', 'quit', 'reset'])

/** A version that no key has. A key that is watched with it counts as changed. */
const CHANGED_VERSION = asVersion(Number.MAX_SAFE_INTEGER)

export class MultiState<Command extends RedisCommand> {
  /** True between MULTI and EXEC or DISCARD. */
  isOpen = false
  /** Counts the work of the queued commands about the connection or the server. Null outside EXEC. */
  meter: WorkMeter | null = null
  /** True if a command could not be queued. EXEC then fails. */
  hasQueueError = false
  requests: RedisRequest<Command>[] = []
  /** The estimated memory that the queued requests use. */
  queuedBytes = 0
  #argumentCount = 0
  /** Each watched key, with the version that WATCH has read. */
  readonly watched = new Map<Key, WatchedVersion>()
  /** The size of the watched keys, as it counts against `COMMAND_KEY_BYTES_MAX`. */
  watchedBytes = 0

  static isNeverQueued(command: RedisCommand): boolean {
    return NEVER_QUEUED.has(command.name)
  }

  /**
   * Records that a request was refused, so that the open transaction, if any, fails at EXEC. If the refused
   * request is EXEC itself, the transaction ends.
   *
   * @returns the error for the client.
   */
  refuse(args: RespRequestArguments, error: string): string {
    if (this.isOpen) this.hasQueueError = true
    // Compare the length first, so that a huge command name is not decoded.
    if (args.length(0) !== 'exec'.length || args.lower(0) !== 'exec') return error
    this.clear()
    return `EXECABORT Transaction discarded because of: ${error.replace(/^ERR /, '')}`
  }

  /**
   * Queues a command.
   * @throws {ReplyError} the transaction would be too long.
   */
  queue(request: RedisRequest<Command>): void {
    const bytes = this.queuedBytes + COMMAND_OVERHEAD_BYTES + request.args.byteLength
    if (bytes > REDIS_LISTENER_LIMITS.queuedBytesMax)
      throw new ReplyError(`ERR a transaction has at most ${REDIS_LISTENER_LIMITS.queuedBytesMax} bytes`)
    const argumentCount = this.#argumentCount + request.args.count
    if (
      this.requests.length >= REDIS_LISTENER_LIMITS.queuedMax ||
      argumentCount > REDIS_LISTENER_LIMITS.argumentsMax
    )
      throw new ReplyError(
        `ERR a transaction has at most ${REDIS_LISTENER_LIMITS.queuedMax} commands with ${REDIS_LISTENER_LIMITS.argumentsMax} arguments together`,
      )
    this.queuedBytes = bytes
    this.#argumentCount = argumentCount
    this.requests.push(request)
  }

  /** Watches a key. If it is watched already, it keeps its first version. */
  watch(key: Key, version: WatchedVersion): void {
    // Mutant: second-watch-forgets-change
    if (this.watched.has(key)) return
    this.watched.set(key, version)
    this.watchedBytes += totalKeyCostBytes([key])
  }

  /** Records that a watched key has changed. EXEC then does nothing, even if the change is undone. */
  noteChange(key: Key): void {
    this.watched.set(key, CHANGED_VERSION)
  }

  unwatch(): void {
    this.watched.clear()
    this.watchedBytes = 0
  }

  /** Ends the transaction, and forgets the watched keys. */
  clear(): void {
    this.isOpen = false
    this.hasQueueError = false
    this.requests = []
    this.queuedBytes = 0
    this.#argumentCount = 0
    this.unwatch()
  }
}
