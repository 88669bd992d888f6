/** A connection has a limited time to log in. That time may end while its password is being checked. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import type { LoginResult } from '../../../runtime/security/logins.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { startSoloServer } from '../../support/solo-server.ts'

const ANN: Principal = { name: 'ann', member: false, grants: [] }

/** Sends AUTH to a server whose login timer fires during the password check. That check gives `result`. */
async function logInSlowly(result: LoginResult): Promise<RedisWire> {
  const login = vi.fn<() => Promise<LoginResult>>()
  const solo = await startSoloServer({ access: { ...UNRESTRICTED_AUTHENTICATOR, initial: null, login } })
  const { timers } = solo.listener.environment
  const realAfter = timers.after.bind(timers)
  const setTimer = vi.spyOn(timers, 'after')
  onTestFinished(async () => {
    setTimer.mockRestore()
    await solo.close()
  })

  // The login timer is only recorded, so that the real clock cannot close the connection.
  let fireLoginTimer: () => void = () => expect.unreachable('the connection has no login timer')
  setTimer.mockImplementation((ms, onTimeout) => {
    if (ms !== REDIS_LISTENER_LIMITS.loginTimeoutMs) return realAfter(ms, onTimeout)
    fireLoginTimer = onTimeout
    return realAfter(ms, () => {})
  })
  login.mockImplementation(async () => {
    await nextIteration()
    fireLoginTimer()
    return result
  })

  const wire = await RedisWire.open(solo.listener.port)
  wire.send(encodeRequest(['AUTH', 'ann', 'password']))
  return wire
}

test('a correct password is accepted although the login timer fires during its check', async () => {
  const wire = await logInSlowly(ANN)
  expect(await wire.reply()).toBe('+OK\r\n')
  expect(await wire.ask('ACL', 'WHOAMI')).toContain('ann')
})

test('a wrong password does not keep the connection open beyond its check', async () => {
  const wire = await logInSlowly('refused')
  await expect.poll(() => wire.closed).toBe(true)
})
