import { describe, expect, test, vi } from 'vitest'
import { isAllowedByAcl, OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import type { ZnodeCommandOp } from '../../../coordinator/znodes/command.ts'
import {
  identitiesOfIpAddress,
  NO_IDENTITIES,
  parseIdentities,
  SUPERUSER,
  withIdentity,
} from '../../../coordinator/znodes/identities.ts'
import { isAddressInCidrNetwork, parseCidrNetwork } from '../../../coordinator/znodes/networks.ts'
import {
  answerGetAcl,
  answerGetAllChildrenNumber,
  answerGetEphemerals,
  answerMultiRead,
  answerWhoAmI,
  answerZnodeRead,
} from '../../../coordinator/znodes/reads.ts'
import { znodeAt } from '../../../coordinator/znodes/tree.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { ZK_ERRORS, type ZkErrorName } from '../../../protocol/zookeeper/errors.ts'
import { ACL_PERMISSION_BITS, CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import type { Acl, AclIdentity } from '../../../protocol/zookeeper/records.ts'
import { check, create, LOCALHOST, multi, OPEN, openTree, remove, setData, utf8 } from './tree-driver.ts'

// The helper `create` writes the data `x`.

const UNKNOWN_FLAGS = 9
const WRONG_VERSION = 9
const TTL_MS_MAX = 2n ** 40n - 1n

const digest = (text: string): AclIdentity => ({ scheme: 'digest', id: aclDigestId(text) })
const ANN = withIdentity(LOCALHOST, digest('ann:1'))
const BOB = withIdentity(LOCALHOST, digest('bob:2'))
const SUPER = withIdentity(LOCALHOST, SUPERUSER)
const aclForAnn = (perms: number): Acl[] => [{ perms, id: digest('ann:1') }]
const setAcl = (path: string, acl: readonly Acl[], version = -1) =>
  ({ type: 'setACL', path, acl, version }) as const
const container = (path: string, flags: number = CREATE_FLAGS.container) =>
  ({ type: 'createContainer', path, data: null, acl: OPEN, flags }) as const
const ttl = (path: string, ttlMs: bigint, flags: number = CREATE_FLAGS.ttl) =>
  ({ type: 'createTTL', path, data: null, acl: OPEN, flags, ttlMs }) as const

/** Creates a tree with /open, /open/child, /locked (only for the user ann), /locked/child and /ephemeral. */
function populatedTree() {
  const populated = openTree()
  for (const op of [
    create('/open'),
    create('/open/child'),
    create('/ephemeral', CREATE_FLAGS.ephemeral),
    create('/locked'),
  ])
    populated.write(op)
  populated.write(create('/locked/child'))
  populated.write(setAcl('/locked', aclForAnn(ACL_PERMISSION_BITS.all)))
  return populated
}

describe('the first check that fails decides', () => {
  const BAD_ACL: Acl[] = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'nobody', id: 'x' } }]
  const rows: readonly (readonly [ZkErrorName, ZnodeCommandOp])[] = [
    // create checks, in order: flags, path, ACL, parent, CREATE, full path, exists, ephemeral parent
    ['BadArguments', create('none', UNKNOWN_FLAGS, BAD_ACL)],
    ['BadArguments', create('none', CREATE_FLAGS.persistent, BAD_ACL)],
    ['BadArguments', create('/open/a', CREATE_FLAGS.ttl)],
    ['BadArguments', create('/open/a', CREATE_FLAGS.sequentialTtl)],
    ['InvalidAcl', create('/missing/a', CREATE_FLAGS.persistent, BAD_ACL)],
    ['InvalidAcl', create('/open/a', CREATE_FLAGS.persistent, [])],
    [
      'InvalidAcl',
      create('/open/a', CREATE_FLAGS.persistent, [
        { perms: ACL_PERMISSION_BITS.all, id: { scheme: 'auth', id: '' } },
      ]),
    ],
    ['NoNode', create('/missing//a')],
    ['NoAuth', create('/locked/..')],
    ['NoAuth', create('/locked/child')],
    ['BadArguments', create('/open/..')],
    ['NodeExists', create('/open/child')],
    ['NodeExists', create('/')],
    ['NoChildrenForEphemerals', create('/ephemeral/a')],
    ['NoAuth', create('/zookeeper/config/a')],
    // container and TTL znodes also need matching flags and a valid TTL
    ['BadArguments', container('/open/c', CREATE_FLAGS.ttl)],
    ['BadArguments', ttl('/open/t', 0n)],
    ['BadArguments', ttl('/open/t', -1n)],
    ['BadArguments', ttl('/open/t', TTL_MS_MAX + 1n)],
    ['BadArguments', ttl('/open/t', 5n, CREATE_FLAGS.container)],
    ['NoNode', ttl('/missing/t', TTL_MS_MAX)],
    // delete checks, in order: path, parent, DELETE on the parent, node, version, children
    ['BadArguments', remove('none')],
    ['BadArguments', remove('/zookeeper/quota')],
    ['NoNode', remove('/missing/a')],
    ['NoAuth', remove('/locked/missing')],
    ['NoNode', remove('/open/missing', WRONG_VERSION)],
    ['BadVersion', remove('/open', WRONG_VERSION)],
    ['NotEmpty', remove('/open', 0)],
    // setData checks, in order: path, node, WRITE, version
    ['BadArguments', setData('/missing//a')],
    ['NoNode', setData('/missing')],
    ['NoAuth', setData('/locked', 'x', WRONG_VERSION)],
    ['BadVersion', setData('/open', 'x', WRONG_VERSION)],
    // setACL checks, in order: path, ACL, node, ADMIN, version
    ['BadArguments', setAcl('/missing//a', BAD_ACL)],
    ['InvalidAcl', setAcl('/missing', BAD_ACL)],
    ['NoNode', setAcl('/missing', OPEN)],
    ['NoAuth', setAcl('/locked', OPEN, WRONG_VERSION)],
    ['BadVersion', setAcl('/open', OPEN, WRONG_VERSION)],
    // check validates, in order: path, node, READ, version
    ['BadArguments', check('/missing//a')],
    ['NoNode', check('/missing')],
    ['NoAuth', check('/locked', WRONG_VERSION)],
    ['BadVersion', check('/open', WRONG_VERSION)],
  ]
  for (const [row, [error, op]] of rows.entries()) {
    test(`row ${row + 1}: ${op.type} ${'path' in op ? op.path : ''} fails with ${error}`, () => {
      const { driver, write } = populatedTree()
      const before = driver.tree.nodes.size
      expect(write(op)).toMatchObject({ err: ZK_ERRORS[error], response: null, changes: [] })
      expect(driver.tree.nodes.size).toBe(before)
    })
  }
})

