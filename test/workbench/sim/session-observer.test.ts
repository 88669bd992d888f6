import { describe, expect, test } from 'vitest'
import type { CoordinatorSocketEvents, SessionPlatform } from '../../../client/coordinator/platform.ts'
import type { ZkRequest, ZkResponse } from '../../../protocol/zookeeper/ops.ts'
import { WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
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

/** An xid numbers a request. ZooKeeper reserves this one for `setWatches`. */
const SET_WATCHES_XID = -8
const NO_NODE = -101
const STATE_CONNECTED = 3
const SESSION_ID = 7n
const PASSWORD = new Uint8Array(16)
const stat = (mzxid: number) => ({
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
  committed = 0
  readonly observer = new SessionGuaranteeObserver('shell', this.#tree())
  #member: CoordinatorSocketEvents | null = null
  #link: { write(bytes: Uint8Array): void } | null = null
  readonly #platform: SessionPlatform = this.observer.watching({
    timers: { nowMs: () => 0, after: () => ({ cancel: () => {} }), every: () => ({ cancel: () => {} }) },
    random: () => 0.5,
    uniqueId: () => 'id',
    onBug: () => {},
    dial: (_, events) => {
      this.#member = events
      return { write: () => {}, destroy: () => {} }
    },
  })

  #tree(): CommittedZnodeTreeHistory {
    const story = this
    return {
      get zxid() {
        return story.committed
      },
      firstChange: (kind, path, after) =>
        (this.changes[`${kind} ${path}`] ?? []).find((zxid) => zxid > after) ?? null,
    }
  }

  connect({
    session = SESSION_ID,
    lastZxidSeen = 0,
  }: {
    session?: bigint
    lastZxidSeen?: number
  } = {}): this {
    this.#link = this.#platform.dial(
      { host: 'coordinator-1', port: 1 },
      { onConnect: () => {}, onData: () => {}, onClose: () => {} },
    )
    const connect = { protocolVersion: 0, timeoutMs: 1_000, password: PASSWORD, readOnly: false }
    this.#link.write(
      encodeConnectRequest({ ...connect, sessionId: lastZxidSeen === 0 ? 0n : session, lastZxidSeen }),
    )
    this.#member?.onData(encodeConnectResponse({ ...connect, sessionId: session }))
    return this
  }

  send(xid: number, request: ZkRequest): this {
    this.#link?.write(encodeRequest(xid, request))
    return this
  }

  answer(xid: number, { zxid }: { zxid: number }, response: ZkResponse | null, err = 0): this {
    this.#member?.onData(encodeReply({ xid, zxid, err }, response))
    return this
  }

  event(type: number, path: string): this {
    this.#member?.onData(encodeWatchNotification({ type, state: STATE_CONNECTED, path }))
    return this
  }

  sendRead(xid: number, path: string, { watch = false } = {}): this {
    return this.send(xid, { type: 'getData', path, watch })
  }

  /** `mzxid` belongs to the znode that was read, `zxid` to the state in which it was read. */
  answerRead(xid: number, { zxid, mzxid = 1 }: { zxid: number; mzxid?: number }): this {
    return this.answer(xid, { zxid }, { type: 'getData', data: null, stat: stat(mzxid) })
  }
}

