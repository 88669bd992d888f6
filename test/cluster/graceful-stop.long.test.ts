/**
 * Stops each kind of process with SIGTERM, while clients read and write. `load.progress` waits for more of
 * their operations, and `load.cut` only prints how long they have stalled.
 */
import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import { memberAt, membersOf, ms, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'

const LOCK_OR_TEMPORARY_FILE = /(^|\/)lock$|takeover|tmp|temp/
/** A process that has not ended after this time is killed, which fails the test. */
const STOP_MS_MAX = 8000

const isAlive = (pid: number) => {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

/** Sends SIGTERM, and checks that the process ends in time with the status 0. */
async function expectCleanStop(child: StoreProcess): Promise<void> {
  const { pid, name } = child
  if (pid === null) throw new Error(`${name} does not run`)
  const began = performance.now()
  expect(await child.stop(STOP_MS_MAX), `exit status of ${name}`).toBe(0)
  console.log(`${name} stopped in ${ms(performance.now() - began)}`)
  expect(isAlive(pid)).toBe(false)
}

async function restartHeadAndTail(cluster: LocalCluster, load: ClusterLoad): Promise<void> {
  for (const position of ['head', 'tail'] as const) {
    const name = await memberAt(cluster, position)
    await expectCleanStop(cluster.process(name))
    await until(`${name} is dropped`, async () => !(await membersOf(cluster)).includes(name))
    await load.progress()
    load.cut(`without ${name}`)
    cluster.process(name).start()
    await cluster.untilWhole()
  }
}

async function restartLeaderAndFollower(cluster: LocalCluster, load: ClusterLoad): Promise<void> {
  const leader = (await cluster.leader()) ?? ''
  const follower = cluster.coordinators.find(({ name }) => name !== leader)?.name ?? ''
  for (const name of [leader, follower]) {
    const child = cluster.process(name)
    await expectCleanStop(child)
    await until('there is a leader', async () => (await cluster.leader()) !== null)
    await load.progress()
    load.cut(`without ${name}`)
    child.start()
    await until(`${name} is back`, async () => (await cluster.coordinatorStatus(name))?.leader != null)
  }
  await cluster.untilWhole()
}

/** Checks that only the data directories and the logs exist, without lock files or temporary files. */
function expectNoLeftoverFiles(cluster: LocalCluster): void {
  const { directory } = cluster.options
  const names = cluster.processes.map(({ name }) => name)
  expect(readdirSync(directory).sort()).toEqual([...names, 'logs'].sort())
  for (const name of names) {
    const left = readdirSync(cluster.dataDirectory(name), { recursive: true, encoding: 'utf8' })
    expect(
      left.filter((file) => LOCK_OR_TEMPORARY_FILE.test(file)),
      name,
    ).toEqual([])
  }
}

test(
  'SIGTERM ends each process with status 0, leaves no lock or temporary file, and loses no data',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: 2000 }, async (testCluster) => {
      const { cluster } = testCluster
      const load = await ClusterLoad.start(testCluster, { timeoutMs: 60_000 })
      await load.progress()
      load.cut('undisturbed')

      await restartHeadAndTail(cluster, load)
      await restartLeaderAndFollower(cluster, load)

      // The servers stop first, so that they can still close their sessions at the coordinators.
      for (const child of [...cluster.servers, ...cluster.coordinators]) await expectCleanStop(child)
      expectNoLeftoverFiles(cluster)

      // After a restart, every member has all acknowledged writes, and no operation has failed.
      for (const child of cluster.processes) child.start()
      await cluster.untilWhole()
      await load.progress()
      await load.verify()
      expect(load.errors).toEqual([])
    }),
)
