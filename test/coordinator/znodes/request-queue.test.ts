/**
 * Tests the queue of client requests at one member of the ensemble. `new QueueDriver(log, 2)` is member 2.
 * - `request(connection, xid, request)` sends a request, whose id is `xid`.
 * - `commit` appends the commands in `forwarded` to the log, and `applyOne` and `applyAll` apply the log.
 * - `connect(connection)` asks for a session, and `open(connection)` also commits and applies that.
 * - `do` feeds any other event to the queue.
 *
 * Each entry of the log takes the next zxid, from 1, even if it opens a session or fails. A reply carries the
 * zxid of the last entry that its member has applied.
 *
 * Each call returns its effects as text:
 * - `forward 1#2 create`: the second write of connection 1 is sent to the leader. #0 is its connect.
 * - `connected 1 <id>`: connection 1 gets the session with this id.
 * - `reply 1 xid=2 zxid=3 ...` and `notify 1 ...`: connection 1 gets a reply, or a watch event.
 * - `read-index 1`: the queue asks Raft for a read index, with the token 1.
 * - `refused 1`, `close 1`, `pause 1` and `resume 1`: connection 1 gets no session, is closed, is no longer
 *   read from, or is read from again.
 *
 * The helper `create` writes the data `x`.
 */
import { describe, expect, test } from 'vitest'
import { TREE_AND_CONNECTION_LIMITS } from '../../../coordinator/znodes/limits.ts'
import { decodeTreeSnapshot, encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { type Log, QueueDriver } from './queue-driver.ts'
import { create, remove, setData } from './tree-driver.ts'

// ZooKeeper reserves these request ids.
const PING_XID = -2
const SET_WATCHES_XID = -8

/** The id of a test's first session: member 1, time 1 and zxid 1, in hexadecimal. */
const FIRST_SESSION = '100000000010001'

const getData = (path: string, { watch = false } = {}) => ({ type: 'getData', path, watch }) as const
const exists = (path: string, { watch = false } = {}) => ({ type: 'exists', path, watch }) as const
const getChildren = (path: string, { watch = false } = {}) => ({ type: 'getChildren', path, watch }) as const
const sync = { type: 'sync', path: '/' } as const
const ping = { type: 'ping' } as const
const closeSession = { type: 'closeSession' } as const

/** Returns a member whose connection 1 has a session. Opening it has taken the zxid 1. */
function openMember() {
  const log: Log = []
  const member = new QueueDriver(log)
  const session = member.open(1)
  return { log, member, session }
}

describe('connecting', () => {
  test('a connect is answered once its session is committed, and later requests wait until then', () => {
    const member = new QueueDriver([])
    expect(member.connect(1)).toEqual(['forward 1#0 create-session'])
    expect(member.request(1, 1, create('/a'))).toEqual([])
    expect(member.request(1, 2, exists('/a'))).toEqual([])
    expect(member.request(1, 3, sync)).toEqual([])
    member.commit()
    expect(member.applyAll()).toEqual([`connected 1 ${FIRST_SESSION}`, 'forward 1#1 create', 'read-index 1'])
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 create /a',
      'reply 1 xid=2 zxid=2 exists version=0',
    ])
  })

  test('a client that has seen a later state waits until the member has caught up (ZxidMonotone)', () => {
    const log: Log = []
    const [ahead, behind] = [new QueueDriver(log, 1), new QueueDriver(log, 2)]
    const session = ahead.open(1)
    ahead.request(1, 1, create('/a'))
    ahead.commit()
    ahead.applyAll()
    expect(behind.connect(1, { session, zxid: 2 })).toEqual(['forward 1#0 resume-session'])
    behind.commit()
    // The log has three entries: the opening of the session, the create, and the resume.
    expect(behind.applyOne()).toEqual([])
    expect(behind.applyOne()).toEqual([])
    expect(behind.applyOne()).toEqual([`connected 1 ${FIRST_SESSION}`])
  })

  test('a client that has seen a zxid beyond the log is refused', () => {
    // The log ends at zxid 1, as if the ensemble was restored from an old backup.
    const { member, session } = openMember()
    member.do({ type: 'connection-lost', connection: 1 })
    expect(member.connect(2, { session, zxid: 2 })).toEqual(['forward 2#0 resume-session'])
    member.commit()
    expect(member.applyAll()).toEqual(['refused 2', 'close 2'])
  })

  test('a wrong password is refused, and the session’s connection stays', () => {
    const { member, session } = openMember()
    expect(member.connect(2, { session, password: false })).toEqual(['refused 2', 'close 2'])
    expect(member.request(1, 1, ping)).toEqual(['reply 1 xid=1 zxid=1 ping'])
  })

  test('an unknown session is refused once the log says so', () => {
    const { member } = openMember()
    expect(member.connect(2, { session: 77n })).toEqual(['forward 2#0 resume-session'])
    member.commit()
    expect(member.applyAll()).toEqual(['refused 2', 'close 2'])
  })

  test('a resumed session keeps its id', () => {
    const { member, session } = openMember()
    member.do({ type: 'connection-lost', connection: 1 })
    member.connect(2, { session })
    member.commit()
    expect(member.applyAll()).toEqual([`connected 2 ${FIRST_SESSION}`])
    expect(member.request(2, 1, create('/a'))).toEqual(['forward 2#1 create'])
  })

  test('a session whose connection is lost before it opens is left to expire', () => {
    const member = new QueueDriver([])
    member.connect(1)
    member.do({ type: 'connection-lost', connection: 1 })
    member.commit()
    expect(member.applyAll()).toEqual([])
    expect(member.tree.sessions.size).toBe(1)
  })
})

