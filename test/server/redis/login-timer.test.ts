import { expect, onTestFinished, test, vi } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import type { LoginResult } from '../../../runtime/security/logins.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { startSoloServer } from '../../support/solo-server.ts'

const ANN: Principal = { name: 'ann', member: false, grants: [] }

/** Sends AUTH to a server at which the time for the login ends while the password is being checked. */
async function logInSlowly(result: LoginResult): Promise<RedisWire> {
  const login = async (): Promise<LoginResult> => {
    await new Promise((resolve) => setImmediate(resolve))
    const timer = after.mock.calls.find(([ms]) => ms === REDIS_LISTENER_LIMITS.loginTimeoutMs)
    const [, onTimeout] = timer ?? expect.unreachable('the connection has no login timer')
    onTimeout()
    return result
  }
  const solo = await startSoloServer({ access: { ...UNRESTRICTED_AUTHENTICATOR, initial: null, login } })
  const after = vi.spyOn(solo.listener.environment.timers, 'after')
  onTestFinished(async () => {
    after.mockRestore()
    await solo.close()
  })
  const wire = await RedisWire.open(solo.listener.port)
  wire.send(encodeRequest(['AUTH', 'ann', 'password']))
  return wire
}

test('the correct password that came in time is accepted, however long its check takes', async () => {
  const wire = await logInSlowly(ANN)
  expect(await wire.reply()).toBe('+OK\r\n')
  expect(await wire.ask('ACL', 'WHOAMI')).toContain('ann')
})

test('a wrong password does not keep the connection open beyond its check', async () => {
  const wire = await logInSlowly('refused')
  await wire.untilClosed()
})
