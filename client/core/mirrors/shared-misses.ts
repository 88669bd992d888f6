/**
 * Lets a mirror's reads of one key share their requests to the chain. Without that, one dirty key would send
 * all reads of all mirrors to the servers.
 *
 * A read may share only a request that leaves after the read has begun. Otherwise this could happen:
 * 1. Read A leaves, and a replica answers it with the old value.
 * 2. A write commits, and its client tells our application.
 * 3. Read B begins, and gets A's answer, which has only now arrived.
 */
import { ERRORS, StoreError } from '../../../protocol/errors.ts'
import { completeRequest, dispatchRequest, failRequest } from '../attempts.ts'
import type { OperationResult } from '../events.ts'
import type { PendingRequest } from '../state.ts'
import { isUnfinished, type MirrorContext } from './own-reads.ts'

/** The least time between two requests for a dirty key. A read waits at most this long behind a slow one. */
export const MISS_GAP_MS = 50

/** The reads of one key that the mirror could not answer. */
interface MissedKey {
  /** The reads that wait for the next request, oldest first. */
  waiting: PendingRequest[]
  /** The reads that were sent, each with the older reads that share its answer. */
  readonly sent: Map<PendingRequest, PendingRequest[]>
  /** When the last one was sent. */
  sentAtMs: number
  /** When the next one must be sent, so that each waiting read has half of its time left. */
  latestAtMs: number
}

/** What the mirror knows about a key. A *name* is a key without the prefix. */
export interface MissPolicy {
  /** Completes a read if the mirror may answer it now. @returns whether it has. */
  tryAnswer(context: MirrorContext, name: string, request: PendingRequest): boolean
  /** Returns the least time between two requests for this key. */
  gapMs(name: string): number
}

const NOT_ANSWERED = { code: 'TIMEOUT', message: 'the chain has not answered a read of this key' } as const

export class SharedMisses {
  readonly #policy: MissPolicy
  readonly #byName = new Map<string, MissedKey>()

  constructor(policy: MissPolicy) {
    this.#policy = policy
  }

  /** Whether a read is waiting, or has just been answered. */
  get hasReads(): boolean {
    return this.#byName.size > 0
  }

  /** Takes a read that the mirror cannot answer. It must be in the phase `queued`. */
  add(context: MirrorContext, name: string, request: PendingRequest): void {
    let missed = this.#byName.get(name)
    if (missed === undefined) {
      missed = { waiting: [], sent: new Map(), sentAtMs: -Infinity, latestAtMs: Infinity }
      this.#byName.set(name, missed)
    }
    readsOfNextRequest(missed).push(request)
    missed.latestAtMs = Math.min(missed.latestAtMs, request.deadlineMs - request.operation.timeoutMs / 2)
    this.#sendIfDue(context, name, missed)
    if (request.phase === 'queued') request.lastFailure ??= NOT_ANSWERED
  }

  /** Sends the newest waiting read for all of them, unless the last request has left too recently. */
  #sendIfDue({ state, out }: MirrorContext, name: string, missed: MissedKey): void {
    const gapMs = Math.max(this.#policy.gapMs(name), missed.sent.size > 0 ? MISS_GAP_MS : 0)
    if (state.nowMs < Math.min(missed.sentAtMs + gapMs, missed.latestAtMs)) return
    const sharing = missed.waiting.filter((request) => isUnfinished(state, request))
    const request = sharing.pop()
    missed.waiting = []
    missed.latestAtMs = Infinity
    if (request === undefined) {
      if (missed.sent.size === 0) this.#byName.delete(name)
      return
    }
    missed.sent.set(request, sharing)
    missed.sentAtMs = state.nowMs
    request.lastFailure = null
    dispatchRequest(state, request, out)
  }

  /** Passes the outcome of a read on to those that share it. If it was aborted or has timed out, they wait for the next request. */
  onReadEnded(
    context: MirrorContext,
    name: string,
    request: PendingRequest,
    outcome: OperationResult | StoreError,
  ): void {
    const { state, out } = context
    const missed = this.#byName.get(name)
    const sharing = missed?.sent.get(request)?.filter((other) => isUnfinished(state, other))
    if (missed === undefined || sharing === undefined) return
    missed.sent.delete(request)
    const { lastFailure } = request
    if (!(outcome instanceof StoreError)) {
      for (const other of sharing) completeRequest(state, other, outcome, out)
      this.#sendIfDue(context, name, missed)
    } else if (lastFailure?.code === outcome.code && ERRORS[outcome.code].retry === 'never')
      for (const other of sharing) failRequest(state, other, lastFailure, out)
    else missed.waiting = [...sharing, ...missed.waiting]
  }

  /** Answers the reads of keys that have become clean, and sends the requests that are due. */
  advance(context: MirrorContext): void {
    const { state } = context
    for (const [name, missed] of this.#byName) {
      const isAnswered = (request: PendingRequest) =>
        !isUnfinished(state, request) || this.#policy.tryAnswer(context, name, request)
      // All reads of a key get the same answer, so the first one that must go on waiting ends the search.
      if (missed.waiting.every(isAnswered)) missed.waiting = []
      for (const [request, sharing] of missed.sent) {
        if (isAnswered(request) || request.lastFailure === null) continue
        // A read that times out before this request should name the same cause.
        for (const other of sharing) other.lastFailure = request.lastFailure
      }
      if (this.#byName.get(name) === missed) this.#sendIfDue(context, name, missed)
    }
  }

  /** Sends each read that still waits by itself, because the mirror has ended. */
  end({ state, out }: MirrorContext): void {
    const all = [...this.#byName.values()].flatMap(({ waiting, sent }) => [...sent.values(), waiting].flat())
    this.#byName.clear()
    if (state.closed) return
    for (const request of all) {
      if (!isUnfinished(state, request)) continue
      request.lastFailure = null
      dispatchRequest(state, request, out)
    }
  }
}

// Mutant: miss-shares-earlier-request
function readsOfNextRequest({ waiting }: MissedKey): PendingRequest[] {
  return waiting
}