describe('order within a session (SessionFifo)', () => {
  test('writes are forwarded at once, and a read between them sees exactly the earlier ones', () => {
    const { member } = openMember()
    expect(member.request(1, 1, create('/a'))).toEqual(['forward 1#1 create'])
    expect(member.request(1, 2, getData('/a'))).toEqual([])
    expect(member.request(1, 3, setData('/a', 'two'))).toEqual(['forward 1#2 setData'])
    expect(member.request(1, 4, getData('/a'))).toEqual([])
    expect(member.request(1, 5, ping)).toEqual([])
    member.commit()
    expect(member.applyOne()).toEqual(['reply 1 xid=1 zxid=2 create /a', 'reply 1 xid=2 zxid=2 getData x'])
    expect(member.applyOne()).toEqual([
      'reply 1 xid=3 zxid=3 setData version=1',
      'reply 1 xid=4 zxid=3 getData two',
      'reply 1 xid=5 zxid=3 ping',
    ])
  })

  test('reads of other sessions do not wait', () => {
    const { member } = openMember()
    member.open(2)
    member.request(1, 1, create('/a'))
    expect(member.request(2, 1, exists('/a'))).toEqual(['reply 2 xid=1 zxid=2 NoNode'])
    expect(member.request(2, PING_XID, ping)).toEqual(['reply 2 xid=-2 zxid=2 ping'])
  })

  test('a write that fails is answered in order', () => {
    const { member } = openMember()
    member.request(1, 1, remove('/none'))
    member.request(1, 2, getChildren('/'))
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 NoNode',
      'reply 1 xid=2 zxid=2 getChildren zookeeper',
    ])
  })

  test('a packet that the listener refuses is answered in order', () => {
    const { member } = openMember()
    const refuse = { type: 'refuse', connection: 1 } as const
    member.request(1, 1, create('/a'))
    expect(member.do({ ...refuse, xid: 2, err: ZK_ERRORS.MarshallingError, thenClose: false })).toEqual([])
    expect(member.do({ ...refuse, xid: 3, err: ZK_ERRORS.Unimplemented, thenClose: true })).toEqual([])
    member.request(1, 4, ping) // gets no reply, because the connection is closed first
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 create /a',
      'reply 1 xid=2 zxid=2 MarshallingError',
      'reply 1 xid=3 zxid=2 Unimplemented',
      'close 1',
    ])
  })

  test('sync waits for its read index and for the writes before it', () => {
    const { member } = openMember()
    member.request(1, 1, create('/a'))
    expect(member.request(1, 2, sync)).toEqual(['read-index 1'])
    member.request(1, 3, exists('/a'))
    expect(member.do({ type: 'read-index-reached', token: 1 })).toEqual([])
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 create /a',
      'reply 1 xid=2 zxid=2 sync',
      'reply 1 xid=3 zxid=2 exists version=0',
    ])
  })

  test('requests after a sync wait for it, and a write is not even forwarded', () => {
    const { member } = openMember()
    member.request(1, 1, sync)
    expect(member.request(1, 2, create('/a'))).toEqual([])
    member.request(1, 3, exists('/a'))
    member.commit()
    expect(member.applyAll()).toEqual([])
    expect(member.do({ type: 'read-index-reached', token: 1 })).toEqual([
      'reply 1 xid=1 zxid=1 sync',
      'forward 1#1 create',
    ])
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=2 zxid=2 create /a',
      'reply 1 xid=3 zxid=2 exists version=0',
    ])
    // A repeated report of the read index has no effect.
    expect(member.do({ type: 'read-index-reached', token: 1 })).toEqual([])
  })

  test('a read between a sync and a write does not see the write', () => {
    const { member } = openMember()
    member.request(1, 1, sync)
    member.request(1, 2, exists('/a'))
    member.request(1, 3, create('/a'))
    member.request(1, 4, sync)
    member.request(1, 5, create('/b'))
    member.commit()
    expect(member.applyAll()).toEqual([])
    expect(member.do({ type: 'read-index-reached', token: 1 })).toEqual([
      'reply 1 xid=1 zxid=1 sync',
      'reply 1 xid=2 zxid=1 NoNode',
      'forward 1#1 create',
    ])
    // The second sync releases the create of /b. Its own reply still waits for the create of /a.
    expect(member.do({ type: 'read-index-reached', token: 2 })).toEqual(['forward 1#2 create'])
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=3 zxid=2 create /a',
      'reply 1 xid=4 zxid=2 sync',
      'reply 1 xid=5 zxid=3 create /b',
    ])
  })
})

