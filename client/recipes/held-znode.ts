/**
 * The ephemeral znode that holds a lock, an office or a position in a queue. The session may end here or at the
 * servers first, see `HeldZnode.signal`.
 */

import type { CoordinatorClient, Stop, ZnodeData } from '../coordinator/api.ts'
import { CoordinatorError } from '../coordinator/errors.ts'
import type { Fields } from '../fields.ts'
import { atMost, deleteOwn, sequentialZnode, withOwnZnode } from './own-znode.ts'
import { persistently, untilGone, WAIT, type WaitOptions } from './persistence.ts'

/** The number that the coordinator appended: order of arrival. */
export const sequenceOf = (name: string): number => Number(name.slice(-10))

/** Whether a name looks like `lock-<guid>-0000000007`. */
export const isNamed = (name: string, label: string): boolean => name.startsWith(`${label}-`)

/** Sorts names by their arrival. */
export const inOrder = (names: readonly string[]): string[] =>
  [...names].sort((a, b) => sequenceOf(a) - sequenceOf(b))

export interface HoldOptions extends WaitOptions {
  /**
   * Whether `HeldZnode.signal` waits until a coordinator says that the session has ended, however long none
   * can be reached. Somebody else may be the holder by then. So this is only for a holder that acts by
   * requests of this session alone: they fail once it has ended. Default: false.
   */
  readonly keepWhileCutOff?: boolean
}

export const HOLD: Fields<HoldOptions> = { ...WAIT, keepWhileCutOff: ['boolean'] }

/** Something that is held by an ephemeral znode: a lock, an office, a membership. */
export class HeldZnode implements AsyncDisposable {
  readonly path: string
  /**
   * Fencing token, greater than that of every earlier holder. The protected resource has to refuse smaller
   * tokens than it has seen, because no lock can stop a holder that was asleep (docs/RECIPES.md).
   */
  readonly token: number
  readonly #client: CoordinatorClient
  readonly #lost = new AbortController()
  readonly #stop: Stop
  readonly #sessionId: bigint
  #released = false

  private constructor(client: CoordinatorClient, path: string, token: number, keepWhileCutOff: boolean) {
    this.#client = client
    this.#sessionId = client.session.sessionId
    this.path = path
    this.token = token
    this.#stop = this.#observe(keepWhileCutOff)
  }

  /** @throws {CoordinatorError} `NO_NODE`: it is gone already, deleted by an operator or with the session. */
  static async of(client: CoordinatorClient, path: string, options: HoldOptions = {}): Promise<HeldZnode> {
    const { signal, keepWhileCutOff = false } = options
    let held: HeldZnode | null = null
    let gone = false
    const watch = () => {
      gone = true
      held?.lose(new CoordinatorError('NO_NODE', `${path} was deleted`))
    }
    const stat = await persistently(() => client.exists(path, { watch }), signal)
    if (stat === null || gone) throw new CoordinatorError('NO_NODE', `${path} was deleted`)
    held = new HeldZnode(client, path, stat.czxid, keepWhileCutOff)
    return held
  }

  /**
   * Aborts when it is no longer held, or may no longer be: the session expired or was closed, the znode was
   * deleted, or the connection has been lost for so long that the session may have ended. Pass it to whatever
   * runs under the lock.
   */
  get signal(): AbortSignal {
    return this.#lost.signal
  }

  lose(reason: CoordinatorError): void {
    if (this.#released || this.#lost.signal.aborted) return
    this.#stop()
    this.#lost.abort(reason)
  }

  #observe(keepWhileCutOff: boolean): Stop {
    let doubt: { cancel(): void } | null = null
    const stop = this.#client.onState((state) => {
      doubt?.cancel()
      doubt = null
      if (state === 'expired')
        this.lose(new CoordinatorError('SESSION_EXPIRED', `${this.path} went with its session`))
      if (state === 'closed') this.lose(new CoordinatorError('CLOSED', `${this.path} went with its client`))
      if (state !== 'disconnected' || keepWhileCutOff) return
      // The client notices silence after two thirds of the timeout. Use the rest, with a margin for clocks.
      const leftMs = this.#client.session.timeoutMs * 0.3
      doubt = this.#client.platform.timers.after(leftMs, () =>
        this.lose(
          new CoordinatorError('CONNECTION_LOSS', `${this.path}: no coordinator was reached in time`),
        ),
      )
    })
    return () => {
      doubt?.cancel()
      stop()
    }
  }

  /**
   * Gives it up. Idempotent. If no coordinator can be reached, it resolves after the session's timeout, and
   * deletes the znode as soon as one answers.
   */
  async release(): Promise<void> {
    this.#released = true
    this.#stop()
    const isSure = !this.signal.aborted && this.#client.session.sessionId === this.#sessionId
    const deleted = deleteOwn(this.#client, { path: this.path, czxid: this.token, isSure })
    await atMost(this.#client, this.#client.session.timeoutMs, deleted)
  }

  /** `await using lock = await acquireLock(...)` releases at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }
}

/**
 * Waits in a queue until no znode before ours blocks it.
 *
 * @param options.blockedBy - finds the name that has to go first, among the names in order; null if there is
 * none.
 */
export async function standInLine(
  client: CoordinatorClient,
  options: {
    readonly parent: string
    readonly label: string
    readonly data?: ZnodeData
    readonly blockedBy: (own: string, line: readonly string[]) => string | null
  } & HoldOptions,
): Promise<HeldZnode> {
  const { parent, label, data = null, blockedBy, signal } = options
  const waitInQueue = async (path: string): Promise<HeldZnode> => {
    const own = path.slice(parent.length + 1)
    for (;;) {
      const line = inOrder(await persistently(() => client.getChildren(parent), signal))
      if (!line.includes(own)) throw new CoordinatorError('NO_NODE', `${path} was deleted while it waited`)
      const before = blockedBy(own, line)
      if (before === null) return await HeldZnode.of(client, path, options)
      await untilGone(client, `${parent}/${before}`, options)
    }
  }
  return withOwnZnode(
    client,
    sequentialZnode(client, { parent, label, data, ephemeral: true }),
    waitInQueue,
    signal,
  )
}

/** The name just before our own. */
export function predecessor(own: string, line: readonly string[]): string | null {
  return line[line.indexOf(own) - 1] ?? null
}