describe('ACLs', () => {
  test('admit the named identity and super, and refuse all others', () => {
    const { write } = populatedTree()
    for (const op of [setData('/locked'), create('/locked/a'), remove('/locked/a'), check('/locked')]) {
      expect(write(op, BOB).err).toBe(ZK_ERRORS.NoAuth)
      expect(write(op, ANN).err).toBe(0)
    }
    expect(write(setAcl('/locked', OPEN), BOB).err).toBe(ZK_ERRORS.NoAuth)
    expect(write(setAcl('/locked', aclForAnn(ACL_PERMISSION_BITS.read)), SUPER).err).toBe(0)
    expect(write(setData('/locked'), ANN).err).toBe(ZK_ERRORS.NoAuth)
  })

  test('fail a multi as a whole if they refuse one of its operations', () => {
    const { driver, write } = populatedTree()
    const { response } = write(multi(create('/open/new'), setData('/locked')))
    expect(response).toMatchObject({ results: [{ err: 0 }, { err: ZK_ERRORS.NoAuth }] })
    expect(znodeAt(driver.tree, '/open/new')).toBeUndefined()
  })

  test('setACL raises only aversion, and fires no watch', () => {
    const { driver, write } = populatedTree()
    const before = driver.stat('/open')
    const { response, changes } = write(setAcl('/open', aclForAnn(ACL_PERMISSION_BITS.all), 0))
    expect(response).toEqual({ type: 'setACL', stat: { ...before, aversion: 1 } })
    expect(changes).toEqual([])
  })

  test('the scheme auth stands for each digest login of the connection, but not for its address', () => {
    const { driver, write } = openTree()
    const both = withIdentity(ANN, digest('bob:2'))
    write(
      create('/a', CREATE_FLAGS.persistent, [
        {
          perms: ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.write,
          id: { scheme: 'auth', id: 'ignored' },
        },
      ]),
      both,
    )
    expect(znodeAt(driver.tree, '/a')?.acl).toEqual([
      { perms: ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.write, id: digest('ann:1') },
      { perms: ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.write, id: digest('bob:2') },
    ])
  })

  test('a reader who is not an administrator sees digests without their secret', () => {
    const { driver, write } = openTree()
    const anyoneMayRead = { perms: ACL_PERMISSION_BITS.read, id: { scheme: 'world', id: 'anyone' } }
    write(create('/a', CREATE_FLAGS.persistent, [...aclForAnn(ACL_PERMISSION_BITS.all), anyoneMayRead]))
    const shown = (identities: typeof ANN) => answerGetAcl(driver.tree, '/a', identities).response
    expect(shown(ANN)).toMatchObject({ acl: [{ id: digest('ann:1') }, anyoneMayRead] })
    expect(shown(BOB)).toMatchObject({ acl: [{ id: { scheme: 'digest', id: 'ann:x' } }, anyoneMayRead] })
  })

  test('getACL is refused without READ or ADMIN, and for a missing znode', () => {
    const { driver } = populatedTree()
    expect(answerGetAcl(driver.tree, '/locked', BOB).err).toBe(ZK_ERRORS.NoAuth)
    expect(answerGetAcl(driver.tree, '/none', BOB).err).toBe(ZK_ERRORS.NoNode)
  })

  test('reads need READ; exists, as in ZooKeeper 3.8, needs nothing', () => {
    const { driver } = populatedTree()
    const { tree } = driver
    for (const type of ['getData', 'getChildren', 'getChildren2'] as const) {
      expect(answerZnodeRead(tree, { type, path: '/locked', watch: false }, BOB).err).toBe(ZK_ERRORS.NoAuth)
      expect(answerZnodeRead(tree, { type, path: '/locked', watch: false }, ANN).err).toBe(0)
    }
    expect(answerZnodeRead(tree, { type: 'exists', path: '/locked', watch: false }, BOB).err).toBe(0)
    expect(answerGetAllChildrenNumber(tree, '/locked', BOB).err).toBe(ZK_ERRORS.NoAuth)
  })

  test('log entries without identities are applied without an ACL check', () => {
    const { driver, owner, session } = populatedTree()
    // The session has made six writes to build the tree, so this is its seventh.
    const command = { session, owner, order: 7, identities: null, op: setData('/locked') }
    expect(driver.entry(command).err).toBe(0)
  })
})

