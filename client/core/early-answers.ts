/**
 * Decides where the client listens for early answers (docs/internals/chain.md). A member that commits a
 * write before the head does can answer it sooner. But the second answer costs CPU time, so the client
 * listens only while that measurably saves time.
 *
 * One write of each chain is timed at a time. If several in a row are slow, the client tries to listen. It
 * goes on while nearly all early answers are well ahead of the head's, and otherwise pauses.
 */
import type { EarlyAnswer } from '../../protocol/client-messages.ts'
import type { ChainId, ServerId, SessionId } from '../../protocol/ids.ts'
import { type ClientOutbox, NO_CALL } from './events.ts'
import type { ServerHealthTracker } from './health.ts'
import type { ClientLimits } from './limits.ts'
import type { ChainRoute, RequestRouter } from './routing.ts'
import { SAVED_MS_MIN, savesEnough } from './saved-time.ts'

export interface EarlyAnswerOptions {
  /** When the client listens. Tests use `always`. Default: `if-sooner`. */
  readonly listens?: 'if-sooner' | 'always' | 'never' | undefined
  /** The server in this process, if any. The client listens there in place of the tail. */
  readonly ownServer?: ServerId | undefined
}

/** The part of the client's state that this file uses. */
interface ListeningClient {
  readonly nowMs: number
  readonly limits: ClientLimits
  readonly routing: RequestRouter
  readonly health: ServerHealthTracker
  nextCall: number
}

interface SentWrite {
  readonly call: number
  readonly sessionId: SessionId | null
  readonly requestNumber: number | null
}

/** A `listen` message that is in force. */
interface Registration {
  readonly server: ServerId
  readonly call: number
  readonly session: SessionId
  readonly route: ChainRoute
  /** The request numbers and calls of recent writes, indexed by request number modulo `sessionWindowMax`. */
  readonly numbers: number[]
  readonly calls: number[]
  /** Only writes sent after this time can lower the score. Earlier ones may precede the registration. */
  countsFromMs: number
}

/** The client's measurements and decisions about listening at one chain. */
interface ChainListening {
  registration: Registration | null
  /**
   * The write that is being timed. Its call is `NO_CALL` if there is none. `earlyAtMs` is when its early
   * answer arrived, or Infinity.
   */
  readonly timed: { call: number; sentAtMs: number; earlyAtMs: number }
  /** The number of slow writes in a row while the client does not listen. */
  slowWrites: number
  /** Rates the time that early answers save. It starts at `SLOW_WRITES_TO_LISTEN`, and listening ends at 0. */
  score: number
  /** The length of the next pause. No write is timed during a pause. */
  pauseMs: number
  pausedUntilMs: number
}

/** An early answer must save this share of a write's time. */
const SAVED_SHARE_MIN = 1 / 8
/** A faster write cannot save enough, because the ack's way to the head is only a part of its latency. */
const SLOW_WRITE_MS = 4 * SAVED_MS_MIN
/** The client listens after this many slow writes in a row. One is not enough: it may have had to connect. */
const SLOW_WRITES_TO_LISTEN = 3
const SCORE_MAX = 12
/** A timed write that saves too little lowers the score by this much. One that saves enough adds one. */
const MISS_PENALTY = 4
/** The pause after listening has saved too little time. It doubles each time. */
const PAUSE_FIRST_MS = 1_000
const PAUSE_MAX_MS = 16_000
/** Another write is timed if the head has not answered the timed one for this long. */
const TIMED_MS_MAX = 5_000

export class EarlyAnswers {
  readonly #options: EarlyAnswerOptions
  readonly #byChain = new Map<ChainId, ChainListening>()
  /** The values of `#byChain`, by the calls of their timed writes and of their registrations. */
  readonly #byCall = new Map<number, ChainListening>()

  constructor(options: EarlyAnswerOptions) {
    this.#options = options
  }

  /** Notes a write that was just sent to the head, and begins to listen if that is due. */
  onWriteSent(state: ListeningClient, write: SentWrite, route: ChainRoute, out: ClientOutbox): void {
    const { call, sessionId, requestNumber } = write
    const { listens } = this.#options
    if (sessionId === null || requestNumber === null || listens === 'never') return
    const listening = this.#listeningAt(route.config.chain)
    const { nowMs } = state
    const { registration, timed } = listening
    const isCurrent = registration?.route === route && registration.session === sessionId
    const wantsToListen =
      registration !== null || listens === 'always' || listening.slowWrites >= SLOW_WRITES_TO_LISTEN
    if (wantsToListen && !isCurrent) this.#listen(state, listening, { route, session: sessionId }, out)
    if (listening.registration !== null) {
      const index = requestNumber % state.limits.sessionWindowMax
      listening.registration.numbers[index] = requestNumber
      listening.registration.calls[index] = call
    }
    if (nowMs < listening.pausedUntilMs || (timed.call !== NO_CALL && nowMs - timed.sentAtMs < TIMED_MS_MAX))
      return
    this.#byCall.delete(timed.call)
    this.#byCall.set(call, listening)
    timed.call = call
    timed.sentAtMs = nowMs
    timed.earlyAtMs = Number.POSITIVE_INFINITY
  }

