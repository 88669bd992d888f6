/**
 * Tests the guarantees of a session (§2.3 of the ZooKeeper paper) on three coordinators that are real
 * processes. A session *moves* when its client connects to another coordinator. A `RawClient` is a single
 * connection, which never reconnects by itself.
 */
import { test as baseTest, expect } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { CREATE_FLAGS } from '../../protocol/zookeeper/ops.ts'
import { Disconnected, Expired, RawClient, type Reply, textOf } from '../coordinator/process/raw-client.ts'
import { STORY_TIMEOUT_MS, until } from '../support/cluster.ts'
import { type Coordinators, type LocatedClient, withCoordinators } from '../support/coordinators.ts'

const CREATE_COUNT = 3000
const ACKS_BEFORE_KILL = 200
/** The requests from this index on are sent as soon as the session has moved to another coordinator. */
const FIRST_AFTER_MOVE = 2000
/** Long enough that no session expires because the machine is busy. */
const SESSION_MS = 40_000
/** How often a test is tried if a busy machine disturbs it. */
const ATTEMPTS_MAX = 5
/** The error code of a successful reply. */
const OK = 0

/**
 * Pipelines many creates while a coordinator dies. The applied creates must be in the order of the calls,
 * with at most one gap: the requests that were in flight when the coordinator died.
 *
 * @param first - the coordinator that the client uses at first, and that is killed.
 * @param folder - the znode below which the sequential znodes are created.
 * @returns whether the run was undisturbed. It is not if the client also lost another connection, as happens
 *   when a busy machine causes an election. Then the checks that need exactly one move are left out.
 */
async function pipelineAcrossMove(
  coordinators: Coordinators,
  first: string,
  folder: string,
): Promise<boolean> {
  const { client, member: currentCoordinator } = await connectedTo(coordinators, first)
  await client.ensurePath(folder)
  const ephemeralPath = await client.create(`${folder}-ephemeral`, null, { ephemeral: true })
  const { sessionId } = client.session

  let acknowledgedCount = 0
  let killing: Promise<void> | null = null
  const disconnects: { isAfterKill: boolean }[] = []
  const moved = new Promise<void>((resolve) => {
    client.onState((state) => {
      if (state === 'disconnected') disconnects.push({ isAfterKill: killing !== null })
      if (disconnects.length > 0 && state === 'connected') resolve()
    })
  })
  // The coordinator restarts only after the move. Otherwise a slow client might return to it.
  const killAndRestart = async () => {
    const victim = coordinators.cluster.process(first)
    await victim.kill()
    await moved
    victim.start()
  }

  // Request number n stores n in a sequential znode. Its outcome is 'acknowledged', or that of its error.
  const outcomes = await Promise.all(
    Array.from({ length: CREATE_COUNT }, async (_, n) => {
      if (n >= FIRST_AFTER_MOVE) await moved
      try {
        await client.create(`${folder}/n-`, String(n), { sequential: true })
        acknowledgedCount++
        if (acknowledgedCount === ACKS_BEFORE_KILL) killing = killAndRestart()
        return 'acknowledged'
      } catch (error) {
        if (!isCoordinatorError(error, 'CONNECTION_LOSS')) throw error
        return error.outcome
      }
    }),
  )
  await killing
  const movedTo = currentCoordinator()
  const isUndisturbed = disconnects.length === 1 && disconnects.every(({ isAfterKill }) => isAfterKill)

  // The requests were applied in the order of the calls, and no acknowledged one is missing.
  const applied = await numbersInOrder(client, folder)
  expect(applied).toEqual([...applied].sort((a, b) => a - b))
  const missing = outcomes.flatMap((outcome, n) => (applied.includes(n) ? [] : [{ n, outcome }]))
  expect(missing.filter(({ outcome }) => outcome === 'acknowledged')).toEqual([])

  // The session is still the same, and has kept its state.
  expect(client.session.sessionId).toBe(sessionId)
  expect((await client.exists(ephemeralPath))?.ephemeralOwner).toBe(sessionId)

  if (!isUndisturbed) return false
  expect(movedTo).not.toBe(first)
  expect(outcomes.slice(FIRST_AFTER_MOVE)).toEqual(
    Array(CREATE_COUNT - FIRST_AFTER_MOVE).fill('acknowledged'),
  )
  const gapStart = missing[0]?.n ?? 0
  expect(
    missing.map(({ n }) => n),
    'the missing requests are consecutive',
  ).toEqual(missing.map((_, i) => gapStart + i))
  return true
}

