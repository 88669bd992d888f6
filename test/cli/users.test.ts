import { afterAll, beforeAll, describe, expect, test } from 'vitest'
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
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import type { UserZnode } from '../../runtime/security/user-znode.ts'
import { TinyCoordinator } from '../coordinator/manager-process/tiny-coordinator.ts'

const tiny = new TinyCoordinator()
let client: CoordinatorClient
let znode: UserZnode

beforeAll(async () => {
  await tiny.start()
  client = coordinator({ servers: tiny.address })
  znode = { grants: parseGrants(['write:a/']), record: await newPasswordRecord('x', 4096) }
})

afterAll(async () => {
  await client.close()
  await tiny.stop()
})

const texts = (grants: UserZnode['grants']) => grants.map(grantToText)

describe('grants on the command line', () => {
  test('are added once, and can be revoked only if the user has them', () => {
    const had = parseGrants(['read:', 'write:usérs/'])
    expect(texts(withGrants(had, parseGrants(['read:', 'admin:x', 'admin:x'])))).toEqual([
      'read:',
      'write:usérs/',
      'admin:x',
    ])
    expect(texts(withoutGrants(had, parseGrants(['read:'])))).toEqual(['write:usérs/'])
    expect(() => withoutGrants(had, parseGrants(['read:x']))).toThrow(/there are read:, write:usérs\//)
  })

  test('are refused with an example if they are malformed', () => {
    for (const text of ['read', 'reader:x', '', 'x:read'])
      expect(() => parseGrants([text])).toThrow(UsageError)
    expect(() => parseGrants(['users/'])).toThrow(/such as write:users\//)
    expect(() => parseUserName('member')).toThrow(/servers of the cluster/)
    expect(() => parseUserName('a/b')).toThrow(UsageError)
  })
})

test('a user is added, changed and removed; each error says what to do', async () => {
  expect(await listUsers(client)).toEqual([])
  await addUser(client, 'ann', znode)
  await expect(addUser(client, 'ann', znode)).rejects.toThrow(/exists already.*passwd/)
  const grants = parseGrants(['read:b/'])
  await Promise.all(
    ['c/', 'd/', 'e/'].map((prefix) =>
      changeUser(client, 'ann', (had) => ({
        ...had,
        grants: withGrants(had.grants, parseGrants([`read:${prefix}`])),
      })),
    ),
  )
  const [ann] = await listUsers(client)
  expect(texts(ann?.znode?.grants ?? []).sort()).toEqual(['read:c/', 'read:d/', 'read:e/', 'write:a/'])
  const many = parseGrants(Array.from({ length: 65 }, (_, i) => `read:${i}`))
  await expect(changeUser(client, 'ann', (had) => ({ ...had, grants: many }))).rejects.toThrow(
    /at most 64 grants/,
  )
  await expect(changeUser(client, 'bob', (had) => ({ ...had, grants }))).rejects.toThrow(
    /no user bob.*user list/,
  )
  await client.setData('/catenary/users/ann', 'garbage')
  expect(await listUsers(client)).toEqual([{ name: 'ann', znode: null }])
  await expect(changeUser(client, 'ann', (had) => had)).rejects.toThrow(
    /is not a valid user record.*remove ann/,
  )
  await removeUser(client, 'ann')
  await expect(removeUser(client, 'ann')).rejects.toThrow(/no user ann/)
})
