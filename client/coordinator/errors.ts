import { shareInstanceofAcrossCopies } from '../../protocol/shared-class.ts'
import { ZK_ERRORS, type ZkErrorName, zkErrorName } from '../../protocol/zookeeper/errors.ts'

interface ErrorRow {
  /** ZooKeeper's name for the error, or null if the error exists only in this client. */
  readonly zk: ZkErrorName | null
  readonly outcome: 'definite' | 'indefinite'
}

/**
 * Every error of the coordinator client. `definite`: the request changed nothing and never will.
 * `indefinite`: it may have been carried out; only a read can tell.
 */
const COORDINATOR_ERRORS = {
  NO_NODE: { zk: 'NoNode', outcome: 'definite' },
  NODE_EXISTS: { zk: 'NodeExists', outcome: 'definite' },
  BAD_VERSION: { zk: 'BadVersion', outcome: 'definite' },
  NOT_EMPTY: { zk: 'NotEmpty', outcome: 'definite' },
  NO_CHILDREN_FOR_EPHEMERALS: { zk: 'NoChildrenForEphemerals', outcome: 'definite' },
  NO_AUTH: { zk: 'NoAuth', outcome: 'definite' },
  BAD_ARGUMENTS: { zk: 'BadArguments', outcome: 'definite' },
  /**
   * `addAuth`: the scheme is unknown, or the credentials are refused. Any call: the client is refused its
   * first session.
   */
  AUTH_FAILED: { zk: 'AuthFailed', outcome: 'definite' },
  INVALID_ACL: { zk: 'InvalidAcl', outcome: 'definite' },
  MARSHALLING_ERROR: { zk: 'MarshallingError', outcome: 'definite' },
  UNIMPLEMENTED: { zk: 'Unimplemented', outcome: 'definite' },
  QUOTA_EXCEEDED: { zk: 'QuotaExceeded', outcome: 'definite' },
  THROTTLED: { zk: 'ThrottledOp', outcome: 'definite' },
  /**
   * Errors of `reconfig`, which adds or removes coordinators: another such change is in progress, or too few
   * of the future coordinators can be reached.
   */
  RECONFIG_IN_PROGRESS: { zk: 'ReconfigInProgress', outcome: 'definite' },
  NEW_CONFIG_NO_QUORUM: { zk: 'NewConfigNoQuorum', outcome: 'indefinite' },
  NOT_READ_ONLY: { zk: 'NotReadOnly', outcome: 'definite' },
  SESSION_MOVED: { zk: 'SessionMoved', outcome: 'definite' },
  /** This step was not carried out, because another step of the same `multi` transaction failed. */
  RUNTIME_INCONSISTENCY: { zk: 'RuntimeInconsistency', outcome: 'definite' },
  /** The session is over and its ephemeral znodes are gone. */
  SESSION_EXPIRED: { zk: 'SessionExpired', outcome: 'definite' },
  /**
   * The connection broke before the reply. The code is also used if no coordinator could be reached at all;
   * the request was then never sent, so `outcome` is definite.
   */
  CONNECTION_LOSS: { zk: 'ConnectionLoss', outcome: 'indefinite' },
  /** `close` was called. If the request was already waiting for its reply, `outcome` is indefinite. */
  CLOSED: { zk: null, outcome: 'definite' },
  /**
   * The call's signal has aborted. If the request was already waiting for its reply, `outcome` is indefinite.
   * The error's `name` is `AbortError`, and its `cause` is the signal's reason.
   */
  ABORTED: { zk: null, outcome: 'definite' },
  /** The coordinator has sent an error code that is not in this table. The message names that code. */
  SERVER_ERROR: { zk: null, outcome: 'indefinite' },
} as const satisfies Record<string, ErrorRow>

/** The code of a `CoordinatorError`: ZooKeeper's name in capitals, such as `NO_NODE`. See docs/using/ERRORS.md. */
export type CoordinatorErrorCode = keyof typeof COORDINATOR_ERRORS

const codes = Object.keys(COORDINATOR_ERRORS) as CoordinatorErrorCode[]
const codeByNumber = new Map<number, CoordinatorErrorCode>()
for (const code of codes) {
  const { zk } = COORDINATOR_ERRORS[code]
  if (zk !== null) codeByNumber.set(ZK_ERRORS[zk], code)
}

/** An error of the coordinator client. Match on `code`, never on the message. */
export class CoordinatorError extends Error {
  readonly code: CoordinatorErrorCode
  /** `definite`: the request changed nothing and never will. `indefinite`: only a read can tell. */
  readonly outcome: 'definite' | 'indefinite'
  /** If a `multi` transaction failed, the index of the step that caused the failure. */
  readonly index: number | null

  constructor(
    code: CoordinatorErrorCode,
    message: string,
    options: { outcome?: 'definite' | 'indefinite'; index?: number; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = code === 'ABORTED' ? 'AbortError' : 'CoordinatorError'
    this.code = code
    this.outcome = options.outcome ?? COORDINATOR_ERRORS[code].outcome
    this.index = options.index ?? null
  }
}

shareInstanceofAcrossCopies(CoordinatorError, 'catenary.CoordinatorError')

/**
 * Creates the error for a coordinator's numeric error code.
 *
 * @param what - the name of the call in the message, such as `delete /a`.
 * @param index - the index of the step that has failed, if the call is a `multi`.
 */
export function coordinatorErrorFromWireCode(number: number, what: string, index?: number): CoordinatorError {
  const code = codeByNumber.get(number) ?? 'SERVER_ERROR'
  return new CoordinatorError(code, `${what}: ${zkErrorName(number)}`, index === undefined ? {} : { index })
}

/** Creates the error of a call whose signal has aborted. */
export const abortedCoordinatorCallError = (
  what: string,
  signal: AbortSignal,
  outcome: 'definite' | 'indefinite',
) => new CoordinatorError('ABORTED', `${what}: the call was aborted`, { outcome, cause: signal.reason })

/** Whether an error has one of these codes, as in `isCoordinatorError(error, 'NO_NODE', 'BAD_VERSION')`. */
export const isCoordinatorError = (
  error: unknown,
  ...anyOf: readonly CoordinatorErrorCode[]
): error is CoordinatorError =>
  error instanceof CoordinatorError && (anyOf.length === 0 || anyOf.includes(error.code))
