/**
 * The ephemeral znode that represents a lock, a leadership or a group membership. The session may expire
 * at the servers before this client notices; see `HeldZnode.signal`.
 */

import type { CoordinatorClient, Stop, ZnodeData } from '../coordinator/api.ts'
import { CoordinatorError } from '../coordinator/errors.ts'
import type { OptionsSchema } from '../options-schema.ts'
import { createZnodeOnceAndUse, deleteOwnZnode, sequentialZnodeCreator, waitAtMost } from './own-znode.ts'
import {
  retryOnConnectionLoss,
  WAIT_OPTION_FIELDS,
  type WaitOptions,
  waitUntilDeleted,
} from './retry-and-wait.ts'

/** ZooKeeper pads the sequence number of a znode to this length. */
const SEQUENCE_DIGITS = 10
/**
 * A znode counts as lost after this share of the session timeout without a connection, before the session can
 * expire. The client needs up to two thirds of the timeout to notice a silent server. This is the remaining
 * third, minus a margin for clock drift.
 */
const DISCONNECTED_SHARE_MAX = 0.3

/** Returns the sequence number that the coordinator appended to a name. It gives the order of creation. */
export const parseSequenceNumber = (name: string): number => Number(name.slice(-SEQUENCE_DIGITS))

/** Whether a name begins with this label, as `lock-<guid>-0000000007` begins with `lock`. */
export const hasZnodeLabelPrefix = (name: string, label: string): boolean => name.startsWith(`${label}-`)

/** Sorts names by their sequence numbers. */
export const sortBySequenceNumber = (names: readonly string[]): string[] =>
  [...names].sort((a, b) => parseSequenceNumber(a) - parseSequenceNumber(b))

export interface HoldOptions extends WaitOptions {
  /**
   * Whether to keep the lock while no coordinator is reachable. Normally `HeldZnode.signal` aborts after
   * about a session timeout without contact. With this option, it aborts only when a coordinator reports that
   * the session has expired, and another client may hold the lock by then. So use the option only if all the
   * holder's actions are requests of this session, because those fail after the expiry. Default: false.
   */
  readonly keepWhileCutOff?: boolean
}

export const HOLD_OPTION_FIELDS: OptionsSchema<HoldOptions> = {
  ...WAIT_OPTION_FIELDS,
  keepWhileCutOff: ['boolean'],
}

/** A lock, a leadership or a group membership, held through an ephemeral znode. */
export class HeldZnode implements AsyncDisposable {
  /** The path of the ephemeral znode. */
  readonly path: string
  /**
   * The fencing token: a number that is greater than the token of every earlier holder. A holder that was
   * paused may act after it has lost the lock. So the resource that the lock protects must reject a token
   * that is smaller than one it has already seen (docs/using/RECIPES.md).
   */
  readonly token: number
  readonly #client: CoordinatorClient
  readonly #lost = new AbortController()
  readonly #stopWatchingSession: Stop
  readonly #sessionId: bigint
  #released = false
  #deletion: Promise<void> | null = null

  private constructor(client: CoordinatorClient, path: string, token: number, keepWhileCutOff: boolean) {
    this.#client = client
    this.#sessionId = client.session.sessionId
    this.path = path
    this.token = token
    this.#stopWatchingSession = this.#watchSession(keepWhileCutOff)
  }

  /**
   * Begins to hold a znode that this session has created, and watches it.
   *
   * @throws {CoordinatorError} `NO_NODE` if the znode was already deleted, by an operator or with the
   * session.
   * @internal
   */
  static async of(client: CoordinatorClient, path: string, options: HoldOptions = {}): Promise<HeldZnode> {
    const { signal, keepWhileCutOff = false } = options
    let held: HeldZnode | null = null
    let isDeleted = false
    // No recipe changes the data of a held znode, so any event of this watch counts as its deletion.
    const watch = () => {
      isDeleted = true
      held?.lose(new CoordinatorError('NO_NODE', `${path} was deleted`))
    }
    const stat = await retryOnConnectionLoss(() => client.exists(path, { watch }), signal)
    if (stat === null || isDeleted) throw new CoordinatorError('NO_NODE', `${path} was deleted`)
    held = new HeldZnode(client, path, stat.czxid, keepWhileCutOff)
    return held
  }

