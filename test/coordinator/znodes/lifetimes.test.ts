/** Tests container znodes, TTL znodes and quotas. */
import { describe, expect, test } from 'vitest'
import { expiredZnodePaths, UNUSED_CONTAINER_TTL_MS } from '../../../coordinator/znodes/reaper.ts'
import { decodeTreeSnapshot, encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { znodeAt } from '../../../coordinator/znodes/tree.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ACL_PERMISSION_BITS, CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { create, multi, OPEN, openTree, remove, setData, type TreeDriver, utf8 } from './tree-driver.ts'

// The helper `create` writes the data `x`. Each command advances the tree's clock, `timeWallMs`, by 1 ms.

const WRONG_VERSION = 77
/** The most paths that one search for expired znodes returns. */
const PATHS_MAX = 10

const container = (path: string) =>
  ({ type: 'createContainer', path, data: null, acl: OPEN, flags: CREATE_FLAGS.container }) as const
const ttl = (path: string, ttlMs: number, flags: number = CREATE_FLAGS.ttl) =>
  ({ type: 'createTTL', path, data: null, acl: OPEN, flags, ttlMs: BigInt(ttlMs) }) as const
/** Applies the command with which the leader deletes an expired container or TTL znode. */
const reap = (driver: TreeDriver, path: string) =>
  driver.entry({ session: 0n, owner: null, order: 0, identities: null, op: { type: 'reap', path } })
const createText = (path: string, text: string) =>
  ({ type: 'create', path, data: utf8(text), acl: OPEN, flags: CREATE_FLAGS.persistent }) as const

describe('containers', () => {
  test('expire with their last child, but are not deleted if a new child comes first', () => {
    const { driver, write } = openTree()
    expect(write(container('/c'))).toMatchObject({ response: { type: 'createContainer', path: '/c' } })
    const expired = (nowMs = driver.timeWallMs) => expiredZnodePaths(driver.tree, nowMs, PATHS_MAX)
    expect(expired()).toEqual([])
    write(create('/c/a'))
    expect(expired()).toEqual([])
    write(remove('/c/a'))
    expect(expired()).toEqual(['/c'])
    write(create('/c/b')) // a child appears before the deletion of /c commits
    expect(reap(driver, '/c').changes).toEqual([])
    write(remove('/c/b'))
    expect(reap(driver, '/c').changes).toMatchObject([{ type: 'deleted', path: '/c' }])
    expect(znodeAt(driver.tree, '/c')).toBeUndefined()
    expect(reap(driver, '/c').changes, 'a repeated deletion').toEqual([])
    expect(driver.tree.expiringPaths.size).toBe(0)
  })

  test('expire after five minutes if they never had a child', () => {
    const { driver, write } = openTree()
    write(container('/c'))
    const createdAtMs = driver.timeWallMs
    expect(expiredZnodePaths(driver.tree, createdAtMs + UNUSED_CONTAINER_TTL_MS, PATHS_MAX)).toEqual([])
    expect(expiredZnodePaths(driver.tree, createdAtMs + UNUSED_CONTAINER_TTL_MS + 1, PATHS_MAX)).toEqual([
      '/c',
    ])
  })

  test('an ordinary znode is never deleted as an empty container', () => {
    const { driver, write } = openTree()
    write(create('/a'))
    expect(reap(driver, '/a').changes).toEqual([])
    expect(reap(driver, '/').changes).toEqual([])
  })
})

describe('TTL znodes', () => {
  test('expire when they have no children and were not written within their TTL', () => {
    const { driver, write } = openTree()
    write(ttl('/t', 1000))
    const createdAtMs = driver.timeWallMs
    expect(driver.stat('/t')?.ephemeralOwner, 'no session owns a TTL znode').toBe(0n)
    write(ttl('/t-', 5000, CREATE_FLAGS.sequentialTtl))
    const sequentialPath = '/t-0000000001' // /t has used up the number 0
    expect(znodeAt(driver.tree, sequentialPath)?.ttlMs).toBe(5000)
    const expiredAfter = (ms: number) => expiredZnodePaths(driver.tree, createdAtMs + ms, PATHS_MAX)
    expect(expiredAfter(1000)).toEqual([])
    expect(expiredAfter(1001)).toEqual(['/t'])

    // A write starts the TTL again.
    write(setData('/t'))
    expect(expiredAfter(1001)).toEqual([])

    // After both TTLs, only the znode without a child has expired.
    write(create('/t/child'))
    expect(expiredAfter(9999)).toEqual([sequentialPath])
  })

  test('the search for expired znodes returns no more paths than its limit', () => {
    const { driver, write } = openTree()
    for (const path of ['/a', '/b']) write(ttl(path, 1000))
    const laterMs = driver.timeWallMs + 2000
    for (const pathsMax of [0, 1, 2])
      expect(expiredZnodePaths(driver.tree, laterMs, pathsMax)).toHaveLength(pathsMax)
  })

  test('a multi that fails leaves no container or TTL znode behind', () => {
    const { driver, write } = openTree()
    write(multi(container('/c'), ttl('/t', 5), remove('/none')))
    expect(driver.tree.expiringPaths.size).toBe(0)
    expect(write(multi(container('/c'), ttl('/t', 5))).response).toMatchObject({
      results: [{ type: 'createContainer' }, { type: 'createTTL' }],
    })
    expect([...driver.tree.expiringPaths]).toEqual(['/c', '/t'])
  })
})

describe('quotas', () => {
  /**
   * Creates /app with one byte of data, and sets a quota on it. As in ZooKeeper, a quota consists of two
   * znodes: one holds the limits, and the coordinator writes the current usage into the other.
   */
  const setQuota = ({ write }: ReturnType<typeof openTree>, limits: string) => {
    write(create('/app'))
    write(create('/zookeeper/quota/app'))
    write(createText('/zookeeper/quota/app/zookeeper_limits', limits))
    write(createText('/zookeeper/quota/app/zookeeper_stats', ''))
  }
  const stats = ({ driver }: ReturnType<typeof openTree>) =>
    new TextDecoder().decode(znodeAt(driver.tree, '/zookeeper/quota/app/zookeeper_stats')?.data ?? undefined)

  test('the stats count the znodes and bytes of the subtree, including its root', () => {
    const opened = openTree()
    setQuota(opened, 'count=5,bytes=10')
    expect(stats(opened)).toBe('count=1,bytes=1')
    opened.write(createText('/app/a', 'four'))
    opened.write(setData('/app/a', 'sixsix'))
    expect(stats(opened)).toBe('count=2,bytes=7') // 1 byte in /app, and 6 in /app/a
    opened.write(createText('/apple', 'outside /app'))
    opened.write(remove('/app/a'))
    expect(stats(opened)).toBe('count=1,bytes=1')
  })

  test('soft limits refuse nothing; hard limits refuse a write that would exceed them', () => {
    const opened = openTree()
    const { write } = opened
    // In ZooKeeper's quota format, the soft limits come first, and the hard limits follow after `=;`.
    setQuota(opened, 'count=1,bytes=1=;countHardLimit=3;byteHardLimit=8')

    // /app has one of the eight bytes. So 3 + 5 more bytes do not fit, 7 do, and 8 do not.
    expect(write(createText('/app/a', 'abc')).err).toBe(ZK_ERRORS.Ok)
    expect(write(createText('/app/b', 'abcde')).err).toBe(ZK_ERRORS.QuotaExceeded)
    expect(write(setData('/app/a', 'abcdefg')).err).toBe(ZK_ERRORS.Ok)
    // The quota is checked before the version.
    expect(write(setData('/app/a', 'abcdefgh', WRONG_VERSION)).err).toBe(ZK_ERRORS.QuotaExceeded)

    // A third znode fits, and a fourth does not. A write that shrinks the data is accepted.
    expect(write(createText('/app/b', '')).err).toBe(ZK_ERRORS.Ok)
    expect(write(createText('/app/c', '')).err).toBe(ZK_ERRORS.QuotaExceeded)
    expect(write(setData('/app/a', '')).err).toBe(ZK_ERRORS.Ok)
    expect(stats(opened)).toBe('count=3,bytes=1')

    // The quota ends with the znode that holds its limits.
    write(remove('/zookeeper/quota/app/zookeeper_limits'))
    expect(write(createText('/app/c', 'much more')).err).toBe(ZK_ERRORS.Ok)
  })

  test('stats leave out a multi that fails, and the ephemerals of a session that has ended', () => {
    const opened = openTree()
    setQuota(opened, 'count=9,bytes=-1') // -1 means no limit
    opened.write(multi(createText('/app/a', 'x'), remove('/none')))
    expect(stats(opened)).toBe('count=1,bytes=1')
    opened.write(create('/app/e', CREATE_FLAGS.ephemeral))
    expect(stats(opened)).toBe('count=2,bytes=2')
    opened.driver.expire(opened.session)
    expect(stats(opened)).toBe('count=1,bytes=1')
  })
})

describe('snapshots', () => {
  test('carry lifetimes, quotas and ACLs', () => {
    const { driver, write } = openTree()
    for (const op of [container('/c'), ttl('/t', 1000), create('/zookeeper/quota/app')]) write(op)
    write(createText('/zookeeper/quota/app/zookeeper_limits', 'count=5,bytes=10'))
    write(
      create('/a', CREATE_FLAGS.persistent, [
        { perms: ACL_PERMISSION_BITS.read, id: { scheme: 'ip', id: '10.0.0.0/8' } },
      ]),
    )
    const restored = decodeTreeSnapshot(encodeTreeSnapshot(driver.tree))
    expect(restored).toEqual(driver.tree)
    expect([...restored.expiringPaths]).toEqual(['/c', '/t'])
    expect([...restored.quotaPaths]).toEqual(['/app'])
  })
})