  /** Returns the call of the write that an early answer is for, or `NO_CALL` if the answer is outdated. */
  onEarlyAnswer(state: ListeningClient, from: string, answer: EarlyAnswer): number {
    const listening = this.#byCall.get(answer.call)
    const registration = listening?.registration
    if (listening === undefined || registration?.call !== answer.call || registration.server !== from)
      return NO_CALL
    registration.countsFromMs = Math.min(registration.countsFromMs, state.nowMs)
    const index = answer.requestNumber % state.limits.sessionWindowMax
    // Mutant: early-answer-of-another-write
    if (registration.numbers[index] !== answer.requestNumber) return NO_CALL
    const call = registration.calls[index] ?? NO_CALL
    if (call === listening.timed.call) listening.timed.earlyAtMs = state.nowMs
    return call
  }

  /**
   * Notes the head's answer to a write, and stops listening if early answers save too little. An early answer
   * may have completed that write already.
   */
  onHeadAnswer(state: ListeningClient, call: number, out: ClientOutbox): void {
    const listening = this.#byCall.get(call)
    if (listening?.timed.call !== call) return
    const { registration, timed } = listening
    this.#byCall.delete(call)
    timed.call = NO_CALL
    const latencyMs = state.nowMs - timed.sentAtMs
    if (registration === null) listening.slowWrites = latencyMs < SLOW_WRITE_MS ? 0 : listening.slowWrites + 1
    else if (savesEnough(state.nowMs - timed.earlyAtMs, latencyMs, SAVED_SHARE_MIN)) {
      listening.score = Math.min(SCORE_MAX, listening.score + 1)
      if (listening.score === SCORE_MAX) listening.pauseMs = PAUSE_FIRST_MS
    } else if (timed.sentAtMs >= registration.countsFromMs && this.#options.listens !== 'always') {
      listening.score -= MISS_PENALTY
      if (listening.score > 0) return
      this.#stopListening(listening, out)
      this.#pause(state, listening)
    }
  }

  /** Forgets the registrations at this peer, as the peer itself does when a connection breaks. */
  onDown(state: ListeningClient, peer: string): void {
    for (const listening of this.#byChain.values()) {
      if (listening.registration?.server !== peer) continue
      this.#forgetRegistration(listening)
      this.#pause(state, listening)
    }
  }

  /** Listens at our own server, or else at the tail. It runs again for each new route or session. */
  #listen(
    state: ListeningClient,
    listening: ChainListening,
    { route, session }: Pick<Registration, 'route' | 'session'>,
    out: ClientOutbox,
  ): void {
    const { config } = route
    const others = config.members.slice(1).filter(({ serving, leaving }) => serving && !leaving)
    const ownMember = others.find((member) => member.server === this.#options.ownServer)
    const server = (ownMember ?? others.at(-1))?.server
    const previousServer = listening.registration?.server
    // A server that has left the chain may be dead, and has forgotten our registration anyway.
    const isStillMember = others.some((member) => member.server === previousServer)
    if (isStillMember) this.#stopListening(listening, out)
    else this.#forgetRegistration(listening)
    if (server === undefined || !state.routing.answersEarly) {
      listening.slowWrites = 0
      return
    }
    // A hedged read makes a distant server suspect for a round trip, so try again with the next write.
    if (state.health.isSuspect(server)) return
    if (previousServer === undefined) listening.score = SLOW_WRITES_TO_LISTEN
    const call = state.nextCall++
    const countsFromMs = state.nowMs + state.limits.tryTimeoutMs
    listening.registration = { server, call, session, route, numbers: [], calls: [], countsFromMs }
    this.#byCall.set(call, listening)
    out.send(server, { type: 'listen', call, chain: config.chain, session, isOn: true })
  }

  /** Ends the registration, and tells the member. */
  #stopListening(listening: ChainListening, out: ClientOutbox): void {
    if (listening.registration === null) return
    const { server, call, route, session } = listening.registration
    out.send(server, { type: 'listen', call, chain: route.config.chain, session, isOn: false })
    this.#forgetRegistration(listening)
  }

  #forgetRegistration(listening: ChainListening): void {
    if (listening.registration !== null) this.#byCall.delete(listening.registration.call)
    listening.registration = null
  }

  #pause({ nowMs }: ListeningClient, listening: ChainListening): void {
    listening.slowWrites = 0
    listening.pausedUntilMs = nowMs + listening.pauseMs
    listening.pauseMs = Math.min(PAUSE_MAX_MS, 2 * listening.pauseMs)
  }

  #listeningAt(chain: ChainId): ChainListening {
    let listening = this.#byChain.get(chain)
    if (listening === undefined) {
      const timed = { call: NO_CALL, sentAtMs: 0, earlyAtMs: 0 }
      listening = {
        registration: null,
        timed,
        slowWrites: 0,
        score: 0,
        pauseMs: PAUSE_FIRST_MS,
        pausedUntilMs: 0,
      }
      this.#byChain.set(chain, listening)
    }
    return listening
  }
}
