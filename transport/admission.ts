/**
 * Decides when each waiting connection gets its TLS handshake (docs/internals/server.md). All ports of a
 * process share one queue, because they share one CPU. socket-server.ts has the sockets.
 */
import { nextTick } from 'node:process'
import type { EventLoop, TimerHandle } from '../protocol/timers.ts'

/**
 * A connection that asks for a handshake. A *member* is a process of the cluster, and is served before clients.
 * The two flags decide only that order: every caller must still log in.
 */
export interface Caller {
  /** Whether its first bytes offer `MEMBER_ALPN_PROTOCOL`. */
  readonly claimsToBeMember: boolean
  readonly isAtMemberAddress: boolean
  beginHandshake(): void
}

export const ADMISSION_LIMITS = {
  /** No further handshake begins while this many are unfinished. */
  handshakesMax: 16,
  /** A handshake that takes longer no longer counts, so that a slow or silent caller does not block others. */
  slowHandshakeMs: 250,
  /** One handshake in this many goes to the caller that has waited longest, so that nobody starves. */
  oldestEvery: 4,
  /** While connections arrive without a break, handshakes are put off for at most this many iterations. */
  deferralsMax: 32,
  /** Handshakes are also put off for at most this long, because a busy process has long iterations. */
  deferralMsMax: 250,
  /** The time for beginning handshakes, as a share of the time for which other work has just run. */
  timeShare: 1 / 2,
} as const

type Loop = Pick<EventLoop, 'timers' | 'nextIteration'>

export class AdmissionQueue {
  acceptedCount = 0
  readonly #loop: Loop
  /** New callers. They wait for one iteration, because only then do we learn if they have hung up already. */
  readonly #arrived = new Set<Caller>()
  /** The callers that may begin, oldest first. */
  readonly #waiting = new Set<Caller>()
  readonly #unfinished = new Map<Caller, TimerHandle>()
  #begunCount = 0
  #isScheduled = false
  /** Whether a port has accepted a connection since the last iteration. */
  #hasAccepted = false

  constructor(loop: Loop) {
    this.#loop = loop
  }

  /** Notes that a port has accepted a connection, which suggests that more are waiting in the kernel. */
  onAccepted(): void {
    this.acceptedCount++
    this.#hasAccepted = true
  }

  add(caller: Caller): void {
    this.#arrived.add(caller)
    this.#schedule()
  }

  /** Forgets a caller that has finished its handshake, or whose connection has closed. */
  remove(caller: Caller): void {
    this.#arrived.delete(caller)
    this.#waiting.delete(caller)
    this.#unfinished.get(caller)?.cancel()
    if (this.#unfinished.delete(caller)) this.#schedule()
  }

  get #hasRoom(): boolean {
    return this.#unfinished.size < ADMISSION_LIMITS.handshakesMax
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#hasRoom || this.#arrived.size + this.#waiting.size === 0) return
    this.#isScheduled = true
    const sinceMs = this.#loop.timers.nowMs()
    this.#loop.nextIteration(() => this.#onIteration({ sinceMs, deferrals: 0 }))
  }

  /** Begins handshakes, or puts them off. They have waited since `sinceMs`, for `deferrals` iterations. */
  #onIteration({ sinceMs, deferrals }: { sinceMs: number; deferrals: number }): void {
    const { deferralsMax, deferralMsMax, timeShare } = ADMISSION_LIMITS
    const nowMs = this.#loop.timers.nowMs()
    // Node.js accepts one connection of a port in each iteration. With a handshake in each iteration too,
    // the callers would wait in the kernel, which serves the oldest first and cannot prefer members.
    const defers = this.#hasAccepted && deferrals < deferralsMax && nowMs - sinceMs < deferralMsMax
    this.#hasAccepted = false
    if (!defers) return this.#beginUntil(nowMs + timeShare * (nowMs - sinceMs))
    this.#enqueueArrived()
    this.#loop.nextIteration(() => this.#onIteration({ sinceMs, deferrals: deferrals + 1 }))
  }

  /** Begins one handshake, and further ones while there is time. */
  #beginUntil(endMs: number): void {
    const { timers } = this.#loop
    const caller = this.#hasRoom ? this.#chooseNext() : undefined
    if (caller === undefined) return this.#endIteration()
    this.#begunCount++
    this.#waiting.delete(caller)
    const timer = timers.after(ADMISSION_LIMITS.slowHandshakeMs, () => this.remove(caller))
    this.#unfinished.set(caller, timer)
    caller.beginHandshake()
    // Node.js does the cryptography in a `nextTick` callback, so read the clock after that.
    nextTick(() => (timers.nowMs() < endMs ? this.#beginUntil(endMs) : this.#endIteration()))
  }

  #endIteration(): void {
    this.#enqueueArrived()
    this.#isScheduled = false
    this.#schedule()
  }

  #enqueueArrived(): void {
    for (const caller of this.#arrived) this.#waiting.add(caller)
    this.#arrived.clear()
  }

  /** Returns the newest caller of the highest priority, or now and then the oldest of all. */
  #chooseNext(): Caller | undefined {
    const [oldest] = this.#waiting
    if (oldest === undefined || (this.#begunCount + 1) % ADMISSION_LIMITS.oldestEvery === 0) return oldest
    let best = oldest
    for (const caller of this.#waiting) if (priorityOf(caller) >= priorityOf(best)) best = caller
    return best
  }
}

/** Ranks a caller. Its claim weighs more than its address, because clients may share a member's address. */
const priorityOf = ({ claimsToBeMember, isAtMemberAddress }: Caller): number =>
  (claimsToBeMember ? 2 : 0) + (isAtMemberAddress ? 1 : 0)
