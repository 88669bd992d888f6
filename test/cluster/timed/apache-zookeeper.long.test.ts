/** Runs our servers and recipes with three members of Apache ZooKeeper in place of our coordinators. */
import { expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { tryLinearizableSync } from '../../../client/coordinator/session-client.ts'
import type { Client } from '../../../client/index.ts'
import { publishAtOnce, readAtOnce } from '../../../client/recipes/configuration.ts'
import { addTo } from '../../../client/recipes/counter.ts'
import { enterBarrier } from '../../../client/recipes/double-barrier.ts'
import { acquireLock, acquireSimpleLock } from '../../../client/recipes/lock.ts'
import { guardQuotaZnode } from '../../../coordinator/manager-process/quota-guard.ts'
import { sessionTimeoutBounds } from '../../../coordinator/process/listener-limits.ts'
import { negotiateSessionTimeout } from '../../../coordinator/znodes/session-clock.ts'
import { parseHostPort } from '../../../protocol/address.ts'
import { deriveZnodeAuthAndAcl } from '../../../runtime/security/znode-access.ts'
import { RawClient } from '../../coordinator/process/raw-client.ts'
import { withApacheZooKeeper } from '../../support/apache-zookeeper.ts'
import {
  memberAt,
  STORY_TIMEOUT_MS,
  type TestCluster,
  until,
  untilDropped,
  withCluster,
} from '../../support/cluster.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { expectGuarded } from '../../support/quota-guard.ts'

const TICK_MS = 200
const CHAIN_LENGTH = 3
const SESSION_TIMEOUT_MS = 3000
/** The cluster has a secret, so Apache ZooKeeper must also enforce the ACLs of the tree. */
const SECRET = 'the secret of the test cluster'

test(
  'a cluster survives the deaths of a ZooKeeper follower, the leader and a server; fencing tokens work',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withApacheZooKeeper({ tickMs: TICK_MS }, (zookeeper) =>
      withCluster(
        { ensemble: zookeeper, sessionTimeoutMs: SESSION_TIMEOUT_MS, secret: SECRET },
        async (testing) => {
          const { cluster } = testing
          const countLeases = async () => {
            const statuses = await Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
            return statuses.filter((status) => status?.replicas[0]?.isLeaseValid === true).length
          }
          const load = await ClusterLoad.start(testing)
          await until('every lease is valid', async () => (await countLeases()) === CHAIN_LENGTH)
          await load.progress()
          // `cut` only prints the longest stalls since its previous call. `verify` checks the results.
          load.cut('undisturbed')

          const follower = ((await zookeeper.leader()) + 1) % zookeeper.addresses.length
          await zookeeper.kill(follower)
          await load.progress()
          load.cut('a follower of ZooKeeper is dead')
          await zookeeper.restart(follower)

          const tail = await memberAt(cluster, 'tail')
          await cluster.process(tail).kill()
          await untilDropped(cluster, tail)
          await load.progress()
          load.cut(`${tail}, the tail, is dead`)

          await zookeeper.kill(await zookeeper.leader())
          cluster.process(tail).start()
          await cluster.untilWhole()
          await until('every lease is valid', async () => (await countLeases()) === CHAIN_LENGTH)
          await load.progress()
          load.cut('the leader of ZooKeeper is dead, the data server is back')
          await checkFencedWrites(testing)
          await load.verify()
          expect(load.errors).toEqual([])
        },
      ),
    ),
)

/** Writes a key unless it was written with a newer fencing token. Copied from docs/using/RECIPES.md. */
async function putFenced(store: Client, key: string, value: string, token: number): Promise<void> {
  for (;;) {
    const found = await store.get(key)
    const before = found === null ? null : (JSON.parse(found.text()) as { token: number })
    if (before !== null && before.token > token) throw new Error('somebody else has the lock by now')
    const next = JSON.stringify({ token, value })
    const outcome = await store.compareAndSet(key, found?.version ?? null, next)
    if (outcome.applied) return
  }
}

/** Imitates a paused client that has lost its lock. The fencing token must stop its late write. */
async function checkFencedWrites({ connect, coordinator: openSession }: TestCluster): Promise<void> {
  const [store, pausedClient, nextClient] = [await connect(), openSession(), openSession()]
  const staleLock = await acquireLock(pausedClient, '/locks/report')
  const waiting = acquireLock(nextClient, '/locks/report')
  await putFenced(store, 'report', 'first', staleLock.token)
  await nextClient.sync()
  await nextClient.delete(staleLock.path) // simulates the expiry of the paused client's session
  const newLock = await waiting
  await putFenced(store, 'report', 'second', newLock.token)
  await expect(putFenced(store, 'report', 'first, again', staleLock.token)).rejects.toThrow('somebody else')
  expect((await store.get('report'))?.text()).toBe(JSON.stringify({ token: newLock.token, value: 'second' }))
  expect(staleLock.signal.aborted).toBe(true)
  await newLock.release()
}

/** Checks that the recipes also work with Apache ZooKeeper as the ensemble. */
async function checkRecipes(clients: readonly [CoordinatorClient, CoordinatorClient]): Promise<void> {
  const [one, other] = clients
  // The double barrier lets both clients in and out.
  const inside = await Promise.all(clients.map((client) => enterBarrier(client, '/barrier', 2)))
  await Promise.all(inside.map((participant) => participant.leave()))

  // The counter loses none of four concurrent additions, so the next one returns 5.
  await Promise.all(clients.flatMap((client) => [addTo(client, '/counter'), addTo(client, '/counter')]))
  expect(await addTo(one, '/counter')).toBe(5)

  // The other client reads a published configuration whole.
  await publishAtOnce(one, '/configuration', { a: '1', b: '1' })
  // Apache ZooKeeper has no linearizable sync, and the recipe must work without it.
  expect(await tryLinearizableSync(other)).toBe(false)
  expect([...(await readAtOnce(other, '/configuration')).keys()]).toEqual(['a', 'b'])

  // The simple lock is granted and released.
  const simple = await acquireSimpleLock(other, '/simple')
  await simple.release()
}

/**
 * Returns the shortest session timeout that the server grants. It reads only the answer to the handshake,
 * because so short a session may expire before a request is answered.
 */
async function shortestSessionMs(server: string): Promise<number> {
  const address = parseHostPort(server)
  if (address === null) throw new Error(`${server} is not an address`)
  const client = await RawClient.connect(address, { timeoutMs: 1 })
  await client.hangUp()
  return client.timeoutMs
}

test(
  'the recipes work with Apache ZooKeeper, which grants sessions of at least two ticks',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withApacheZooKeeper({ tickMs: TICK_MS }, async ({ addresses, leader }) => {
      const leaderIndex = await leader()
      const one = coordinator({ servers: addresses })
      const other = coordinator({ servers: addresses })
      await checkRecipes([one, other])
      await Promise.all([one, other].map((client) => client.close()))
      expect(await shortestSessionMs(addresses[leaderIndex] ?? ''), 'at least two ticks').toBe(2 * TICK_MS)
    }),
)

test(
  'Apache ZooKeeper grants the same long sessions as our coordinators, and guards the quota’s znode',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withApacheZooKeeper({ tickMs: 2000 }, async ({ addresses }) => {
      // ZooKeeper grants at most 20 ticks. Here that is 40 s, the default limit of our coordinators.
      for (const askedMs of [30_000, 40_000, 600_000]) {
        const client = coordinator({ servers: addresses, sessionTimeoutMs: askedMs })
        await client.sync()
        const grantedByOursMs = negotiateSessionTimeout(askedMs, sessionTimeoutBounds({}))
        expect(client.session.timeoutMs).toBe(grantedByOursMs)
        await client.close()
      }

      // `guardQuotaZnode` sets an ACL, so that a client without the secret cannot put a quota on our tree.
      const access = deriveZnodeAuthAndAcl({ coordinatorPassword: SECRET })
      const [unauthenticated, operator] = [
        coordinator({ servers: addresses }),
        coordinator({ servers: addresses, ...access }),
      ]
      await operator.ensurePath('/catenary')
      expect(await guardQuotaZnode(operator, access.acl ?? [])).toEqual({ isGuarded: true, deleted: [] })
      await expectGuarded(unauthenticated, operator)
      await Promise.all([unauthenticated.close(), operator.close()])
    }),
)
