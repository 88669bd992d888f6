/**
 * The tests use these numbers of ZooKeeper's protocol: an xid numbers a request, -8 is the fixed xid of
 * `setWatches`, -101 is the error NO_NODE, and state 3 means "connected". The session id 7n is arbitrary.
 */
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

  connect(session = 7n, lastZxidSeen = 0): this {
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

  asks(xid: number, request: ZkRequest): this {
    this.#link?.write(encodeRequest(xid, request))
    return this
  }

  answers(xid: number, zxid: number, response: ZkResponse | null, err = 0): this {
    this.#member?.onData(encodeReply({ xid, zxid, err }, response))
    return this
  }

  event(type: number, path: string): this {
    this.#member?.onData(encodeWatchNotification({ type, state: 3, path }))
    return this
  }

  /** Sends the client's read request. `read` sends the coordinator's reply to it. */
  reads(xid: number, path: string, watch = false): this {
    return this.asks(xid, { type: 'getData', path, watch })
  }
  /** `mzxid` belongs to the znode that was read, `zxid` to the state in which it was read. */
  read(xid: number, zxid: number, mzxid = 1): this {
    return this.answers(xid, zxid, { type: 'getData', data: null, stat: stat(mzxid) })
  }
}

describe('the session observer', () => {
  test('accepts an ordinary story, over two connections', () => {
    const story = new Conversation().connect()
    story.changes['data /a'] = [5, 9]
    story.reads(1, '/a', true).reads(2, '/b').read(1, 4).read(2, 4)
    story.event(WATCH_EVENT_TYPES.dataChanged, '/a').reads(3, '/a', true).read(3, 6, 5)
    story.connect(7n, 6)
    story.asks(-8, { type: 'setWatches', relativeZxid: 6, data: ['/a'], exist: [], child: [] })
    story.event(WATCH_EVENT_TYPES.dataChanged, '/a').answers(-8, 9, null)
    story.reads(1, '/b').read(1, 9)
    expect(story.observer.zxid).toBe(9)
  })

  test('requires no event for a znode that was created and deleted while the client was disconnected', () => {
    const story = new Conversation().connect()
    story.changes['data /a'] = [5, 6]
    story.asks(1, { type: 'exists', path: '/a', watch: true }).answers(1, 4, null, -101)
    story.connect(7n, 4)
    story.asks(-8, { type: 'setWatches', relativeZxid: 4, data: [], exist: ['/a'], child: [] })
    story.answers(-8, 6, null).reads(2, '/b').read(2, 6)
    story.changes['data /a'] = [5, 6, 8]
    story.reads(3, '/b')
    expect(() => story.read(3, 8)).toThrow(/WatchBeforeRead/)
  })

  test('ZxidMonotone: catches a sync whose answer is older than the commit at its call', () => {
    const sync = { type: 'sync', path: '/' } as const
    const story = new Conversation().connect()
    story.committed = 7
    story.asks(1, sync)
    story.committed = 9
    story.answers(1, 7, sync)
    story.asks(2, sync)
    expect(() => story.answers(2, 8, sync)).toThrow(/ZxidMonotone.*sync is answered at 8, and 9 was/)
  })

  test('ZxidMonotone: catches a later reply with an earlier state', () => {
    const story = new Conversation().connect().reads(1, '/a').reads(2, '/a').read(1, 5)
    expect(() => story.read(2, 4)).toThrow(/ZxidMonotone.*shell.*has seen 5.*answered at 4/)
  })

  test('ZxidMonotone: catches an earlier state from a lagging member after a reconnect', () => {
    const story = new Conversation().connect().reads(1, '/a').read(1, 5).connect(7n, 5).reads(1, '/a')
    expect(() => story.read(1, 3)).toThrow(/ZxidMonotone/)
  })

  test('ZxidMonotone: catches a client that does not report the zxid that it has seen', () => {
    const story = new Conversation().connect().reads(1, '/a').read(1, 5)
    expect(() => story.connect(7n, 4)).toThrow(/ZxidMonotone.*offers zxid 4.*seen 5/)
  })

  test('ZxidMonotone: catches a znode that goes back, or shows a future state', () => {
    const story = new Conversation().connect().reads(1, '/a').reads(2, '/a').read(1, 5, 5)
    expect(() => story.read(2, 6, 4)).toThrow(/ZxidMonotone.*\/a at 6 shows its change 4 after 5/)
    const future = new Conversation().connect().reads(1, '/a')
    expect(() => future.read(1, 5, 6)).toThrow(/ZxidMonotone.*\/a at 5 shows its change 6/)
  })

  test('a new session knows nothing of the old one', () => {
    const story = new Conversation().connect().reads(1, '/a').read(1, 5).connect(8n)
    expect(() => story.reads(1, '/a').read(1, 3)).not.toThrow()
  })

  test('SessionFifo: catches replies that are out of order, or have no request', () => {
    const story = new Conversation().connect().reads(1, '/a').reads(2, '/b')
    expect(() => story.read(2, 4)).toThrow(/SessionFifo.*request 2 is answered where 1 is next/)
    expect(() => new Conversation().connect().read(3, 4)).toThrow(/SessionFifo.*where none is awaited/)
  })

  test('SessionFifo: catches writes that take effect out of order', () => {
    const write = (path: string): ZkRequest => ({ type: 'setData', path, data: null, version: -1 })
    const story = new Conversation().connect().asks(1, write('/a')).asks(2, write('/b'))
    story.answers(1, 9, { type: 'setData', stat: stat(9) })
    expect(() => story.answers(2, 9, { type: 'setData', stat: stat(8) })).toThrow(
      /SessionFifo.*\/b took effect at 8.*at 9/,
    )
  })

  test('WatchBeforeRead: catches a reply that shows a watched change before its event', () => {
    const story = new Conversation().connect().reads(1, '/ready', true).read(1, 4)
    story.changes['data /ready'] = [6]
    story.reads(2, '/b').read(2, 5)
    story.reads(3, '/b')
    expect(() => story.read(3, 6)).toThrow(
      /WatchBeforeRead.*\/ready, watched since 4, changed at 6: no event yet/,
    )
  })

  test('WatchBeforeRead: also covers watches of children and of missing znodes', () => {
    const children = new Conversation().connect().asks(1, { type: 'getChildren', path: '/a', watch: true })
    children.answers(1, 4, { type: 'getChildren', children: [] })
    children.changes['child /a'] = [5]
    expect(() => children.reads(2, '/b').read(2, 5)).toThrow(/WatchBeforeRead.*\/a/)
    const absent = new Conversation().connect().asks(1, { type: 'exists', path: '/a', watch: true })
    absent.answers(1, 4, null, -101)
    absent.changes['data /a'] = [5]
    expect(() => absent.reads(2, '/b').read(2, 5)).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('WatchBeforeRead: also covers a change between two connections', () => {
    const story = new Conversation().connect().reads(1, '/a', true).read(1, 4).connect(7n, 4)
    story.changes['data /a'] = [5]
    story.asks(-8, { type: 'setWatches', relativeZxid: 4, data: ['/a'], exist: [], child: [] })
    story.answers(-8, 5, null)
    expect(() => story.reads(1, '/b').read(1, 5)).toThrow(/WatchBeforeRead.*\/a/)
  })

  test('a read that failed leaves no watch, and one that its client has dropped is not awaited', () => {
    const story = new Conversation().connect().reads(1, '/a', true).answers(1, 4, null, -101)
    story.changes['data /a'] = [5]
    expect(() => story.reads(2, '/b').read(2, 5)).not.toThrow()
    const dropped = new Conversation().connect().reads(1, '/a', true).read(1, 4).connect(7n, 4)
    dropped.changes['data /a'] = [5]
    expect(() => dropped.reads(1, '/b').read(1, 5)).not.toThrow()
  })
})
