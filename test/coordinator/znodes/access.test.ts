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

// `write(op, identities)` applies a write. By default the client has no login, and only its address,
// `LOCALHOST`. The helper `create` writes the data `x`.

const UNKNOWN_FLAGS = 9
const WRONG_VERSION = 9
const TTL_MS_MAX = 2n ** 40n - 1n

/** Returns the identity of a login, which is given as `user:password`. */
const digest = (login: string): AclIdentity => ({ scheme: 'digest', id: aclDigestId(login) })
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

/** The writes that build the tree of most tests. Only the user ann has access to /locked. */
const SETUP_WRITES = [
  create('/open'),
  create('/open/child'),
  create('/ephemeral', CREATE_FLAGS.ephemeral),
  create('/locked'),
  create('/locked/child'),
  setAcl('/locked', aclForAnn(ACL_PERMISSION_BITS.all)),
]

function populatedTree() {
  const populated = openTree()
  for (const op of SETUP_WRITES) populated.write(op)
  return populated
}

// In a name, "A before B" means that both checks would fail, and that A decides.
describe('the first check that fails decides', () => {
  const { persistent } = CREATE_FLAGS
  const BAD_ACL: Acl[] = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'nobody', id: 'x' } }]
  /** Stands for the logins of the client, so it is invalid for a client that has none. */
  const AUTH_ACL: Acl[] = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'auth', id: '' } }]
  const rows: [name: string, op: ZnodeCommandOp, error: ZkErrorName][] = [
    ['create: flags and path before ACL', create('no-slash', UNKNOWN_FLAGS, BAD_ACL), 'BadArguments'],
    ['create: path before ACL', create('no-slash', persistent, BAD_ACL), 'BadArguments'],
    ['create: TTL flags without a TTL', create('/open/a', CREATE_FLAGS.ttl), 'BadArguments'],
    ['create: sequential TTL flags', create('/open/a', CREATE_FLAGS.sequentialTtl), 'BadArguments'],
    ['create: ACL before parent', create('/missing/a', persistent, BAD_ACL), 'InvalidAcl'],
    ['create: an empty ACL', create('/open/a', persistent, []), 'InvalidAcl'],
    ['create: the scheme auth without a login', create('/open/a', persistent, AUTH_ACL), 'InvalidAcl'],
    ['create: parent before full path', create('/missing//a'), 'NoNode'],
    ['create: permission before full path', create('/locked/..'), 'NoAuth'],
    ['create: permission before existence', create('/locked/child'), 'NoAuth'],
    ['create: an invalid full path', create('/open/..'), 'BadArguments'],
    ['create: an existing znode', create('/open/child'), 'NodeExists'],
    ['create: the root', create('/'), 'NodeExists'],
    ['create: under an ephemeral', create('/ephemeral/a'), 'NoChildrenForEphemerals'],
    ['create: under a read-only built-in znode', create('/zookeeper/config/a'), 'NoAuth'],

    ['createContainer: the flags of a TTL znode', container('/open/c', CREATE_FLAGS.ttl), 'BadArguments'],
    ['createTTL: a TTL of zero', ttl('/open/t', 0n), 'BadArguments'],
    ['createTTL: a negative TTL', ttl('/open/t', -1n), 'BadArguments'],
    ['createTTL: a TTL above the limit', ttl('/open/t', TTL_MS_MAX + 1n), 'BadArguments'],
    ['createTTL: the flags of a container', ttl('/open/t', 5n, CREATE_FLAGS.container), 'BadArguments'],
    ['createTTL: the longest valid TTL, but no parent', ttl('/missing/t', TTL_MS_MAX), 'NoNode'],

    ['delete: an invalid path', remove('no-slash'), 'BadArguments'],
    ['delete: a built-in znode', remove('/zookeeper/quota'), 'BadArguments'],
    ['delete: a missing parent', remove('/missing/a'), 'NoNode'],
    ['delete: permission at the parent before znode', remove('/locked/missing'), 'NoAuth'],
    ['delete: znode before version', remove('/open/missing', WRONG_VERSION), 'NoNode'],
    ['delete: version before children', remove('/open', WRONG_VERSION), 'BadVersion'],
    ['delete: the right version, but children', remove('/open', 0), 'NotEmpty'],

    ['setData: path before znode', setData('/missing//a'), 'BadArguments'],
    ['setData: a missing znode', setData('/missing'), 'NoNode'],
    ['setData: permission before version', setData('/locked', 'x', WRONG_VERSION), 'NoAuth'],
    ['setData: a wrong version', setData('/open', 'x', WRONG_VERSION), 'BadVersion'],

    ['setACL: path before ACL', setAcl('/missing//a', BAD_ACL), 'BadArguments'],
    ['setACL: ACL before znode', setAcl('/missing', BAD_ACL), 'InvalidAcl'],
    ['setACL: a missing znode', setAcl('/missing', OPEN), 'NoNode'],
    ['setACL: permission before version', setAcl('/locked', OPEN, WRONG_VERSION), 'NoAuth'],
    ['setACL: a wrong version', setAcl('/open', OPEN, WRONG_VERSION), 'BadVersion'],

    ['check: path before znode', check('/missing//a'), 'BadArguments'],
    ['check: a missing znode', check('/missing'), 'NoNode'],
    ['check: permission before version', check('/locked', WRONG_VERSION), 'NoAuth'],
    ['check: a wrong version', check('/open', WRONG_VERSION), 'BadVersion'],
  ]

  test.each(rows)('%s', (_name, op, error) => {
    const { driver, write } = populatedTree()
    const before = driver.tree.nodes.size
    expect(write(op)).toMatchObject({ err: ZK_ERRORS[error], response: null, changes: [] })
    expect(driver.tree.nodes.size).toBe(before)
  })
})