/**
 * Connects a client to the coordinator named `first`. While that coordinator has no leader, a new client
 * connects to another one instead.
 */
async function connectedTo({ client: open }: Coordinators, first: string): Promise<LocatedClient> {
  let located = open({ first, sessionTimeoutMs: SESSION_MS })
  await until(`a client is connected to ${first}`, async () => {
    await located.client.sync().catch(() => {})
    if (located.member() === first) return true
    await located.client.close()
    located = open({ first, sessionTimeoutMs: SESSION_MS })
    return false
  })
  return located
}

/** Returns the numbers that the children of `folder` hold, in the order in which they were created. */
async function numbersInOrder(client: CoordinatorClient, folder: string): Promise<number[]> {
  const names = [...(await client.getChildren(folder))].sort()
  const data = await Promise.all(names.map((name) => client.getData(`${folder}/${name}`)))
  return data.map((znode) => Number(textOf(znode.data)))
}

/** Opens an ordinary client, which connects to the leader first. */
const openAtLeader = async ({ client: open, leader }: Coordinators) =>
  open({ first: await leader(), sessionTimeoutMs: SESSION_MS }).client

const addressOf = ({ cluster }: Coordinators, name: string) => ({
  host: '127.0.0.1',
  port: cluster.port(name),
})

/** All tests share one ensemble. Each uses its own znodes, and leaves all coordinators running. */
const test = baseTest.extend<{ coordinators: Coordinators }>({
  // biome-ignore lint/correctness/noEmptyPattern: Vitest reads a fixture's dependencies from this pattern.
  coordinators: [({}, use) => withCoordinators(use), { scope: 'file' }],
})

test.for(['follower', 'leader'] as const)(
  'a session survives the death of the %s that it uses, and its requests stay in order',
  { timeout: STORY_TIMEOUT_MS },
  async (role, { coordinators }) => {
    let isUndisturbed = false
    for (let attempt = 1; !isUndisturbed; attempt++) {
      expect(attempt, 'every attempt lost a second connection').toBeLessThanOrEqual(ATTEMPTS_MAX)
      const first = await coordinators[role]()
      isUndisturbed = await pipelineAcrossMove(coordinators, first, `/${role}-${attempt}`)
      await coordinators.untilServing()
    }
  },
)

test('a lagging coordinator serves no stale data to a moved session, or after a sync', ({ coordinators }) =>
  runAndRetryOnElection(coordinators, checkFreshAfterLag))

test('a watch event arrives before any reply that shows the change', ({ coordinators }) =>
  runAndRetryOnElection(coordinators, checkEventBeforeData))

test('an expired session is refused on its old connection and on a new one', ({ coordinators }) =>
  runAndRetryOnElection(coordinators, checkExpiredIsRefused))

/**
 * Runs a check. A busy machine may cause an election, which closes every connection that has an
 * unanswered write. Only then is the check repeated, with a new znode.
 */
async function runAndRetryOnElection(
  coordinators: Coordinators,
  check: (coordinators: Coordinators, path: string) => Promise<void>,
): Promise<void> {
  const term = async () => (await coordinators.cluster.coordinatorStatus(await coordinators.leader()))?.term
  for (let attempt = 1; ; attempt++) {
    const before = await term()
    try {
      return await check(coordinators, `/${check.name}-${attempt}`)
    } catch (error) {
      const isLost = error instanceof Disconnected || isCoordinatorError(error, 'CONNECTION_LOSS')
      if (!isLost || attempt === ATTEMPTS_MAX || (await term()) === before) throw error
    }
  }
}