describe('watches', () => {
  test('the events of a session’s own write are sent before its reply', () => {
    const { member } = openMember()
    member.request(1, 1, exists('/a', { watch: true }))
    member.request(1, 2, getChildren('/', { watch: true }))
    member.request(1, 3, create('/a'))
    member.commit()
    expect(member.applyAll()).toEqual([
      'notify 1 created /a',
      'notify 1 children-changed /',
      'reply 1 xid=3 zxid=2 create /a',
    ])
  })

  test('getData and getChildren set no watch on a missing znode', () => {
    const { member } = openMember()
    member.request(1, 1, getData('/a', { watch: true }))
    member.request(1, 2, getChildren('/a', { watch: true }))
    member.request(1, 3, create('/a'))
    member.commit()
    expect(member.applyAll()).toEqual(['reply 1 xid=3 zxid=2 create /a'])
  })

  // ZooKeeper §2.3: a writer deletes `ready`, changes the configuration, and creates `ready` again. A client
  // that saw `ready` must be notified of the deletion before it can read any of the new configuration.
  test('a watch event arrives before any read that shows a later change', () => {
    const log: Log = []
    const writer = new QueueDriver(log, 1)
    const reader = new QueueDriver(log, 2)
    writer.open(1)
    writer.request(1, 1, create('/ready')) // zxid 2
    writer.request(1, 2, create('/config')) // zxid 3
    writer.commit()
    reader.applyAll()
    reader.open(2) // zxid 4
    expect(reader.request(2, 1, exists('/ready', { watch: true }))).toEqual([
      'reply 2 xid=1 zxid=4 exists version=0',
    ])

    writer.applyAll()
    writer.request(1, 3, remove('/ready')) // zxid 5
    writer.request(1, 4, setData('/config', 'new')) // zxid 6
    writer.request(1, 5, create('/ready')) // zxid 7
    writer.commit()
    // The reader's member falls behind, so it returns the old state and sends no event. Then it catches up
    // entry by entry.
    expect(reader.request(2, 2, getData('/config'))).toEqual(['reply 2 xid=2 zxid=4 getData x'])
    expect(reader.applyOne()).toEqual(['notify 2 deleted /ready'])
    expect(reader.request(2, 3, getData('/config'))).toEqual(['reply 2 xid=3 zxid=5 getData x'])
    expect(reader.applyAll()).toEqual([])
    expect(reader.request(2, 4, getData('/config'))).toEqual(['reply 2 xid=4 zxid=7 getData new'])
  })

  test('a read that waits for a write is answered after the events of the changes that it sees', () => {
    const { member } = openMember()
    member.open(2)
    member.request(1, 1, create('/a'))
    member.commit()
    member.applyAll()
    member.request(2, 1, getData('/a', { watch: true }))
    // Connection 1 changes the watched znode. Then connection 2 reads it, behind a write of its own.
    member.request(1, 2, setData('/a', 'new'))
    member.commit()
    member.request(2, 2, create('/b'))
    member.request(2, 3, getData('/a'))
    member.commit()
    expect(member.applyAll()).toEqual([
      'notify 2 data-changed /a',
      'reply 1 xid=2 zxid=4 setData version=1',
      'reply 2 xid=2 zxid=5 create /b',
      'reply 2 xid=3 zxid=5 getData new',
    ])
  })

  test('setWatches reports missed changes before its reply', () => {
    const { member } = openMember()
    member.request(1, 1, create('/a'))
    member.commit()
    member.applyAll()
    // The client has seen only zxid 1, so it has missed the write of /a. /b is still absent.
    const request = { type: 'setWatches', relativeZxid: 1, data: ['/a'], exist: ['/b'], child: [] } as const
    expect(member.request(1, SET_WATCHES_XID, request)).toEqual([
      'notify 1 data-changed /a',
      'reply 1 xid=-8 zxid=2 setWatches',
    ])
  })

  test('a watch beyond the limit closes the connection, whether a read or setWatches sets it', () => {
    const watchesPerConnectionMax = 1
    const member = new QueueDriver([], 1, new ConnectionWatchRegistry({ watchesPerConnectionMax }))
    member.open(1)
    expect(member.request(1, 1, exists('/a', { watch: true }))).toEqual(['reply 1 xid=1 zxid=1 NoNode'])
    expect(member.request(1, 2, exists('/b', { watch: true }))).toEqual([
      'reply 1 xid=2 zxid=1 ThrottledOp',
      'close 1',
    ])
    expect(member.request(1, 3, exists('/c')), 'the connection is closed').toEqual([])

    member.open(2)
    expect(member.request(2, 1, exists('/a', { watch: true }))).toEqual(['reply 2 xid=1 zxid=2 NoNode'])
    const request = { type: 'setWatches', relativeZxid: 1, data: [], exist: ['/c'], child: [] } as const
    expect(member.request(2, 3, request)).toEqual(['reply 2 xid=3 zxid=2 ThrottledOp', 'close 2'])
  })

  test('if all watches together take too much memory, the connection that uses the most is closed', () => {
    // A watch counts as 300 bytes plus its path, so the limit allows three watches.
    const member = new QueueDriver([], 1, new ConnectionWatchRegistry({ watchMemoryMax: 1_000 }))
    member.open(1)
    member.open(2)
    member.request(1, 1, exists('/a', { watch: true }))
    member.request(1, 2, exists('/b', { watch: true }))
    expect(member.request(2, 1, exists('/c', { watch: true }))).toEqual(['reply 2 xid=1 zxid=2 NoNode'])
    // Both connections now have two watches, and those of connection 2 take more bytes.
    expect(member.request(2, 2, exists('/long/path', { watch: true }))).toEqual([
      'reply 2 xid=2 zxid=2 NoNode',
      'close 2',
    ])
    expect(member.request(1, 3, exists('/d', { watch: true }))).toEqual(['reply 1 xid=3 zxid=2 NoNode'])
  })

  test('watches are removed with their connection', () => {
    const { member, session } = openMember()
    member.request(1, 1, exists('/a', { watch: true }))
    member.connect(2, { session }) // moves the session, which closes connection 1
    member.commit()
    member.applyAll()
    member.request(2, 1, create('/a'))
    member.commit()
    expect(member.applyAll()).toEqual(['reply 2 xid=1 zxid=3 create /a'])
  })

  test('an entry whose events were not sent violates WatchBeforeRead', () => {
    const { member } = openMember()
    member.tree.zxid += 1 // as if an entry was applied, and the queue was not told
    expect(() => member.request(1, 1, exists('/'))).toThrow('WatchBeforeRead')
  })
})

