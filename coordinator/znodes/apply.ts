/**
 * The replicated state machine. It applies committed entries in log order, and returns results, changes and
 * closed sessions. It knows nothing of connections, watches or time, except what the entry contains.
 */
import { invariant, unreachable } from '../../protocol/invariants.ts'
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { ZkResponse, ZkWriteRequest } from '../../protocol/zookeeper/ops.ts'
import { NO_SESSION, type ZnodeCommand } from './command.ts'
import { deleteIfExpired } from './reaper.ts'
import { abandonReconfig, beginReconfig, type ReconfigTransition } from './reconfig.ts'
import type { ZnodeTransaction } from './transaction.ts'
import type { Session, SessionOwnerConnection, TreeEdit, ZnodeChange, ZnodeTree } from './tree.ts'
import { applyMulti, applySetAcl, applyZnodeWriteOp, endSession } from './writes.ts'

export interface ZnodeCommandResult {
  readonly zxid: number
  /**
   * Each connection numbers its commands, and they are applied only in that order. `ignored-duplicate`: the
   * command with this number was already applied. `ignored-gap`: an earlier command of the connection was
   * lost before it reached the leader. The client gets no reply in either case.
   */
  readonly status: 'applied' | 'ignored-duplicate' | 'ignored-gap'
  readonly err: ZkErrorCode
  /** The response to a client's request that succeeded. */
  readonly response: ZkResponse | null
  /**
   * The id of the session that a `create-session` or `resume-session` command has opened, or `NO_SESSION` for
   * all other commands.
   */
  readonly opened: bigint
  /** The changes, in the order in which watches must fire. */
  readonly changes: readonly ZnodeChange[]
  /** Sessions that ended. */
  readonly closed: readonly bigint[]
  /** Set if the entry starts or ends a `reconfig`. */
  readonly reconfig?: ReconfigTransition
}

/** The fields of a result that differ from their defaults. */
type Effects = Partial<Omit<ZnodeCommandResult, 'zxid'>>

/**
 * Applies one committed entry. `zxid` is its Raft log index, unless the zxid was raised. The same tree and
 * entry always give the same result and the same new tree.
 *
 * @example
 * const result = applyCommandToTree(tree, entry.index, decodeZnodeCommand(entry.command))
 */
export function applyCommandToTree(tree: ZnodeTree, zxid: number, command: ZnodeCommand): ZnodeCommandResult {
  invariant('ZxidMonotone', zxid > tree.zxid, () => `entry ${zxid} after ${tree.zxid}`)
  const effects = applyCommand(tree, zxid, command)
  tree.zxid = zxid
  // List the fields one by one, instead of using `...`. An object built with a spread takes several times the
  // memory, and one result is created for every log entry.
  const { status = 'applied', err = ZK_ERRORS.Ok, response = null } = effects
  const { opened = NO_SESSION, changes = [], closed = [] } = effects
  const result: ZnodeCommandResult = { zxid, status, err, response, opened, changes, closed }
  return effects.reconfig === undefined ? result : { ...result, reconfig: effects.reconfig }
}

function applyCommand(tree: ZnodeTree, zxid: number, command: ZnodeCommand): Effects {
  const { op, owner } = command
  if (op.type === 'noop' || op.type === 'raise-zxid') return {}
  if (op.type === 'abandon-reconfig') return abandonReconfig(tree)
  if (op.type === 'create-session') return createSession(tree, zxid, command, op.timeoutMs)
  const { timeWallMs, identities } = command
  if (op.type === 'reap') {
    const edit: TreeEdit = { tree, zxid, timeWallMs, changes: [], undo: [] }
    deleteIfExpired(edit, op.path)
    return { changes: edit.changes }
  }
  const session = tree.sessions.get(command.session)
  if (session === undefined) return { err: ZK_ERRORS.SessionExpired }
  if (op.type === 'resume-session') return resumeSession(session, owner, op.timeoutMs)
  const txn: ZnodeTransaction = { tree, zxid, timeWallMs, changes: [], undo: [], session, identities }
  if (op.type === 'expire-session') return finishSession(txn, null)
  if (!isOwner(session, owner)) return { err: ZK_ERRORS.SessionMoved }
  if (command.order <= session.order) return { status: 'ignored-duplicate' }
  // Mutant: gap-of-a-session
  if (command.order > session.order + 1) return { status: 'ignored-gap' }
  session.order = command.order
  return applyRequest(txn, op)
}

