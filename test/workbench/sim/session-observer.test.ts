/**
 * Tests the observer of a ZooKeeper session. A zxid numbers the states of the tree: each reply has the zxid
 * of the state that it shows, and a znode's `mzxid` is that of its last change. The first argument of
 * `send...` and `answer...` is the xid, which pairs a reply with its request.
 */
import { describe, expect, test } from 'vitest'
import type { CoordinatorSocketEvents, SessionPlatform } from '../../../client/coordinator/platform.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import {
  ANY_VERSION,
  RESERVED_XIDS,
  SYNC_CONNECTED_STATE,
  WATCH_EVENT_TYPES,
  type ZkRequest,
  type ZkResponse,
} from '../../../protocol/zookeeper/ops.ts'
import {
  encodeConnectRequest,
  encodeConnectResponse,
  encodeReply,
  encodeRequest,
  encodeWatchNotification,
} from '../../../protocol/zookeeper/packets.ts'
import {
  type CommittedZnodeTreeHistory,
  SessionGuaranteeObserver,
} from '../../../workbench/sim/observer/session-observer.ts'

const SESSION_ID = 7n
const PASSWORD = new Uint8Array(16)
/** The metadata of a znode. The observer looks only at `mzxid`. */
const stat = ({ mzxid }: { mzxid: number }) => ({
  czxid: 1,
  mzxid,
  ctime: 0,
  mtime: 0,
  version: 0,
  cversion: 0,
  aversion: 0,
  ephemeralOwner: 0n,
  dataLength: 0,
  numChildren: 0,
  pzxid: 1,
})

/**
 * Plays both sides of a conversation between a ZooKeeper client and a coordinator. The observer under test
 * checks the messages.
 */
class Conversation {
  /** The zxids at which a znode's data (`data /a`) or its children (`child /a`) have changed. */
  readonly changes: Record<string, number[]> = {}
  /** The zxid up to which the coordinators have committed. */
  committed = 0
  readonly observer = new SessionGuaranteeObserver('client-1', this.#tree())
  #socketEvents: CoordinatorSocketEvents | null = null
  #socket: { write(bytes: Uint8Array): void } | null = null
  readonly #platform: SessionPlatform = this.observer.watching({
    timers: { nowMs: () => 0, after: () => ({ cancel: () => {} }), every: () => ({ cancel: () => {} }) },
    random: () => 0.5,
    uniqueId: () => 'id',
    onBug: () => {},
    dial: (_, events) => {
      this.#socketEvents = events
      return { write: () => {}, destroy: () => {} }
    },
  })

  #tree(): CommittedZnodeTreeHistory {
    const self = this
    return {
      get zxid() {
        return self.committed
      },
      firstChange: (kind, path, after) =>
        (this.changes[`${kind} ${path}`] ?? []).find((zxid) => zxid > after) ?? null,
    }
  }

  /** Opens a connection. With a `lastZxidSeen`, the client resumes its session; without, it opens one. */
  connect({
    session = SESSION_ID,
    lastZxidSeen = 0,
  }: {
    session?: bigint
    lastZxidSeen?: number
  } = {}): this {
    this.#socket = this.#platform.dial(
      { host: 'coordinator-1', port: 1 },
      { onConnect: () => {}, onData: () => {}, onClose: () => {} },
    )
    const connect = { protocolVersion: 0, timeoutMs: 1_000, password: PASSWORD, readOnly: false }
    this.#socket.write(
      encodeConnectRequest({ ...connect, sessionId: lastZxidSeen === 0 ? 0n : session, lastZxidSeen }),
    )
    this.#socketEvents?.onData(encodeConnectResponse({ ...connect, sessionId: session }))
    return this
  }

  send(xid: number, request: ZkRequest): this {
    this.#socket?.write(encodeRequest(xid, request))
    return this
  }

  answer(
    xid: number,
    { zxid }: { zxid: number },
    response: ZkResponse | null,
    err: number = ZK_ERRORS.Ok,
  ): this {
    this.#socketEvents?.onData(encodeReply({ xid, zxid, err }, response))
    return this
  }

  /** Delivers a watch event to the client. */
  event(type: number, path: string): this {
    this.#socketEvents?.onData(encodeWatchNotification({ type, state: SYNC_CONNECTED_STATE, path }))
    return this
  }

  sendRead(xid: number, path: string, { watch = false } = {}): this {
    return this.send(xid, { type: 'getData', path, watch })
  }

  /**
   * Sets watches again after a reconnect. `data` lists znodes that exist, and `exist` lists absent ones.
   * `relativeZxid` is the newest zxid that the client has seen.
   */
  restoreWatches(watches: { relativeZxid: number; data?: string[]; exist?: string[] }): this {
    const { relativeZxid, data = [], exist = [] } = watches
    return this.send(RESERVED_XIDS.setWatches, { type: 'setWatches', relativeZxid, data, exist, child: [] })
  }

  answerRestore({ zxid }: { zxid: number }): this {
    return this.answer(RESERVED_XIDS.setWatches, { zxid }, null)
  }

  answerRead(xid: number, { zxid, mzxid = 1 }: { zxid: number; mzxid?: number }): this {
    return this.answer(xid, { zxid }, { type: 'getData', data: null, stat: stat({ mzxid }) })
  }
}