describe('the end of a session', () => {
  const expireCommand = (session: bigint) =>
    ({
      timeWallMs: 0,
      session,
      owner: null,
      order: 0,
      identities: null,
      op: { type: 'expire-session' },
    }) as const

  test('closeSession is answered and closes the connection, and later requests get no answer', () => {
    const { member } = openMember()
    member.request(1, 1, create('/e', CREATE_FLAGS.ephemeral))
    member.request(1, 2, closeSession)
    member.request(1, 3, create('/late'))
    member.request(1, 4, ping)
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 create /e',
      'reply 1 xid=2 zxid=3 closeSession',
      'close 1',
    ])
    expect(member.tree.nodes.has('/late')).toBe(false)
  })

  test('closeSession waits for an earlier sync, and the writes after it get no answer', () => {
    const { member } = openMember()
    member.request(1, 1, sync)
    member.request(1, 2, closeSession)
    member.request(1, 3, create('/late'))
    member.commit()
    expect(member.applyOne()).toEqual([])
    expect(member.request(1, 4, create('/later'))).toEqual([])
    expect(member.applyAll()).toEqual([])
    expect(member.do({ type: 'read-index-reached', token: 1 })).toEqual([
      'reply 1 xid=1 zxid=1 sync',
      'forward 1#1 closeSession',
      'forward 1#2 create',
      'forward 1#3 create',
    ])
    member.commit()
    expect(member.applyAll()).toEqual(['reply 1 xid=2 zxid=2 closeSession', 'close 1'])
  })

  test('expiry deletes ephemerals, fires watches, fails pending requests and closes the connection', () => {
    const { log, member, session } = openMember()
    member.open(2)
    member.request(1, 1, create('/e', CREATE_FLAGS.ephemeral))
    member.commit()
    member.applyAll()
    member.request(2, 1, exists('/e', { watch: true }))
    // The expiry commits at zxid 4, ahead of the session's next requests.
    log.push(expireCommand(session))
    member.request(1, 2, create('/late'))
    member.request(1, 3, exists('/'))
    member.commit()
    expect(member.applyAll()).toEqual([
      'notify 2 deleted /e',
      'reply 1 xid=2 zxid=4 SessionExpired',
      'reply 1 xid=3 zxid=4 SessionExpired',
      'close 1',
    ])
    expect(member.request(1, 4, exists('/'))).toEqual([])
    expect(member.tree.nodes.has('/late')).toBe(false)
    // The expired session cannot be resumed.
    member.connect(3, { session })
    member.commit()
    expect(member.applyAll()).toEqual(['refused 3', 'close 3'])
  })

  test('if a session moves to another member, pending requests fail and the old connection closes', () => {
    const log: Log = []
    const here = new QueueDriver(log, 1)
    const there = new QueueDriver(log, 2)
    const session = here.open(1)
    there.applyAll()
    here.request(1, 1, create('/before'))
    here.commit()
    there.connect(1, { session }) // moves the session, at zxid 3
    there.commit()
    here.request(1, 2, create('/after'))
    here.request(1, 3, exists('/'))
    here.commit()
    expect(here.applyAll()).toEqual([
      'reply 1 xid=1 zxid=2 create /before',
      'reply 1 xid=2 zxid=3 SessionMoved',
      'reply 1 xid=3 zxid=3 SessionMoved',
      'close 1',
    ])
    expect(there.applyAll()).toEqual([`connected 1 ${FIRST_SESSION}`])
    expect([...there.tree.nodes.keys()]).toContain('/before')
    expect([...there.tree.nodes.keys()]).not.toContain('/after')
  })

  test('two connections race for one session at one member: the newer wins, even if it commits first', () => {
    const { member, session } = openMember()
    member.do({ type: 'connection-lost', connection: 1 })
    member.connect(2, { session })
    member.connect(3, { session })
    member.forwarded.reverse() // the command of connection 3 commits first
    member.commit()
    expect(member.applyAll()).toEqual([`connected 3 ${FIRST_SESSION}`, 'close 2'])
  })
})

