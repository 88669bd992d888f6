/**
 * Tests three things that Redis applications often do by default: they log in without a user name, flush
 * their database, and query a sentinel without a login.
 */
import { afterEach, expect, test, vi } from 'vitest'
import { type AccessGrant, grantFromText, type Principal } from '../../../protocol/access.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { createRedisAuthenticator } from '../../../server/redis/access/user-authenticator.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer | null = null
afterEach(async () => {
  await solo?.close()
  solo = null
})

const userWith = (name: string, grant: string): Principal => ({
  name,
  member: false,
  grants: [grantFromText(grant) as AccessGrant],
})

/** Starts a server whose connections begin as this user, or need a login if it is null, and connects. */
async function openAs(initial: Principal | null): Promise<RedisWire> {
  solo = await startSoloServer({ proxies: true, access: { ...UNRESTRICTED_AUTHENTICATOR, initial } })
  return RedisWire.open(solo.listener.port)
}

// A login without a user name arrives as `default`. Unless that user exists, it means the user `app`.
test.each([
  { names: ['app'], checkedAs: 'app' },
  { names: ['app', 'default'], checkedAs: 'default' },
])('with the users $names, a login as "default" is checked as $checkedAs', async ({ names, checkedAs }) => {
  const check = vi.fn()
  const users = { list: () => names.map((name) => userWith(name, 'write:')) }
  const authenticator = createRedisAuthenticator({ users, logins: { check }, certificates: null } as never)
  await authenticator.login('default', 'password', '127.0.0.1')
  expect(check).toHaveBeenCalledWith(expect.objectContaining({ name: checkedAs }))
})

const ALLOWED = /^\+OK/
const DENIED = /^-NOPERM/

// A grant is a role and a key prefix. The keys of database 1 are stored under the prefix `redis-db-1/`.
test.each([
  { grant: 'write:', database0: ALLOWED, database1: ALLOWED, all: ALLOWED },
  { grant: 'write:redis-db-1/', database0: DENIED, database1: ALLOWED, all: DENIED },
  { grant: 'write:redis-db-1/cache:', database0: DENIED, database1: DENIED, all: DENIED },
  { grant: 'read:', database0: DENIED, database1: DENIED, all: DENIED },
])('a flush needs write access to all that it deletes: $grant', async ({ grant, ...expected }) => {
  const wire = await openAs(userWith('ann', grant))
  await wire.ask('SELECT', '0')
  expect(await wire.ask('FLUSHDB')).toMatch(expected.database0)
  await wire.ask('SELECT', '1')
  expect(await wire.ask('FLUSHDB')).toMatch(expected.database1)
  expect(await wire.ask('FLUSHALL')).toMatch(expected.all)
})

test('--open-sentinel allows the commands and channels of the sentinel without a login, and no others', async () => {
  const wire = await openAs(null)
  const { listener } = solo as SoloServer
  // Without the setting, the error tells how to turn it on.
  for (const request of [
    ['SENTINEL', 'MASTERS'],
    ['SUBSCRIBE', '+switch-master'],
  ])
    expect(await wire.ask(...request)).toMatch(/^-NOAUTH .*--open-sentinel on/)

  // With the setting, a client may greet and ask the sentinel without a login.
  listener.programServices.settings = () => ({ openSentinel: true })
  const stopLoginTimer = vi.spyOn(listener.unauthenticated, 'stopTimer')
  for (const greeting of ['HELLO 2', 'CLIENT SETNAME me'])
    expect(await wire.ask(...greeting.split(' '))).not.toMatch(/^-/)
  expect(await wire.ask('SENTINEL', 'MASTERS')).toContain('mymaster')

  // All other commands and channels still need a login.
  for (const request of [
    'GET k',
    'CLIENT LIST',
    'INFO',
    'PUBLISH a b',
    'SUBSCRIBE +sdown news',
    'PSUBSCRIBE *',
    'MULTI',
  ])
    expect(await wire.ask(...request.split(' '))).toBe('-NOAUTH Authentication required.\r\n')

  // The sentinel's own channels are open.
  expect(await wire.ask('SUBSCRIBE', '+switch-master')).toContain('subscribe')
  expect(await wire.ask('PING')).toContain('pong')
  // SENTINEL MASTERS and the subscription have each stopped the timer that closes a client without a login.
  expect(stopLoginTimer).toHaveBeenCalledTimes(2)

  // Turning the setting off closes the connections that have used it.
  listener.programServices.settings = () => ({})
  listener.onSettingsChanged()
  await wire.untilClosed()
})
