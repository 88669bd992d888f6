import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../../client/coordinator/platform.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { RESERVED_XIDS, WATCH_EVENT_TYPES, type ZkRequest } from '../../../protocol/zookeeper/ops.ts'
import { PacketSplitter } from '../../../protocol/zookeeper/packet-splitter.ts'
import {
  decodeConnectRequest,
  decodeConnectResponse,
  decodeRequest,
  decodeResponseBody,
  decodeWatchNotification,
  splitReplyHeaderAndBody,
} from '../../../protocol/zookeeper/packets.ts'
import type { ReplyHeader, WatcherEvent } from '../../../protocol/zookeeper/records.ts'
import { assertInvariant } from '../rules/violation.ts'
import type { WatchKind } from './tree-observer.ts'

/** What a session's observer needs to know about the committed tree. */
export interface CommittedZnodeTreeHistory {
  /** The zxid of the newest committed change. */
  readonly zxid: number
  /**
   * Returns the zxid of the first change after the zxid `after` that would fire a watch of this kind on
   * `path`, or null.
   */
  firstChange(kind: WatchKind, path: string, after: number): number | null
}

interface SentRequest {
  readonly xid: number
  readonly request: ZkRequest
  /** The newest zxid (ZooKeeper's transaction id) that was committed when the request was sent. */
  readonly committedZxid: number
}

/**
 * Checks the session guarantees of one ZooKeeper client. It reads the packets in both directions, so it
 * trusts neither end.
 * - SessionFifo: replies come in the order of the requests.
 * - ZxidMonotone: zxids never decrease, across all connections of a session.
 * - WatchBeforeRead: the event for a change of a watched znode comes before any reply that shows the change.
 */
export class SessionGuaranteeObserver {
  readonly name: string
  readonly #tree: CommittedZnodeTreeHistory
  /** The id of the session, or 0 until the first one is opened. */
  #session = 0n
  /** Newest zxid that this session has seen. */
  #zxid = 0
  /** Zxid of the newest successful setData. The writes of a session take effect in their order. */
  #lastWriteZxid = 0
  /** The zxid at which the client set its oldest watch that has not fired yet, by kind and path. */
  readonly #watches: Record<WatchKind, Map<string, number>> = { data: new Map(), child: new Map() }
  /** The watches of the previous connection. */
  #previousWatches: Record<WatchKind, Map<string, number>> = { data: new Map(), child: new Map() }
  /** Reply headers that `takeReply` has not returned yet, by xid. */
  readonly #replies = new Map<number, ReplyHeader>()
  /** Maps each path to the `mzxid` (zxid of the znode's last change) that this client has read last. */
  readonly #lastReadMzxids = new Map<string, number>()

  constructor(name: string, tree: CommittedZnodeTreeHistory) {
    this.name = name
    this.#tree = tree
  }

  get zxid(): number {
    return this.#zxid
  }

  get committedZxid(): number {
    return this.#tree.zxid
  }

  /**
   * Wraps the client's network interface, so that this observer reads every packet before it is passed on. A
   * violation is thrown from the code that receives the packet.
   */
  watching(platform: SessionPlatform): SessionPlatform {
    return {
      ...platform,
      dial: (address, events) => {
        const connection = new ObservedConnection(this)
        return connection.wrap((inner) => platform.dial(address, inner), events)
      },
    }
  }

  /**
   * Removes and returns the header of the reply to this request, or null if there was none. Histories need
   * the reply's zxid, which the client does not expose.
   */
  takeReply(xid: number): ReplyHeader | null {
    const reply = this.#replies.get(xid) ?? null
    this.#replies.delete(xid)
    return reply
  }

  // Packets of a connection.

  recordReplyHeader(header: ReplyHeader): void {
    this.#replies.set(header.xid, header)
  }

