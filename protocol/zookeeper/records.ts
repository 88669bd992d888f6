/** The layouts of all records of ZooKeeper's client protocol. */

import { defineRecordLayout, type RecordOfLayout, vectorOf } from './jute.ts'

export const EMPTY_RECORD = defineRecordLayout('Empty', [])

export const ACL_IDENTITY = defineRecordLayout('Id', [
  ['scheme', 'ustring'],
  ['id', 'ustring'],
])
export const ACL = defineRecordLayout('Acl', [
  ['perms', 'int'],
  ['id', ACL_IDENTITY],
])
export type AclIdentity = RecordOfLayout<typeof ACL_IDENTITY>
/**
 * An entry of an access control list: `{ perms, id: { scheme, id } }`. `perms` is the sum of 1 (read), 2
 * (write), 4 (create), 8 (delete) and 16 (admin).
 */
export type Acl = RecordOfLayout<typeof ACL>

export const ZNODE_STAT_RECORD = defineRecordLayout('Stat', [
  ['czxid', 'long'],
  ['mzxid', 'long'],
  ['ctime', 'long'],
  ['mtime', 'long'],
  ['version', 'int'],
  ['cversion', 'int'],
  ['aversion', 'int'],
  ['ephemeralOwner', 'id'],
  ['dataLength', 'int'],
  ['numChildren', 'int'],
  ['pzxid', 'long'],
])
/**
 * The metadata of a znode, with ZooKeeper's names.
 * - `version`, `cversion`, `aversion`: count the changes of its data, its children and its ACL.
 * - `czxid`, `mzxid`, `pzxid`: the zxids of its creation, and of the last changes of its data and children.
 * - `ctime`, `mtime`: when it was created and last written, in milliseconds since 1970.
 * - `ephemeralOwner`: the id of the session that owns it, or 0n.
 * - `dataLength`, `numChildren`: its size in bytes, and the number of its children.
 */
export type Stat = RecordOfLayout<typeof ZNODE_STAT_RECORD>

/** The first packet of a connection, which has no header. `readOnly` is null if the client sent none. */
export const CONNECT_REQUEST = defineRecordLayout('ConnectRequest', [
  ['protocolVersion', 'int'],
  ['lastZxidSeen', 'long'],
  ['timeoutMs', 'int'],
  ['sessionId', 'id'],
  ['password', 'buffer'],
  ['readOnly', 'bool?'],
])
export type ConnectRequest = RecordOfLayout<typeof CONNECT_REQUEST>

/**
 * The reply to the first packet of a connection. It must have the byte `readOnly` if and only if the request
 * had it. Clients expect an exact length: ZooKeeper's C client waits for 37 bytes, and the Go client go-zk
 * for 36.
 */
export const CONNECT_RESPONSE = defineRecordLayout('ConnectResponse', [
  ['protocolVersion', 'int'],
  ['timeoutMs', 'int'],
  ['sessionId', 'id'],
  ['password', 'buffer'],
  ['readOnly', 'bool?'],
])
export type ConnectResponse = RecordOfLayout<typeof CONNECT_RESPONSE>

export const REQUEST_HEADER = defineRecordLayout('RequestHeader', [
  ['xid', 'int'],
  ['code', 'int'],
])
export const REPLY_HEADER = defineRecordLayout('ReplyHeader', [
  ['xid', 'int'],
  ['zxid', 'long'],
  ['err', 'int'],
])
export type ReplyHeader = RecordOfLayout<typeof REPLY_HEADER>

export const WATCHER_EVENT = defineRecordLayout('WatcherEvent', [
  ['type', 'int'],
  ['state', 'int'],
  ['path', 'ustring'],
])
export type WatcherEvent = RecordOfLayout<typeof WATCHER_EVENT>

