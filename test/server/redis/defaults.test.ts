/**
 * Tests three things that Redis applications often do by default: they log in without a user name, flush
 * their database, and query a sentinel without a login.
 */
import { afterEach, expect, test, vi } from 'vitest'
import { type AccessGrant, grantFromText, type Principal } from '../../../protocol/access.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/logins.ts'
import { createRedisAuthenticator } from '../../../server/redis/access/user-logins.ts'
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

async function openAs(initial: Principal | null): Promise<RedisWire> {
  solo = await startSoloServer({ proxies: true, access: { ...UNRESTRICTED_AUTHENTICATOR, initial } })
  return RedisWire.open(solo.listener.port)
}

test.each([
  [['app'], 'app'],
  [['app', 'default'], 'default'],
])('with the users %j, the name default means %s', async (names, name) => {
  const check = vi.fn()
  const users = { list: () => names.map((each) => userWith(each, 'write:')) }
  await createRedisAuthenticator({ users, logins: { check }, certificates: null } as never).login(
    'default',
    'p',
    '',
  )
  expect(check).toHaveBeenCalledWith(expect.objectContaining({ name }))
})

test.each([
  ['write:', ['0', '1', 'all']],
  ['write:redis-db-1/', ['1']],
  ['write:redis-db-1/cache:', []],
  ['read:', []],
])('the grant %s may flush the databases %j', async (grant, allowed) => {
  const wire = await openAs(userWith('ann', grant))
  for (const database of ['0', '1', 'all']) {
    await wire.ask('SELECT', database)
    const reply = await wire.ask(database === 'all' ? 'FLUSHALL' : 'FLUSHDB')
    expect(reply).toMatch((allowed as string[]).includes(database) ? /^\+OK/ : /^-NOPERM/)
  }
})

test('a setting opens the commands and channels of the sentinel, and nothing else', async () => {
  const wire = await openAs(null)
  const { listener } = solo as SoloServer
  for (const question of [
    ['SENTINEL', 'MASTERS'],
    ['SUBSCRIBE', '+switch-master'],
  ])
    expect(await wire.ask(...question)).toMatch(/^-NOAUTH .*--open-sentinel on/)
  listener.programServices.settings = () => ({ openSentinel: true })
  const stopTimer = vi.spyOn(listener.unauthenticated, 'stopTimer')
  for (const greeting of ['HELLO 2', 'CLIENT SETNAME me'])
    expect(await wire.ask(...greeting.split(' '))).not.toMatch(/^-/)
  expect(await wire.ask('SENTINEL', 'MASTERS')).toContain('mymaster')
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
  expect(await wire.ask('SUBSCRIBE', '+switch-master')).toContain('subscribe')
  expect(await wire.ask('PING')).toContain('pong')
  expect(stopTimer).toHaveBeenCalledTimes(2)
  listener.programServices.settings = () => ({})
  listener.onSettingsChanged()
  await wire.untilClosed()
})
