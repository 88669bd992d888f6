/** One ZooKeeper session. Requests are buffered for one event-loop iteration; replies come in order. */

import { OPEN_ACL } from '../../../../coordinator/znodes/acl.ts'
import {
  ANY_VERSION,
  CREATE_FLAGS,
  RESERVED_XIDS,
  type ZkRequest,
} from '../../../../protocol/zookeeper/ops.ts'
import { encodeConnectRequest, encodeRequest } from '../../../../protocol/zookeeper/packets.ts'
import type { SingleRequestLoadOperation } from '../target.ts'
import {
  type DriverConnection,
  INCOMPLETE,
  type StoreProtocolDriver,
  StoreProtocolError,
} from './connection.ts'

/** The znode below which the keys are stored. */
const PARENT = '/bench'
/**
 * The request id (xid) for helper requests, whose replies do not complete a measured operation: the creation
 * of the parent znode, and each `sync`.
 */
const HELPER_XID = 0
const ERR = { ok: 0, noNode: -101, nodeExists: -110 } as const

const SESSION_TIMEOUT_MS = 30_000
const PASSWORD_BYTES = 16
/** Every packet begins with its length. The offsets below count from the start of that field. */
const LENGTH_BYTES = 4
/** The header of a reply has the xid (4 bytes), the zxid (8) and the error code (4). */
const HEADER_BYTES = 16
const ERROR_OFFSET = LENGTH_BYTES + 4 + 8
/** The reply to a connect request has the granted session timeout here. */
const TIMEOUT_FIELD = { offset: 8, end: 12 }

export class ZooKeeperDriver implements StoreProtocolDriver {
  readonly #connection: DriverConnection
  readonly #syncsBeforeRead: boolean
  #state: 'connecting' | 'creating the parent znode' | 'ready' = 'connecting'

  /** @param syncsBeforeRead - if true, a read sends `sync` before its `getData`. */
  constructor(connection: DriverConnection, syncsBeforeRead: boolean) {
    this.#connection = connection
    this.#syncsBeforeRead = syncsBeforeRead
  }

  begin(): void {
    this.#connection.out.put(encodeNewSessionRequest(SESSION_TIMEOUT_MS))
    this.#send(HELPER_XID, {
      type: 'create',
      path: PARENT,
      data: new Uint8Array(0),
      acl: OPEN_ACL,
      flags: CREATE_FLAGS.persistent,
    })
  }

  request(operationId: number, operation: SingleRequestLoadOperation): void {
    const path = keyToZnodePath(operation.key)
    const xid = operationId + 1 // 0 is HELPER_XID
    if (!('value' in operation)) {
      if (this.#syncsBeforeRead) this.#send(HELPER_XID, { type: 'sync', path })
      this.#send(xid, { type: 'getData', path, watch: false })
    } else if (operation.type === 'update')
      this.#send(xid, { type: 'setData', path, data: operation.value, version: ANY_VERSION })
    else
      this.#send(xid, {
        type: 'create',
        path,
        data: operation.value,
        acl: OPEN_ACL,
        flags: CREATE_FLAGS.persistent,
      })
  }

  parse(bytes: Buffer, at: number): number {
    if (bytes.length - at < LENGTH_BYTES) return INCOMPLETE
    const end = at + LENGTH_BYTES + bytes.readUInt32BE(at)
    if (end > bytes.length) return INCOMPLETE
    if (this.#state === 'connecting') {
      if (end - at < TIMEOUT_FIELD.end || bytes.readInt32BE(at + TIMEOUT_FIELD.offset) <= 0)
        throw new StoreProtocolError('no session was granted')
      this.#state = 'creating the parent znode'
    } else {
      if (end - at < LENGTH_BYTES + HEADER_BYTES) throw new StoreProtocolError('a reply without a header')
      this.#onReply(bytes.readInt32BE(at + LENGTH_BYTES), bytes.readInt32BE(at + ERROR_OFFSET))
    }
    return end
  }

  /** Pings the session, much more often than its timeout requires. */
  onTick(): void {
    this.#send(RESERVED_XIDS.ping, { type: 'ping' })
  }

  #onReply(xid: number, err: number): void {
    if (xid < 0) return // the reply to a ping
    if (xid !== HELPER_XID) return this.#onOperationReply(xid - 1, err)
    if (this.#state === 'ready') {
      if (err !== ERR.ok) throw new StoreProtocolError(`sync: error ${err}`)
      return
    }
    if (err !== ERR.ok && err !== ERR.nodeExists)
      throw new StoreProtocolError(`create ${PARENT}: error ${err}`)
    this.#state = 'ready'
    this.#connection.ready()
  }

  #onOperationReply(operationId: number, err: number): void {
    if (err === ERR.ok) return this.#connection.answer(operationId, null)
    const operation = this.#connection.operationOf(operationId)
    // An operation that is unknown has timed out already. A read of a missing key is a success.
    if (operation === undefined || (err === ERR.noNode && operation.type === 'read'))
      return this.#connection.answer(operationId, null)
    if (err !== ERR.nodeExists || operation.type !== 'insert')
      return this.#connection.answer(
        operationId,
        `${operation.type} ${keyToZnodePath(operation.key)}: error ${err}`,
      )
    // The key exists already, because the store is being filled again. Overwrite it, as the other stores do.
    this.request(operationId, { ...operation, type: 'update' })
    this.#connection.flushSoon()
  }

  #send(xid: number, request: ZkRequest): void {
    this.#connection.out.put(encodeRequest(xid, request))
  }
}

/** The first packet of a connection, which requests a new session. */
const encodeNewSessionRequest = (timeoutMs: number): Uint8Array =>
  encodeConnectRequest({
    protocolVersion: 0,
    lastZxidSeen: 0,
    timeoutMs,
    readOnly: false,
    sessionId: 0n,
    password: new Uint8Array(PASSWORD_BYTES),
  })

const NEEDS_NO_ESCAPE = /^[\w:=@+-]+$/

/**
 * Encodes a key as the last component of a path. Forbidden characters and `%` are escaped as `%` and two
 * hexadecimal digits.
 */
export function keyToZnodePath(key: string): string {
  if (NEEDS_NO_ESCAPE.test(key)) return `${PARENT}/${key}`
  const escaped = key.replace(/[^\w:=@+-]/g, (char) => `%${char.charCodeAt(0).toString(16).padStart(2, '0')}`)
  return `${PARENT}/${escaped}`
}