describe('the session observer', () => {
  test('accepts a correct session over two connections', () => {
    const story = new Conversation().connect()
    story.changes['data /a'] = [5, 9]
    story
      .sendRead(1, '/a', { watch: true })
      .sendRead(2, '/b')
      .answerRead(1, { zxid: 4 })
      .answerRead(2, { zxid: 4 })
    story
      .event(WATCH_EVENT_TYPES.dataChanged, '/a')
      .sendRead(3, '/a', { watch: true })
      .answerRead(3, { zxid: 6, mzxid: 5 })
    story.connect({ lastZxidSeen: 6 })
    story.send(SET_WATCHES_XID, { type: 'setWatches', relativeZxid: 6, data: ['/a'], exist: [], child: [] })
    story.event(WATCH_EVENT_TYPES.dataChanged, '/a').answer(SET_WATCHES_XID, { zxid: 9 }, null)
    story.sendRead(1, '/b').answerRead(1, { zxid: 9 })
    expect(story.observer.zxid).toBe(9)
  })

  test('requires no event for a znode that was created and deleted while the client was disconnected', () => {
    const story = new Conversation().connect()
    story.changes['data /a'] = [5, 6]
    story.send(1, { type: 'exists', path: '/a', watch: true }).answer(1, { zxid: 4 }, null, NO_NODE)
    story.connect({ lastZxidSeen: 4 })
    story.send(SET_WATCHES_XID, { type: 'setWatches', relativeZxid: 4, data: [], exist: ['/a'], child: [] })
    story.answer(SET_WATCHES_XID, { zxid: 6 }, null).sendRead(2, '/b').answerRead(2, { zxid: 6 })
    story.changes['data /a'] = [5, 6, 8]
    story.sendRead(3, '/b')
    expect(() => story.answerRead(3, { zxid: 8 })).toThrow(/WatchBeforeRead/)
  })

  test('ZxidMonotone: catches a sync whose answer is older than the commit at its call', () => {
    const sync = { type: 'sync', path: '/' } as const
    const story = new Conversation().connect()
    story.committed = 7
    story.send(1, sync)
    story.committed = 9
    story.answer(1, { zxid: 7 }, sync)
    story.send(2, sync)
    expect(() => story.answer(2, { zxid: 8 }, sync)).toThrow(/ZxidMonotone.*sync is answered at 8, and 9 was/)
  })

  test('ZxidMonotone: catches a later reply with an earlier state', () => {
    const story = new Conversation().connect().sendRead(1, '/a').sendRead(2, '/a').answerRead(1, { zxid: 5 })
    expect(() => story.answerRead(2, { zxid: 4 })).toThrow(/ZxidMonotone.*shell.*has seen 5.*answered at 4/)
  })

  test('ZxidMonotone: catches an earlier state from a lagging member after a reconnect', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .answerRead(1, { zxid: 5 })
      .connect({ lastZxidSeen: 5 })
      .sendRead(1, '/a')
    expect(() => story.answerRead(1, { zxid: 3 })).toThrow(/ZxidMonotone/)
  })

  test('ZxidMonotone: catches a client that does not report the zxid that it has seen', () => {
    const story = new Conversation().connect().sendRead(1, '/a').answerRead(1, { zxid: 5 })
    expect(() => story.connect({ lastZxidSeen: 4 })).toThrow(/ZxidMonotone.*offers zxid 4.*seen 5/)
  })

  test('ZxidMonotone: catches a znode that goes back, or shows a future state', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .sendRead(2, '/a')
      .answerRead(1, { zxid: 5, mzxid: 5 })
    expect(() => story.answerRead(2, { zxid: 6, mzxid: 4 })).toThrow(
      /ZxidMonotone.*\/a at 6 shows its change 4 after 5/,
    )
    const future = new Conversation().connect().sendRead(1, '/a')
    expect(() => future.answerRead(1, { zxid: 5, mzxid: 6 })).toThrow(
      /ZxidMonotone.*\/a at 5 shows its change 6/,
    )
  })

  test('a new session knows nothing of the old one', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/a')
      .answerRead(1, { zxid: 5 })
      .connect({ session: SESSION_ID + 1n })
    expect(() => story.sendRead(1, '/a').answerRead(1, { zxid: 3 })).not.toThrow()
  })

  test('SessionFifo: catches replies that are out of order, or have no request', () => {
    const story = new Conversation().connect().sendRead(1, '/a').sendRead(2, '/b')
    expect(() => story.answerRead(2, { zxid: 4 })).toThrow(
      /SessionFifo.*request 2 is answered where 1 is next/,
    )
    expect(() => new Conversation().connect().answerRead(3, { zxid: 4 })).toThrow(
      /SessionFifo.*where none is awaited/,
    )
  })

  test('SessionFifo: catches writes that take effect out of order', () => {
    const write = (path: string): ZkRequest => ({ type: 'setData', path, data: null, version: -1 })
    const story = new Conversation().connect().send(1, write('/a')).send(2, write('/b'))
    story.answer(1, { zxid: 9 }, { type: 'setData', stat: stat(9) })
    expect(() => story.answer(2, { zxid: 9 }, { type: 'setData', stat: stat(8) })).toThrow(
      /SessionFifo.*\/b took effect at 8.*at 9/,
    )
  })

  test('WatchBeforeRead: catches a reply that shows a watched change before its event', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/ready', { watch: true })
      .answerRead(1, { zxid: 4 })
    story.changes['data /ready'] = [6]
    story.sendRead(2, '/b').answerRead(2, { zxid: 5 })
    story.sendRead(3, '/b')
    expect(() => story.answerRead(3, { zxid: 6 })).toThrow(
      /WatchBeforeRead.*\/ready, watched since 4, changed at 6: no event yet/,
    )
  })

  test('WatchBeforeRead: also covers watches of children and of missing znodes', () => {
    const children = new Conversation().connect().send(1, { type: 'getChildren', path: '/a', watch: true })
    children.answer(1, { zxid: 4 }, { type: 'getChildren', children: [] })
    children.changes['child /a'] = [5]
    expect(() => children.sendRead(2, '/b').answerRead(2, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
    const absent = new Conversation().connect().send(1, { type: 'exists', path: '/a', watch: true })
    absent.answer(1, { zxid: 4 }, null, NO_NODE)
    absent.changes['data /a'] = [5]
    expect(() => absent.sendRead(2, '/b').answerRead(2, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('WatchBeforeRead: also covers a change between two connections', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answerRead(1, { zxid: 4 })
      .connect({ lastZxidSeen: 4 })
    story.changes['data /a'] = [5]
    story.send(SET_WATCHES_XID, { type: 'setWatches', relativeZxid: 4, data: ['/a'], exist: [], child: [] })
    story.answer(SET_WATCHES_XID, { zxid: 5 }, null)
    expect(() => story.sendRead(1, '/b').answerRead(1, { zxid: 5 })).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('a read that failed leaves no watch, and one that its client has dropped is not awaited', () => {
    const story = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answer(1, { zxid: 4 }, null, NO_NODE)
    story.changes['data /a'] = [5]
    expect(() => story.sendRead(2, '/b').answerRead(2, { zxid: 5 })).not.toThrow()
    const dropped = new Conversation()
      .connect()
      .sendRead(1, '/a', { watch: true })
      .answerRead(1, { zxid: 4 })
      .connect({ lastZxidSeen: 4 })
    dropped.changes['data /a'] = [5]
    expect(() => dropped.sendRead(1, '/b').answerRead(1, { zxid: 5 })).not.toThrow()
  })
})