/** A reader at a follower watches a znode, and keeps reading it while a writer changes it. */
async function checkEventBeforeData(coordinators: Coordinators, path: string): Promise<void> {
  const { follower } = coordinators
  const writer = await openAtLeader(coordinators)
  await writer.create(path, '0')
  const reader = await RawClient.connect(addressOf(coordinators, await follower()))
  await reader.sync()
  for (let n = 1; n <= 20; n++) {
    const setsWatch = true
    await reader.getReply(path, setsWatch)
    const from = reader.arrivals.length
    const written = writer.setData(path, String(n))
    let shown = ''
    while (shown !== String(n)) {
      const replies = await Promise.all(Array.from({ length: 5 }, () => reader.get(path)))
      shown = replies.at(-1) ?? ''
    }
    await written

    const arrivals = reader.arrivals.slice(from)
    const eventIndex = arrivals.findIndex((arrival) => 'path' in arrival)
    const newDataIndex = arrivals.findIndex(
      (arrival) =>
        'response' in arrival &&
        arrival.response !== null &&
        'data' in arrival.response &&
        textOf(arrival.response.data) === String(n),
    )
    expect(eventIndex, 'an event has arrived').toBeGreaterThanOrEqual(0)
    expect(eventIndex, 'the event comes before the new data').toBeLessThan(newDataIndex)
  }
  await reader.close()
}

/** A session with an ephemeral znode stays silent until it expires. It can then neither write nor return. */
async function checkExpiredIsRefused(coordinators: Coordinators, path: string): Promise<void> {
  const { follower, leader } = coordinators
  const writer = await openAtLeader(coordinators)
  await writer.create(path, 'in time')
  // The session creates its znode on a first connection. Only its second connection has a short timeout, so
  // that the session cannot expire early.
  const firstConnection = await RawClient.connect(addressOf(coordinators, await follower()))
  expect((await firstConnection.create(`${path}/ephemeral`, '', CREATE_FLAGS.ephemeral)).err).toBe(OK)
  const { session } = firstConnection
  const secondConnection = await RawClient.connect(addressOf(coordinators, await follower()), {
    session,
    timeoutMs: 1000,
  })
  await until('the session has expired', async () => {
    await writer.sync()
    return (await writer.exists(`${path}/ephemeral`)) === null
  })
  await expect(secondConnection.set(path, 'too late')).rejects.toThrow(Disconnected)
  const reconnecting = RawClient.connect(addressOf(coordinators, await leader()), { session })
  await expect(reconnecting).rejects.toThrow(Expired)
  await writer.sync()
  expect(textOf((await writer.getData(path)).data)).toBe('in time')
}

/**
 * A paused coordinator falls behind. Until it has caught up, it must not answer a session that has seen a
 * newer state. `sync` brings it up to date.
 */
async function checkFreshAfterLag(coordinators: Coordinators, path: string): Promise<void> {
  const { cluster, follower, leader } = coordinators
  const lagging = await follower()
  const writer = await openAtLeader(coordinators)
  await writer.create(path, 'old')
  const laggingClient = await RawClient.connect(addressOf(coordinators, lagging))
  const leaderClient = await RawClient.connect(addressOf(coordinators, await leader()))
  await laggingClient.sync()

  // The follower misses a write. Its own client sends a sync and a read, which wait until it goes on.
  cluster.process(lagging).signal('SIGSTOP')
  let answers: Promise<[Reply<'sync'>, string | null]>
  try {
    await writer.setData(path, 'new')
    await leaderClient.sync()
    expect(await leaderClient.get(path)).toBe('new')
    answers = Promise.all([laggingClient.sync(), laggingClient.get(path)])
    answers.catch(() => {}) // it is awaited below
  } finally {
    cluster.process(lagging).signal('SIGCONT')
  }

  // The session that has seen the new value moves to the lagging coordinator.
  let moved = null as RawClient | null
  await until('the lagging coordinator accepts the session', async () => {
    moved = await RawClient.connect(addressOf(coordinators, lagging), {
      session: leaderClient.session,
      lastZxid: leaderClient.lastZxid,
    }).catch(() => null)
    return moved !== null
  })
  expect(await moved?.get(path), 'the read of the moved session').toBe('new')
  const [synced, fresh] = await answers
  expect(synced.err).toBe(OK)
  expect(fresh, 'the read after the sync').toBe('new')
  await Promise.all([laggingClient.close(), moved?.close()])
}
