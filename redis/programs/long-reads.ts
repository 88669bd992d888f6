/**
 * Reads of one collection that take longer than one time slice (a *piece*, docs/architecture/server.md).
 *
 * When its time is up, such a read pauses. The replica keeps the partial work and returns no reply, and the
 * listener sends the same request again. Each of these requests is an ordinary linearizable read of the key.
 * It continues the earlier work only if the key still has the same version, and every change of a member
 * gives the key a new version. So the reply is the same as if the last request had done all the work.
 */
import type { Seq } from '../../protocol/ids.ts'
import { encodeProgramReplies, WATCHED_KEY_CHANGED_ANSWER } from '../../protocol/programs.ts'
import { type PausableCommandHandler, readKeyArgument } from '../command.ts'
import { BatchAbortedError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { ProgramKeyspace } from './program-keyspace.ts'

/**
 * Thrown when a long read of a collection has not finished. It ends the current request, which the Redis
 * listener then sends again.
 */
export class CollectionReadPausedError extends BatchAbortedError {
  /**
   * The answer for the Redis listener. It contains no replies if the read has paused. It is `CHANGED` if the
   * read's partial work was discarded.
   */
  readonly answer: Uint8Array

  constructor(answer: Uint8Array) {
    super()
    this.answer = answer
  }
}

interface LongRead {
  readonly version: Seq | undefined
  readonly space: ProgramKeyspace
  readonly steps: Iterator<void, void>
  /** The reply so far. */
  readonly written: Uint8Array
  readonly usedAtMs: number
}

/**
 * The memory limit for all paused reads. Above it, the least recently used reads are dropped and must
 * restart.
 */
const KEPT_BYTES_MAX = 128 * 1024 * 1024
/** The estimated memory of one read, in addition to its reply. A read holds one page of members. */
const READ_BYTES = 1024 * 1024
const IDLE_MS_MAX = 30_000
/**
 * A read may pause only if its request has at most this many bytes. That is enough for a key and a member
 * name.
 */
const REQUEST_BYTES_MAX = 8192

export class PausableCollectionReads {
  /** The saved long reads by request, the least recently used first. Identical requests share one read. */
  readonly #reads = new Map<string, LongRead>()
  #bytes = 0

  /**
   * Starts a long read of a collection, or resumes the paused read of an identical request. `reply` must be
   * empty, and must be the same object in every call.
   *
   * @throws {CollectionReadPausedError} the request has to be sent again.
   */
  run(
    begin: PausableCommandHandler,
    space: ProgramKeyspace,
    args: RespRequestArguments,
    reply: ReplyWriter,
  ): void {
    const earlier = this.#reads.size === 0 ? null : this.#take(space, args, reply)
    if (earlier !== null) {
      if (earlier.version !== versionIn(space, args))
        throw new CollectionReadPausedError(WATCHED_KEY_CHANGED_ANSWER)
      earlier.space.resumeOn(space)
      reply.raw(earlier.written)
    }
    space.mayPause = args.byteLength <= REQUEST_BYTES_MAX
    const read = earlier ?? { space, steps: begin(space, args.keep(), reply) }
    let isDone = false
    while (!isDone && !read.space.mustPause) isDone = read.steps.next().done === true
    if (isDone && earlier === null) return
    // Save the reply so far. Do this even if the read has now finished, because other clients with the same
    // request may still come back for it.
    const written = Buffer.from(reply.written)
    const usedAtMs = space.host.ports.timers.nowMs()
    this.#reads.set(nameOf(args, reply), { ...read, version: versionIn(space, args), written, usedAtMs })
    this.#bytes += READ_BYTES + written.length
    this.#forgetOldest(usedAtMs)
    if (!isDone) throw new CollectionReadPausedError(encodeProgramReplies(new Uint8Array(0), []))
  }

  /** Removes a request's read from the cache and returns it, so that a read that then fails is not kept. */
  #take(space: ProgramKeyspace, args: RespRequestArguments, reply: ReplyWriter): LongRead | null {
    this.#forgetOldest(space.host.ports.timers.nowMs())
    if (args.byteLength > REQUEST_BYTES_MAX) return null
    const name = nameOf(args, reply)
    const read = this.#reads.get(name) ?? null
    if (read !== null) this.#forget(name, read)
    return read
  }

  #forgetOldest(nowMs: number): void {
    for (const [name, read] of this.#reads) {
      if (this.#bytes <= KEPT_BYTES_MAX && nowMs - read.usedAtMs <= IDLE_MS_MAX) return
      this.#forget(name, read)
    }
  }

  #forget(name: string, read: LongRead): void {
    this.#reads.delete(name)
    this.#bytes -= READ_BYTES + read.written.length
  }
}

const versionIn = (space: ProgramKeyspace, args: RespRequestArguments): Seq | undefined =>
  space.versionOf(readKeyArgument(args, 1))

const nameOf = (args: RespRequestArguments, { protocol }: ReplyWriter): string =>
  JSON.stringify([protocol, args.area, ...args.texts(0)])
