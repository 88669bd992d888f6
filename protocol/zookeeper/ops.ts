import type { RecordLayout, RecordOfLayout } from './jute.ts'
import { MULTI_READ_REQUEST, MULTI_READ_RESPONSE, MULTI_REQUEST, MULTI_RESPONSE } from './multi.ts'
import {
  ACL_AND_STAT,
  ADD_WATCH_REQUEST,
  ADD_WATCH_RESPONSE,
  AUTH_REQUEST,
  CHECK_OR_REMOVE_WATCHES_REQUEST,
  CHILDREN_RESPONSE,
  CHILDREN2_RESPONSE,
  CREATE_REQUEST,
  CREATE_TTL_REQUEST,
  DATA_RESPONSE,
  DESCENDANT_COUNT_RESPONSE,
  EMPTY_RECORD,
  GET_EPHEMERALS_REQUEST,
  GET_EPHEMERALS_RESPONSE,
  PATH_AND_STAT,
  PATH_AND_VERSION,
  PATH_AND_WATCH_FLAG,
  PATH_RECORD,
  RECONFIG_REQUEST,
  SASL_RECORD,
  SET_ACL_REQUEST,
  SET_DATA_REQUEST,
  SET_WATCHES_REQUEST,
  SET_WATCHES2_REQUEST,
  STAT_RESPONSE,
  WHO_AM_I_RESPONSE,
} from './records.ts'

interface OpRow {
  readonly code: number
  readonly request: RecordLayout
  readonly response: RecordLayout
  /** Whether the operation must go through the coordinators' replicated log. */
  readonly isWrite: boolean
}

/** All operations that a client may ask for. A new one needs a row here. */
export const ZK_OPERATIONS = {
  create: { code: 1, request: CREATE_REQUEST, response: PATH_RECORD, isWrite: true },
  delete: { code: 2, request: PATH_AND_VERSION, response: EMPTY_RECORD, isWrite: true },
  exists: { code: 3, request: PATH_AND_WATCH_FLAG, response: STAT_RESPONSE, isWrite: false },
  getData: { code: 4, request: PATH_AND_WATCH_FLAG, response: DATA_RESPONSE, isWrite: false },
  setData: { code: 5, request: SET_DATA_REQUEST, response: STAT_RESPONSE, isWrite: true },
  getACL: { code: 6, request: PATH_RECORD, response: ACL_AND_STAT, isWrite: false },
  setACL: { code: 7, request: SET_ACL_REQUEST, response: STAT_RESPONSE, isWrite: true },
  getChildren: { code: 8, request: PATH_AND_WATCH_FLAG, response: CHILDREN_RESPONSE, isWrite: false },
  sync: { code: 9, request: PATH_RECORD, response: PATH_RECORD, isWrite: false },
  ping: { code: 11, request: EMPTY_RECORD, response: EMPTY_RECORD, isWrite: false },
  getChildren2: { code: 12, request: PATH_AND_WATCH_FLAG, response: CHILDREN2_RESPONSE, isWrite: false },
  check: { code: 13, request: PATH_AND_VERSION, response: EMPTY_RECORD, isWrite: true },
  multi: { code: 14, request: MULTI_REQUEST, response: MULTI_RESPONSE, isWrite: true },
  create2: { code: 15, request: CREATE_REQUEST, response: PATH_AND_STAT, isWrite: true },
  reconfig: { code: 16, request: RECONFIG_REQUEST, response: DATA_RESPONSE, isWrite: true },
  checkWatches: {
    code: 17,
    request: CHECK_OR_REMOVE_WATCHES_REQUEST,
    response: EMPTY_RECORD,
    isWrite: false,
  },
  removeWatches: {
    code: 18,
    request: CHECK_OR_REMOVE_WATCHES_REQUEST,
    response: EMPTY_RECORD,
    isWrite: false,
  },
  createContainer: { code: 19, request: CREATE_REQUEST, response: PATH_AND_STAT, isWrite: true },
  createTTL: { code: 21, request: CREATE_TTL_REQUEST, response: PATH_AND_STAT, isWrite: true },
  multiRead: { code: 22, request: MULTI_READ_REQUEST, response: MULTI_READ_RESPONSE, isWrite: false },
  auth: { code: 100, request: AUTH_REQUEST, response: EMPTY_RECORD, isWrite: false },
  setWatches: { code: 101, request: SET_WATCHES_REQUEST, response: EMPTY_RECORD, isWrite: false },
  sasl: { code: 102, request: SASL_RECORD, response: SASL_RECORD, isWrite: false },
  getEphemerals: {
    code: 103,
    request: GET_EPHEMERALS_REQUEST,
    response: GET_EPHEMERALS_RESPONSE,
    isWrite: false,
  },
  getAllChildrenNumber: {
    code: 104,
    request: PATH_RECORD,
    response: DESCENDANT_COUNT_RESPONSE,
    isWrite: false,
  },
  setWatches2: { code: 105, request: SET_WATCHES2_REQUEST, response: EMPTY_RECORD, isWrite: false },
  addWatch: { code: 106, request: ADD_WATCH_REQUEST, response: ADD_WATCH_RESPONSE, isWrite: false },
  whoAmI: { code: 107, request: EMPTY_RECORD, response: WHO_AM_I_RESPONSE, isWrite: false },
  closeSession: { code: -11, request: EMPTY_RECORD, response: EMPTY_RECORD, isWrite: true },
} as const satisfies Record<string, OpRow>

