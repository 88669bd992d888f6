import { describe, expect, test } from 'vitest'
import { applyCommandToTree, buildSessionId } from '../../../coordinator/znodes/apply.ts'
import { NO_SESSION } from '../../../coordinator/znodes/command.ts'
import { NO_IDENTITIES } from '../../../coordinator/znodes/identities.ts'
import { isValidPath, sequenceSuffix } from '../../../coordinator/znodes/paths.ts'
import { answerZnodeRead } from '../../../coordinator/znodes/reads.ts'
import { znodeAt } from '../../../coordinator/znodes/tree.ts'
import { nextZnodeVersion } from '../../../coordinator/znodes/writes.ts'
import { ZK_ERRORS, type ZkErrorName, zkErrorName } from '../../../protocol/zookeeper/errors.ts'
import type { MultiOp } from '../../../protocol/zookeeper/multi.ts'
import { ACL_PERMISSION_BITS, CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { SESSION_STORIES } from './session-stories.ts'
import { check, create, create2, multi, openTree, remove, setData, TreeDriver } from './tree-driver.ts'

// `openTree` opens one session, whose opening has the zxid 1. Its `write` applies a write of that session,
// and `driver.entry` applies any command. A command's `owner` is the connection that sent it, and its `order`
// numbers the writes of that connection from 1. The helper `create` writes the data `x`.

const UNKNOWN_FLAGS = 7
const WRONG_VERSION = 77
/** An ACL must have at least one entry. */
const BAD_ACL = [] as const

describe('a new tree', () => {
  test('has four built-in znodes, and its root has the cversion -1, as in ZooKeeper', () => {
    const { tree } = new TreeDriver()
    expect([...tree.nodes.keys()]).toEqual(['/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config'])
    const root = answerZnodeRead(tree, { type: 'exists', path: '/', watch: false }, NO_IDENTITIES).response
    expect(root).toMatchObject({ stat: { czxid: 0, ctime: 0, cversion: -1, numChildren: 1, version: 0 } })
  })
})

// An operation that fails several checks must get the error of the check that ZooKeeper runs first. In a
// name, "A before B" means that both checks would fail, and that A decides.
const FIRST_FAILURES: [string, MultiOp, ZkErrorName][] = [
  ['create: TTL flags without a TTL', create('/new', CREATE_FLAGS.ttl), 'BadArguments'],
  ['create: unknown flags', create('/new', UNKNOWN_FLAGS), 'BadArguments'],
  ['create: no slash, before the ACL', create('no-slash', CREATE_FLAGS.persistent, BAD_ACL), 'BadArguments'],
  ['create: a NUL, before the ACL', create('/a\0', CREATE_FLAGS.persistent, BAD_ACL), 'BadArguments'],
  ['create: ACL before the parent', create('/none/b', CREATE_FLAGS.persistent, BAD_ACL), 'InvalidAcl'],
  ['create: parent before the full path', create('/none/../b'), 'NoNode'],
  ['create: the parent of /plain//b is /plain/, which is missing', create('/plain//b'), 'NoNode'],
  ['create: trailing slash, parent missing', create('/none/'), 'NoNode'],
  ['create: trailing slash, parent there', create('/plain/'), 'BadArguments'],
  ['create: dot', create('/plain/.'), 'BadArguments'],
  ['create: a private use character', create('/plain/\ue000'), 'BadArguments'],
  ['create: the root', create('/'), 'NodeExists'],
  ['create: an existing znode', create('/plain'), 'NodeExists'],
  ['create: under an ephemeral', create('/ephemeral/child'), 'NoChildrenForEphemerals'],
  [
    'create: sequential under an ephemeral',
    create('/ephemeral/child-', CREATE_FLAGS.ephemeralSequential),
    'NoChildrenForEphemerals',
  ],
  ['create2: an existing znode', create2('/plain'), 'NodeExists'],
  ['delete: no slash', remove('plain'), 'BadArguments'],
  ['delete: the root', remove('/'), 'BadArguments'],
  ['delete: a built-in znode before the version', remove('/zookeeper/quota', WRONG_VERSION), 'BadArguments'],
  ['delete: parent missing', remove('/none/b'), 'NoNode'],
  ['delete: znode missing', remove('/none', WRONG_VERSION), 'NoNode'],
  ['delete: version before children', remove('/full', WRONG_VERSION), 'BadVersion'],
  ['delete: children', remove('/full'), 'NotEmpty'],
  ['setData: path before znode', setData('/none/', 'y', WRONG_VERSION), 'BadArguments'],
  ['setData: the empty path', setData(''), 'BadArguments'],
  ['setData: znode before version', setData('/none', 'y', WRONG_VERSION), 'NoNode'],
  ['setData: version', setData('/plain', 'y', WRONG_VERSION), 'BadVersion'],
  ['check: path before znode', check('no-slash'), 'BadArguments'],
  ['check: znode before version', check('/none', WRONG_VERSION), 'NoNode'],
  ['check: version', check('/plain', WRONG_VERSION), 'BadVersion'],
]

describe('the first check that fails decides', () => {
  const populatedTree = () => {
    const opened = openTree()
    for (const op of [
      create('/plain'),
      create('/full'),
      create('/full/child'),
      create('/ephemeral', CREATE_FLAGS.ephemeral),
    ]) {
      expect(opened.write(op).err).toBe(ZK_ERRORS.Ok)
    }
    return opened
  }

  test.each(FIRST_FAILURES)('%s', (_name, op, expected) => {
    const { driver, write } = populatedTree()
    const before = [...driver.tree.nodes.keys()]
    const result = write(op)
    expect(zkErrorName(result.err)).toBe(expected)
    expect(result).toMatchObject({ response: null, changes: [] })
    expect([...driver.tree.nodes.keys()]).toEqual(before)
  })
})

describe('the validation of ACLs and paths', () => {
  test.each([
    ['no such scheme', { scheme: 'none', id: 'x' }],
    ['a scheme that is a property of every JavaScript object', { scheme: 'constructor', id: 'x' }],
    ['world with an id other than anyone', { scheme: 'world', id: 'me' }],
    ['digest without a colon', { scheme: 'digest', id: 'user' }],
    ['digest with two colons', { scheme: 'digest', id: 'a:b:c' }],
  ])('an invalid ACL is refused: %s', (_name, id) => {
    const { write } = openTree()
    expect(write(create('/a', CREATE_FLAGS.persistent, [{ perms: ACL_PERMISSION_BITS.all, id }])).err).toBe(
      ZK_ERRORS.InvalidAcl,
    )
  })

  test('exact duplicates in an ACL are dropped, and the other entries keep their order', () => {
    const { driver, write } = openTree()
    const user = {
      perms: ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.write,
      id: { scheme: 'digest', id: 'u:p' },
    }
    const world = { perms: ACL_PERMISSION_BITS.read, id: { scheme: 'world', id: 'anyone' } }
    write(create('/a', CREATE_FLAGS.persistent, [user, world, user]))
    expect(znodeAt(driver.tree, '/a')?.acl).toEqual([user, world])
  })

  test('a read of an invalid path finds no znode, and the empty path means the root', () => {
    const { driver } = openTree()
    for (const path of ['no-slash', '/a//b', '/a/', '/..']) {
      expect(answerZnodeRead(driver.tree, { type: 'getData', path, watch: false }, NO_IDENTITIES).err).toBe(
        ZK_ERRORS.NoNode,
      )
    }
    expect(
      answerZnodeRead(driver.tree, { type: 'getChildren', path: '', watch: false }, NO_IDENTITIES).err,
    ).toBe(ZK_ERRORS.Ok)
  })

  test('a valid path is absolute, and has no empty or relative part and no forbidden character', () => {
    const valid = ['/', '/a', '/a/b', '/a.b', '/...', '/é', '/ \u00a0', '/\u{d7ff}']
    const invalid = ['', 'a', '/a/', '//', '/a//b', '/.', '/a/..', '/\u007f', '/\u{1f600}', '/\ufffd']
    expect(valid.filter((path) => !isValidPath(path))).toEqual([])
    expect(invalid.filter(isValidPath)).toEqual([])
  })
})

// The fields have ZooKeeper's names. `czxid`, `mzxid` and `pzxid` are the zxids of the creation, of the last
// change of the data, and of the last change of the children. `cversion` counts changes of the children.
describe('Stat', () => {
  test('create, setData and delete update the stat of the znode and of its parent', () => {
    const { driver, write } = openTree()
    expect(write(create('/p')).zxid).toBe(2)
    const created = driver.timeWallMs
    expect(driver.stat('/p')).toEqual({
      czxid: 2,
      mzxid: 2,
      pzxid: 2,
      ctime: created,
      mtime: created,
      version: 0,
      cversion: 0,
      aversion: 0,
      ephemeralOwner: NO_SESSION,
      dataLength: 1,
      numChildren: 0,
    })
    write(create('/p/a')) // zxid 3
    write(create('/p/b')) // zxid 4
    expect(driver.stat('/p')).toMatchObject({ mzxid: 2, pzxid: 4, cversion: 2, numChildren: 2 })
    write(remove('/p/a')) // zxid 5
    expect(driver.stat('/p')).toMatchObject({ mzxid: 2, pzxid: 5, cversion: 3, numChildren: 1 })
    write(setData('/p', 'four')) // zxid 6
    const statAfterSet = {
      mzxid: 6,
      mtime: driver.timeWallMs,
      pzxid: 5,
      ctime: created,
      version: 1,
      dataLength: 4,
    }
    expect(driver.stat('/p')).toMatchObject(statAfterSet)
    write(remove('/p/none')) // zxid 7: a failed write changes nothing
    expect(driver.stat('/p')).toMatchObject(statAfterSet)
  })

  test('null data stays null, with length 0', () => {
    const { driver, write } = openTree()
    write(create2('/null')) // the helper `create2` sends null as the data
    const answer = answerZnodeRead(
      driver.tree,
      { type: 'getData', path: '/null', watch: false },
      NO_IDENTITIES,
    )
    expect(answer.response).toMatchObject({ data: null, stat: { dataLength: 0 } })
  })

  test('stored data shares no buffer with the request', () => {
    const { driver, write } = openTree()
    const request = create('/a')
    write(request)
    request.data.fill(0)
    expect(
      answerZnodeRead(driver.tree, { type: 'getData', path: '/a', watch: false }, NO_IDENTITIES).response,
    ).toMatchObject({
      data: new TextEncoder().encode('x'),
    })
  })

  test('version counters wrap and skip -1', () => {
    expect(nextZnodeVersion(0)).toBe(1)
    expect(nextZnodeVersion(2 ** 31 - 1)).toBe(-(2 ** 31))
    expect(nextZnodeVersion(-3)).toBe(-2)
    // In a request, -1 means "any version".
    expect(nextZnodeVersion(-2)).toBe(0)
  })
})

describe('sequential names', () => {
  const pathOf = (result: { response: unknown }) => (result.response as { path: string } | null)?.path

  test('count every child ever created, and never go back', () => {
    const { write } = openTree()
    write(create('/q'))
    const names: (string | undefined)[] = []
    const sequential = (path: string, flags: number = CREATE_FLAGS.sequential) =>
      names.push(pathOf(write(create(path, flags))))
    sequential('/q/s-')
    sequential('/q/s-')
    write(remove('/q/s-0000000000'))
    sequential('/q/s-')
    write(create('/q/plain')) // uses up the number 3
    sequential('/q/s-', CREATE_FLAGS.ephemeralSequential)
    sequential('/q/')
    expect(names).toEqual([
      '/q/s-0000000000',
      '/q/s-0000000001',
      '/q/s-0000000002',
      '/q/s-0000000004',
      '/q/0000000005',
    ])
  })

  test('are signed 32-bit numbers', () => {
    expect([0, 42, 2 ** 31 - 1, -(2 ** 31), -1].map(sequenceSuffix)).toEqual([
      '0000000000',
      '0000000042',
      '2147483647',
      '-2147483648',
      '-000000001',
    ])
    const { driver, write } = openTree()
    write(create('/q'))
    const znode = znodeAt(driver.tree, '/q') ?? expect.fail('/q is missing')
    znode.createCount = 2 ** 31 - 1
    expect(pathOf(write(create('/q/s', CREATE_FLAGS.sequential)))).toBe('/q/s2147483647')
    expect(pathOf(write(create('/q/s', CREATE_FLAGS.sequential)))).toBe('/q/s-2147483648')
  })
})

describe('multi', () => {
  /** The result of an op that succeeded, and was undone because a later op failed. */
  const undone = { type: 'error', err: ZK_ERRORS.Ok }

  test('sees its own earlier ops, under one zxid', () => {
    const { driver, write } = openTree()
    const result = write(
      multi(
        create('/m'),
        create('/m/s', CREATE_FLAGS.sequential),
        create2('/m/s', CREATE_FLAGS.sequential),
        setData('/m'),
        check('/m', 1), // the version that setData has just made
      ),
    )
    expect(result).toMatchObject({
      err: ZK_ERRORS.Ok,
      response: {
        results: [
          { type: 'create', path: '/m' },
          { type: 'create', path: '/m/s0000000000' },
          { type: 'create2', path: '/m/s0000000001', stat: { czxid: 2 } },
          { type: 'setData', stat: { version: 1, czxid: 2, mzxid: 2 } },
          { type: 'check' },
        ],
      },
    })
    expect(driver.stat('/m')).toMatchObject({ pzxid: 2, cversion: 2, numChildren: 2 })
    expect(result.changes.map(({ type, path }) => `${type} ${path}`)).toEqual([
      'created /m',
      'created /m/s0000000000',
      'created /m/s0000000001',
      'data-changed /m',
    ])
  })

  test('fails as a whole, and reports the error in the result of the op that has failed', () => {
    const { driver, write } = openTree()
    write(create('/p'))
    write(create('/p/old'))
    write(create('/p/ephemeral', CREATE_FLAGS.ephemeral))
    const stats = () => ['/p', '/p/old', '/p/ephemeral'].map((path) => driver.stat(path))
    const before = stats()
    const result = write(
      multi(
        setData('/p'),
        create('/p/new'),
        remove('/p/old'),
        remove('/p/ephemeral'),
        check('/p', WRONG_VERSION),
        remove('/p'),
      ),
    )
    // As in ZooKeeper, the code of the multi itself is Ok.
    expect(result).toMatchObject({ err: ZK_ERRORS.Ok, changes: [] })
    const failed = { type: 'error', err: ZK_ERRORS.BadVersion }
    const notTried = { type: 'error', err: ZK_ERRORS.RuntimeInconsistency }
    expect(result.response).toMatchObject({ results: [undone, undone, undone, undone, failed, notTried] })
    expect(stats()).toEqual(before)
    // The undone create has not used up a sequence number: /p has had two children.
    expect(write(create('/p/s', CREATE_FLAGS.sequential)).response).toMatchObject({ path: '/p/s0000000002' })
    expect([...(znodeAt(driver.tree, '/p')?.children ?? [])].sort()).toEqual([
      'ephemeral',
      'old',
      's0000000002',
    ])
  })

  test('may delete a znode after its children, and restores all of them if it fails', () => {
    const { driver, write } = openTree()
    for (const path of ['/a', '/a/b', '/a/b/c']) write(create(path))
    const before = ['/', '/a', '/a/b', '/a/b/c'].map((path) => driver.stat(path))
    const failing = multi(remove('/a/b/c'), remove('/a/b'), remove('/a'), check('/a'))
    expect(write(failing).response).toMatchObject({
      results: [undone, undone, undone, { err: ZK_ERRORS.NoNode }],
    })
    expect(['/', '/a', '/a/b', '/a/b/c'].map((path) => driver.stat(path))).toEqual(before)
    write(multi(remove('/a/b/c'), remove('/a/b'), remove('/a')))
    expect(driver.stat('/a')).toBeUndefined()
  })

  test('succeeds if it is empty', () => {
    const { write } = openTree()
    expect(write(multi())).toMatchObject({ err: ZK_ERRORS.Ok, response: { type: 'multi', results: [] } })
  })
})

describe('sessions', () => {
  const otherOwner = { member: 2, connection: 1 }

  test('an id has a byte for the member, the low 40 bits of the time and the low 16 of the zxid', () => {
    const timeWallMs = 0xab_1234_5678_9a
    expect(buildSessionId({ member: 127, zxid: 0x2_0003, timeWallMs })).toBe(0x7f12_3456_789a_0003n)
    expect(buildSessionId({ member: 1, zxid: 1, timeWallMs: 0 })).toBe(0x0100_0000_0000_0001n)
  })

  test('sessions that are opened one after another get different ids', () => {
    const driver = new TreeDriver()
    const ids = Array.from({ length: 3 }, (_, i) => driver.open({ member: 1, connection: i + 1 }))
    expect(new Set(ids).size).toBe(3)
  })

  test.each(['expire-session', 'closeSession'] as const)(
    '%s deletes its ephemerals and no others',
    (type) => {
      const { driver, session, owner, write } = openTree()
      const other = driver.open(otherOwner)
      write(create('/p'))
      write(create('/p/one', CREATE_FLAGS.ephemeral))
      driver.write(other, otherOwner, create('/p/other', CREATE_FLAGS.ephemeral))
      write(create('/p/two', CREATE_FLAGS.ephemeralSequential))
      expect(driver.stat('/p/one')).toMatchObject({ ephemeralOwner: session })
      const result = type === 'closeSession' ? write({ type }) : driver.expire(session)
      expect(result).toMatchObject({ err: ZK_ERRORS.Ok, closed: [session] })
      expect(result.changes).toMatchObject([
        { type: 'deleted', path: '/p/one' },
        { type: 'deleted', path: '/p/two0000000002' }, // the third child of /p
      ])
      expect([...(znodeAt(driver.tree, '/p')?.children ?? [])]).toEqual(['other'])
      expect(driver.stat('/p')).toMatchObject({ pzxid: result.zxid })

      // The ended session can neither write, nor move to another connection, nor expire again.
      expect(driver.write(session, owner, create('/late')).err).toBe(ZK_ERRORS.SessionExpired)
      expect(driver.move(session, { member: 1, connection: 9 })).toMatchObject({
        err: ZK_ERRORS.SessionExpired,
        opened: NO_SESSION,
      })
      expect(driver.expire(session)).toMatchObject({ err: ZK_ERRORS.SessionExpired, closed: [] })
      expect(driver.stat('/late')).toBeUndefined()
    },
  )

  test('an ephemeral that its session does not own violates EphemeralOwner', () => {
    const { driver, session, write } = openTree()
    write(create('/e', CREATE_FLAGS.ephemeral))
    const znode = znodeAt(driver.tree, '/e') ?? expect.fail('/e is missing')
    znode.ephemeralOwner = NO_SESSION
    expect(() => driver.expire(session)).toThrow('EphemeralOwner')
  })

  test('a deleted ephemeral no longer belongs to its session', () => {
    const { driver, session, write } = openTree()
    write(create('/e', CREATE_FLAGS.ephemeral))
    write(remove('/e'))
    write(create('/e')) // a persistent znode at the same path
    expect(driver.expire(session).changes).toEqual([])
    expect(driver.stat('/e')).toBeDefined()
  })

  test('a session that has moved to another connection refuses its former one', () => {
    const { driver, session, write } = openTree()
    write(create('/a', CREATE_FLAGS.ephemeral))
    const newTimeoutMs = 4_000
    const moved = driver.move(session, otherOwner, newTimeoutMs)
    expect(moved).toMatchObject({ err: ZK_ERRORS.Ok, opened: session })
    expect(driver.tree.sessions.get(session)?.timeoutMs).toBe(newTimeoutMs)
    expect(write(create('/b')).err).toBe(ZK_ERRORS.SessionMoved)
    expect(write({ type: 'closeSession' }).err).toBe(ZK_ERRORS.SessionMoved)
    expect(driver.write(session, otherOwner, create('/b')).err).toBe(ZK_ERRORS.Ok)
    expect(driver.stat('/a')).toMatchObject({ ephemeralOwner: session })
  })

  test.each(Object.entries(SESSION_STORIES))('%s', (_, story) => story())

  test('a move that is applied twice does not start the order numbers again', () => {
    const { driver, session } = openTree()
    driver.move(session, otherOwner)
    driver.write(session, otherOwner, create('/a'))
    driver.move(session, otherOwner)
    const duplicate = { session, owner: otherOwner, order: 1, identities: null, op: setData('/a') }
    expect(driver.entry(duplicate)).toMatchObject({ status: 'ignored-duplicate', changes: [] })
  })

  test('commands are applied once and in order', () => {
    const { driver, session, owner } = openTree()
    const status = (order: number) =>
      driver.entry({ session, owner, order, identities: null, op: create('/s', CREATE_FLAGS.sequential) })
        .status
    expect(status(2)).toBe('ignored-gap')
    expect(status(1)).toBe('applied')
    expect(status(1)).toBe('ignored-duplicate')
    expect(status(3)).toBe('ignored-gap')
    expect(status(2)).toBe('applied')
    expect(status(4)).toBe('ignored-gap')
    expect(status(3)).toBe('applied')
    // The root has /zookeeper, and one child for each applied command.
    expect(driver.stat('/')?.numChildren).toBe(4)
  })

  test('a failed write also uses up its order number', () => {
    const { driver, session, owner } = openTree()
    const sender = { session, owner, identities: null }
    expect(driver.entry({ ...sender, order: 1, op: remove('/none') }).err).toBe(ZK_ERRORS.NoNode)
    expect(driver.entry({ ...sender, order: 2, op: create('/a') }).err).toBe(ZK_ERRORS.Ok)
  })

  test('a client’s write that names no connection is refused', () => {
    const { driver, session } = openTree()
    expect(driver.entry({ session, owner: null, order: 1, identities: null, op: create('/a') }).err).toBe(
      ZK_ERRORS.SessionMoved,
    )
  })

  const noop = { session: NO_SESSION, owner: null, order: 0, identities: null, op: { type: 'noop' } } as const

  test('a noop advances the zxid, and reports no change', () => {
    const driver = new TreeDriver()
    expect(driver.entry(noop)).toMatchObject({ zxid: 1, status: 'applied', changes: [], closed: [] })
    expect(driver.tree.zxid).toBe(1)
  })

  test('an entry whose zxid is not above the last one violates ZxidMonotone', () => {
    const { tree } = openTree().driver
    expect(() => applyCommandToTree(tree, tree.zxid, { ...noop, timeWallMs: 0 })).toThrow('ZxidMonotone')
  })
})
