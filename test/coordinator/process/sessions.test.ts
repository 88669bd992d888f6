import { afterAll, beforeAll, expect, test } from 'vitest'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { CREATE_FLAGS, WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { nodeTimers } from '../../../transport/node-timers.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { Expired, type RawClient } from './raw-client.ts'

useCountedTime()

const WITH_WATCH = true
const SHORT_TIMEOUT_MS = 1_000
const LONGEST_TIMEOUT_MS = 40_000

let ensemble: Ensemble
/** A client that looks at the znodes of the other sessions. Its own session lasts throughout the tests. */
let witness: RawClient

beforeAll(async () => {
  ensemble = await Ensemble.start(3)
  witness = await ensemble.connect(1, { timeoutMs: LONGEST_TIMEOUT_MS })
})
afterAll(() => ensemble.stop())

test('an ephemeral outlives its connection but not its session, and its deletion fires watches', async () => {
  const shortLived = await ensemble.connect(await ensemble.follower(), { timeoutMs: SHORT_TIMEOUT_MS })
  await shortLived.create('/short-lived', '', CREATE_FLAGS.ephemeral)
  const lastActiveAtMs = nodeTimers.nowMs()
  await shortLived.ping()
  await shortLived.hangUp()

  await witness.sync()
  await witness.stat('/short-lived', WITH_WATCH)
  await eventually('the ephemeral is gone', () =>
    witness.events.some(({ type, path }) => type === WATCH_EVENT_TYPES.deleted && path === '/short-lived'),
  )
  const livedMs = nodeTimers.nowMs() - lastActiveAtMs
  expect(livedMs).toBeGreaterThan(SHORT_TIMEOUT_MS)
  // The clock leaves out stalls of this process, and the bound is loose. It shows that the session's own
  // timeout applied, and not the longest one of 40 s.
  expect(livedMs).toBeLessThan(SHORT_TIMEOUT_MS * 20)
  await expect(ensemble.connect(1, { session: shortLived.session })).rejects.toThrow(Expired)
})

// A coordinator grants 1 to 40 s. ZooKeeper has the same upper limit with its usual tickTime of 2 s.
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
  const alive = await ensemble.connect(await ensemble.follower(), { timeoutMs: SHORT_TIMEOUT_MS })
  await alive.create('/alive', '', CREATE_FLAGS.ephemeral)
  const untilMs = nodeTimers.nowMs() + 2.5 * SHORT_TIMEOUT_MS
  while (nodeTimers.nowMs() < untilMs) {
    expect((await alive.ping()).err).toBe(ZK_ERRORS.Ok)
    await new Promise<void>((resolve) => nodeTimers.after(SHORT_TIMEOUT_MS / 4, resolve))
  }
  await witness.sync()
  expect((await witness.stat('/alive'))?.ephemeralOwner).toBe(alive.session.id)
  await alive.close()
  await witness.sync()
  expect(await witness.stat('/alive')).toBeNull()
})

test('closing a session removes its ephemerals without waiting for its timeout', async () => {
  const client = await ensemble.connect(2, { timeoutMs: LONGEST_TIMEOUT_MS })
  expect((await client.create('/brief', '', CREATE_FLAGS.ephemeral)).err).toBe(ZK_ERRORS.Ok)
  await client.close()
  await witness.sync()
  expect(await witness.stat('/brief')).toBeNull()
  await expect(ensemble.connect(2, { session: client.session })).rejects.toThrow(Expired)
})

test('a session resumed at another member loses its old connection, and keeps its ephemeral', async () => {
  const [from, to] = [await ensemble.leader(), await ensemble.follower()]
  const oldClient = await ensemble.connect(from, { timeoutMs: LONGEST_TIMEOUT_MS })
  await oldClient.create('/moving', 'before', CREATE_FLAGS.ephemeral)
  const newClient = await ensemble.connect(to, { session: oldClient.session, lastZxid: oldClient.lastZxid })
  expect(newClient.session).toEqual(oldClient.session)
  expect(await newClient.get('/moving')).toBe('before')
  await oldClient.closed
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

test('a session counts as expired if its client has seen a zxid beyond the log', async () => {
  const client = await ensemble.connect(1)
  await client.hangUp()
  const lastZxid = client.lastZxid + 1_000_000
  await expect(ensemble.tryConnect(2, { session: client.session, lastZxid })).rejects.toBeInstanceOf(Expired)
})
