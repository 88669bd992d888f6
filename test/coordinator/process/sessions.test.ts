import { afterAll, beforeAll, expect, test } from 'vitest'
import { CREATE_FLAGS, WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { nodeTimers } from '../../../transport/node-timers.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { Disconnected, Expired, type RawClient } from './raw-client.ts'

useCountedTime()

const WITH_WATCH = true
const TIMEOUT_MS = 1_000

let ensemble: Ensemble
/** A client whose session timeout is long enough to last throughout the tests. */
let observer: RawClient

beforeAll(async () => {
  ensemble = await Ensemble.start(3)
  observer = await ensemble.connect(1, { timeoutMs: 40_000 })
})
afterAll(() => ensemble.stop())

test('an ephemeral outlives its connection but not its session, and its deletion fires watches', async () => {
  const shortLived = await ensemble.connect(await ensemble.follower(), { timeoutMs: TIMEOUT_MS })
  await shortLived.create('/short-lived', '', CREATE_FLAGS.ephemeral)
  const lastActiveAtMs = nodeTimers.nowMs()
  await shortLived.ping()
  await shortLived.hangUp()

  await observer.sync()
  await observer.stat('/short-lived', WITH_WATCH)
  await eventually('the ephemeral is gone', () =>
    observer.events.some(({ type, path }) => type === WATCH_EVENT_TYPES.deleted && path === '/short-lived'),
  )
  const livedMs = nodeTimers.nowMs() - lastActiveAtMs
  expect(livedMs).toBeGreaterThan(TIMEOUT_MS)
  // The clock leaves out stalls of this process, and the bound is loose. It shows that the session's own
  // timeout applied, and not the longest one of 40 s.
  expect(livedMs).toBeLessThan(TIMEOUT_MS * 20)
  await expect(ensemble.connect(1, { session: shortLived.session })).rejects.toThrow(Expired)
})

// ZooKeeper has the same upper limit of 40 s with its usual tickTime of 2 s.
test.each([
  { askedMs: -1, grantedMs: 1_000 },
  { askedMs: 0, grantedMs: 1_000 },
  { askedMs: 2_000, grantedMs: 2_000 },
  { askedMs: 30_000, grantedMs: 30_000 },
  { askedMs: 40_000, grantedMs: 40_000 },
  { askedMs: 40_001, grantedMs: 40_000 },
  { askedMs: 2 ** 31 - 1, grantedMs: 40_000 },
])(
  'a client that asks for a session timeout of $askedMs ms gets $grantedMs ms',
  async ({ askedMs, grantedMs }) => {
    const client = await ensemble.connect(1, { timeoutMs: askedMs })
    expect(client.timeoutMs).toBe(grantedMs)
    await client.close()
  },
)

test('a session lives on beyond its timeout while it pings a follower', async () => {
  const number = await ensemble.follower()
  const alive = await ensemble.connect(number, { timeoutMs: TIMEOUT_MS })
  await alive.create('/alive', '', CREATE_FLAGS.ephemeral)
  const untilMs = nodeTimers.nowMs() + 2.5 * TIMEOUT_MS
  while (nodeTimers.nowMs() < untilMs) {
    expect((await alive.ping()).err).toBe(0)
    await new Promise<void>((resolve) => nodeTimers.after(TIMEOUT_MS / 4, resolve))
  }
  await observer.sync()
  expect((await observer.stat('/alive'))?.ephemeralOwner).toBe(alive.session.id)
  await alive.close()
  await observer.sync()
  expect(await observer.stat('/alive')).toBeNull()
})

test('closing a session removes its ephemerals without waiting for its timeout', async () => {
  const client = await ensemble.connect(2, { timeoutMs: 40_000 })
  expect((await client.create('/brief', '', CREATE_FLAGS.ephemeral)).err).toBe(0)
  await client.close()
  await observer.sync()
  expect(await observer.stat('/brief')).toBeNull()
  await expect(ensemble.connect(2, { session: client.session })).rejects.toThrow(Expired)
})

test('a session resumed at another member ends the old connection, which can no longer change anything', async () => {
  const [from, to] = [await ensemble.leader(), await ensemble.follower()]
  const oldClient = await ensemble.connect(from, { timeoutMs: 40_000 })
  await oldClient.create('/moving', 'before', CREATE_FLAGS.ephemeral)
  const newClient = await ensemble.connect(to, { session: oldClient.session, lastZxid: oldClient.lastZxid })
  expect(newClient.session).toEqual(oldClient.session)
  expect(await newClient.get('/moving')).toBe('before')
  await oldClient.closed
  await expect(oldClient.set('/moving', 'stale')).rejects.toThrow(Disconnected)
  await newClient.set('/moving', 'after')
  expect(await newClient.get('/moving')).toBe('after')
  await newClient.close()
})

test('a wrong password gets no session, and the right one still does', async () => {
  const client = await ensemble.connect(3)
  const { id, password } = client.session
  await client.hangUp()
  const wrongPassword = password.map((byte) => byte ^ 1)
  await expect(ensemble.connect(3, { session: { id, password: wrongPassword } })).rejects.toThrow(Expired)
  const resumed = await ensemble.connect(2, { session: { id, password } })
  expect(resumed.session.id).toBe(id)
  await resumed.close()
})

test('a session that has seen a zxid beyond the log counts as expired', async () => {
  const client = await ensemble.connect(1)
  await client.hangUp()
  const lastZxid = client.lastZxid + 1_000_000
  await expect(ensemble.tryConnect(2, { session: client.session, lastZxid })).rejects.toBeInstanceOf(Expired)
})
