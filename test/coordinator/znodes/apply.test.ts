import { describe, expect, test } from 'vitest'
import { applyCommandToTree, buildSessionId } from '../../../coordinator/znodes/apply.ts'
import type { ZnodeCommand } from '../../../coordinator/znodes/command.ts'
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

// The helper `create` writes the data `x`.

const UNKNOWN_FLAGS = 7
const WRONG_VERSION = 77

describe('a new tree', () => {
  test('has four built-in znodes, and its root has the cversion -1', () => {
    const { tree } = new TreeDriver()
    expect([...tree.nodes.keys()]).toEqual(['/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config'])
    const root = answerZnodeRead(tree, { type: 'exists', path: '/', watch: false }, NO_IDENTITIES).response
    expect(root).toMatchObject({ stat: { czxid: 0, ctime: 0, cversion: -1, numChildren: 1, version: 0 } })
  })
})

// An operation that fails several checks must get the error of the check that ZooKeeper runs first. In a
// name, "A before B" means that both checks would fail, and that A decides.
const FIRST_FAILURES: [string, MultiOp, ZkErrorName][] = [
  ['create: TTL flags before the path', create('nothing', CREATE_FLAGS.ttl), 'BadArguments'],
  ['create: unknown flags', create('/new', UNKNOWN_FLAGS), 'BadArguments'],
  ['create: no slash before the ACL', create('nothing', CREATE_FLAGS.persistent, []), 'BadArguments'],
  ['create: NUL before the ACL', create('/a\0', CREATE_FLAGS.persistent, []), 'BadArguments'],
  ['create: ACL before the parent', create('/none/b', CREATE_FLAGS.persistent, []), 'InvalidAcl'],
  ['create: parent before the full path', create('/none/../b'), 'NoNode'],
  ['create: /a//b looks up /a/ first', create('/plain//b'), 'NoNode'],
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
  ['delete: node missing', remove('/none', WRONG_VERSION), 'NoNode'],
  ['delete: version before children', remove('/full', WRONG_VERSION), 'BadVersion'],
  ['delete: children', remove('/full'), 'NotEmpty'],
  ['setData: path before node', setData('/none/', 'y', WRONG_VERSION), 'BadArguments'],
  ['setData: the empty path', setData(''), 'BadArguments'],
  ['setData: node before version', setData('/none', 'y', WRONG_VERSION), 'NoNode'],
  ['setData: version', setData('/plain', 'y', WRONG_VERSION), 'BadVersion'],
  ['check: path before node', check('none'), 'BadArguments'],
  ['check: node before version', check('/none', WRONG_VERSION), 'NoNode'],
  ['check: version', check('/plain', WRONG_VERSION), 'BadVersion'],
]

describe('the first check that fails decides', () => {
  const prepared = () => {
    const opened = openTree()
    for (const op of [
      create('/plain'),
      create('/full'),
      create('/full/child'),
      create('/ephemeral', CREATE_FLAGS.ephemeral),
    ]) {
      expect(opened.write(op).err).toBe(0)
    }
    return opened
  }

  test.each(FIRST_FAILURES)('%s', (_name, op, expected) => {
    const { driver, write } = prepared()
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
    for (const path of ['none', '/a//b', '/a/', '/..']) {
      expect(answerZnodeRead(driver.tree, { type: 'getData', path, watch: false }, NO_IDENTITIES).err).toBe(
        ZK_ERRORS.NoNode,
      )
    }
    expect(
      answerZnodeRead(driver.tree, { type: 'getChildren', path: '', watch: false }, NO_IDENTITIES).err,
    ).toBe(0)
  })

  test('a valid path is absolute, and has no empty or relative part and no forbidden character', () => {
    const valid = ['/', '/a', '/a/b', '/a.b', '/...', '/é', '/ \u00a0', '/\u{d7ff}']
    const invalid = ['', 'a', '/a/', '//', '/a//b', '/.', '/a/..', '/\u007f', '/\u{1f600}', '/\ufffd']
    expect(valid.filter((path) => !isValidPath(path))).toEqual([])
    expect(invalid.filter(isValidPath)).toEqual([])
  })
})

describe('Stat', () => {
  test('create, setData and delete update the stat of the znode and of its parent', () => {
    const { driver, write } = openTree() // opening the session has zxid 1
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
      ephemeralOwner: 0n,
      dataLength: 1,
      numChildren: 0,
    })
    write(create('/p/a')) // zxid 3
    write(create('/p/b')) // zxid 4
    expect(driver.stat('/p')).toMatchObject({ mzxid: 2, pzxid: 4, cversion: 2, numChildren: 2 })
    write(remove('/p/a')) // zxid 5
    expect(driver.stat('/p')).toMatchObject({ mzxid: 2, pzxid: 5, cversion: 3, numChildren: 1 })
    write(setData('/p', 'four')) // zxid 6
    const set = { mzxid: 6, mtime: driver.timeWallMs, pzxid: 5, ctime: created, version: 1, dataLength: 4 }
    expect(driver.stat('/p')).toMatchObject(set)
    write(remove('/p/none')) // zxid 7: a failed write changes nothing
    expect(driver.stat('/p')).toMatchObject(set)
  })

  test('null data stays null, with length 0', () => {
    const { driver, write } = openTree()
    write(create2('/null'))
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
    write(create('/q/plain'))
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
    const node = znodeAt(driver.tree, '/q') ?? expect.fail('/q is missing')
    node.createCount = 2 ** 31 - 1
    expect(pathOf(write(create('/q/s', CREATE_FLAGS.sequential)))).toBe('/q/s2147483647')
    expect(pathOf(write(create('/q/s', CREATE_FLAGS.sequential)))).toBe('/q/s-2147483648')
  })
})

