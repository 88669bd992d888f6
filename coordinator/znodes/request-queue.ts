/**
 * Orders the requests of one coordinator's clients, like ZooKeeper's CommitProcessor. Writes are forwarded to
 * the leader at once. A read waits for its session's earlier writes, and is then answered from the local
 * tree. Replies are sent in the order of the requests.
 *
 * The caller must pass each applied entry to the queue before it applies the next one. So a watch event is
 * sent before any reply that reflects its change, and a read sees exactly the state that the preceding write
 * left.
 *
 * The queue does not know the wire format, nor how commands reach the leader. A forwarded command can be
 * lost. The state machine then sees a gap in the order numbers and ignores the later commands, and the queue
 * forwards them all again.
 */
import { invariant, unreachable } from '../../protocol/invariants.ts'
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import {
  ACL_PERMISSION_BITS,
  isWriteRequest,
  LINEARIZABLE_SYNC_PATHS,
  SYNC_CONNECTED_STATE,
  type ZkRequest,
  type ZkWriteRequest,
} from '../../protocol/zookeeper/ops.ts'
import { isAllowedByAcl } from './acl.ts'
import type { ZnodeCommandResult } from './apply.ts'
import { NO_SESSION, type ZnodeCommand } from './command.ts'
import { type AuthIdentities, NO_IDENTITIES } from './identities.ts'
import { TREE_AND_CONNECTION_LIMITS } from './limits.ts'
import { errorReply, type LocalReply, serveLocalRequest, successReply } from './local-requests.ts'
import type { RequestQueueEvent, RequestQueueOutbox } from './queue-events.ts'
import { buildReconfigResponse } from './reconfig.ts'
import type { SessionOwnerConnection, ZnodeTree } from './tree.ts'
import { ConnectionWatchRegistry, type WatchNotification } from './watches.ts'

/** A paused connection is read again when its pending requests are below this fraction of the limits. */
const RESUME_LOAD = 0.5
const NO_SYNC_TOKEN = 0

interface PendingRequest {
  /** The client's number for the request, which the reply repeats. */
  readonly xid: number
  /** The request, or `null` if the listener has refused the packet, or it is an auth request. */
  readonly request: ZkRequest | null
  readonly bytes: number
  /** The client's identities when the request arrived. ACLs are checked against them. */
  readonly identities: AuthIdentities
  /** The command that was forwarded to the leader, if the request is a write. */
  command: ZnodeCommand | null
  /** True for a `reconfig` request that has begun. The client is answered only when the change ends. */
  isReconfigRunning: boolean
  /**
   * The token that the `read-index-reached` event of a `sync` request will carry. It is `NO_SYNC_TOKEN` until
   * we have asked the leader for its commit index.
   */
  syncToken: number
  /** Set as soon as the reply is known. It is sent only after the replies to earlier requests. */
  reply: LocalReply | null
}

interface Connection {
  readonly id: number
  /**
   * The command that opens the session, while it is forwarded but not yet applied. During that time the
   * connection has no session, and its requests wait.
   */
  opening: ZnodeCommand | null
  session: bigint
  identities: AuthIdentities
  /** The order number of this connection's last write that was forwarded to the leader. */
  order: number
  /** Number of this connection's `sync` requests that are not answered yet. */
  syncs: number
  readonly pending: PendingRequest[]
  pendingBytes: number
  paused: boolean
  /** True once the connection's closeSession is applied. Only earlier requests are still answered. */
  ending: boolean
  /** The newest zxid that the client has seen in this session. No reply may show an older state. */
  zxid: number
}

export class RequestQueue {
  readonly #member: number
  readonly #out: RequestQueueOutbox
  #tree: ZnodeTree
  readonly #watches: ConnectionWatchRegistry
  readonly #connections = new Map<number, Connection>()
  readonly #bySession = new Map<bigint, Connection>()
  readonly #bySyncToken = new Map<number, Connection>()
  #lastToken = 0
  /** The watches have fired for all changes up to this zxid. */
  #firedZxid: number
  #activeSessions = new Set<bigint>()

