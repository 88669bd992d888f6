/** Tests strong reads when leases end: because all coordinators are away, or because a server is paused. */
import { expect, test } from 'vitest'
import type { DataServerStatus } from '../../../protocol/status.ts'
import {
  memberAt,
  ms,
  type Position,
  STORY_TIMEOUT_MS,
  type TestCluster,
  until,
  untilDropped,
  withCluster,
} from '../../support/cluster.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { DirectServer } from '../../support/direct-server.ts'

const CHAIN_LENGTH = 3
/** The longest time in which no request of a kind may complete. It is generous, for a busy machine. */
const STALL_MAX_MS = 4000
const REJOIN_TIMEOUT_MS = 40_000
const WAITING_READS = 20
const SESSION_TIMEOUT_MS = 2000

async function statuses({ cluster }: TestCluster): Promise<DataServerStatus[]> {
  const found = await Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
  return found.filter((status) => status !== null)
}

/** Counts the servers that have a lease, and so could answer a strong read locally. */
const countLeases = async (testing: TestCluster) =>
  (await statuses(testing)).filter(({ replicas }) => replicas[0]?.isLeaseValid).length

/** Counts the strong reads that servers without a lease have answered, after a barrier through the chain. */
const countBarrierReads = async (testing: TestCluster) =>
  (await statuses(testing)).reduce((sum, { replicas }) => sum + (replicas[0]?.counters.barrierReads ?? 0), 0)

test(
  'all coordinators are away for longer than any lease: reads and writes go on (docs/internals/leases.md)',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: SESSION_TIMEOUT_MS }, async (testing) => {
      const { cluster } = testing
      const load = await ClusterLoad.start(testing)
      await load.progress()
      load.cut('undisturbed')

      await Promise.all(cluster.coordinators.map((process) => process.kill()))
      const epoch = (await cluster.chain())?.epoch
      await until('no lease is valid', async () => (await countLeases(testing)) === 0)
      const before = await countBarrierReads(testing)
      // Wait for 300 more requests of each kind.
      await load.progress(300)
      expect(await countBarrierReads(testing)).toBeGreaterThan(before)
      // `cut` returns the longest stall of each kind of request since the previous call, in ms.
      const stalls = load.cut('without coordinators')
      expect(stalls.reads).toBeLessThan(STALL_MAX_MS)
      expect(stalls.cleanReads).toBeLessThan(STALL_MAX_MS)
      expect(stalls.writes).toBeLessThan(STALL_MAX_MS)
      expect((await cluster.chain())?.epoch).toBe(epoch)

      for (const process of cluster.coordinators) process.start()
      await until('every lease is valid', async () => (await countLeases(testing)) === CHAIN_LENGTH)
      await cluster.untilWhole()
      await load.progress()
      load.cut('coordinators are back')
      await load.verify()
      expect(load.errors).toEqual([])
    }),
)

/**
 * Checks that a paused server returns no stale value:
 * 1. A server is paused while it has a clean key and a lease.
 * 2. Its session expires. The other servers continue and overwrite the key.
 * 3. When the server wakes up, reads of that key are waiting in its sockets, and more arrive until it has
 *    joined again. It must refuse them or return the new value, although its own state still says that it is
 *    a member and that the key is clean.
 */
async function checkPausedMember(testing: TestCluster, position: Position): Promise<void> {
  const { cluster } = testing
  const victim = await memberAt(cluster, position)
  const client = await testing.connect()
  // This connection sends requests only to the victim, and never retries elsewhere.
  const direct = await DirectServer.open(cluster, victim)
  const key = `paused/${victim}`
  await client.put(key, 'old')
  await until(`${victim} answers a strong read`, async () => (await direct.get([key])).ok)

  cluster.process(victim).signal('SIGSTOP')
  const beganMs = performance.now()
  await untilDropped(cluster, victim)
  const overwrite = await client.put(key, 'new')
  if (!overwrite.applied) throw new Error('a put without a condition was not applied')

  const waiting = Array.from({ length: WAITING_READS }, () => direct.get([key]))
  const lateWrite = direct.put(`late/${victim}`, 'by a former member')
  cluster.process(victim).signal('SIGCONT')

  let refused = 0
  let answered = 0
  const checkRead = (read: Awaited<(typeof waiting)[number]>) => {
    if (read.ok) {
      answered++
      expect(read.values[0]?.version, `${victim} returned an overwritten value`).toBeGreaterThanOrEqual(
        overwrite.version,
      )
    } else refused++
  }
  for (const read of await Promise.all(waiting)) checkRead(read)
  const countsAtWakeUp = { refused, answered }
  // Keep reading until the server has joined again and answers.
  while (answered === countsAtWakeUp.answered) {
    checkRead(await direct.get([key]))
    if (performance.now() - beganMs > REJOIN_TIMEOUT_MS) throw new Error(`${victim} did not serve again`)
  }

  // The result is an error code, or a version if the write was acknowledged. Then the chain must have it.
  const lateResult = await lateWrite
  if (typeof lateResult === 'number') {
    const found = await client.get(`late/${victim}`)
    expect(found?.version, 'a write that a former member acknowledged').toBe(lateResult)
  }
  console.log(
    `${position} ${victim} paused: of ${WAITING_READS} waiting reads ${countsAtWakeUp.refused} were ` +
      `refused; a write: ${lateResult}; served again after ${ms(performance.now() - beganMs)}`,
  )
  await direct.close()
  await cluster.untilWhole()
}

test(
  'a server that wakes after its removal serves no stale value (docs/internals/PROTOCOL.md, trap 2)',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: SESSION_TIMEOUT_MS }, async (testing) => {
      const load = await ClusterLoad.start(testing)
      for (const position of ['tail', 'head'] as const) {
        await load.progress()
        load.cut('undisturbed')
        await checkPausedMember(testing, position)
        await load.progress()
        load.cut(`${position} paused`)
      }
      await load.verify()
      expect(load.errors).toEqual([])
    }),
)