export const CREATE_REQUEST = defineRecordLayout('CreateRequest', [
  ['path', 'ustring'],
  ['data', 'buffer'],
  ['acl', vectorOf(ACL)],
  ['flags', 'int'],
])
export const PATH_RECORD = defineRecordLayout('Path', [['path', 'ustring']])
export const PATH_AND_STAT = defineRecordLayout('PathAndStat', [
  ['path', 'ustring'],
  ['stat', ZNODE_STAT_RECORD],
])
export const PATH_AND_VERSION = defineRecordLayout('PathAndVersion', [
  ['path', 'ustring'],
  ['version', 'int'],
])
export const PATH_AND_WATCH_FLAG = defineRecordLayout('PathAndWatch', [
  ['path', 'ustring'],
  ['watch', 'bool'],
])
export const STAT_RESPONSE = defineRecordLayout('StatResponse', [['stat', ZNODE_STAT_RECORD]])
export const DATA_RESPONSE = defineRecordLayout('DataResponse', [
  ['data', 'buffer'],
  ['stat', ZNODE_STAT_RECORD],
])
export const SET_DATA_REQUEST = defineRecordLayout('SetDataRequest', [
  ['path', 'ustring'],
  ['data', 'buffer'],
  ['version', 'int'],
])
export const CHILDREN_RESPONSE = defineRecordLayout('ChildrenResponse', [['children', vectorOf('ustring')]])
export const CHILDREN2_RESPONSE = defineRecordLayout('Children2Response', [
  ['children', vectorOf('ustring')],
  ['stat', ZNODE_STAT_RECORD],
])
/**
 * The request with which a client registers its watches again after it has reconnected. Each list has the
 * paths of one kind of watch. The server reports the changes that the client has missed since `relativeZxid`.
 */
export const SET_WATCHES_REQUEST = defineRecordLayout('SetWatchesRequest', [
  ['relativeZxid', 'long'],
  ['data', vectorOf('ustring')],
  ['exist', vectorOf('ustring')],
  ['child', vectorOf('ustring')],
])
/**
 * Extends `SET_WATCHES_REQUEST` by two lists of persistent watches. For those, the server does not send the
 * events that the client has missed.
 */
export const SET_WATCHES2_REQUEST = defineRecordLayout('SetWatches2Request', [
  ['relativeZxid', 'long'],
  ['data', vectorOf('ustring')],
  ['exist', vectorOf('ustring')],
  ['child', vectorOf('ustring')],
  ['persistent', vectorOf('ustring')],
  ['persistentRecursive', vectorOf('ustring')],
])
export const ADD_WATCH_REQUEST = defineRecordLayout('AddWatchRequest', [
  ['path', 'ustring'],
  ['mode', 'int'],
])
/** `err` is always 0, because a failure is reported in the header. */
export const ADD_WATCH_RESPONSE = defineRecordLayout('AddWatchResponse', [['err', 'int']])
/** The request of removeWatches and checkWatches. */
export const CHECK_OR_REMOVE_WATCHES_REQUEST = defineRecordLayout('WatchesRequest', [
  ['path', 'ustring'],
  ['watcherType', 'int'],
])
export const ACL_AND_STAT = defineRecordLayout('AclAndStat', [
  ['acl', vectorOf(ACL)],
  ['stat', ZNODE_STAT_RECORD],
])
export const SET_ACL_REQUEST = defineRecordLayout('SetAclRequest', [
  ['path', 'ustring'],
  ['acl', vectorOf(ACL)],
  ['version', 'int'],
])
/**
 * The request that creates a znode with a time to live. `ttlMs` is read as a bigint (type `id`), so that the
 * server can check the range of any 64-bit value itself.
 */
export const CREATE_TTL_REQUEST = defineRecordLayout('CreateTtlRequest', [
  ['path', 'ustring'],
  ['data', 'buffer'],
  ['acl', vectorOf(ACL)],
  ['flags', 'int'],
  ['ttlMs', 'id'],
])
/**
 * The request that adds or removes coordinators. They are given as text: joining ones as
 * `server.4=host:peer:election;client,...`, leaving ones by number, or a whole new list. A `currentConfigId`
 * of -1 matches any configuration.
 */
export const RECONFIG_REQUEST = defineRecordLayout('ReconfigRequest', [
  ['joining', 'ustring'],
  ['leaving', 'ustring'],
  ['newMembers', 'ustring'],
  ['currentConfigId', 'long'],
])
export const AUTH_REQUEST = defineRecordLayout('AuthRequest', [
  ['authType', 'int'],
  ['scheme', 'ustring'],
  ['auth', 'buffer'],
])
export const SASL_RECORD = defineRecordLayout('Sasl', [['token', 'buffer']])
export const GET_EPHEMERALS_REQUEST = defineRecordLayout('Prefix', [['prefix', 'ustring']])
export const GET_EPHEMERALS_RESPONSE = defineRecordLayout('PathsResponse', [['paths', vectorOf('ustring')]])
export const DESCENDANT_COUNT_RESPONSE = defineRecordLayout('TotalResponse', [['total', 'int']])
export const WHO_AM_I_RESPONSE = defineRecordLayout('WhoAmIResponse', [
  [
    'identities',
    vectorOf(
      defineRecordLayout('ClientInfo', [
        ['scheme', 'ustring'],
        ['user', 'ustring'],
      ]),
    ),
  ],
])