describe('commands that are lost or arrive twice', () => {
  test('a lost command makes a gap: later commands have no effect until it is repeated', () => {
    const { member } = openMember()
    for (const xid of [1, 2, 3]) member.request(1, xid, create('/s', CREATE_FLAGS.sequential))
    member.forwarded.shift() // the first command is lost
    member.commit()
    // The other two take the zxids 2 and 3, but are ignored. So the member forwards all three again.
    expect(member.applyAll()).toEqual(['forward 1#1 create', 'forward 1#2 create', 'forward 1#3 create'])
    member.commit()
    expect(member.applyAll()).toEqual([
      'reply 1 xid=1 zxid=4 create /s0000000000',
      'reply 1 xid=2 zxid=5 create /s0000000001',
      'reply 1 xid=3 zxid=6 create /s0000000002',
    ])
  })

  test('a connect that is committed twice is answered once, with the first session', () => {
    const member = new QueueDriver([])
    member.connect(1)
    member.forwarded.push(...member.forwarded)
    member.commit()
    expect(member.applyAll()).toEqual([`connected 1 ${FIRST_SESSION}`])
  })
})

describe('events that close every connection', () => {
  test('a member that stops serving closes its connections', () => {
    const { member } = openMember()
    member.open(2)
    expect(member.do({ type: 'stop-serving' })).toEqual(['close 1', 'close 2'])
  })

  test('a member that restores a snapshot closes its connections, and then accepts new ones', () => {
    const { log, member } = openMember()
    const other = new QueueDriver(log, 2)
    other.connect(1)
    const tree = decodeTreeSnapshot(encodeTreeSnapshot(member.tree))
    expect(other.do({ type: 'restored', tree })).toEqual(['close 1'])
    expect(other.connect(2, { zxid: tree.zxid })).toEqual(['forward 2#0 create-session'])
  })
})