describe('identities', () => {
  test('are kept in the order of the logins, once each', () => {
    const identities = withIdentity(withIdentity(ANN, digest('bob:2')), digest('ann:1'))
    expect(parseIdentities(identities)).toEqual([
      { scheme: 'ip', id: '127.0.0.1' },
      digest('ann:1'),
      digest('bob:2'),
    ])
    expect(answerWhoAmI(withIdentity(identities, SUPERUSER)).response).toMatchObject({
      identities: [
        { scheme: 'ip', user: '127.0.0.1' },
        { scheme: 'digest', user: 'ann' },
        { scheme: 'digest', user: 'bob' },
        { scheme: 'super', user: '' },
      ],
    })
    expect(parseIdentities(NO_IDENTITIES)).toEqual([])
  })

  test('an IPv4 address that is mapped to IPv6 counts as the IPv4 address', () => {
    expect(identitiesOfIpAddress('::ffff:10.0.0.1')).toBe('ip:10.0.0.1')
  })

  test('digests are those of ZooKeeper', () => {
    expect(aclDigestId('u:p')).toBe('u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=')
    expect(aclDigestId('super:test')).toBe('super:D/InIHSb7yEEbrWz8b9l71RjZJU=')
    expect(aclDigestId(utf8(`é:${'x'.repeat(200)}`))).toMatch(/^é:[A-Za-z0-9+/]{27}=$/)
  })

  test.each([
    ['10.1.2.3', '10.1.2.3', true],
    ['10.1.2.3', '10.1.0.0/16', true],
    ['10.2.2.3', '10.1.0.0/16', false],
    ['10.1.2.3', '10.1.2.0/31', false],
    ['10.1.2.1', '10.1.2.0/31', true],
    ['10.1.2.3', '0.0.0.0/0', true],
    ['fd00::1', 'fd00::/8', true],
    ['fe80::1', 'fd00::/8', false],
    ['fd00::1', 'fd00:0:0:0:0:0:0:1', true],
    ['10.1.2.3', '::/0', false],
  ])('%s is in the network %s: %s', (address, network, expected) => {
    expect(isAddressInCidrNetwork(address, network)).toBe(expected)
  })

  test.each([
    '',
    '10.1',
    '10.1.2.256',
    '10.1.2.3/33',
    '10.1.2.3/',
    'fd00::1::',
    ':',
    '1:2',
    'host',
    '1.2.3.4/-1',
  ])('the malformed network %s is refused', (text) => expect(parseCidrNetwork(text)).toBeNull())

  test('an ip ACL grants its permissions only to addresses of its network', () => {
    const acl = [{ perms: ACL_PERMISSION_BITS.read, id: { scheme: 'ip', id: '127.0.0.0/8' } }]
    expect(isAllowedByAcl(acl, ACL_PERMISSION_BITS.read, LOCALHOST)).toBe(true)
    expect(isAllowedByAcl(acl, ACL_PERMISSION_BITS.write, LOCALHOST)).toBe(false)
    expect(isAllowedByAcl(acl, ACL_PERMISSION_BITS.read, identitiesOfIpAddress('10.0.0.1'))).toBe(false)
    expect(isAllowedByAcl(OPEN_ACL, ACL_PERMISSION_BITS.admin, NO_IDENTITIES)).toBe(true)
  })
})

