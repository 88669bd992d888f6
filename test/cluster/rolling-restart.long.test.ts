/** Restarts one process after another under load, as docs/operating/UPGRADING.md describes. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { membersOf, ms, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'

const STOP_TIMEOUT_MS = 8000

const fetchPage = async (cluster: LocalCluster, name: string, path: string) => {
  const response = await fetch(`http://127.0.0.1:${cluster.httpPort(name)}${path}`).catch(() => null)
  return response === null ? null : { status: response.status, text: await response.text() }
}

const untilSynced = (cluster: LocalCluster, name: string) =>
  until(`${name} is synced`, async () => (await fetchPage(cluster, name, '/syncedz'))?.status === 200)

/** Returns the value of a metric. `metric` is its name, with the labels if it has any. */
const metricValue = (text: string | undefined, metric: string): number =>
  Number(
    text
      ?.split('\n')
      .find((line) => line.startsWith(`${metric} `))
      ?.split(' ')
      .at(-1),
  )

/** Checks a few metrics of the head and of the coordinators' leader, as a sample. */
async function checkMetrics(cluster: LocalCluster): Promise<void> {
  const [head = ''] = await membersOf(cluster)
  const metrics = (await fetchPage(cluster, head, '/metrics'))?.text
  expect(metrics).toMatch(
    /catenary_request_seconds_count\{listener="native",operation="increment",consistency=""\} \d/,
  )
  expect(metricValue(metrics, 'catenary_hears_coordinators')).toBe(1)
  expect(metricValue(metrics, 'catenary_fsync_seconds_count')).toBeGreaterThan(0)
  expect(metricValue(metrics, 'catenary_storage_ok')).toBe(1)
  const leader = (await cluster.leader()) ?? ''
  expect(
    metricValue((await fetchPage(cluster, leader, '/metrics'))?.text, 'catenary_raft_term'),
  ).toBeGreaterThan(0)
}

function checkLoggedReconfigurations(cluster: LocalCluster): void {
  const reconfigurations = cluster.servers
    .flatMap(({ output }) => output.split('\n'))
    .filter((line) => line.includes('"event":"reconfiguration"'))
    .map((line) => JSON.parse(line) as { left: string[]; why: string; msg: string })
  // The logs must report that the restarted servers left the chain. There are three such reports, or two
  // if one server was a spare at its restart.
  const leaving = reconfigurations.filter(({ left }) => left.length > 0)
  expect(leaving.length).toBeGreaterThanOrEqual(2)
  for (const { why, msg } of leaving) expect(why, msg).toMatch(/dropped from c0/)
  for (const { msg } of reconfigurations) console.log(msg)
}

/** Keeps the longest stall of each kind of request. Stalls depend on the machine, and are only printed. */
function trackStalls(load: ClusterLoad) {
  let longest = { reads: 0, cleanReads: 0, writes: 0 }
  let beganMs = performance.now()
  const recordStalls = (what: string) => {
    // `cut` returns the longest stalls since its previous call, and prints them with this label.
    const stalls = load.cut(`${what} in ${ms(performance.now() - beganMs)}`)
    beganMs = performance.now()
    longest = {
      reads: Math.max(longest.reads, stalls.reads),
      cleanReads: Math.max(longest.cleanReads, stalls.cleanReads),
      writes: Math.max(longest.writes, stalls.writes),
    }
  }

  const printLongestStalls = () => {
    const { reads, cleanReads, writes } = longest
    console.log(`longest stall: writes ${ms(writes)}, reads ${ms(reads)}, of clean keys ${ms(cleanReads)}`)
  }
  return { recordStalls, printLongestStalls }
}

test(
  'no request fails while coordinators restart during a backup, and then servers are drained and restarted',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    // The third server is a spare, without which a drain would wait.
    withCluster({ servers: 3, replication: 2 }, async (testing) => {
      const { cluster } = testing
      const load = await ClusterLoad.start(testing, { timeoutMs: 60_000 })
      await load.progress()
      load.cut('undisturbed')
      const { recordStalls, printLongestStalls } = trackStalls(load)

      // The coordinators restart one by one, and a backup must succeed meanwhile.
      const file = join(cluster.options.directory, 'meanwhile.backup')
      const ensemble = ['--coordinator', cluster.coordinatorAddresses.join(',')]
      const backup = catenary(['backup', file, ...ensemble])

      for (const { name } of cluster.coordinators) {
        const process = cluster.process(name)
        expect(await process.stop(STOP_TIMEOUT_MS), `exit status of ${name}`).toBe(0)
        process.start()
        await untilSynced(cluster, name)
        recordStalls(`${name} restarted`)
      }

      expect(await backup).toMatchObject({ status: 0 })
      expect(await catenary(['backup', 'verify', file])).toMatchObject({ status: 0 })

      // A restore into a cluster that has data must be refused.
      const restore = catenary(['restore', file, '--servers', cluster.clientServers.join(',')])

      // Meanwhile the servers are drained and restarted one by one.
      const tree = testing.coordinator()
      for (const { name } of cluster.servers) {
        const process = cluster.process(name)
        await tree.ensurePath(`/catenary/drain/${name}`) // as `catenary chain drain` does
        await until(`${name} is drained`, async () => !(await membersOf(cluster)).includes(name))
        expect(await process.stop(STOP_TIMEOUT_MS), `exit status of ${name}`).toBe(0)
        process.start()
        await tree.delete(`/catenary/drain/${name}`) // as `catenary chain add` does
        await untilSynced(cluster, name)
        await cluster.untilWhole()
        recordStalls(`${name} drained and restarted`)
      }
      expect(await restore).toMatchObject({ status: 1, stderr: expect.stringContaining('is not empty') })

      // No write was lost, and no request has failed.
      await load.progress()
      await load.verify()
      expect(load.errors).toEqual([])
      printLongestStalls()

      // The restarted processes serve their metrics, and the logs explain the changes of the chain.
      await checkMetrics(cluster)
      checkLoggedReconfigurations(cluster)
    }),
)
