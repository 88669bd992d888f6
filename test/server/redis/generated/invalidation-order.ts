/** Observes where a tracking connection gets its invalidations among its replies. */
import { encodeRequest, RedisWire } from '../../../support/redis-wire.ts'
import { KEYS } from './forms.ts'

type Requests = readonly (readonly string[])[]

interface Transcript {
  replyCount: number
  lastReply: string
  /** The number of replies up to and including `lastReply`. */
  lastPosition: number
  /** The invalidated keys, each with the number of replies that came before it. */
  readonly invalidations: { readonly key: string; readonly position: number }[]
}

/** A key that the client watches, and that another client deletes before or after the WATCH. */
interface ContendedWatch {
  readonly key: string
  readonly isChangedFirst: boolean
}

const newTranscript = (): Transcript => ({ replyCount: 0, lastReply: '', lastPosition: 0, invalidations: [] })

export class TrackingClient {
  readonly #wire: RedisWire
  readonly #other: RedisWire
  readonly #mode: string

  private constructor(wire: RedisWire, other: RedisWire, mode: string) {
    this.#wire = wire
    this.#other = other
    this.#mode = mode
  }

  /** @param first - the requests that create the keys, before tracking begins. */
  static async open(port: number, mode: string, first: Requests): Promise<TrackingClient> {
    const client = new TrackingClient(await RedisWire.open(port), await RedisWire.open(port), mode)
    await client.#send([...first, ['HELLO', '3'], `CLIENT TRACKING ON ${mode}`.trim().split(' ')])
    return client
  }

  /** Reads all keys, and then sends the requests. The transcript begins after the reply of that read. */
  async run(requests: Requests, watch: ContendedWatch | null): Promise<Transcript> {
    // Redis stores a key whose time has passed already, and deletes it when it is next used.
    await this.#send([['UNWATCH'], ['EXISTS', ...KEYS]])
    await this.#send([...(this.#mode === 'OPTIN' ? [['CLIENT', 'CACHING', 'YES']] : []), ['EXISTS', ...KEYS]])
    const transcript = newTranscript()
    if (watch !== null) {
      if (watch.isChangedFirst) await this.#other.ask('DEL', watch.key)
      await this.#send([['WATCH', watch.key], ['MULTI']], transcript)
      if (!watch.isChangedFirst) await this.#other.ask('DEL', watch.key)
      await this.#send([['EXEC']], transcript)
    }
    // The PING is answered right after the last request, so it leaves a late invalidation no time.
    const replies = await this.#send([...requests, ['PING']], transcript)
    transcript.lastReply = replies.at(-2) ?? ''
    transcript.lastPosition = transcript.replyCount - 1
    // With BCAST, Redis sends its invalidations after all replies of a pipeline. It then ignores NOLOOP for
    // the writes of scripts, which we do not copy.
    if (this.#mode === 'BCAST') await this.#send([['PING']], transcript)
    return transcript
  }

  close(): void {
    this.#wire.close()
    this.#other.close()
  }

  async #send(requests: Requests, transcript = newTranscript()): Promise<string[]> {
    this.#wire.send(Buffer.concat(requests.map(encodeRequest)))
    const replies: string[] = []
    while (replies.length < requests.length) {
      const text = await this.#wire.reply()
      const position = transcript.replyCount + replies.length
      if (!text.startsWith('>')) replies.push(text)
      else
        for (const key of KEYS)
          if (text.endsWith('\n_\r\n') || text.includes(`\n${key}\r`))
            transcript.invalidations.push({ key, position })
    }
    transcript.replyCount += replies.length
    return replies
  }
}

/**
 * Describes each key that Redis invalidates after the last reply, and we do not. A client would keep the older
 * value from that reply.
 *
 * @param read - the keys whose values the client caches from that reply.
 */
export function findEarlyInvalidations(
  ours: Transcript,
  theirs: Transcript,
  read: readonly string[],
): string[] {
  const followsReply = ({ invalidations, lastPosition }: Transcript, key: string) =>
    invalidations.some((each) => each.key === key && each.position >= lastPosition)
  return read
    .filter((key) => followsReply(theirs, key) && !followsReply(ours, key))
    .map((key) => `no invalidation follows the older value of ${key}`)
}

/** Describes each invalidation of Redis that we have sent later, or not at all. Extra ones are allowed. */
export const findLateInvalidations = (ours: Transcript, theirs: Transcript): string[] =>
  theirs.invalidations
    .filter(
      ({ key, position }) => !ours.invalidations.some((our) => our.key === key && our.position <= position),
    )
    .map(({ key, position }) => `Redis invalidates ${key} after ${position} replies`)