describe('the session observer', () => {
  test('accepts a correct session over two connections', () => {
    const conversation = new Conversation().connect()
    conversation.changes['data /a'] = [5, 9]
    // The client sets a watch before the change at 5.
    conversation
      .sendRead(1, '/a', { watch: true })
      .sendRead(2, '/b')
      .answerRead(1, { zxid: 4 })
      .answerRead(2, { zxid: 4 })
    // It gets the event before a reply shows that change, and sets the watch again.
    conversation
      .event(WATCH_EVENT_TYPES.dataChanged, '/a')
      .sendRead(3, '/a', { watch: true })
      .answerRead(3, { zxid: 6, mzxid: 5 })
    // The change at 9 happens while it reconnects. The restored watch fires at once.
    conversation.connect({ lastZxidSeen: 6 })
    conversation.restoreWatches({ relativeZxid: 6, data: ['/a'] })
    conversation.event(WATCH_EVENT_TYPES.dataChanged, '/a').answerRestore({ zxid: 9 })
    conversation.sendRead(1, '/b').answerRead(1, { zxid: 9 })
    expect(conversation.observer.zxid).toBe(9)
  })

  test('requires no event for a znode that was created and deleted while the client was disconnected', () => {
    const conversation = new Conversation().connect()
    conversation.changes['data /a'] = [5, 6] // created, then deleted
    conversation
      .send(1, { type: 'exists', path: '/a', watch: true })
      .answer(1, { zxid: 4 }, null, ZK_ERRORS.NoNode)
    conversation.connect({ lastZxidSeen: 4 })
    conversation.restoreWatches({ relativeZxid: 4, exist: ['/a'] })
    conversation.answerRestore({ zxid: 6 }).sendRead(2, '/b').answerRead(2, { zxid: 6 })
    // The restored watch is still set, so a later change does need its event.
    conversation.changes['data /a'] = [5, 6, 8]
    conversation.sendRead(3, '/b')
    expect(() => conversation.answerRead(3, { zxid: 8 })).toThrow(/WatchBeforeRead.*\/a.*changed at 8/)
  })

  test('ZxidMonotone: catches a sync whose answer is older than the commit at its call', () => {
    const sync = { type: 'sync', path: '/' } as const
    const conversation = new Conversation().connect()
    conversation.committed = 7
    conversation.send(1, sync)
    conversation.committed = 9
    conversation.answer(1, { zxid: 7 }, sync) // correct, because 9 was committed after the call
    conversation.send(2, sync)
    expect(() => conversation.answer(2, { zxid: 8 }, sync)).toThrow(
      /ZxidMonotone.*sync is answered at 8, and 9 was/,
    )
  })

  test('ZxidMonotone: catches a later reply with an earlier state', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .sendRead(2, '/a')
      .answerRead(1, { zxid: 5 })
    expect(() => conversation.answerRead(2, { zxid: 4 })).toThrow(
      /ZxidMonotone.*client-1.*has seen 5.*answered at 4/,
    )
  })

  test('ZxidMonotone: catches an earlier state from a lagging member after a reconnect', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .answerRead(1, { zxid: 5 })
      .connect({ lastZxidSeen: 5 })
      .sendRead(1, '/a')
    expect(() => conversation.answerRead(1, { zxid: 3 })).toThrow(/ZxidMonotone.*has seen 5.*answered at 3/)
  })

  test('ZxidMonotone: catches a client that does not report the zxid that it has seen', () => {
    const conversation = new Conversation().connect().sendRead(1, '/a').answerRead(1, { zxid: 5 })
    expect(() => conversation.connect({ lastZxidSeen: 4 })).toThrow(/ZxidMonotone.*offers zxid 4.*seen 5/)
  })

  test('ZxidMonotone: catches a znode whose mzxid goes back', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .sendRead(2, '/a')
      .answerRead(1, { zxid: 5, mzxid: 5 })
    expect(() => conversation.answerRead(2, { zxid: 6, mzxid: 4 })).toThrow(
      /ZxidMonotone.*\/a at 6 shows its change 4 after 5/,
    )
  })

  test('ZxidMonotone: catches a znode that is newer than the state in which it was read', () => {
    const conversation = new Conversation().connect().sendRead(1, '/a')
    expect(() => conversation.answerRead(1, { zxid: 5, mzxid: 6 })).toThrow(
      /ZxidMonotone.*\/a at 5 shows its change 6/,
    )
  })

  test('lets a new session see an earlier state than the old one has seen', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .answerRead(1, { zxid: 5 })
      .connect({ session: SESSION_ID + 1n })
    expect(() => conversation.sendRead(1, '/a').answerRead(1, { zxid: 3 })).not.toThrow()
  })

  test('SessionFifo: catches replies that are out of order', () => {
    const conversation = new Conversation().connect().sendRead(1, '/a').sendRead(2, '/b')
    expect(() => conversation.answerRead(2, { zxid: 4 })).toThrow(
      /SessionFifo.*request 2 is answered where 1 is next/,
    )
  })

  test('SessionFifo: catches a reply without a request', () => {
    expect(() => new Conversation().connect().answerRead(3, { zxid: 4 })).toThrow(
      /SessionFifo.*where none is awaited/,
    )
  })

  test('SessionFifo: catches writes that take effect out of order', () => {
    const write = (path: string): ZkRequest => ({ type: 'setData', path, data: null, version: ANY_VERSION })
    const conversation = new Conversation().connect().send(1, write('/a')).send(2, write('/b'))
    conversation.answer(1, { zxid: 9 }, { type: 'setData', stat: stat({ mzxid: 9 }) })
    expect(() => conversation.answer(2, { zxid: 9 }, { type: 'setData', stat: stat({ mzxid: 8 }) })).toThrow(
      /SessionFifo.*\/b took effect at 8.*at 9/,
    )
  })

  test('WatchBeforeRead: catches a reply that shows a watched change before its event', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/ready', { watch: true })
      .answerRead(1, { zxid: 4 })
    conversation.changes['data /ready'] = [6]
    // A reply from before the change needs no event. A later one does, even if it is about another znode.
    conversation.sendRead(2, '/b').answerRead(2, { zxid: 5 })
    conversation.sendRead(3, '/b')
    expect(() => conversation.answerRead(3, { zxid: 6 })).toThrow(
      /WatchBeforeRead.*\/ready, watched since 4, changed at 6: no event yet/,
    )
  })

  test('WatchBeforeRead: also covers a watch of children', () => {
    const conversation = new Conversation()
      .connect()
      .send(1, { type: 'getChildren', path: '/a', watch: true })
    conversation.answer(1, { zxid: 4 }, { type: 'getChildren', children: [] })
    conversation.changes['child /a'] = [5]
    expect(() => conversation.sendRead(2, '/b').answerRead(2, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('WatchBeforeRead: also covers a watch of a missing znode', () => {
    const conversation = new Conversation().connect().send(1, { type: 'exists', path: '/a', watch: true })
    conversation.answer(1, { zxid: 4 }, null, ZK_ERRORS.NoNode)
    conversation.changes['data /a'] = [5]
    expect(() => conversation.sendRead(2, '/b').answerRead(2, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('WatchBeforeRead: also covers a change between two connections', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answerRead(1, { zxid: 4 })
      .connect({ lastZxidSeen: 4 })
    conversation.changes['data /a'] = [5]
    conversation.restoreWatches({ relativeZxid: 4, data: ['/a'] })
    conversation.answerRestore({ zxid: 5 })
    expect(() => conversation.sendRead(1, '/b').answerRead(1, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('requires no event for the watch of a read that failed', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answer(1, { zxid: 4 }, null, ZK_ERRORS.NoNode)
    conversation.changes['data /a'] = [5]
    expect(() => conversation.sendRead(2, '/b').answerRead(2, { zxid: 5 })).not.toThrow()
  })

  test('requires no event for a watch that the client has not restored after a reconnect', () => {
    const conversation = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answerRead(1, { zxid: 4 })
      .connect({ lastZxidSeen: 4 })
    conversation.changes['data /a'] = [5]
    expect(() => conversation.sendRead(1, '/b').answerRead(1, { zxid: 5 })).not.toThrow()
  })
})