  /**
   * Aborts when the znode is lost, or may be lost: the session expired or was closed, the znode was deleted,
   * or the connection has been lost for so long that the session may have ended. Pass it to whatever runs
   * under the lock. If the session has survived, the znode is deleted as soon as a coordinator answers, so
   * that a holder that has lost blocks nobody.
   */
  get signal(): AbortSignal {
    return this.#lost.signal
  }

  /** Aborts `signal`, and deletes the znode unless it ends with its session. @internal */
  lose(reason: CoordinatorError): void {
    if (this.#released || this.#lost.signal.aborted) return
    this.#stopWatchingSession()
    this.#lost.abort(reason)
    // Nobody waits for this deletion. If it fails, `release` tries again and throws.
    if (reason.code !== 'SESSION_EXPIRED' && reason.code !== 'CLOSED') this.#delete().catch(() => {})
  }

  /** Deletes the znode once. A second request could delete the next holder's znode of the same path. */
  #delete(): Promise<void> {
    const isCertainlyOurs = !this.signal.aborted && this.#client.session.sessionId === this.#sessionId
    const own = { path: this.path, czxid: this.token, isCertainlyOurs }
    this.#deletion ??= deleteOwnZnode(this.#client, own).catch((error: unknown) => {
      this.#deletion = null
      throw error
    })
    return this.#deletion
  }

  #watchSession(keepWhileCutOff: boolean): Stop {
    let lossTimer: { cancel(): void } | null = null
    const stop = this.#client.onState((state) => {
      lossTimer?.cancel()
      lossTimer = null
      if (state === 'expired')
        this.lose(
          new CoordinatorError('SESSION_EXPIRED', `${this.path} was lost, because its session expired`),
        )
      if (state === 'closed')
        this.lose(new CoordinatorError('CLOSED', `${this.path} was lost, because its client was closed`))
      if (state !== 'disconnected' || keepWhileCutOff) return
      const leftMs = this.#client.session.timeoutMs * DISCONNECTED_SHARE_MAX
      lossTimer = this.#client.platform.timers.after(leftMs, () =>
        this.lose(
          new CoordinatorError('CONNECTION_LOSS', `${this.path}: no coordinator was reached in time`),
        ),
      )
    })
    return () => {
      lossTimer?.cancel()
      stop()
    }
  }

  /**
   * Releases the znode by deleting it. Idempotent. If no coordinator can be reached, this resolves after the
   * session timeout, and deletes the znode as soon as a coordinator answers.
   */
  async release(): Promise<void> {
    this.#released = true
    this.#stopWatchingSession()
    await waitAtMost(this.#client, this.#client.session.timeoutMs, this.#delete())
  }

  /** `await using lock = await acquireLock(...)` releases at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }
}

/**
 * Creates a sequential znode, and waits until none of the earlier znodes blocks it. Locks and elections are
 * built on this.
 *
 * @param options.label - the start of the znode's name, such as `lock`.
 * @param options.blockedBy - given the sorted names, returns the name whose deletion we must wait for, or
 * null if there is none.
 */
export async function enqueueAndAwaitTurn(
  client: CoordinatorClient,
  options: {
    readonly parent: string
    readonly label: string
    readonly data?: ZnodeData
    readonly blockedBy: (own: string, queue: readonly string[]) => string | null
  } & HoldOptions,
): Promise<HeldZnode> {
  const { parent, label, data = null, blockedBy, signal } = options
  const waitInQueue = async (path: string): Promise<HeldZnode> => {
    const own = path.slice(parent.length + 1)
    for (;;) {
      const queue = sortBySequenceNumber(
        await retryOnConnectionLoss(() => client.getChildren(parent), signal),
      )
      if (!queue.includes(own)) throw new CoordinatorError('NO_NODE', `${path} was deleted while it waited`)
      const blocker = blockedBy(own, queue)
      if (blocker === null) return await HeldZnode.of(client, path, options)
      await waitUntilDeleted(client, `${parent}/${blocker}`, options)
    }
  }
  return createZnodeOnceAndUse(
    client,
    sequentialZnodeCreator(client, { parent, label, data }),
    waitInQueue,
    signal,
  )
}

/** Returns the znode name just before `own` in the sorted list of waiters, or null if `own` is the first. */
export function precedingZnode(own: string, queue: readonly string[]): string | null {
  return queue[queue.indexOf(own) - 1] ?? null
}