  constructor(options: {
    /** This coordinator's number, from 1 to 127. */
    readonly member: number
    readonly tree: ZnodeTree
    readonly out: RequestQueueOutbox
    readonly watches?: ConnectionWatchRegistry
  }) {
    this.#member = options.member
    this.#out = options.out
    this.#tree = options.tree
    this.#watches = options.watches ?? new ConnectionWatchRegistry()
    this.#firedZxid = options.tree.zxid
  }

  step(event: RequestQueueEvent): void {
    switch (event.type) {
      case 'connect':
        this.#onConnect(event)
        break
      case 'request':
        this.#onRequest(event.connection, { reply: null, ...event })
        break
      case 'refuse': {
        const reply = errorReply(event.err, { thenClose: event.thenClose })
        this.#onRequest(event.connection, { xid: event.xid, request: null, bytes: 0, reply })
        break
      }
      case 'auth':
        this.#onAuth(event)
        break
      case 'applied':
        this.#onApplied(event.command, event.result)
        break
      case 'read-index-reached':
        this.#onReadIndexReached(event.token)
        break
      case 'connection-lost': {
        const connection = this.#connections.get(event.connection)
        if (connection !== undefined) this.#forget(connection)
        break
      }
      case 'restored':
        this.#closeAll()
        this.#tree = event.tree
        this.#firedZxid = event.tree.zxid
        break
      case 'stop-serving':
        this.#closeAll()
        break
      default:
        unreachable(event)
    }
    this.#limitWatches()
  }