describe('ACLs', () => {
  test('admit the named identity and the superuser, and refuse another user', () => {
    const { write } = populatedTree()
    for (const op of [setData('/locked'), create('/locked/a'), remove('/locked/a'), check('/locked')]) {
      expect(write(op, BOB).err).toBe(ZK_ERRORS.NoAuth)
      expect(write(op, ANN).err).toBe(ZK_ERRORS.Ok)
    }
    expect(write(setAcl('/locked', OPEN), BOB).err).toBe(ZK_ERRORS.NoAuth)
    // The ACL does not name the superuser, who may still take the write permission away from ann.
    expect(write(setAcl('/locked', aclForAnn(ACL_PERMISSION_BITS.read)), SUPER).err).toBe(ZK_ERRORS.Ok)
    expect(write(setData('/locked'), ANN).err).toBe(ZK_ERRORS.NoAuth)
  })

  test('fail a multi as a whole if they refuse one of its operations', () => {
    const { driver, write } = populatedTree()
    const { response } = write(multi(create('/open/new'), setData('/locked')))
    expect(response).toMatchObject({ results: [{ err: ZK_ERRORS.Ok }, { err: ZK_ERRORS.NoAuth }] })
    expect(znodeAt(driver.tree, '/open/new')).toBeUndefined()
  })

  test('setACL changes no field of the stat but the ACL’s version, and fires no watch', () => {
    const { driver, write } = populatedTree()
    const before = driver.stat('/open')
    const { response, changes } = write(setAcl('/open', aclForAnn(ACL_PERMISSION_BITS.all), 0))
    expect(response).toEqual({ type: 'setACL', stat: { ...before, aversion: 1 } })
    expect(changes).toEqual([])
  })

  test('the scheme auth stands for each digest login of the connection, but not for its address', () => {
    const { driver, write } = openTree()
    const annAndBob = withIdentity(ANN, digest('bob:2'))
    const perms = ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.write
    const acl = [{ perms, id: { scheme: 'auth', id: 'ignored' } }]
    write(create('/a', CREATE_FLAGS.persistent, acl), annAndBob)
    expect(znodeAt(driver.tree, '/a')?.acl).toEqual([
      { perms, id: digest('ann:1') },
      { perms, id: digest('bob:2') },
    ])
  })

  test('a reader who is not an administrator sees an x in place of a password’s hash', () => {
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
    expect(answerGetAcl(driver.tree, '/missing', BOB).err).toBe(ZK_ERRORS.NoNode)
  })

  test('reads need READ; exists, as in ZooKeeper 3.8, needs nothing', () => {
    const { driver } = populatedTree()
    const { tree } = driver
    const locked = { path: '/locked', watch: false }
    for (const type of ['getData', 'getChildren', 'getChildren2'] as const) {
      expect(answerZnodeRead(tree, { type, ...locked }, BOB).err).toBe(ZK_ERRORS.NoAuth)
      expect(answerZnodeRead(tree, { type, ...locked }, ANN).err).toBe(ZK_ERRORS.Ok)
    }
    expect(answerZnodeRead(tree, { type: 'exists', ...locked }, BOB).err).toBe(ZK_ERRORS.Ok)
    expect(answerGetAllChildrenNumber(tree, '/locked', BOB).err).toBe(ZK_ERRORS.NoAuth)
  })

  test('log entries without identities are applied without an ACL check', () => {
    const { driver, owner, session } = populatedTree()
    // `order` numbers the writes of a connection from 1.
    const order = SETUP_WRITES.length + 1
    const command = { session, owner, order, identities: null, op: setData('/locked') }
    expect(driver.entry(command).err).toBe(ZK_ERRORS.Ok)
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
  })

  test('the digest of a long login in UTF-8 is the user name and 20 bytes in base64', () => {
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
  })

  test('the open ACL admits even a client without any identity', () => {
    expect(isAllowedByAcl(OPEN_ACL, ACL_PERMISSION_BITS.admin, NO_IDENTITIES)).toBe(true)
  })
})

describe('reads of several znodes', () => {
  test('getEphemerals lists the session’s own ephemerals under a prefix', () => {
    const { driver, session, write } = openTree()
    const otherConnection = { member: 2, connection: 5 }
    const otherSession = driver.open(otherConnection)
    for (const path of ['/a1', '/a2', '/b']) write(create(path, CREATE_FLAGS.ephemeral))
    driver.write(otherSession, otherConnection, create('/a3', CREATE_FLAGS.ephemeral))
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
    expect(total('/')).toMatchObject({ total: driver.tree.nodes.size - 1 }) // all but the root
    expect(total('/zookeeper')).toMatchObject({ total: 2 }) // quota and config
    expect(total('/open/child')).toMatchObject({ total: 0 })
    expect(answerGetAllChildrenNumber(driver.tree, '/missing', ANN).err).toBe(ZK_ERRORS.NoNode)
  })

  test('each read of a multiRead succeeds or fails separately', () => {
    const { driver } = populatedTree()
    const ops = [
      { type: 'getData', path: '/open', watch: false },
      { type: 'getData', path: '/missing', watch: false },
      { type: 'getChildren', path: '/locked', watch: false },
      { type: 'getChildren', path: '/open', watch: false },
    ] as const
    expect(answerMultiRead(driver.tree, { type: 'multiRead', ops }, BOB)).toMatchObject({
      err: ZK_ERRORS.Ok,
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
