import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { hasRoleOnPrefix, type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import { asKey } from '../../../protocol/ids.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../../protocol/scram.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { hashPassword, isSamePassword, newPasswordRecord } from '../../../runtime/security/passwords.ts'
import {
  GRANTS_PER_USER_MAX,
  userFromJson,
  userToJson,
  whyInvalidUserName,
} from '../../../runtime/security/user-znode.ts'
import { ClusterUserCache } from '../../../runtime/security/users.ts'

/** Returns the text of a user's znode. Each call draws a new salt. */
const userJson = async (password: string, ...grants: string[]) => {
  const { salt, iterations, storedKey, serverKey } = await newPasswordRecord(password, PBKDF2_ITERATIONS_MIN)
  const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64')
  return JSON.stringify({
    grants,
    salt: base64(salt),
    iterations,
    storedKey: base64(storedKey),
    serverKey: base64(serverKey),
  })
}

describe('a stored user', () => {
  test('has a password record of SCRAM-SHA-256, as RFC 5802 §3 defines it', async () => {
    const record = await newPasswordRecord('pencil', PBKDF2_ITERATIONS_MIN)
    const salted = pbkdf2Sync('pencil', record.salt, PBKDF2_ITERATIONS_MIN, 32, 'sha256')
    const hmac = (text: string) => createHmac('sha256', salted).update(text).digest()
    expect(Buffer.from(record.serverKey)).toEqual(hmac('Server Key'))
    expect(Buffer.from(record.storedKey)).toEqual(createHash('sha256').update(hmac('Client Key')).digest())
    expect(isSamePassword(record, await hashPassword('pencil', record))).toBe(true)
    expect(isSamePassword(record, await hashPassword('Pencil', record))).toBe(false)
    expect(record.salt).not.toEqual((await newPasswordRecord('pencil', PBKDF2_ITERATIONS_MIN)).salt)
  })

  test('survives a round trip through the JSON of its znode, with its grants', async () => {
    const text = await userJson('x', 'write:usérs/', 'read:')
    const znode = userFromJson(text)
    expect(znode?.grants).toHaveLength(2)
    expect(znode && userToJson(znode)).toBe(text)
  })

  test('is null if its znode is malformed', async () => {
    const good = JSON.parse(await userJson('x', 'read:')) as Record<string, unknown>
    expect(userFromJson(JSON.stringify(good))).not.toBe(null)
    for (const invalidField of [
      { grants: 'read:' },
      { grants: ['read'] },
      { grants: [7] },
      { grants: Array(GRANTS_PER_USER_MAX + 1).fill('read:') },
      { grants: [`read:${'x'.repeat(200_000)}`] }, // longer than any key
      { iterations: 1 },
      { iterations: 1e9 },
      { iterations: '4096' },
      { salt: '' },
      { salt: 'AA==' }, // too short
      { salt: '%%%%%%%%%%%%' },
      { storedKey: 'AAAA' }, // too short
      { serverKey: null },
    ])
      expect(
        userFromJson(JSON.stringify({ ...good, ...invalidField })),
        JSON.stringify(invalidField).slice(0, 80),
      ).toBe(null)
    for (const text of ['', 'null', '[]', '7', '{', '{}', '"ann"', '\0'])
      expect(userFromJson(text)).toBe(null)
  })

  test('must have a name that is short, plain and not reserved', () => {
    expect(whyInvalidUserName('member')).toMatch(/servers/)
    for (const name of ['', '..', 'a/b', 'a b', '-a', 'ä', 'x'.repeat(65)])
      expect(whyInvalidUserName(name), name).toMatch(/^a name has 1 to 64 letters/)
    for (const name of ['ann', 'default', 'a.b@c-d_1']) expect(whyInvalidUserName(name)).toBe(null)
  })
})

describe('changes of a user who is logged in', () => {
  /**
   * Returns a cache that knows Ann, the text of her znode, the principal of her login, and a list of the
   * later changes. `may` says whether that login has a role on the key `a/1`.
   */
  async function logInAnn() {
    const users = new ClusterUserCache(SILENT_LOGGER)
    const changes: { name: string; change: string }[] = []
    users.onChange((principal, change) => changes.push({ name: principal.name, change }))
    const json = await userJson('one', 'read:a/')
    users.learn('ann', json)
    const ann = users.find('ann')?.principal ?? expect.fail('ann is unknown')
    const may = (role: 'read' | 'write') => hasRoleOnPrefix(ann, role, asKey('a/1'))
    expect(may('read')).toBe(true)
    return { users, changes, json, ann, may }
  }

  test('new grants apply at once', async () => {
    const { users, changes, json, ann, may } = await logInAnn()
    expect(may('write')).toBe(false)
    users.learn('ann', JSON.stringify({ ...JSON.parse(json), grants: ['write:a/'] }))
    expect(users.find('ann')?.principal).toBe(ann)
    expect(may('write')).toBe(true)
    expect(changes).toEqual([{ name: 'ann', change: 'grants' }])
  })

  test('a new password ends all rights of earlier logins', async () => {
    const { users, changes, ann, may } = await logInAnn()
    users.learn('ann', await userJson('two', 'write:a/'))
    expect(users.find('ann')?.principal).toMatchObject({ name: 'ann' })
    expect(users.find('ann')?.principal).not.toBe(ann)
    expect(may('read')).toBe(false)
    expect(changes).toEqual([{ name: 'ann', change: 'gone' }])
  })

  test('a malformed znode removes the user, and ends all rights', async () => {
    const { users, changes, may } = await logInAnn()
    users.learn('ann', 'garbage')
    expect(users.find('ann')).toBe(null)
    expect(may('read')).toBe(false)
    expect(changes).toEqual([{ name: 'ann', change: 'gone' }])
  })

  test('a user owns the same client sessions at every server, and a later user of that name does not', async () => {
    const first = await userJson('one', 'read:a/')
    /** Returns the owner of Ann's client sessions at a new server that has read these znodes in turn. */
    const ownerAfter = (...znodeTexts: string[]) => {
      const users = new ClusterUserCache(SILENT_LOGGER)
      for (const text of znodeTexts) users.learn('ann', text)
      return sessionOwnerName(users.find('ann')?.principal as Principal)
    }
    const owner = ownerAfter(first)
    expect(ownerAfter(JSON.stringify({ ...JSON.parse(first), grants: ['write:a/'] }))).toBe(owner)
    // The user is removed, and then added again with the same password.
    const recreated = await userJson('one', 'read:a/')
    expect(ownerAfter(recreated)).not.toBe(owner)
    expect(ownerAfter(first, recreated)).toBe(ownerAfter(recreated))
  })
})

test('a znode with the reserved name `member` gives no user', async () => {
  const users = new ClusterUserCache(SILENT_LOGGER)
  users.learn('member', await userJson('one', 'read:a/'))
  expect(users.list()).toEqual([])
})

test('the users count as loaded once each was read, and stay loaded in a new coordinator session', () => {
  // A fake session: each watch adds its reply to this list, and the test delivers the replies one by one.
  const replies: (() => void)[] = []
  const watchThatFinds = (found: unknown) => (_: string, listener: (found: unknown) => void) => {
    replies.push(() => listener(found))
    return () => {}
  }
  const session = { watchChildren: watchThatFinds(['ann', 'bob']), watchData: watchThatFinds(null) }
  const users = new ClusterUserCache(SILENT_LOGGER)
  users.follow(session as never)
  // The reply with the names adds a reply for each user to this list, and the loop reaches those, too.
  for (const reply of replies) {
    expect(users.hasLoaded()).toBe(false)
    reply()
  }
  expect(replies).toHaveLength(3) // the list of names, the znode of ann, and that of bob
  expect(users.hasLoaded()).toBe(true)

  // The new session has not read the users yet, so the cache is not complete. It still counts as loaded.
  users.follow(session as never)
  expect(users.isComplete()).toBe(false)
  expect(users.hasLoaded()).toBe(true)
})
