import {
  defineRecordLayout,
  encodeWithSharedWriter,
  JuteError,
  JuteReader,
  type RecordLayout,
  type RecordOfLayout,
  readRecord,
  writeInt64At,
  writeRecord,
  writeUntypedRecord,
} from '../../protocol/zookeeper/jute.ts'
import { type WriteOpName, ZK_OPERATIONS, type ZkWriteRequest } from '../../protocol/zookeeper/ops.ts'
import { EMPTY_RECORD, PATH_RECORD } from '../../protocol/zookeeper/records.ts'
import { type AuthIdentities, asAuthIdentities } from './identities.ts'
import type { SessionOwnerConnection } from './tree.ts'

/** The session id of a command or a znode that belongs to no session. */
export const NO_SESSION = 0n

/** The content of a log entry: one change to the tree or to its sessions. */
export interface ZnodeCommand {
  /**
   * Wall clock time, which the leader sets when it proposes the command (`stampCommandWithWallTime`). It
   * becomes the creation or modification time of the znodes that the command writes.
   */
  readonly timeWallMs: number
  /** The session that the command belongs to or expires. It is 0n if there is none, as for create-session. */
  readonly session: bigint
  /**
   * The connection that sent the request, or `null` for a command of the ensemble itself, such as
   * expire-session.
   */
  readonly owner: SessionOwnerConnection | null
  /**
   * The number of this write among the writes of its connection: 1, 2, ... A command that is not the next in
   * this order is ignored. So a coordinator can safely forward a command twice. It is 0 for
   * `create-session`, `resume-session` and commands without a connection.
   */
  readonly order: number
  /**
   * The client's identities when the request arrived. ACLs are checked against them.
   * If `null`, ACLs are not checked. That is so for commands that open a session, for those of the ensemble
   * itself, and for a local operator's `reconfig` or offline edit.
   */
  readonly identities: AuthIdentities | null
  readonly op: ZnodeCommandOp
}

export type ZnodeCommandOp =
  | ZkWriteRequest
  | ({ readonly type: 'create-session' } & RecordOfLayout<typeof TIMEOUT>)
  /**
   * Moves an existing session to the connection `owner`, with a newly negotiated timeout. The session's
   * password was checked before this command was created.
   */
  | ({ readonly type: 'resume-session' } & RecordOfLayout<typeof TIMEOUT>)
  | { readonly type: 'expire-session' }
  /**
   * Deletes a container or TTL znode that has expired. The expiry is checked again when the command is
   * applied.
   */
  | ({ readonly type: 'reap' } & RecordOfLayout<typeof PATH_RECORD>)
  /**
   * Abandons the running `reconfig`. The leader proposes this if too few of the requested members are
   * reachable.
   */
  | { readonly type: 'abandon-reconfig' }
  /** The entry gets at least the zxid `floor`, and later entries count on from it. */
  | ({ readonly type: 'raise-zxid' } & RecordOfLayout<typeof FLOOR>)
  | { readonly type: 'noop' }

const TIMEOUT = defineRecordLayout('Timeout', [['timeoutMs', 'int']])
const FLOOR = defineRecordLayout('Floor', [['floor', 'long']])

const clientOp = <N extends WriteOpName>(name: N) => ({
  code: ZK_OPERATIONS[name].code,
  layout: ZK_OPERATIONS[name].request,
})

/**
 * Codes of the operations in the log. Client operations keep ZooKeeper's codes. Our own codes are -1000 and
 * below.
 */
const COMMAND_OPS: {
  readonly [N in ZnodeCommandOp['type']]: { readonly code: number; readonly layout: RecordLayout }
} = {
  create: clientOp('create'),
  create2: clientOp('create2'),
  delete: clientOp('delete'),
  setData: clientOp('setData'),
  check: clientOp('check'),
  multi: clientOp('multi'),
  setACL: clientOp('setACL'),
  createContainer: clientOp('createContainer'),
  createTTL: clientOp('createTTL'),
  reconfig: clientOp('reconfig'),
  closeSession: clientOp('closeSession'),
  noop: { code: -1000, layout: EMPTY_RECORD },
  'create-session': { code: -1001, layout: TIMEOUT },
  'resume-session': { code: -1002, layout: TIMEOUT },
  'expire-session': { code: -1003, layout: EMPTY_RECORD },
  reap: { code: -1004, layout: PATH_RECORD },
  'abandon-reconfig': { code: -1005, layout: EMPTY_RECORD },
  'raise-zxid': { code: -1006, layout: FLOOR },
}

const OP_TYPES = Object.keys(COMMAND_OPS) as ZnodeCommandOp['type'][]
const OP_TYPE_BY_CODE = new Map(OP_TYPES.map((name) => [COMMAND_OPS[name].code, name]))

/** The format numbers of an encoded command. Only an `identified` command carries a client's identities. */
const FORMATS = { anonymous: 1, identified: 2 } as const
const HEADER = defineRecordLayout('CommandHeader', [
  ['format', 'int'],
  ['timeWallMs', 'long'],
  ['session', 'id'],
  ['member', 'int'], // the coordinator of the client's connection, or 0 if there is no client
  ['connection', 'long'],
  ['order', 'long'],
  ['code', 'int'],
])
/** The offset of `timeWallMs` in the header: it follows the four bytes of `format`. */
const TIME_OFFSET = 4

export function encodeZnodeCommand(command: ZnodeCommand): Uint8Array {
  const { owner, op, identities } = command
  const { code, layout } = COMMAND_OPS[op.type]
  return encodeWithSharedWriter((writer) => {
    writeRecord(writer, HEADER, {
      format: identities === null ? FORMATS.anonymous : FORMATS.identified,
      timeWallMs: command.timeWallMs,
      session: command.session,
      member: owner?.member ?? 0,
      connection: owner?.connection ?? 0,
      order: command.order,
      code,
    })
    if (identities !== null) writer.ustring(identities)
    writeUntypedRecord(writer, layout, op)
  })
}

/**
 * Decodes a log entry. Buffers in the result are views of `bytes`.
 *
 * @throws {JuteError} if the bytes are not a command in a known format.
 */
export function decodeZnodeCommand(bytes: Uint8Array): ZnodeCommand {
  const reader = new JuteReader(bytes)
  const { format, timeWallMs, session, member, connection, order, code } = readRecord(reader, HEADER)
  if (format !== FORMATS.anonymous && format !== FORMATS.identified)
    throw new JuteError(`unknown command format: ${format}`)
  const identities = format === FORMATS.anonymous ? null : asAuthIdentities(reader.ustring())
  const type = OP_TYPE_BY_CODE.get(code)
  if (type === undefined) throw new JuteError(`unknown command: ${code}`)
  const op = { type, ...readRecord(reader, COMMAND_OPS[type].layout) } as ZnodeCommandOp
  if (reader.remaining > 0) throw new JuteError(`${reader.remaining} bytes after the command`)
  const owner = member === 0 ? null : { member, connection }
  return { timeWallMs, session, owner, order, identities, op }
}

/** Writes the leader's wall clock into an encoded command, in place, without decoding it. */
export function stampCommandWithWallTime(command: Uint8Array, timeWallMs: number): void {
  writeInt64At(command, TIME_OFFSET, timeWallMs)
}