describe('bounds', () => {
  test('a connection is paused while too many requests wait, until fewer than half as many do', () => {
    const { member } = openMember()
    const { pendingRequestsPause } = TREE_AND_CONNECTION_LIMITS
    for (let xid = 1; xid < pendingRequestsPause; xid += 1)
      member.request(1, xid, create('/s', CREATE_FLAGS.sequential))
    // The ping waits behind the writes, and is the request that reaches the limit.
    expect(member.request(1, PING_XID, ping)).toEqual(['pause 1'])
    member.commit()
    const effects = member.applyAll()
    const repliesBeforeResume = effects.indexOf('resume 1')
    expect(repliesBeforeResume).toBe(pendingRequestsPause / 2 + 1)
    expect(effects.filter((effect) => !effect.startsWith('reply'))).toEqual(['resume 1'])
  })

  test('a connection is paused while too many bytes wait', () => {
    const { member } = openMember()
    const requestBytes = TREE_AND_CONNECTION_LIMITS.pendingBytesPause
    expect(member.request(1, 1, create('/a'), requestBytes)).toEqual(['forward 1#1 create', 'pause 1'])
    member.commit()
    expect(member.applyAll()).toEqual(['reply 1 xid=1 zxid=2 create /a', 'resume 1'])
  })

  test('a connection that keeps sending in spite of the pause is closed', () => {
    const { member } = openMember()
    // No read index arrives, so all these syncs keep waiting.
    for (let xid = 0; xid < TREE_AND_CONNECTION_LIMITS.pendingRequestsMax; xid += 1)
      member.request(1, xid, sync)
    expect(member.request(1, PING_XID, ping)).toEqual(['close 1'])
  })
})

describe('the activity of sessions', () => {
  test('a session that has sent several requests is reported once', () => {
    const { member, session } = openMember()
    member.queue.takeActiveSessions() // opening the session has counted as activity
    expect(member.queue.takeActiveSessions()).toEqual([])
    member.request(1, PING_XID, ping)
    member.request(1, PING_XID, ping)
    expect(member.queue.takeActiveSessions()).toEqual([session])
  })
})