describe('multi', () => {
  test('sees its own earlier ops, under one zxid', () => {
    const { driver, write } = openTree()
    const result = write(
      multi(
        create('/m'),
        create('/m/s', CREATE_FLAGS.sequential),
        create2('/m/s', CREATE_FLAGS.sequential),
        setData('/m'),
        check('/m', 1),
      ),
    )
    expect(result).toMatchObject({
      err: 0,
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

  test('fails as a whole, with code 0 before the failing op, RuntimeInconsistency after it, and 0 in the header', () => {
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
    expect(result).toMatchObject({ err: 0, changes: [] })
    expect(result.response).toMatchObject({
      results: [0, 0, 0, 0, ZK_ERRORS.BadVersion, ZK_ERRORS.RuntimeInconsistency].map((err) => ({
        type: 'error',
        err,
      })),
    })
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
      results: [{ err: 0 }, { err: 0 }, { err: 0 }, { err: ZK_ERRORS.NoNode }],
    })
    expect(['/', '/a', '/a/b', '/a/b/c'].map((path) => driver.stat(path))).toEqual(before)
    write(multi(remove('/a/b/c'), remove('/a/b'), remove('/a')))
    expect(driver.stat('/a')).toBeUndefined()
  })

  test('succeeds if it is empty', () => {
    expect(openTree().write(multi())).toMatchObject({ err: 0, response: { type: 'multi', results: [] } })
  })
})

describe('sessions', () => {
  const otherOwner = { member: 2, connection: 1 }

  test('an id consists of the member in the upper byte, then the time, then the zxid', () => {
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
      expect(result).toMatchObject({ err: 0, closed: [session] })
      expect(result.changes).toMatchObject([
        { type: 'deleted', path: '/p/one' },
        { type: 'deleted', path: '/p/two0000000002' },
      ])
      expect([...(znodeAt(driver.tree, '/p')?.children ?? [])]).toEqual(['other'])
      expect(driver.stat('/p')).toMatchObject({ pzxid: result.zxid })

      // A later request of the closed session is refused, and closing it again has no effect.
      expect(driver.write(session, owner, create('/late')).err).toBe(ZK_ERRORS.SessionExpired)
      expect(driver.move(session, { member: 1, connection: 9 })).toMatchObject({
        err: ZK_ERRORS.SessionExpired,
        opened: 0n,
      })
      expect(driver.expire(session)).toMatchObject({ err: ZK_ERRORS.SessionExpired, closed: [] })
      expect(driver.stat('/late')).toBeUndefined()
    },
  )

  test('an ephemeral that its session does not own violates EphemeralOwner', () => {
    const { driver, session, write } = openTree()
    write(create('/e', CREATE_FLAGS.ephemeral))
    const node = znodeAt(driver.tree, '/e') ?? expect.fail('/e is missing')
    node.ephemeralOwner = 0n
    expect(() => driver.expire(session)).toThrow('EphemeralOwner')
  })

  test('a deleted ephemeral no longer belongs to its session', () => {
    const { driver, session, write } = openTree()
    write(create('/e', CREATE_FLAGS.ephemeral))
    write(remove('/e'))
    write(create('/e'))
    expect(driver.expire(session).changes).toEqual([])
    expect(driver.stat('/e')).toBeDefined()
  })

  test('a moved session refuses its former connection', () => {
    const { driver, session, write } = openTree()
    write(create('/a', CREATE_FLAGS.ephemeral))
    expect(driver.move(session, otherOwner, 4_000)).toMatchObject({ err: 0, opened: session })
    expect(driver.tree.sessions.get(session)?.timeoutMs).toBe(4_000)
    expect(write(create('/b')).err).toBe(ZK_ERRORS.SessionMoved)
    expect(write({ type: 'closeSession' }).err).toBe(ZK_ERRORS.SessionMoved)
    expect(driver.write(session, otherOwner, create('/b')).err).toBe(0)
    expect(driver.stat('/a')).toMatchObject({ ephemeralOwner: session })
  })

  test.each(Object.entries(SESSION_STORIES))('%s', (_, story) => story())

  test('a resume that arrives twice does not start the order numbers again', () => {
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
    expect(driver.entry({ session, owner, order: 1, identities: null, op: remove('/none') }).err).toBe(
      ZK_ERRORS.NoNode,
    )
    expect(driver.entry({ session, owner, order: 2, identities: null, op: create('/a') }).err).toBe(0)
  })

  test('a client’s write that names no connection is refused', () => {
    const { driver, session } = openTree()
    expect(driver.entry({ session, owner: null, order: 1, identities: null, op: create('/a') }).err).toBe(
      ZK_ERRORS.SessionMoved,
    )
  })

  test('a noop changes nothing but the zxid', () => {
    const driver = new TreeDriver()
    const noop = { session: 0n, owner: null, order: 0, identities: null, op: { type: 'noop' } } as const
    expect(driver.entry(noop)).toMatchObject({ zxid: 1, status: 'applied', changes: [], closed: [] })
    expect(driver.tree.zxid).toBe(1)
  })

  test('an entry whose zxid is not above the last one violates ZxidMonotone', () => {
    const { tree } = openTree().driver
    const noop: ZnodeCommand = {
      timeWallMs: 0,
      session: 0n,
      owner: null,
      order: 0,
      identities: null,
      op: { type: 'noop' },
    }
    expect(() => applyCommandToTree(tree, tree.zxid, noop)).toThrow('ZxidMonotone')
  })
})
