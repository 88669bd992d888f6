import { afterAll, beforeAll, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ACL_PERMISSION_BITS } from '../../../protocol/zookeeper/ops.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { utf8 } from './raw-client.ts'

let ensemble: Ensemble
const clients: CoordinatorClient[] = []
/** How often the leader looks for containers and TTL znodes to delete. */
const CONTAINER_CHECK_MS = 50
const ADMINISTRATOR_LOGIN = 'super:test'

beforeAll(async () => {
  ensemble = await Ensemble.start(3, {
    superDigest: aclDigestId(ADMINISTRATOR_LOGIN),
    containerCheckMs: CONTAINER_CHECK_MS,
  })
})
afterAll(async () => {
  for (const client of clients) await client.close()
  await ensemble.stop()
})

/** Opens a client that knows the coordinators with these numbers. */
function open(numbers = ensemble.numbers): CoordinatorClient {
  const servers = numbers
    .map((number) => ensemble.addressOf(number))
    .map(({ host, port }) => `${host}:${port}`)
  const client = coordinator({ servers, sessionTimeoutMs: 40_000 })
  clients.push(client)
  return client
}

const succeeds = (request: Promise<unknown>) =>
  request.then(
    () => true,
    () => false,
  )
const errorWithCode = (code: string) => expect.objectContaining({ code })
/** Grants all permissions to the users as which the creator has logged in. */
const CREATOR_ONLY_ACL = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'auth', id: '' } }]

test('whoAmI lists the address and the logins of a client', async () => {
  const ann = open()
  await ann.addAuth('digest', 'ann:secret')
  expect(await ann.whoAmI()).toEqual([
    { scheme: 'ip', user: '127.0.0.1' },
    { scheme: 'digest', user: 'ann' },
  ])
})

test('an ACL for one user keeps others out until the administrator changes it', async () => {
  const [ann, bob, admin] = [open(), open(), open()]
  await ann.addAuth('digest', 'ann:secret')
  await bob.addAuth('digest', 'bob:secret')
  await admin.addAuth('digest', ADMINISTRATOR_LOGIN)

  await ann.create('/ann', 'x', { acl: CREATOR_ONLY_ACL })
  await Promise.all([bob.sync(), admin.sync()])
  await expect(bob.getData('/ann')).rejects.toEqual(errorWithCode('NO_AUTH'))
  await expect(bob.setData('/ann', 'y')).rejects.toEqual(errorWithCode('NO_AUTH'))
  await expect(bob.create('/ann/b', null)).rejects.toEqual(errorWithCode('NO_AUTH'))
  await expect(bob.getAcl('/ann')).rejects.toEqual(errorWithCode('NO_AUTH'))
  // `exists` needs no permission. It shows that the refused write has changed nothing.
  expect((await bob.exists('/ann'))?.version).toBe(0)
  expect((await admin.getAcl('/ann')).acl).toEqual([
    { perms: ACL_PERMISSION_BITS.all, id: { scheme: 'digest', id: aclDigestId('ann:secret') } },
  ])

  // `aversion` counts the changes of a znode's ACL.
  expect((await admin.setAcl('/ann', OPEN_ACL)).aversion).toBe(1)
  await eventually('bob reads', () => succeeds(bob.getData('/ann')))
})

test('a client is still logged in after its coordinator has restarted', async () => {
  const follower = await ensemble.follower()
  const ann = open([follower])
  await ann.addAuth('digest', 'ann:secret')
  await ann.create('/private', 'x', { acl: CREATOR_ONLY_ACL })
  await ensemble.down(follower)
  await ensemble.up(follower)
  await eventually('ann may write again', () => succeeds(ann.setData('/private', 'y')))
})

test('a watch does not report a znode that its client may not read', async () => {
  const [ann, bob] = [open(), open()]
  await ann.addAuth('digest', 'ann:secret')
  await ann.create('/hidden', 'x', { acl: CREATOR_ONLY_ACL })
  await ann.create('/seen', 'x')
  await bob.sync()
  const events: string[] = []
  await bob.addWatch('/', ({ type, path }) => events.push(`${type} ${path}`), { recursive: true })
  await ann.setData('/hidden', 'y')
  await ann.setData('/seen', 'y')
  // Events arrive in the order of the writes, so one for /hidden would be the first.
  await eventually('bob gets an event', () => events.length > 0)
  expect(events).toEqual(['data-changed /seen'])
})

test('a login with an unknown scheme is refused, and the session survives', async () => {
  const client = open()
  await client.create('/before', 'x', { ephemeral: true })
  await expect(client.addAuth('kerberos', 'x')).rejects.toEqual(errorWithCode('AUTH_FAILED'))
  // The coordinator closes the connection. The ephemeral znode shows that the session is still there.
  await eventually('the client has reconnected', () => succeeds(client.getData('/before')))
})

test('SASL and an unauthorized reconfig are refused on a connection that stays open', async () => {
  const raw = await ensemble.connect(1)
  expect((await raw.request<'sasl'>({ type: 'sasl', token: utf8('t') })).err).toBe(ZK_ERRORS.AuthFailed)
  expect((await raw.ping()).err).toBe(ZK_ERRORS.Ok)
  // Only the administrator may remove a member. The id -1 matches any configuration.
  const reconfig = {
    type: 'reconfig',
    joining: '',
    leaving: '3',
    newMembers: '',
    currentConfigId: -1,
  } as const
  expect((await raw.request<'reconfig'>(reconfig)).err).toBe(ZK_ERRORS.NoAuth)
  expect((await raw.ping()).err).toBe(ZK_ERRORS.Ok)
  await raw.close()
})

test('emptied containers and expired TTL znodes are deleted automatically', async () => {
  const client = open()
  await client.create('/box', null, { container: true })
  await client.create('/box/a', null)
  await client.create('/soon', null, { ttlMs: 1 })
  await client.create('/later', null, { ttlMs: 3_600_000 })
  expect(await client.getAllChildrenNumber('/box')).toBe(1)
  await eventually('the TTL znode is gone', async () => (await client.exists('/soon')) === null)
  expect(await client.exists('/box')).not.toBeNull()

  await client.delete('/box/a')
  await eventually('the container is gone', async () => (await client.exists('/box')) === null)
  expect(await client.exists('/later')).not.toBeNull()
})

test('getEphemerals lists the ephemeral znodes of the session', async () => {
  const client = open()
  await client.create('/workers', null)
  const ephemeralPath = await client.create('/workers/e-', null, { ephemeral: true, sequential: true })
  expect(await client.getEphemerals('/workers')).toEqual([ephemeralPath])
})

test('contradictory create options and a TTL of zero are refused', async () => {
  const client = open()
  for (const options of [{ ephemeral: true, ttlMs: 5 }, { container: true, sequential: true }, { ttlMs: 0 }])
    await expect(client.create('/none', null, options)).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))
})
