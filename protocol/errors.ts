import { shareInstanceofAcrossCopies } from './shared-class.ts'

/**
 * All errors that can occur in normal operation, as opposed to bugs. Clients match on the code, never on the
 * message. The client's retries, the linearizability checker and the reference documentation all use this
 * table.
 *
 * `outcome` says whether the operation took effect:
 * - `definite`: the operation did not happen and never will.
 * - `indefinite`: it may have happened, or may yet; only a read can tell.
 *
 * `retry` says when the client library tries again, unless it is `never`:
 * - `after-refresh`: after it has asked for a newer map.
 * - `after-backoff`: after a pause.
 * - `after-earlier`: after it has resent the earlier writes.
 * - `if-idempotent`: if that cannot apply the operation twice, as with a read, or a write in a session.
 */
export const ERRORS = {
  BAD_ARGUMENT: { outcome: 'definite', retry: 'never' },
  TOO_LARGE: { outcome: 'definite', retry: 'never' },
  NOT_A_NUMBER: { outcome: 'definite', retry: 'never' },
  /**
   * The key holds a collection, such as a hash, and the command needs a plain value, or the other way round.
   */
  WRONG_TYPE: { outcome: 'definite', retry: 'never' },
  /** A stored value is not JSON, or a view's codec cannot decode it. */
  UNDECODABLE: { outcome: 'definite', retry: 'never' },
  /** A script ended with an error. What it had written before that stays, as in Redis. */
  SCRIPT_FAILED: { outcome: 'indefinite', retry: 'never' },
  CROSS_CHAIN: { outcome: 'definite', retry: 'never' },
  NOT_HEAD: { outcome: 'definite', retry: 'after-refresh' },
  NOT_SERVING: { outcome: 'definite', retry: 'after-refresh' },
  STALE_EPOCH: { outcome: 'definite', retry: 'after-refresh' },
  WRONG_CHAIN: { outcome: 'definite', retry: 'after-refresh' },
  OVERLOADED: { outcome: 'definite', retry: 'after-backoff' },
  /**
   * The head has not executed an earlier write that must precede this one. The client library handles this
   * itself.
   */
  OUT_OF_ORDER: { outcome: 'definite', retry: 'after-earlier' },
  /** The disk of a member is full, and the write would need more room. Reads and deletes still work. */
  DISK_FULL: { outcome: 'definite', retry: 'never' },
  STORAGE_FAILED: { outcome: 'indefinite', retry: 'if-idempotent' },
  /** A row that the request needs is damaged, and no other server has an undamaged copy. */
  DAMAGED: { outcome: 'definite', retry: 'never' },
  POSITION_LOST: { outcome: 'definite', retry: 'never' },
  // A watch's position belongs to another log. The client library reports this as `POSITION_LOST`.
  LOG_SET_BACK: { outcome: 'definite', retry: 'never' },
  /** The server belongs to another cluster than the one that the client first connected to. */
  OTHER_CLUSTER: { outcome: 'definite', retry: 'never' },
  /** The client and the server have no version of the protocol in common. */
  INCOMPATIBLE_VERSION: { outcome: 'definite', retry: 'never' },
  /** The credentials are wrong or missing. */
  UNAUTHENTICATED: { outcome: 'definite', retry: 'never' },
  /** This user has no right to this operation. */
  FORBIDDEN: { outcome: 'definite', retry: 'never' },
  SESSION_EXPIRED: { outcome: 'definite', retry: 'never' },
  TIMEOUT: { outcome: 'indefinite', retry: 'if-idempotent' },
  CONNECTION_LOST: { outcome: 'indefinite', retry: 'if-idempotent' },
  CLOSED: { outcome: 'definite', retry: 'never' },
  /**
   * The call's signal has aborted. A write that was already sent is indefinite. As in Node.js, the error's
   * `name` is `AbortError`, and its `cause` is the signal's reason.
   */
  ABORTED: { outcome: 'definite', retry: 'never' },
  /** A server has answered with a result that does not fit the request. No server sends this code. */
  BAD_REPLY: { outcome: 'indefinite', retry: 'never' },
  /** A lock of `client.lock` is lost, or may be. This is the reason of its `signal`; no server sends it. */
  LOCK_LOST: { outcome: 'definite', retry: 'never' },
  /** `replace` has stopped, because a key has changed or a condition does not hold. No server sends this. */
  CONFLICT: { outcome: 'definite', retry: 'never' },
} as const satisfies Record<string, { outcome: 'definite' | 'indefinite'; retry: string }>

/** The code of a `StoreError`, such as `TIMEOUT`. docs/using/ERRORS.md explains each code. */
export type ErrorCode = keyof typeof ERRORS

export const isErrorCode = (code: unknown): code is ErrorCode =>
  typeof code === 'string' && Object.hasOwn(ERRORS, code)

/**
 * The kinds of failure that a program must tell from others with the same code. The wire has the index.
 * - `overdue`: an `OVERLOADED` for a request that had waited too long in a server's queue. It had no effect.
 */
export const FAILURE_KINDS = ['overdue'] as const
export type FailureKind = (typeof FAILURE_KINDS)[number]

export const OVERDUE_MESSAGE = 'the request has waited too long in the queue of this server; try again later'

/**
 * An error that can occur in normal operation, such as a timeout. `outcome` tells whether the operation may
 * have happened all the same.
 *
 * `instanceof` holds for the errors of both packages, `catenary` and `catenary-client`, whether they were
 * imported or required.
 */
export class StoreError extends Error {
  /** Says what went wrong. Match on the code, never on the message. */
  readonly code: ErrorCode
  /** `definite`: the operation did not happen and never will. `indefinite`: only a read can tell. */
  readonly outcome: 'definite' | 'indefinite'
  /** The `kind` of the server's failure, for servers that pass this error on. @internal */
  declare readonly kind?: FailureKind

  constructor(
    code: ErrorCode,
    message: string,
    options?: { cause?: unknown; outcome?: 'definite' | 'indefinite'; kind?: FailureKind | undefined },
  ) {
    super(message, options?.cause === undefined ? undefined : { cause: options.cause })
    this.name = code === 'ABORTED' ? 'AbortError' : 'StoreError'
    this.code = code
    this.outcome = options?.outcome ?? ERRORS[code].outcome
    if (options?.kind !== undefined) this.kind = options.kind
  }
}

shareInstanceofAcrossCopies(StoreError, 'catenary.StoreError')
