/**
 * The first attempt of a plain `get` or `put` bypasses the state machine (docs/internals/chain.md). It has
 * no operation, request or deadline. Unless it gets a prompt and plain answer, the state machine takes the
 * attempt over, and goes on as if it had sent it.
 */
import type { Millis } from '../../protocol/ids.ts'
import type { ClientStateMachineEvent } from './events.ts'
import { type FastPutOutbox, FastPuts } from './fast-puts.ts'
import { type FastReadOutbox, FastReads } from './fast-reads.ts'
import { type ClientState, setClientTime } from './state.ts'
import { step } from './step.ts'

export type FastPathOutbox<Reader, Writer> = FastReadOutbox<Reader> & FastPutOutbox<Writer>

/** Stands before the state machine. All events must pass through it. */
export class FastPath<Reader, Writer> {
  readonly reads: FastReads<Reader>
  readonly puts: FastPuts<Writer>
  readonly #state: ClientState
  readonly #out: FastPathOutbox<Reader, Writer>
  /**
   * When the requests of this iteration of the event loop leave. They share it, so the clock is read seldom.
   */
  #departure: { atMs: number } | null = null

  constructor(state: ClientState, out: FastPathOutbox<Reader, Writer>) {
    this.#state = state
    this.#out = out
    const departure = () => {
      this.#departure ??= { atMs: state.nowMs }
      return this.#departure
    }
    this.reads = new FastReads(state, out, departure)
    this.puts = new FastPuts(state, out, departure)
  }

  /** The number of requests that the state machine does not know. */
  get count(): number {
    return this.reads.count + this.puts.count
  }

  /** Whether some requests have not left yet. The owner must call `onSent` when they do. */
  get hasUnsent(): boolean {
    return this.#departure !== null
  }

  /** Tells the time before the first request of an iteration. */
  setNow(nowMs: Millis): void {
    setClientTime(this.#state, nowMs)
  }

  onSent(nowMs: number): void {
    if (this.#departure !== null) this.#departure.atMs = nowMs
    this.#departure = null
  }

  /** Applies an event as `step` does. The state machine first gets the requests that the event concerns. */
  step(event: ClientStateMachineEvent): void {
    if (this.reads.count > 0 && this.reads.isHandled(event)) return
    if (this.puts.count > 0 && this.puts.isHandled(event)) return
    step(this.#state, event, this.#out)
  }
}
