/**
 * Keeps a server from carrying out the writes that its Redis and HTTP clients may have given up. Such writes
 * have no session, so no head can tell that they are outdated:
 * 1. A client sends `SET k granted` to n3, which is paused.
 * 2. The client times out, repeats the write at n2, and then sets `revoked` there. Both get OK.
 * 3. n3 wakes, reads the first request, and forwards it. The key is `granted` again.
 *
 * An *interruption* is a long pause of this process, or the moment at which it becomes cut off. It ends all
 * work for these clients (docs/internals/health.md#a-server-that-was-paused).
 *
 * After a pause, any callback may run first. So whatever begins or sends such a write must look at the clock
 * itself, through `watch` or `handle`, and must not wait for the next tick.
 */
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import { PauseDetector } from './pause-detector.ts'

export interface DataServerForInterruptions extends Pick<ServerContext, 'id' | 'options' | 'environment'> {
  readonly view: Pick<ClusterView, 'isOnlyServer'>
}

export class Interruptions {
  readonly #server: DataServerForInterruptions
  /** Null until the first tick, because no client waits while the server starts. */
  #pauses: PauseDetector | null = null
  readonly #listeners: ((reason: string) => void)[] = []
  /** The latest interruption. Each is a new object, so that `watch` can tell them apart. */
  #latest = { reason: '', isHandled: true }

  constructor(server: DataServerForInterruptions) {
    this.#server = server
  }

  /** Registers a function that is called after each interruption, and never inside a replica's step. */
  listen(listener: (reason: string) => void): void {
    this.#listeners.push(listener)
  }

  /**
   * Returns a function that gives null until the next interruption, and from then on its reason. One that is not
   * handled yet counts as the next. That function may be called anywhere, also inside a replica's step.
   */
  watch(): () => string | null {
    this.noticePause()
    const before = this.#latest.isHandled ? this.#latest : null
    return () => {
      this.noticePause()
      return this.#latest === before ? null : this.#latest.reason
    }
  }

  /** Begins an interruption, and handles it. */
  interrupt(reason: string): void {
    this.#latest = { reason, isHandled: false }
    this.handle()
  }

  onTick(): void {
    const { options, environment } = this.#server
    if (options.onHealth !== undefined && options.noticesCutOff !== false)
      this.#pauses ??= new PauseDetector(environment)
    this.handle()
  }

  /** Begins an interruption if the process has just been paused. It is handled by the next call of `handle`. */
  noticePause(nowMs = this.#server.environment.clock.nowMs()): void {
    // Mutant: pause-unnoticed
    const pausedMs = this.#pauses?.measure(nowMs) ?? null
    if (pausedMs === null) return
    const { id, environment, view } = this.#server
    // While the only server is paused, its clients can write nowhere else.
    if (view.isOnlyServer(id)) return
    this.#latest = { reason: `${id} was paused for ${Math.round(pausedMs)} ms`, isHandled: false }
    environment.logger.warn(`${this.#latest.reason}. It closes its Redis and HTTP connections`)
  }

  /** Ends the clients' work if there was an interruption. Do not call it inside a replica's step. */
  handle(nowMs?: number): void {
    this.noticePause(nowMs)
    const latest = this.#latest
    if (latest.isHandled) return
    latest.isHandled = true
    for (const listener of this.#listeners) listener(latest.reason)
  }
}