function applyRequest(txn: ZnodeTransaction, op: ZkWriteRequest): Effects {
  switch (op.type) {
    case 'closeSession':
      return finishSession(txn, { type: 'closeSession' })
    case 'multi':
      return { response: applyMulti(txn, op.ops), changes: txn.changes }
    case 'setACL':
      return applySetAcl(txn, op)
    case 'reconfig':
      return beginReconfig(txn, op)
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTTL':
    case 'delete':
    case 'setData':
    case 'check': {
      const { err, response } = applyZnodeWriteOp(txn, op)
      return { err, response, changes: txn.changes }
    }
    default:
      return unreachable(op)
  }
}

function finishSession(txn: ZnodeTransaction, response: ZkResponse | null): Effects {
  endSession(txn)
  return { response, changes: txn.changes, closed: [txn.session.id] }
}

function createSession(
  tree: ZnodeTree,
  zxid: number,
  { owner, timeWallMs }: ZnodeCommand,
  timeoutMs: number,
): Effects {
  if (owner === null) return { err: ZK_ERRORS.BadArguments }
  let id = buildSessionId({ member: owner.member, zxid, timeWallMs })
  while (tree.sessions.has(id)) id++ // session ids can collide if the clock was set back
  tree.sessions.set(id, {
    id,
    timeoutMs,
    owner,
    order: 0,
    newestConnection: new Map([[owner.member, owner.connection]]),
    ephemerals: new Set(),
  })
  return { opened: id }
}

/**
 * Builds a session id. The top byte is the coordinator's number, from 1, so that the id is never 0. Then come
 * 40 bits of the time and 16 bits of the zxid. The zxid alone is not enough: coordinators that were restored
 * from an old backup reuse zxids, and two clients would then share a session.
 */
export const buildSessionId = (from: {
  readonly member: number
  readonly zxid: number
  readonly timeWallMs: number
}): bigint => {
  const member = BigInt(from.member)
  const time = BigInt(Math.trunc(from.timeWallMs))
  const zxid = BigInt(from.zxid)
  return BigInt.asIntN(64, (member << 56n) | (BigInt.asUintN(40, time) << 16n) | BigInt.asUintN(16, zxid))
}

function resumeSession(session: Session, owner: SessionOwnerConnection | null, timeoutMs: number): Effects {
  if (owner === null) return { err: ZK_ERRORS.BadArguments }
  if (isOwner(session, owner)) return { opened: session.id } // the command was forwarded twice
  // An old connection must not get the session back. Its delayed writes could then be applied after the
  // writes of the client's current connection:
  // 1. Connection 4 of member 1 resumes session S. The forwarded command is delayed.
  // 2. The client connects to member 2, resumes S, and writes.
  // 3. The delayed command of connection 4 is committed.
  const newest = session.newestConnection.get(owner.member) ?? -1
  // Mutant: session-taken-back
  if (owner.connection <= newest) return { err: ZK_ERRORS.SessionMoved }
  session.newestConnection.set(owner.member, owner.connection)
  session.owner = owner
  session.order = 0
  session.timeoutMs = timeoutMs
  return { opened: session.id }
}

function isOwner(session: Session, owner: SessionOwnerConnection | null): boolean {
  return (
    owner !== null && session.owner.member === owner.member && session.owner.connection === owner.connection
  )
}
