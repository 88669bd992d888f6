import { unreachable } from '../../protocol/invariants.ts'
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import {
  ADD_WATCH_MODES,
  WATCHER_TYPES,
  type WatcherTypeCode,
  type ZkNonWriteRequest,
  type ZkRequestOfOp,
  type ZkResponse,
} from '../../protocol/zookeeper/ops.ts'
import type { AuthIdentities } from './identities.ts'
import {
  answerGetAcl,
  answerGetAllChildrenNumber,
  answerGetEphemerals,
  answerMultiRead,
  answerWhoAmI,
  answerZnodeRead,
  type ZnodeReadRequest,
} from './reads.ts'
import type { ZnodeTree } from './tree.ts'
import type { ConnectionWatchRegistry, WatchNotification } from './watches.ts'

/** A reply. It may have to wait until the replies to earlier requests are sent. */
export interface LocalReply {
  readonly err: ZkErrorCode
  readonly response: ZkResponse | null
  /** Whether the connection is closed after this reply. */
  readonly thenClose: boolean
}

export const errorReply = (err: ZkErrorCode, { thenClose } = { thenClose: false }): LocalReply => ({
  err,
  response: null,
  thenClose,
})
export const successReply = (response: ZkResponse): LocalReply => ({
  err: ZK_ERRORS.Ok,
  response,
  thenClose: false,
})

/** The state needed to answer a request on this coordinator alone, without the leader. */
interface LocalContext {
  readonly tree: ZnodeTree
  readonly watches: ConnectionWatchRegistry
  readonly connection: number
  readonly session: bigint
  /** The client's identities when the request arrived. ACLs are checked against them. */
  readonly identities: AuthIdentities
  readonly notify: (notification: WatchNotification) => void
}

/**
 * The error for too many watches. It also closes the connection: a client that ignores the error would
 * believe that its watch is set, and a client that floods us with watches should not continue.
 */
const TOO_MANY_WATCHES = errorReply(ZK_ERRORS.ThrottledOp, { thenClose: true })

/** Answers a request that needs neither the log nor the leader, from the present state of the tree. */
export function serveLocalRequest(
  context: LocalContext,
  request: Exclude<ZkNonWriteRequest, { type: 'sync' }>,
): LocalReply {
  const { tree, session, identities } = context
  switch (request.type) {
    case 'ping':
      return successReply({ type: 'ping' })
    case 'setWatches':
    case 'setWatches2': {
      const { watches, connection, notify } = context
      if (watches.restore(tree, connection, request, notify)) return successReply({ type: request.type })
      return TOO_MANY_WATCHES
    }
    case 'addWatch':
      return addWatch(context, request)
    case 'removeWatches':
    case 'checkWatches':
      return removeOrCheckWatches(context, request)
    case 'exists':
    case 'getData':
    case 'getChildren':
    case 'getChildren2':
      return readAndWatch(context, request)
    case 'multiRead':
      return { thenClose: false, ...answerMultiRead(tree, request, identities) }
    case 'getACL':
      return { thenClose: false, ...answerGetAcl(tree, request.path, identities) }
    case 'getAllChildrenNumber':
      return { thenClose: false, ...answerGetAllChildrenNumber(tree, request.path, identities) }
    case 'getEphemerals':
      return { thenClose: false, ...answerGetEphemerals(tree, session, request.prefix) }
    case 'whoAmI':
      return { thenClose: false, ...answerWhoAmI(identities) }
    case 'sasl':
      // SASL authentication is not supported, so return an error. If we returned an empty SASL reply instead,
      // clients would retry for ever.
      return errorReply(ZK_ERRORS.AuthFailed)
    case 'auth':
      return errorReply(ZK_ERRORS.AuthFailed, { thenClose: true }) // never reached: the listener handles auth
    default:
      return unreachable(request)
  }
}

function readAndWatch(context: LocalContext, request: ZnodeReadRequest): LocalReply {
  const { tree, watches, connection, identities } = context
  const reply: LocalReply = { thenClose: false, ...answerZnodeRead(tree, request, identities) }
  if (!request.watch) return reply
  // Only `exists` can set a watch on a znode that does not exist.
  if (reply.err !== ZK_ERRORS.Ok && request.type !== 'exists') return reply
  const kind = request.type === 'exists' || request.type === 'getData' ? 'data' : 'child'
  return watches.add(kind, request.path, connection) ? reply : TOO_MANY_WATCHES
}

/** Adds a persistent watch. The znode need not exist. */
function addWatch(
  { watches, connection }: LocalContext,
  { mode, path }: ZkRequestOfOp<'addWatch'>,
): LocalReply {
  const isRecursive = mode === ADD_WATCH_MODES.persistentRecursive
  if (!isRecursive && mode !== ADD_WATCH_MODES.persistent) return errorReply(ZK_ERRORS.MarshallingError)
  if (!watches.addPersistent(isRecursive ? 'recursive' : 'persistent', path, connection))
    return TOO_MANY_WATCHES
  return successReply({ type: 'addWatch', err: ZK_ERRORS.Ok })
}

const watcherTypes: readonly number[] = Object.values(WATCHER_TYPES)
const isWatcherType = (type: number): type is WatcherTypeCode => watcherTypes.includes(type)

function removeOrCheckWatches(
  { watches, connection }: LocalContext,
  { type, path, watcherType }: ZkRequestOfOp<'removeWatches' | 'checkWatches'>,
): LocalReply {
  if (!isWatcherType(watcherType)) return errorReply(ZK_ERRORS.MarshallingError)
  const found =
    type === 'removeWatches'
      ? watches.remove(watcherType, path, connection)
      : watches.has(watcherType, path, connection)
  return found ? successReply({ type }) : errorReply(ZK_ERRORS.NoWatcher)
}
