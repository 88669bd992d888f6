/** Kills all data servers at once, with or without the coordinators, and checks how the chain returns. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { ManagerStatus } from '../../coordinator/manager-process/status.ts'
import type { LocalProcess } from '../../server/node/local/local-process.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { catenary } from '../cli/run-catenary.ts'
import { membersOf, ms, STORY_TIMEOUT_MS, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { tearLogEnd } from '../support/torn-log.ts'

/**
 * The clients' timeout. It is longer than any outage in these tests, so a request in flight waits for the
 * restart, and is applied exactly once.
 */
const CLIENT_TIMEOUT_MS = 60_000

/** Imitates a power cut by killing all the given processes at the same moment. */
const cutPower = (processes: readonly LocalProcess[]) => Promise.all(processes.map((child) => child.kill()))

/** Waits until the chain is whole and the load goes on. Prints how long that took, under the label `what`. */
async function untilRecovered(testing: TestCluster, load: ClusterLoad, what: string): Promise<void> {
  const began = performance.now()
  await testing.cluster.untilWhole({ timeoutMs: 60_000 })
  await load.progress()
  load.cut(`${what}: whole and working ${ms(performance.now() - began)} after the last start`)
}

test(
  'after a power cut of all processes, the chain comes back by itself with every acknowledged write',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ sessionTimeoutMs: 3000 }, async (testing) => {
      const { cluster } = testing
      // The power fails before the first write, so no log entry shows which servers were members.
      await cutPower(cluster.processes)
      for (const child of cluster.processes) child.start()
      await cluster.untilWhole()

      // The power fails under load, and one server returns later than the others.
      const load = await ClusterLoad.start(testing, { timeoutMs: CLIENT_TIMEOUT_MS })
      await load.progress()
      await cutPower(cluster.processes)
      for (const child of cluster.coordinators) child.start()
      for (const name of ['n2', 'n3']) cluster.process(name).start()
      await until('two servers serve', () => cluster.isWhole(2))
      expect((await membersOf(cluster)).sort()).toEqual(['n2', 'n3'])
      await load.progress()
      load.cut('two of three serve') // prints the longest stalls under this label
      await load.checkAt(cluster, 'n3') // n3 has every acknowledged write
      cluster.process('n1').start()
      await untilRecovered(testing, load, 'the third server returns later')

      // Only the data servers lose their power.
      await cutPower(cluster.servers)
      for (const child of cluster.servers) child.start()
      await untilRecovered(testing, load, 'all servers, while the coordinators stay up')

      await load.verify()
      expect(load.errors).toEqual([])
    }),
)

test(
  'if all data servers die within one session timeout, even the first of them may restart the chain alone',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    // The first server freezes. The timeout is long, so that the others die before they notice its silence.
    // Its session still expires well before theirs.
    withCluster({ coordinators: 1, sessionTimeoutMs: 6000 }, async ({ cluster, connect }) => {
      await cluster.untilWhole()
      const [first, ...others] = cluster.servers
      if (first === undefined) throw new Error('there are no servers')
      const client = await connect({ timeoutMs: CLIENT_TIMEOUT_MS })
      await client.put('k', 'acknowledged')

      first.signal('SIGSTOP')
      // This delay is part of the fault: the session of the first server ends 2 s before the others.
      await sleep(2000)
      await cutPower(cluster.servers)
      await until('the manager says that the chain is down', async () => {
        const manager = (await cluster.coordinatorStatus('coordinator-1'))?.['manager'] as ManagerStatus
        return manager.waiting.some(({ reason }) => reason.startsWith('c0 is down'))
      })

      // The commands tell the operator why the chain is down, although only the coordinators are reachable.
      const coordinator = cluster.coordinatorAddresses.join(',')
      const why = /c0 is down: it waits for n1 or n2 or n3 to return with its data/
      expect((await catenary(['chain', 'list', '--coordinator', coordinator])).stdout).toMatch(why)
      const servers = cluster.clientServers.join(',')
      const status = await catenary(['status', '--servers', servers, '--coordinator', coordinator])
      expect(status.stderr).toMatch(why)

      // The first server returns, and the operator shortens the wait for a second server to 500 ms.
      first.start()
      await catenary(['settings', '--alone-after', '500', '--yes', '--coordinator', coordinator])
      await until('the first server serves alone', () => cluster.isWhole(1))
      await until('its own status says what is missing', async () => {
        const { stdout } = await catenary(['status', '--servers', cluster.address(first.name)])
        return stdout.includes('! c0 is 2 short of 3 members; there is no spare server')
      })
      expect((await client.get('k'))?.text()).toBe('acknowledged')
      for (const child of others) child.start()
      await cluster.untilWhole()
    }),
)

test.each(['sync', 'interval', 'memory'] as const)(
  'durability %s: all logs have torn ends, no server counts as damaged, and the chain comes back',
  { timeout: STORY_TIMEOUT_MS },
  (durability) =>
    withCluster({ coordinators: 1, sessionTimeoutMs: 3000, durability }, async ({ cluster, connect }) => {
      await cluster.untilWhole()
      const client = await connect({ timeoutMs: CLIENT_TIMEOUT_MS })
      const keys = Array.from({ length: 30 }, (_, i) => `key-${i}`)
      for (const key of keys) await client.put(key, key.repeat(100))
      await cutPower(cluster.servers)
      // A kill loses no written bytes, so the test tears the end of each log, as a power cut may.
      for (const server of cluster.servers) {
        tearLogEnd(cluster.dataDirectory(server.name), new Rng(1).fork(server.name), durability)
        server.start()
      }
      await cluster.untilWhole()
      for (const { output } of cluster.servers) {
        expect(output).toContain('incomplete record, which was removed')
        expect(output).not.toContain('"event":"damaged"')
      }

      await client.put('afterwards', 'written')
      expect((await client.get('afterwards'))?.text()).toBe('written')
      const kept: string[] = []
      for (const key of keys) if ((await client.get(key))?.text() === key.repeat(100)) kept.push(key)
      // Without `sync`, any number of the newest writes may be lost, but none before a write that was kept.
      expect(kept).toEqual(durability === 'sync' ? keys : keys.slice(0, kept.length))
    }),
)
