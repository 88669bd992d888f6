import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import { memberAt, membersOf, ms, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'

const LOCK_OR_TEMPORARY_FILE = /(^|\/)lock$|takeover|tmp|temp/
const STOP_MS_MAX = 8000

const isAlive = (pid: number) => {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

async function stop(process: StoreProcess): Promise<void> {
  const { pid, name } = process
  if (pid === null) throw new Error(`${name} does not run`)
  const began = performance.now()
  expect(await process.stop(STOP_MS_MAX), `exit status of ${name}`).toBe(0)
  console.log(`${name} stopped in ${ms(performance.now() - began)}`)
  expect(isAlive(pid)).toBe(false)
}

async function restartHeadAndTail(cluster: LocalCluster, load: ClusterLoad): Promise<void> {
  for (const position of ['head', 'tail'] as const) {
    const name = await memberAt(cluster, position)
    await stop(cluster.process(name))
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
    const process = cluster.process(name)
    await stop(process)
    await until('there is a leader', async () => (await cluster.leader()) !== null)
    await load.progress()
    load.cut(`without ${process.name}`)
    process.start()
    await until('it is back', async () => (await cluster.coordinatorStatus(process.name))?.leader != null)
  }
  await cluster.untilWhole()
}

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
  'SIGTERM ends each process with status 0 and leaves nothing behind; its data is there when it returns',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: 2000 }, async (testing) => {
      const { cluster } = testing
      const load = await ClusterLoad.start(testing, { timeoutMs: 60_000 })
      await load.progress()
      load.cut('undisturbed')

      await restartHeadAndTail(cluster, load)
      await restartLeaderAndFollower(cluster, load)

      for (const process of [...cluster.servers, ...cluster.coordinators]) await stop(process)
      expectNoLeftoverFiles(cluster)

      for (const process of cluster.processes) process.start()
      await cluster.untilWhole()
      await load.progress()
      await load.verify()
      expect(load.errors).toEqual([])
    }),
)
