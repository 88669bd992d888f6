/** Decides what one hostile connection (a visit) sends, and how it must end. */

import { decodeClientOrPeerBatch } from '../../protocol/codec/batch.ts'
import { encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { CodecError } from '../../protocol/codec/field-reader.ts'
import { encodeFrame, encodeHello, HANDSHAKE_FRAME_BYTES_MAX, type Hello } from '../../protocol/frame.ts'
import { TRANSPORT_LIMITS } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { type KnownSession, rememberSession, zookeeperFrames } from './frame-maker.ts'
import { httpRequests } from './http-maker.ts'
import { joined, randomBytes } from './mutations.ts'
import { PayloadMaker } from './payload-maker.ts'
import { PeerPayloadMaker } from './peer-payload-maker.ts'
import { redisRequests } from './request-maker.ts'
import { unprovenFrames } from './unproven.ts'

export type { KnownSession }

export type ListenerName = 'native' | 'peer' | 'http' | 'redis' | 'zookeeper'

/** The way in which a connection must end. */
export type Ending =
  /** The server closes the connection, and writes the reason to its log. */
  | { readonly type: 'refused'; readonly reason: RegExp }
  /** The last request is answered, so the server has read and accepted everything before it. */
  | { readonly type: 'answered'; readonly call: number }
  /** The client disconnects in the middle of a message. */
  | { readonly type: 'leaves' }
  /**
   * The server closes the connection because a newer one uses the same client name. It may also answer the
   * last request first.
   */
  | { readonly type: 'replaced'; readonly call: number }
  /**
   * The client stops sending, and the server closes the connection. `hears` gets the first bytes of the
   * answers, and returns false if they are not in this listener's protocol.
   */
  | { readonly type: 'over'; hears(first: Uint8Array): boolean }
  /** The client never reads an answer, and hangs up after a while. */
  | { readonly type: 'deaf' }

export interface Visit {
  readonly listener: ListenerName
  /** The server to connect to. Not used for the peer port. */
  readonly server: string
  /** The chunks to send. Each is written in a separate iteration of the event loop. */
  readonly pieces: readonly Uint8Array[]
  readonly right: number
  readonly mutated: number
  /** Number of bytes that are replayed from another connection. */
  readonly replayed: number
  readonly ending: Ending
}

interface Surroundings {
  readonly cluster: string
  readonly server: string
  readonly coordinator: string
  /**
   * Names of the chain's other servers. Without authentication, a client that uses such a name in its hello
   * replaces that server's connection.
   */
  readonly members: readonly string[]
  /** Whether the servers require authentication. */
  readonly secured: boolean
  /** Sessions of coordinators that earlier visits have opened. */
  readonly sessions: KnownSession[]
}

/**
 * The listeners that close a connection when its requests end. For each: its request generator, and how its
 * answers begin.
 */
const REQUESTS = {
  http: { make: httpRequests, answers: /^HTTP\/1\.1 / },
  redis: { make: redisRequests, answers: /^[-+:$*_#,(=%~>]/ },
  zookeeper: { make: zookeeperFrames, answers: /^/ },
}
/** Share of the clients that never read their answers. */
const DEAF_SHARE = 0.04
/**
 * Call numbers from this value up are reserved for fences. A fence is the last request on a hostile
 * connection: its answer shows that the server has read everything before it.
 */
const FENCES = 2 ** 45
const INPUTS_MAX = 30
/** If a mutated payload would be refused, another is generated, up to this many times. */
const TRIES = 4
const PEER_REASONS = new RegExp(
  [
    'it is not a member of this ensemble',
    'it belongs to ensemble',
    'not a msgpack payload',
    'after its end',
    'begins with an ensemble id',
    'not a message of a coordinator',
    'an array is too long',
    'arrays are nested too deeply',
    'unexpected value of kind',
    'cut short',
  ].join('|'),
)
/**
 * The server's reasons for closing a connection whose frame is too long for authentication, or is not a valid
 * proof.
 */
const UNPROVEN = /^(invalid login message: .*|frame of \d+ bytes; at most 1024 are allowed here)$/

export class VisitMaker {
  readonly #rng: Rng
  readonly #number: number
  readonly #around: Surroundings
  readonly #payloads: PayloadMaker

  /**
   * Each hostile connection (visit) has its own random generator, so that it can be reproduced from the seed
   * and its number.
   */
  constructor(seed: Rng, number: number, around: Surroundings) {
    this.#rng = seed.fork(`visit ${number}`)
    this.#number = number
    this.#around = around
    this.#payloads = new PayloadMaker(this.#rng)
  }

  /**
   * Generates one hostile connection to a data server's native port or a coordinator's peer port. `before` is
   * an earlier connection, whose bytes may be replayed.
   */
  visit(before: Visit | null): Visit {
    const rng = this.#rng
    const how = rng.fraction()
    if (how < 0.12) return this.#wrongHello()
    if (how < 0.2 && !this.#around.secured) return this.#peer()
    if (how < 0.22) return this.#flood()
    if (how < 0.25) return this.#unfinished()
    if (how < 0.26) return this.#tooLong()
    if (how < 0.263 && this.#around.members.length > 0) return this.#inMembersName()
    if (how < 0.29 && before !== null) return this.#replay(before)
    return this.#around.secured ? this.#unproven() : this.#batches()
  }

  /**
   * Generates one hostile connection to the http, Redis or ZooKeeper port. These listeners answer requests,
   * and close the connection when the client stops sending.
   */
  requests(listener: keyof typeof REQUESTS): Visit {
    const { server, sessions } = this.#around
    const { make, answers } = REQUESTS[listener]
    const { bytes, right, mutated } = make(this.#rng, sessions)
    const hears = (first: Uint8Array) => {
      if (listener === 'zookeeper') rememberSession(sessions, first)
      return answers.test(Buffer.from(first).toString('latin1'))
    }
    const ending: Ending =
      listener !== 'http' && this.#rng.chance(DEAF_SHARE) ? { type: 'deaf' } : { type: 'over', hears }
    return { listener, server, pieces: this.#inPieces(bytes), right, mutated, replayed: 0, ending }
  }

  get #fence(): number {
    return FENCES + this.#number
  }

  #hello(change: Partial<Hello> = {}): Uint8Array {
    const { server, cluster } = this.#around
    const from = `stranger-${this.#number}`
    const listens = this.#rng.chance(0.3)
    const auth = this.#around.secured ? 'scram' : 'none'
    return encodeFrame(
      encodeHello({
        from,
        to: server,
        cluster,
        listens,
        auth,
        versions: SUPPORTED_PROTOCOL_VERSIONS,
        ...change,
      }),
    )
  }

  #fenceFrame(): Uint8Array {
    return encodeFrame(encodeClientBatch([{ type: 'map-request', call: this.#fence }]))
  }

  /** Sends valid and invalid payloads, up to the first one that must close the connection. */
  #batches(): Visit {
    const rng = this.#rng
    // In the handshake, claim to accept no connections. Otherwise the server would send its answers on a
    // separate connection.
    const frames = [this.#hello({ listens: false })]
    const counts = { right: 0, mutated: 0, replayed: 0 }
    let reason: RegExp | null = null
    for (let left = rng.between(1, INPUTS_MAX); left > 0; left--) {
      const right = rng.chance(0.1)
      const payload = right ? this.#payloads.client() : this.#hostilePayload()
      counts[right ? 'right' : 'mutated']++
      frames.push(encodeFrame(payload))
      reason = refusalOf(payload)
      if (reason !== null) break
    }
    if (reason === null) frames.push(this.#fenceFrame())
    const ending: Ending =
      reason === null ? { type: 'answered', call: this.#fence } : { type: 'refused', reason }
    const { server } = this.#around
    return { listener: 'native', server, pieces: this.#inPieces(joined(...frames)), ...counts, ending }
  }

  /**
   * Generates a payload, and prefers one that can be decoded, because such payloads reach more of the
   * server's code.
   */
  #hostilePayload(): Uint8Array {
    let payload = this.#anyHostilePayload()
    for (let left = TRIES; left > 0 && refusalOf(payload) !== null; left--)
      payload = this.#anyHostilePayload()
    return payload
  }

  #anyHostilePayload(): Uint8Array {
    const payloads = this.#payloads
    const how = this.#rng.fraction()
    if (how < 0.72) return payloads.changed()
    if (how < 0.9) return payloads.chain()
    if (how < 0.93) return payloads.replies()
    return how < 0.96 ? payloads.bomb() : payloads.noise()
  }

  #wrongHello(): Visit {
    const rng = this.#rng
    const hello = this.#hello({ to: '' })
    const [bytes, reason] = rng.pick<() => [Uint8Array, RegExp]>([
      () => {
        const version = rng.pick([
          0,
          1,
          SUPPORTED_PROTOCOL_VERSIONS.oldest - 1,
          SUPPORTED_PROTOCOL_VERSIONS.newest + 1,
          255,
        ])
        return [
          this.#hello({ to: '', versions: { oldest: version, newest: version } }),
          /no common protocol version/,
        ]
      },
      () => [hello.with(4 + rng.below(4), 0x99), /not a hello/],
      () => [this.#hello({ cluster: rng.pick(['', 'another', 'x'.repeat(250)]) }), /belongs to cluster/],
      () => [this.#hello({ to: rng.pick(['n77', '../..', 'x'.repeat(200)]) }), /wants/],
      () => [
        this.#hello({ to: '', from: rng.pick(['', 'a b', 'a.b', '>', '\0', 'é']) }),
        /sent an invalid id/,
      ],
      () => [this.#hello({ to: '', from: this.#around.server }), /uses the same id/],
      () => [cutFrame(hello, rng.between(6, hello.length - 5)), /cut short|not a hello/],
      () => [encodeFrame(joined(hello.subarray(4), randomBytes(rng, 20))), /after its end|too long/],
      () => [Uint8Array.of(0, 0, 0, 0), /not a hello/],
      () => [numberedFrame(HANDSHAKE_FRAME_BYTES_MAX + 1 + rng.below(2 ** 31)), /frame of \d+ bytes/],
      () => [ascii('GET / HTTP/1.1\r\nHost: x\r\n\r\n'), /frame of \d+ bytes/],
      () => [ascii('*1\r\n$4\r\nPING\r\n'), /frame of \d+ bytes/],
      () => [Uint8Array.of(0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3), /it uses TLS|frame of \d+ bytes/],
      () => [joined(Uint8Array.of(0, 0, 0, 45), new Uint8Array(45)), /not a hello/],
    ])()
    return this.#one(this.#inPieces(bytes), { type: 'refused', reason })
  }

  /** Opens many connections under one name. The newest connection replaces the older ones. */
  #flood(): Visit {
    const hello = this.#hello({ from: `twin-${this.#rng.below(3)}`, listens: false })
    const bytes = this.#around.secured ? hello : joined(hello, this.#fenceFrame())
    const ending: Ending = this.#around.secured ? { type: 'leaves' } : { type: 'replaced', call: this.#fence }
    return this.#one([bytes], ending)
  }

  /** Disconnects while the server waits for the rest of a message. */
  #unfinished(): Visit {
    const rng = this.#rng
    const length = rng.scale(
      100,
      this.#around.secured ? HANDSHAKE_FRAME_BYTES_MAX : TRANSPORT_LIMITS.frameBytesMax,
    )
    const begun = joined(this.#hello(), numberedFrame(length), randomBytes(rng, rng.scale(1, 90)))
    const hello = this.#hello()
    const bytes = rng.chance(0.7) ? begun : hello.subarray(0, rng.below(hello.length))
    return this.#one([bytes], { type: 'leaves' })
  }

  #tooLong(): Visit {
    const length = TRANSPORT_LIMITS.frameBytesMax + 1 + this.#rng.below(2 ** 31)
    const bytes = joined(this.#hello(), numberedFrame(length))
    return this.#one([bytes], { type: 'refused', reason: /frame of \d+ bytes/ })
  }

  /**
   * Connects under the name of a chain member, in a cluster without authentication. The messages that it
   * sends must have no effect even so.
   */
  #inMembersName(): Visit {
    const rng = this.#rng
    const hello = this.#hello({ from: rng.pick(this.#around.members), listens: true })
    const payload = this.#payloads.fenced()
    const pieces = [joined(hello, encodeFrame(payload))]
    return this.#one(
      pieces,
      this.#around.secured ? { type: 'refused', reason: UNPROVEN } : { type: 'leaves' },
    )
  }

  /** Sends anything except a valid proof of the secret. */
  #unproven(): Visit {
    const rng = this.#rng
    const listener = rng.chance(0.15) ? 'peer' : 'native'
    const to = listener === 'peer' ? this.#around.coordinator : this.#around.server
    if (rng.chance(0.1)) {
      const pieces = [joined(this.#hello({ to, auth: 'none' }), encodeFrame(this.#payloads.client()))]
      return { ...this.#one(pieces, { type: 'refused', reason: /^did not log in/ }), listener }
    }
    const { frames, mutated } = unprovenFrames(rng, this.#payloads)
    const pieces = this.#inPieces(joined(this.#hello({ to }), ...frames))
    return { ...this.#one(pieces, { type: 'refused', reason: UNPROVEN }), listener, mutated }
  }

  #peer(): Visit {
    const from = this.#rng.chance(0.9) ? `stranger-${this.#number}` : 'coordinator-77'
    const hello = this.#hello({ from, to: this.#around.coordinator, listens: false })
    const payload = encodeFrame(new PeerPayloadMaker(this.#rng).payload())
    const pieces = this.#inPieces(joined(hello, payload))
    return { ...this.#one(pieces, { type: 'refused', reason: PEER_REASONS }), listener: 'peer' }
  }

  /** Replays another connection byte by byte. */
  #replay(before: Visit): Visit {
    const { right, mutated, replayed } = before
    return { ...before, right: 0, mutated: 0, replayed: right + mutated + replayed }
  }

  #one(pieces: readonly Uint8Array[], ending: Ending): Visit {
    const counts = { pieces, right: 0, mutated: 1, replayed: 0 }
    return { listener: 'native', server: this.#around.server, ...counts, ending }
  }

  #inPieces(bytes: Uint8Array): Uint8Array[] {
    if (this.#rng.chance(0.9)) return [bytes]
    const at = this.#rng.below(bytes.length)
    return [bytes.subarray(0, at), bytes.subarray(at)]
  }
}

/**
 * Returns the reason for which a server must close the connection on this payload, or null if it must stay
 * open.
 */
function refusalOf(payload: Uint8Array): RegExp | null {
  try {
    decodeClientOrPeerBatch(payload)
    return null
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    return new RegExp(`^${error.message.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}$`)
  }
}

const ascii = (text: string) => Uint8Array.from(text, (character) => character.charCodeAt(0))

const cutFrame = (frame: Uint8Array, bytes: number) => encodeFrame(frame.subarray(4, 4 + bytes))

/** The header of a frame of this length, without a payload. */
function numberedFrame(length: number): Uint8Array {
  const header = new Uint8Array(4)
  new DataView(header.buffer).setUint32(0, length)
  return header
}
