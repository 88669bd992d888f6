import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import {
  addUser,
  changeUser,
  listUsers,
  parseGrants,
  parseUserName,
  removeUser,
  withGrants,
  withoutGrants,
} from '../../cli/cluster/users.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import { grantToText } from '../../protocol/access.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../protocol/scram.ts'
import { userZnodePath } from '../../runtime/cluster-znodes.ts'
import { SILENT_LOGGER } from '../../runtime/logger.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import {
  GRANTS_PER_USER_MAX,
  USERS_MAX,
  type UserZnode,
  userToJson,
} from '../../runtime/security/user-znode.ts'
import { ClusterUserCache } from '../../runtime/security/users.ts'
import { TinyCoordinator } from '../coordinator/manager-process/tiny-coordinator.ts'

const INITIAL_GRANT = 'write:a/'

const tinyCoordinator = new TinyCoordinator()
let client: CoordinatorClient
/** The content with which each user is added. */
let newUser: UserZnode

beforeAll(async () => {
  await tinyCoordinator.start()
  client = coordinator({ servers: tinyCoordinator.address })
  const record = await newPasswordRecord('x', PBKDF2_ITERATIONS_MIN)
  newUser = { grants: parseGrants([INITIAL_GRANT]), record }
})

afterAll(async () => {
  await client.close()
  await tinyCoordinator.stop()
})

const texts = (grants: UserZnode['grants']) => grants.map(grantToText)

// A grant is a right, a colon, and a prefix of keys. The empty prefix covers all keys.
describe('grants on the command line', () => {
  const existing = parseGrants(['read:', 'write:usérs/'])

  test('are added only once', () => {
    expect(texts(withGrants(existing, parseGrants(['read:', 'admin:x', 'admin:x'])))).toEqual([
      'read:',
      'write:usérs/',
      'admin:x',
    ])
  })

  test('can be revoked only if the user has them', () => {
    expect(texts(withoutGrants(existing, parseGrants(['read:'])))).toEqual(['write:usérs/'])
    expect(() => withoutGrants(existing, parseGrants(['read:x']))).toThrow(/there are read:, write:usérs\//)
  })

  test('are refused with an example if they are malformed', () => {
    for (const text of ['read', 'reader:x', '', 'x:read'])
      expect(() => parseGrants([text])).toThrow(UsageError)
    expect(() => parseGrants(['users/'])).toThrow(/such as write:users\//)
  })
})

test('a user name is refused if it is reserved for the servers, or contains a slash', () => {
  expect(() => parseUserName('member')).toThrow(/servers of the cluster/)
  expect(() => parseUserName('a/b')).toThrow(UsageError)
})

const changeGrants = (name: string, change: (grants: UserZnode['grants']) => UserZnode['grants']) =>
  changeUser(client, name, (user) => ({ ...user, grants: change(user.grants) }))

test('a user can be added once, and removed once', async () => {
  expect(await listUsers(client)).toEqual([])
  await addUser(client, 'ann', newUser)
  await expect(addUser(client, 'ann', newUser)).rejects.toThrow(/exists already.*passwd/)

  await removeUser(client, 'ann')
  await expect(removeUser(client, 'ann')).rejects.toThrow(/no user ann/)
})

describe('a change of a user', () => {
  beforeEach(async () => {
    await addUser(client, 'ann', newUser)
  })
  afterEach(async () => {
    await removeUser(client, 'ann')
  })

  test('does not undo concurrent changes', async () => {
    const grant = (text: string) => changeGrants('ann', (grants) => withGrants(grants, parseGrants([text])))
    await Promise.all(['read:c/', 'read:d/', 'read:e/'].map(grant))
    const [ann] = await listUsers(client)
    expect(texts(ann?.znode?.grants ?? []).sort()).toEqual(['read:c/', 'read:d/', 'read:e/', INITIAL_GRANT])
  })

  test('is refused if it has too many grants', async () => {
    const tooMany = parseGrants(Array.from({ length: GRANTS_PER_USER_MAX + 1 }, (_, i) => `read:${i}`))
    await expect(changeGrants('ann', () => tooMany)).rejects.toThrow(`at most ${GRANTS_PER_USER_MAX} grants`)
  })

  test('is refused if the user does not exist', async () => {
    await expect(changeGrants('bob', () => parseGrants(['read:b/']))).rejects.toThrow(
      /no user bob.*user list/,
    )
  })

  test('is refused if the stored record is corrupt', async () => {
    await client.setData('/catenary/users/ann', 'garbage')
    expect(await listUsers(client)).toEqual([{ name: 'ann', znode: null }])
    await expect(changeUser(client, 'ann', (user) => user)).rejects.toThrow(
      /is not a valid user record.*remove ann/,
    )
  })
})

test('a user beyond the limit is refused, and one that got in otherwise locks nobody out', async () => {
  const names = Array.from({ length: USERS_MAX - 1 }, (_, i) => `account${i}`)
  const create = (name: string) => client.create(userZnodePath(name), userToJson(newUser))
  await Promise.all(names.map(create))
  await addUser(client, 'admin', newUser)
  await expect(addUser(client, 'abel', newUser)).rejects.toThrow(`the limit is ${USERS_MAX}`)
  expect(await client.exists(userZnodePath('abel'))).toBeNull()

  await create('abel')
  const users = new ClusterUserCache(SILENT_LOGGER)
  users.follow(client)
  await vi.waitUntil(() => users.hasLoaded(), { timeout: 120_000 })
  expect(users.list()).toHaveLength(USERS_MAX + 1)
  expect(users.find('admin')).not.toBeNull()
})