  /**
   * If all watches together take too much memory, closes the connection whose watches take the most. The
   * limit per connection is not enough, because there can be many connections.
   */
  #limitWatches(): void {
    const largest = this.#watches.largestConnectionIfOverLimit()
    const connection = largest === null ? undefined : this.#connections.get(largest)
    if (connection !== undefined) this.#close(connection)
  }

  /** Returns the sessions that were active since the last call. The leader restarts their timeouts. */
  takeActiveSessions(): bigint[] {
    const sessions = [...this.#activeSessions]
    this.#activeSessions.clear()
    return sessions
  }

  /** Number of connections that have a session or are about to get one. */
  get connectionCount(): number {
    return this.#connections.size
  }

  #onConnect(event: Extract<RequestQueueEvent, { type: 'connect' }>): void {
    const { connection: id, session, timeoutMs, lastZxidSeen } = event
    // Departs: we check the session's password first. ZooKeeper first closes the session's older connection,
    // which lets anybody who knows a session's id disconnect its client again and again.
    if (session !== NO_SESSION && !event.passwordMatches) {
      this.#out.refused(id)
      this.#out.close(id)
      return
    }
    const older = this.#bySession.get(session)
    if (older !== undefined) this.#close(older)
    const owner: SessionOwnerConnection = { member: this.#member, connection: id }
    const type = session === NO_SESSION ? 'create-session' : 'resume-session'
    const opening: ZnodeCommand = {
      timeWallMs: 0, // the leader sets it
      session,
      owner,
      order: 0,
      identities: null,
      op: { type, timeoutMs },
    }
    this.#connections.set(id, {
      id,
      opening,
      session: NO_SESSION,
      identities: event.identities,
      order: 0,
      syncs: 0,
      pending: [],
      pendingBytes: 0,
      paused: false,
      ending: false,
      zxid: session === NO_SESSION ? 0 : lastZxidSeen,
    })
    this.#out.forward(opening)
  }

  /**
   * Handles an auth request. Its reply must wait until the connection has a session, because the client reads
   * the first packet as the reply to its ConnectRequest.
   */
  #onAuth({ connection: id, xid, identities }: Extract<RequestQueueEvent, { type: 'auth' }>): void {
    const connection = this.#connections.get(id)
    if (connection === undefined || connection.ending) return
    if (identities !== null) connection.identities = identities
    const reply =
      identities === null
        ? errorReply(ZK_ERRORS.AuthFailed, { thenClose: true })
        : successReply({ type: 'auth' })
    if (connection.opening !== null) {
      this.#onRequest(id, { xid, request: null, bytes: 0, reply })
      return
    }
    this.#activeSessions.add(connection.session)
    this.#out.reply(id, xid, 0, reply.err, reply.response) // zxid 0: the reply shows no state of the tree
    if (reply.thenClose) this.#close(connection)
  }

  #onRequest(id: number, arrived: Pick<PendingRequest, 'xid' | 'request' | 'bytes' | 'reply'>): void {
    const connection = this.#connections.get(id)
    // Ignore the request if we have closed its connection meanwhile, or are about to close it.
    if (connection === undefined || connection.ending) return
    if (connection.pending.length >= TREE_AND_CONNECTION_LIMITS.pendingRequestsMax) {
      this.#close(connection)
      return
    }
    const { xid, request, bytes, reply } = arrived
    const { identities } = connection
    const item: PendingRequest = {
      xid,
      request,
      bytes,
      identities,
      command: null,
      isReconfigRunning: false,
      syncToken: NO_SYNC_TOKEN,
      reply,
    }
    connection.pending.push(item)
    connection.pendingBytes += item.bytes
    if (connection.opening === null) {
      this.#activeSessions.add(connection.session)
      this.#start(connection, item)
      this.#drain(connection)
    }
    this.#pauseOrResume(connection)
  }

  /**
   * Forwards a write to the leader. For a `sync` request, asks the leader for its commit index.
   *
   * A write waits for earlier syncs. Suppose that a client sends sync, read, write. Without the wait, the
   * write could be applied while the read still waits for the sync. The read would then see a later write of
   * its own session (SessionFifo). ZooKeeper avoids this by sending syncs and writes to the leader on one
   * path.
   */
  #start(connection: Connection, item: PendingRequest): void {
    const { request } = item
    if (request === null) return
    if (isWriteRequest(request)) {
      // Mutant: writes-overtake-syncs
      if (connection.syncs > 0) return
      this.#forward(connection, item, request)
    } else if (request.type === 'sync') {
      this.#lastToken += 1
      item.syncToken = this.#lastToken
      this.#bySyncToken.set(item.syncToken, connection)
      connection.syncs += 1
      this.#out.askReadIndex(item.syncToken)
    }
  }

  #forward(connection: Connection, item: PendingRequest, op: ZkWriteRequest): void {
    connection.order += 1
    item.command = {
      timeWallMs: 0, // the leader sets it
      session: connection.session,
      owner: { member: this.#member, connection: connection.id },
      order: connection.order,
      identities: item.identities,
      op,
    }
    this.#out.forward(item.command)
  }

  #onApplied(command: ZnodeCommand, result: ZnodeCommandResult): void {
    const { zxid } = result
    const isInOrder = zxid === this.#tree.zxid && zxid > this.#firedZxid
    invariant(
      'WatchBeforeRead',
      isInOrder,
      () => `applied ${zxid}, tree at ${this.#tree.zxid}, watches fired up to ${this.#firedZxid}`,
    )
    this.#firedZxid = zxid
    // Mutant: watch-after-reply
    for (const change of result.changes) this.#watches.fire(change, this.#notify)
    const sender =
      command.owner?.member === this.#member ? this.#connections.get(command.owner.connection) : undefined
    if (result.opened !== NO_SESSION) this.#closeOldConnection(sender, result.opened)
    if (sender !== undefined) this.#onOwnApplied(sender, command, result)
    if (result.reconfig?.type === 'ended') this.#onReconfigured(result.reconfig.err)
    for (const session of result.closed) {
      const connection = this.#bySession.get(session)
      if (connection !== undefined) this.#failAll(connection, ZK_ERRORS.SessionExpired)
    }
  }

  /**
   * Answers the client that requested a `reconfig`, which has now ended. Only one can run at a time, so
   * there is at most one such client.
   */
  #onReconfigured(err: ZkErrorCode): void {
    const response = err === ZK_ERRORS.Ok ? buildReconfigResponse(this.#tree) : null
    for (const connection of [...this.#connections.values()]) {
      const item = connection.pending.find(
        ({ isReconfigRunning, reply }) => isReconfigRunning && reply === null,
      )
      if (item === undefined) continue
      item.reply = { err, response, thenClose: false }
      this.#drain(connection)
      this.#pauseOrResume(connection)
    }
  }

  /**
   * Called when a client has resumed its session on a new connection, here or at another coordinator. Closes
   * the session's old connection, if it is one of ours. `newConnection` is undefined if it is not ours.
   */
  #closeOldConnection(newConnection: Connection | undefined, session: bigint): void {
    const connection = this.#bySession.get(session)
    if (connection !== undefined && connection !== newConnection)
      this.#failAll(connection, ZK_ERRORS.SessionMoved)
  }

  /** Handles the result of a command that one of our own connections has sent. */
  #onOwnApplied(connection: Connection, command: ZnodeCommand, result: ZnodeCommandResult): void {
    const { op } = command
    if (op.type === 'create-session' || op.type === 'resume-session') {
      if (connection.opening !== null) this.#onOpened(connection, op.timeoutMs, result)
      return // if the command was forwarded twice, the extra session simply expires
    }
    if (result.status === 'ignored-duplicate') return
    if (result.status === 'ignored-gap') {
      // This command was ignored, because an earlier command of its connection is missing from the log. If
      // this one is the last that we forwarded, resend all pending commands. Otherwise wait, because a
      // command in flight may still fill the gap.
      if (command.order === connection.order) this.#forwardAgain(connection)
      return
    }
    if (connection.ending) return // the command came after the connection's closeSession
    const item = connection.pending.find(isAwaitingLog)
    invariant(
      'SessionFifo',
      item?.command?.order === command.order,
      () => `${command.order} applied before ${item?.command?.order} of connection ${connection.id}`,
    )
    if (result.reconfig?.type === 'begun') {
      item.isReconfigRunning = true
      return
    }
    const { err, response } = result
    item.reply = { err, response, thenClose: op.type === 'closeSession' }
    if (op.type === 'closeSession') this.#endSession(connection, item)
    this.#drain(connection)
    this.#pauseOrResume(connection)
  }

  /**
   * Completes the opening of a session, when the log entry that opens it is applied. That entry is newer than
   * anything that the client has seen at other coordinators, so the client never sees an older state here
   * (ZxidMonotone). The exception is coordinators that were restored from an old backup. The client's last
   * zxid is then higher than ours, and we treat its session as expired.
   *
   * Departs: a ZooKeeper server that is behind the client just disconnects it. After a restore, that client
   * would retry for ever.
   */
  #onOpened(connection: Connection, timeoutMs: number, result: ZnodeCommandResult): void {
    connection.opening = null
    // Mutant: session-of-a-lost-history
    const isClientAhead = result.zxid <= connection.zxid
    if (result.opened === NO_SESSION || isClientAhead) {
      // Tell the client that its session has expired, unless the session has only moved to a newer
      // connection. In that case, close this connection without a reply.
      if (result.err !== ZK_ERRORS.SessionMoved) this.#out.refused(connection.id)
      this.#close(connection)
      return
    }
    connection.session = result.opened
    this.#bySession.set(result.opened, connection)
    this.#activeSessions.add(result.opened)
    this.#out.connected(connection.id, result.opened, timeoutMs)
    for (const item of connection.pending) this.#start(connection, item)
    this.#drain(connection)
    this.#pauseOrResume(connection)
  }

  /** Detaches the connection from its closed session, and drops the requests after `closeRequest`. */
  #endSession(connection: Connection, closeRequest: PendingRequest): void {
    connection.ending = true
    this.#bySession.delete(connection.session)
    connection.pending.length = connection.pending.indexOf(closeRequest) + 1
  }

  #onReadIndexReached(token: number): void {
    const connection = this.#bySyncToken.get(token)
    if (connection === undefined) return // a duplicate event, or the connection is closed
    this.#bySyncToken.delete(token)
    const item = connection.pending.find((candidate) => candidate.syncToken === token)
    if (item?.request?.type !== 'sync') return
    // A reply repeats the request's path, unless the client asks whether our `sync` is linearizable.
    const { request, reply } = LINEARIZABLE_SYNC_PATHS
    const path = item.request.path === request ? reply : item.request.path
    item.reply = successReply({ type: 'sync', path })
    connection.syncs -= 1
    this.#drain(connection)
    this.#forwardHeldWrites(connection)
    this.#pauseOrResume(connection)
  }

  /**
   * Forwards to the leader the writes that were held back behind a `sync` request, now that the `sync` is
   * answered.
   */
  #forwardHeldWrites(connection: Connection): void {
    if (!this.#connections.has(connection.id)) return
    const unanswered = connection.pending.findIndex(
      ({ syncToken, reply }) => syncToken !== NO_SYNC_TOKEN && reply === null,
    )
    const releasable = unanswered < 0 ? connection.pending : connection.pending.slice(0, unanswered)
    for (const item of releasable) {
      if (item.command !== null || item.request === null || !isWriteRequest(item.request)) continue
      this.#forward(connection, item, item.request)
    }
  }

  /** Answers the connection's queued requests in order, and stops at the first one that must still wait. */
  #drain(connection: Connection): void {
    let served = 0
    for (const item of connection.pending) {
      const reply = item.reply ?? this.#serveLocally(connection, item)
      if (reply === null) break
      served += 1
      connection.pendingBytes -= item.bytes
      this.#sendReply(connection, item.xid, reply)
      if (reply.thenClose) {
        this.#close(connection)
        return
      }
    }
    connection.pending.splice(0, served)
  }

  #sendReply(connection: Connection, xid: number, reply: LocalReply): void {
    const { zxid } = this.#tree
    invariant('ZxidMonotone', zxid >= connection.zxid, () => `reply at ${zxid} after ${connection.zxid}`)
    connection.zxid = zxid
    this.#out.reply(connection.id, xid, zxid, reply.err, reply.response)
  }

  #serveLocally(connection: Connection, { request, identities }: PendingRequest): LocalReply | null {
    if (request === null || isWriteRequest(request) || request.type === 'sync') return null
    invariant(
      'WatchBeforeRead',
      this.#tree.zxid === this.#firedZxid,
      () => `read at ${this.#tree.zxid}, watches fired up to ${this.#firedZxid}`,
    )
    const context = {
      tree: this.#tree,
      watches: this.#watches,
      connection: connection.id,
      session: connection.session,
      identities,
      notify: this.#notify,
    }
    return serveLocalRequest(context, request)
  }

  /** Sends a watch event to a connection, unless the connection may not read the znode. */
  readonly #notify = ({ connection, type, path, acl }: WatchNotification): void => {
    const identities = this.#connections.get(connection)?.identities ?? NO_IDENTITIES
    if (acl !== null && !isAllowedByAcl(acl, ACL_PERMISSION_BITS.read, identities)) return
    this.#out.notify(connection, { type, state: SYNC_CONNECTED_STATE, path })
  }

  #forwardAgain({ pending }: Connection): void {
    for (const item of pending) if (isAwaitingLog(item)) this.#out.forward(item.command)
  }

  #pauseOrResume(connection: Connection): void {
    if (!this.#connections.has(connection.id)) return
    const load = Math.max(
      connection.pending.length / TREE_AND_CONNECTION_LIMITS.pendingRequestsPause,
      connection.pendingBytes / TREE_AND_CONNECTION_LIMITS.pendingBytesPause,
    )
    if (!connection.paused && load >= 1) {
      connection.paused = true
      this.#out.pause(connection.id)
    } else if (connection.paused && load < RESUME_LOAD) {
      connection.paused = false
      this.#out.resume(connection.id)
    }
  }

  /**
   * Answers every request that waits, with its own reply if there is one, else with `err`. Then closes the
   * connection.
   */
  #failAll(connection: Connection, err: ZkErrorCode): void {
    for (const item of connection.pending)
      this.#sendReply(connection, item.xid, item.reply ?? errorReply(err))
    this.#close(connection)
  }

  #closeAll(): void {
    for (const connection of [...this.#connections.values()]) this.#close(connection)
  }

  #close(connection: Connection): void {
    this.#forget(connection)
    this.#out.close(connection.id)
  }

  #forget(connection: Connection): void {
    this.#connections.delete(connection.id)
    if (this.#bySession.get(connection.session) === connection) this.#bySession.delete(connection.session)
    for (const { syncToken } of connection.pending) this.#bySyncToken.delete(syncToken)
    this.#watches.drop(connection.id)
  }
}

/** Whether a request is a write that was forwarded to the leader, and has not been applied yet. */
const isAwaitingLog = (item: PendingRequest): item is PendingRequest & { command: ZnodeCommand } =>
  item.command !== null && !item.isReconfigRunning && item.reply === null