export type OpName = keyof typeof ZK_OPERATIONS
// The request and response types of operation `N`. If `N` names several operations, the type is a union
// that a `switch` can narrow.
export type ZkRequestOfOp<N extends OpName> = N extends OpName
  ? { readonly type: N } & RecordOfLayout<(typeof ZK_OPERATIONS)[N]['request']>
  : never
export type ZkResponseOfOp<N extends OpName> = N extends OpName
  ? { readonly type: N } & RecordOfLayout<(typeof ZK_OPERATIONS)[N]['response']>
  : never
export type ZkRequest = ZkRequestOfOp<OpName>
export type ZkResponse = ZkResponseOfOp<OpName>

export type WriteOpName = {
  [N in OpName]: (typeof ZK_OPERATIONS)[N]['isWrite'] extends true ? N : never
}[OpName]
export type ZkWriteRequest = ZkRequestOfOp<WriteOpName>
export type ZkNonWriteRequest = Exclude<ZkRequest, ZkWriteRequest>

export const isWriteRequest = (request: ZkRequest): request is ZkWriteRequest =>
  ZK_OPERATIONS[request.type].isWrite

const opNameByCode = new Map<number, OpName>(
  (Object.keys(ZK_OPERATIONS) as OpName[]).map((name) => [ZK_OPERATIONS[name].code, name]),
)
export const opNameForCode = (code: number): OpName | undefined => opNameByCode.get(code)

/**
 * The reserved xids (request ids). The server echoes a request's xid, so the client can match the reply.
 */
export const RESERVED_XIDS = { notification: -1, ping: -2, auth: -4, setWatches: -8 } as const

/** Types of a WatcherEvent. */
export const WATCH_EVENT_TYPES = { created: 1, deleted: 2, dataChanged: 3, childrenChanged: 4 } as const
export type WatchEventTypeCode = (typeof WATCH_EVENT_TYPES)[keyof typeof WATCH_EVENT_TYPES]
/** Modes of addWatch. */
export const ADD_WATCH_MODES = { persistent: 0, persistentRecursive: 1 } as const
/** The kinds of watches that removeWatches and checkWatches can name. `any` means all watches on the path. */
export const WATCHER_TYPES = { children: 1, data: 2, any: 3, persistent: 4, persistentRecursive: 5 } as const
export type WatcherTypeCode = (typeof WATCHER_TYPES)[keyof typeof WATCHER_TYPES]
/** The only connection state that a server sends in a watch event. */
export const SYNC_CONNECTED_STATE = 3

/** In a request, this version matches every znode. */
export const ANY_VERSION = -1

/**
 * The values of the `flags` field of a create request. Only the operation createTTL uses the two TTL values,
 * and only createContainer uses `container`.
 */
export const CREATE_FLAGS = {
  persistent: 0,
  ephemeral: 1,
  sequential: 2,
  ephemeralSequential: 3,
  container: 4,
  ttl: 5,
  sequentialTtl: 6,
} as const
/** The longest time to live of a znode. ZooKeeper stores it in 40 bits. */
export const ZNODE_TTL_MS_MAX = 2 ** 40 - 1
export const ACL_PERMISSION_BITS = { read: 1, write: 2, create: 4, delete: 8, admin: 16, all: 31 } as const

/**
 * The paths with which a client learns that its `sync` was linearizable. Our coordinators answer the path
 * `request` with the path `reply`. Apache ZooKeeper only repeats the path of the request.
 */
export const LINEARIZABLE_SYNC_PATHS = {
  request: '/catenary/is-sync-linearizable',
  reply: '/catenary/sync-is-linearizable',
} as const
