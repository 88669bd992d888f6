/**
 * Reads of one collection that take more than one piece of work (ARCHITECTURE §8).
 *
 * When its time is up, such a read pauses. The replica keeps it and answers with no reply, and the listener
 * sends the same request again. Each of these is an ordinary linearizable read of the key. It goes on with
 * the earlier work only if the key still has the same version, and every change of a member gives the key a
 * new one. So the reply is the one that the last request would have made alone.
 */
import type { Seq } from '../protocol/ids.ts'
import { CHANGED, encodeReplies } from '../protocol/programs.ts'
import { keyAt, type Steps } from './command.ts'
import { ProgramStopped } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Args } from './request-reader.ts'
import type { Space } from './space.ts'

/** Ends a program whose read has to be sent again. */
export class ReadUnfinished extends ProgramStopped {
  /** No replies if the read has paused; `CHANGED` if its work was discarded. */
  readonly answer: Uint8Array

  constructor(answer: Uint8Array) {
    super()
    this.answer = answer
  }
}

interface LongRead {
  readonly version: Seq | undefined
  readonly space: Space
  readonly steps: Iterator<void, void>
  /** The reply so far. */
  readonly written: Uint8Array
  readonly usedAtMs: number
}

/** Memory for all reads. Beyond it the least recently used ones are forgotten, and begin again. */
const KEPT_BYTES_MAX = 128 * 1024 * 1024
/** Memory for one read besides its reply; an estimate. It holds a page of members. */
const READ_BYTES = 1024 * 1024
const IDLE_MS_MAX = 30_000
/** No key and member together are as long as this. */
const REQUEST_BYTES_MAX = 8192

export class LongReads {
  /** The reads by their requests, the least recently used first. Equal requests share their work. */
  readonly #reads = new Map<string, LongRead>()
  #bytes = 0

  /**
   * Begins a read or goes on with it. Every call must get the same writer, with nothing in it.
   *
   * @throws {ReadUnfinished} the request has to be sent again.
   */
  run(begin: Steps, space: Space, args: Args, reply: ReplyWriter): void {
    const earlier = this.#reads.size === 0 ? null : this.#take(space, args, reply)
    if (earlier !== null) {
      if (earlier.version !== versionIn(space, args)) throw new ReadUnfinished(CHANGED)
      earlier.space.resumeOn(space)
      reply.raw(earlier.written)
    }
    space.mayPause = args.byteLength <= REQUEST_BYTES_MAX
    const read = earlier ?? { space, steps: begin(space, args.keep(), reply) }
    let isDone = false
    while (!isDone && !read.space.mustPause) isDone = read.steps.next().done === true
    if (isDone && earlier === null) return
    // A finished read is kept, too, because other clients may be waiting for it.
    const written = Buffer.from(reply.written)
    const usedAtMs = space.host.ports.timers.nowMs()
    this.#reads.set(nameOf(args, reply), { ...read, version: versionIn(space, args), written, usedAtMs })
    this.#bytes += READ_BYTES + written.length
    this.#forgetOldest(usedAtMs)
    if (!isDone) throw new ReadUnfinished(encodeReplies(new Uint8Array(0), []))
  }

  /** Removes the read of a request and returns it, so that one that fails is not kept. */
  #take(space: Space, args: Args, reply: ReplyWriter): LongRead | null {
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

const versionIn = (space: Space, args: Args): Seq | undefined => space.versionOf(keyAt(args, 1))

const nameOf = (args: Args, { protocol }: ReplyWriter): string =>
  JSON.stringify([protocol, args.area, ...args.texts(0)])