  /** Called when the coordinator has resumed the client's session, or has opened a new one. */
  onSessionOpened(session: bigint): void {
    this.#previousWatches = { data: new Map(this.#watches.data), child: new Map(this.#watches.child) }
    this.#watches.data.clear()
    this.#watches.child.clear()
    if (session === this.#session) return
    this.#session = session
    this.#zxid = 0
    this.#lastWriteZxid = 0
    this.#previousWatches = { data: new Map(), child: new Map() }
    this.#lastReadMzxids.clear()
  }

  /**
   * Called when the client sets its watches again after a reconnect. That is needed because a coordinator
   * forgets the watches of a closed connection.
   */
  onSetWatches(request: Extract<ZkRequest, { type: 'setWatches' }>): void {
    const pathsByKind = {
      data: [...(request.data ?? []), ...(request.exist ?? [])],
      child: request.child ?? [],
    }
    for (const kind of ['data', 'child'] as const) {
      for (const path of pathsByKind[kind]) {
        if (path !== null)
          this.#watches[kind].set(path, this.#previousWatches[kind].get(path) ?? request.relativeZxid)
      }
    }
  }

  /**
   * Called with the watched znodes that are still absent after a reconnect. Only a change after `zxid` must
   * fire their watches. As in ZooKeeper, a watch does not fire if its znode was created and deleted again
   * while the client was disconnected.
   */
  onStillAbsent(paths: readonly string[], zxid: number): void {
    for (const path of paths) if (this.#watches.data.has(path)) this.#watches.data.set(path, zxid)
  }

  /**
   * Checks that a reconnecting client reports the newest zxid that its session has seen. If it reported a
   * lower zxid, a lagging coordinator would accept the session, and the client could read older data than
   * before.
   */
  onConnectRequest(session: bigint, lastZxidSeen: number): void {
    if (session === 0n || session !== this.#session) return
    assertInvariant(
      'ZxidMonotone',
      lastZxidSeen >= this.#zxid,
      this.name,
      () => `offers zxid ${lastZxidSeen}, its session has seen ${this.#zxid}`,
    )
  }

  onWatchEvent({ type, path }: WatcherEvent): void {
    if (type !== WATCH_EVENT_TYPES.childrenChanged) this.#watches.data.delete(path)
    if (type === WATCH_EVENT_TYPES.childrenChanged || type === WATCH_EVENT_TYPES.deleted)
      this.#watches.child.delete(path)
  }

  onReply(
    sent: SentRequest,
    reply: { readonly zxid: number; readonly err: number; readonly stat: ObservedStat | null },
  ): void {
    const { zxid, err } = reply
    assertInvariant(
      'ZxidMonotone',
      zxid >= this.#zxid,
      this.name,
      () =>
        `session ${this.#session.toString(16)} has seen ${this.#zxid}; ${sent.request.type} is answered at ${zxid}`,
    )
    this.#zxid = zxid
    // A sync must catch up with everything that was committed when it was sent (Raft §8).
    assertInvariant(
      'ZxidMonotone',
      sent.request.type !== 'sync' || err !== ZK_ERRORS.Ok || zxid >= sent.committedZxid,
      this.name,
      () => `sync is answered at ${zxid}, and ${sent.committedZxid} was committed when it was sent`,
    )
    this.#checkWatches(sent, zxid)
    this.#recordWatch(sent, err, zxid)
    if (err === ZK_ERRORS.Ok && reply.stat !== null) this.#checkStat(sent, reply.stat, zxid)
  }

  /**
   * Checks the invariant WatchBeforeRead: if a watched znode has changed at or before this reply's zxid, the
   * watch must have fired before the reply.
   */
  #checkWatches({ request }: SentRequest, zxid: number): void {
    for (const kind of ['data', 'child'] as const) {
      for (const [path, setAt] of this.#watches[kind]) {
        const change = this.#tree.firstChange(kind, path, setAt)
        assertInvariant(
          'WatchBeforeRead',
          change === null || change > zxid,
          this.name,
          () =>
            `${request.type} is answered at ${zxid}; ${path}, watched since ${setAt}, changed at ${change}: no event yet`,
        )
      }
    }
  }

  #recordWatch({ request }: SentRequest, err: number, zxid: number): void {
    const isGet =
      request.type === 'getData' || request.type === 'getChildren' || request.type === 'getChildren2'
    if (!isGet && request.type !== 'exists') return
    // Only `exists` sets a watch on an absent znode.
    if (!request.watch || (err !== ZK_ERRORS.Ok && request.type !== 'exists')) return
    const kind = request.type === 'getData' || request.type === 'exists' ? 'data' : 'child'
    const path = request.path ?? ''
    if (!this.#watches[kind].has(path)) this.#watches[kind].set(path, zxid)
  }

  #checkStat({ request }: SentRequest, { path, mzxid }: ObservedStat, zxid: number): void {
    assertInvariant(
      'ZxidMonotone',
      mzxid <= zxid && mzxid >= (this.#lastReadMzxids.get(path) ?? 0),
      this.name,
      () =>
        `${request.type} of ${path} at ${zxid} shows its change ${mzxid} after ${this.#lastReadMzxids.get(path) ?? 0}`,
    )
    this.#lastReadMzxids.set(path, mzxid)
    if (request.type !== 'setData') return
    assertInvariant(
      'SessionFifo',
      mzxid > this.#lastWriteZxid,
      this.name,
      () =>
        `setData of ${path} took effect at ${mzxid}, an earlier one of the session at ${this.#lastWriteZxid}`,
    )
    this.#lastWriteZxid = mzxid
  }

  /** SessionFifo: replies come in the order of the requests. */
  checkReplyOrder(next: SentRequest | undefined, xid: number): asserts next is SentRequest {
    assertInvariant(
      'SessionFifo',
      next?.xid === xid,
      this.name,
      () => `request ${xid} is answered where ${next === undefined ? 'none is awaited' : next.xid} is next`,
    )
  }
}

const REPLY_BYTES_MAX = 64 * 1024 * 1024

/** The znode that a reply describes, and the zxid of its last change. */
interface ObservedStat {
  readonly path: string
  readonly mzxid: number
}

/** Reads both directions of one connection, packet by packet. */
class ObservedConnection {
  readonly #observer: SessionGuaranteeObserver
  readonly #pendingRequests: SentRequest[] = []
  /**
   * One list for each unanswered `setWatches` request, oldest first: the paths of the absent znodes whose
   * creation the client is watching for.
   */
  readonly #absentPaths: string[][] = []
  readonly #sentPackets = new PacketSplitter()
  readonly #receivedPackets = new PacketSplitter(REPLY_BYTES_MAX)
  #hasSentConnect = false
  #hasConnectResponse = false

  constructor(observer: SessionGuaranteeObserver) {
    this.#observer = observer
  }

  wrap(
    dial: (events: CoordinatorSocketEvents) => CoordinatorSocket,
    events: CoordinatorSocketEvents,
  ): CoordinatorSocket {
    const socket = dial({
      onConnect: () => events.onConnect(),
      onClose: (reason) => events.onClose(reason),
      onData: (chunk) => {
        for (const packet of this.#receivedPackets.push(chunk)) this.#onPacketReceived(packet)
        events.onData(chunk)
      },
    })
    return {
      write: (bytes) => {
        for (const packet of this.#sentPackets.push(bytes)) this.#onPacketSent(packet)
        socket.write(bytes)
      },
      destroy: () => socket.destroy(),
    }
  }

  #onPacketSent(packet: Uint8Array): void {
    if (!this.#hasSentConnect) {
      this.#hasSentConnect = true
      const { sessionId, lastZxidSeen } = decodeConnectRequest(packet)
      this.#observer.onConnectRequest(sessionId, lastZxidSeen)
      return
    }
    const decoded = decodeRequest(packet)
    if (decoded.type !== 'request') return
    if (decoded.request.type === 'setWatches') {
      this.#observer.onSetWatches(decoded.request)
      this.#absentPaths.push((decoded.request.exist ?? []).filter((path) => path !== null))
    }
    const { committedZxid } = this.#observer
    // Do not track pings and `setWatches`, which have negative xids. Their replies show no state of the tree.
    if (decoded.xid >= 0)
      this.#pendingRequests.push({ xid: decoded.xid, request: decoded.request, committedZxid })
  }

  #onPacketReceived(packet: Uint8Array): void {
    if (!this.#hasConnectResponse) {
      this.#hasConnectResponse = true
      const { sessionId, timeoutMs } = decodeConnectResponse(packet)
      // A timeout of 0 means that the session has expired.
      if (timeoutMs > 0) this.#observer.onSessionOpened(sessionId)
      return
    }
    const { header, body } = splitReplyHeaderAndBody(packet)
    if (header.xid === RESERVED_XIDS.notification) {
      this.#observer.onWatchEvent(decodeWatchNotification(body))
      return
    }
    if (header.xid === RESERVED_XIDS.setWatches)
      this.#observer.onStillAbsent(this.#absentPaths.shift() ?? [], header.zxid)
    if (header.xid < 0) return
    this.#observer.recordReplyHeader(header)
    const next = this.#pendingRequests.shift()
    this.#observer.checkReplyOrder(next, header.xid)
    const { request } = next
    let stat: ObservedStat | null = null
    if (
      header.err === ZK_ERRORS.Ok &&
      (request.type === 'getData' || request.type === 'exists' || request.type === 'setData')
    ) {
      const { mzxid } = decodeResponseBody(request.type, body).stat
      stat = { path: request.path ?? '', mzxid }
    }
    this.#observer.onReply(next, { zxid: header.zxid, err: header.err, stat })
  }
}