describe('reads of several znodes', () => {
  test('getEphemerals lists the session’s own ephemerals under a prefix', () => {
    const { driver, session, write } = openTree()
    const other = driver.open({ member: 2, connection: 5 })
    for (const path of ['/a1', '/a2', '/b']) write(create(path, CREATE_FLAGS.ephemeral))
    driver.write(other, { member: 2, connection: 5 }, create('/a3', CREATE_FLAGS.ephemeral))
    const paths = (prefix: string) => answerGetEphemerals(driver.tree, session, prefix).response
    expect(paths('/a')).toEqual({ type: 'getEphemerals', paths: ['/a1', '/a2'] })
    expect(paths('')).toEqual({ type: 'getEphemerals', paths: ['/a1', '/a2', '/b'] })
  })

  // Anybody may ask for this number, thousands of times at once.
  test('getAllChildrenNumber looks up one znode, and does not walk through the tree', () => {
    const { driver } = populatedTree()
    const get = vi.spyOn(driver.tree.nodes, 'get')
    answerGetAllChildrenNumber(driver.tree, '/zookeeper', ANN)
    expect(get).toHaveBeenCalledOnce()
  })

  test('getAllChildrenNumber counts all descendants', () => {
    const { driver } = populatedTree()
    const total = (path: string) => answerGetAllChildrenNumber(driver.tree, path, ANN).response
    expect(total('/')).toMatchObject({ total: driver.tree.nodes.size - 1 })
    expect(total('/zookeeper')).toMatchObject({ total: 2 }) // quota and config
    expect(total('/open/child')).toMatchObject({ total: 0 })
    expect(answerGetAllChildrenNumber(driver.tree, '/none', ANN).err).toBe(ZK_ERRORS.NoNode)
  })

  test('each read of a multiRead succeeds or fails separately', () => {
    const { driver } = populatedTree()
    const ops = [
      { type: 'getData', path: '/open', watch: false },
      { type: 'getData', path: '/none', watch: false },
      { type: 'getChildren', path: '/locked', watch: false },
      { type: 'getChildren', path: '/open', watch: false },
    ] as const
    expect(answerMultiRead(driver.tree, { type: 'multiRead', ops }, BOB)).toMatchObject({
      err: 0,
      response: {
        results: [
          { type: 'getData', data: utf8('x') },
          { type: 'error', err: ZK_ERRORS.NoNode },
          { type: 'error', err: ZK_ERRORS.NoAuth },
          { type: 'getChildren', children: ['child'] },
        ],
      },
    })
  })
})
