/**
 * Runs sites of separate processes, with 80 ms between them. examples.long.test.ts has the runbook for nodes.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { type LocalCluster, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { builtEntry, checkLogs, membersOf, STORY_TIMEOUT_MS, until } from '../support/cluster.ts'
import { DistantSites } from '../support/distant-sites.ts'
import { commandsBelow, Operator } from '../support/runbook.ts'

const SAMPLES = 21
const ROUND_TRIP_MS = 80

interface Story {
  readonly cluster: LocalCluster
  /** Opens a client in this site. Its own links are not delayed. */
  clientIn(site: string): Promise<Client>
  /** Runs shell commands as an operator. The address 10.0.0.1 stands for coordinator-1 and n1, and so on. */
  runCommands(...commands: string[]): Promise<void>
  /** Kills all processes of a site, and returns their names. */
  killSite(site: string): Promise<string[]>
  /** Waits until the chain has these sites, head first. Then it writes a key, and reads all earlier ones. */
  expectChainSites(order: string): Promise<void>
}

/** Runs a story on a new cluster. `servers` and `coordinators` give each process's site as one letter. */
async function withSites(
  { servers, coordinators, placement }: { servers: string; coordinators: string; placement: string },
  run: (story: Story) => Promise<void>,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-sites-'))
  const named = (prefix: string, text: string) => [...text].map((site, i) => [`${prefix}${i + 1}`, site])
  const homes = Object.fromEntries([...named('n', servers), ...named('coordinator-', coordinators)])
  const sites = new DistantSites({ homes, placement })
  const shape = { servers: servers.length, sessionTimeoutMs: 4000, hostOf: sites.hostOf }
  const cluster = await prepareLocalCluster({ directory, entry: builtEntry(), ...shape })
  const operator = new Operator(cluster)
  const clients: Client[] = []
  const clientIn = async (site: string) => {
    const client = await connect({ servers: cluster.clientServers, site, timeoutMs: 30_000 })
    clients.push(client)
    return client
  }
  const written: string[] = []
  try {
    await sites.open(cluster, ROUND_TRIP_MS)
    for (const process of cluster.processes) process.start()
    await cluster.untilWhole()
    const client = await clientIn('a')
    await run({
      cluster,
      clientIn,
      async runCommands(...commands) {
        for (const command of commands) await operator.type(command)
      },
      async killSite(site) {
        await Promise.all(sites.processesIn(site).map((name) => cluster.process(name).kill()))
        return sites.processesIn(site)
      },
      async expectChainSites(order) {
        const hasOrder = async () => (await membersOf(cluster)).map(sites.siteOf).join('') === order
        await until(`the chain is ${order}`, async () => (await hasOrder()) && cluster.isWhole(order.length))
        const key = `${written.length}: ${order}`
        // A recovery of the coordinators ends all sessions, so a write to the lost head has no known outcome.
        await client.put(key, key).catch((error) => {
          expect(error).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'indefinite' })
          return client.put(key, key)
        })
        written.push(key)
        for (const one of written) expect((await client.get(one))?.text()).toBe(one)
      },
    })
    checkLogs(cluster)
  } catch (error) {
    throw new Error(`the logs are in ${cluster.logDirectory}`, { cause: error })
  } finally {
    await Promise.all([...clients.map((client) => client.close()), operator.close(), cluster.kill()])
    await sites.close()
  }
  rmSync(directory, { recursive: true })
}

/** Times `call` repeatedly, each time after `before`. Returns the shortest and median time in round trips. */
async function roundTrips(call: () => Promise<unknown>, before = async () => {}) {
  const times: number[] = []
  for (let i = 0; i < SAMPLES; i++) {
    await before()
    const beganMs = performance.now()
    await call()
    times.push((performance.now() - beganMs) / ROUND_TRIP_MS)
  }
  times.sort((a, b) => a - b)
  return { fastest: times[0] ?? Number.NaN, median: times[Math.floor(SAMPLES / 2)] ?? Number.NaN }
}

/** Checks how many round trips between the sites each kind of request needs. */
async function checkLatencies({ clientIn }: Story): Promise<void> {
  const [near, far] = [await clientIn('a'), await clientIn('b')]
  // A read that follows `beginWrite` finds the key dirty in site a: the write is still on its way.
  let writing: Promise<unknown> = Promise.resolve()
  const beginWrite = async () => {
    await writing
    writing = near.put('key', 'value')
    await sleep(10)
  }
  const costs = {
    write: await roundTrips(() => near.put('key', 'value')),
    'clean read in a': await roundTrips(() => near.get('key')),
    'clean read in b': await roundTrips(() => far.get('key')),
    'dirty read in a': await roundTrips(() => near.get('key'), beginWrite),
  }
  await writing
  const texts = Object.entries(costs).map(([what, { median }]) => `${what} ${median.toFixed(2)}`)
  console.log(`median round trips of ${ROUND_TRIP_MS} ms: ${texts.join(', ')}`)
  // A busy machine slows calls down, so only the fastest call counts, and the upper bounds are generous.
  // A write must reach site b, which takes half a round trip, less a margin for the timers. The tail's answer
  // takes no time, because only the links between servers are delayed.
  expect(costs.write.fastest).toBeGreaterThan(0.45)
  expect(costs.write.fastest).toBeLessThan(2)
  // A dirty read needs at most one round trip, for its version query. A clean read needs none.
  expect(costs['dirty read in a'].fastest).toBeLessThan(1.5)
  expect(Math.max(costs['clean read in a'].fastest, costs['clean read in b'].fastest)).toBeLessThan(0.5)
}

// Each letter is the site of one process: 'aab' means two in site a, followed by one in site b. So n1 and n2
// are in site a, and coordinator-3 is in site b. The placement asks for two members in a, and then one in b.
const TWO_SITES = { servers: 'aabb', coordinators: 'aab', placement: 'a:2,b:1' }

test(
  'a chain in two sites is measured and scaled, survives a restart of its head, and moves to the other site',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withSites(TWO_SITES, async (story) => {
      const { cluster, expectChainSites, runCommands } = story
      await expectChainSites('aab')
      await checkLatencies(story)

      // The length of the chain changes only together with its placement.
      const ensemble = ['--coordinator', cluster.coordinatorAddresses.join(',')]
      const refused = await catenary(['scale', '--replicas', '4', ...ensemble])
      expect(refused.stderr).toContain('the placement a:2,b:1 is for 3 members in every chain, not for 4')
      const scale = (replicas: string, placement: string) =>
        catenary(['scale', '--replicas', replicas, '--placement', placement, '--wait', ...ensemble])
      expect(await scale('4', 'a:2,b:2')).toMatchObject({ status: 0 })
      await expectChainSites('aabb')
      expect(await scale('3', 'a:2,b:1')).toMatchObject({ status: 0 })
      await expectChainSites('aab')

      // While the head n1 is stopped, the spare in site b is a member instead of it.
      await cluster.process('n1').stop()
      await expectChainSites('abb')
      cluster.process('n1').start()
      await expectChainSites('aab')

      // The head moves within its site, and then to the other site.
      expect(await catenary(['chain', 'move-head', 'c0', '--to', 'n2', ...ensemble])).toMatchObject({
        status: 0,
      })
      const [head, middle] = await membersOf(cluster)
      expect({ head, middle }).toEqual({ head: 'n2', middle: 'n1' })
      // The runbook docs/operating/LARGE-CLUSTERS.md changes the placement to b:2,a:1.
      await runCommands(...commandsBelow('**Move the heads to another site**'))
      await expectChainSites('bba')
    }),
)

test('a cluster in two sites recovers from the loss of either', { timeout: 2 * STORY_TIMEOUT_MS }, () =>
  withSites(TWO_SITES, async ({ cluster, expectChainSites, runCommands, killSite }) => {
    await expectChainSites('aab')

    // Site b has a minority of the coordinators, so the cluster goes on without an operator.
    const lost = await killSite('b')
    await expectChainSites('aa')
    const addressFlags = [
      '--servers',
      cluster.clientServers.join(','),
      '--coordinator',
      cluster.address('coordinator-1'),
    ]
    await until('health names the site', async () =>
      (await catenary(['health', ...addressFlags])).stdout.includes('c0 has 0 of 1 members in site b'),
    )
    for (const name of lost) cluster.process(name).start()
    await expectChainSites('aab')

    // Site a has the majority of the coordinators, so the operator must recover the one that is left.
    await killSite('a')
    await cluster.process('coordinator-3').stop()
    await runCommands(
      'catenary coordinator recover --force-new-cluster --force --id coordinator-3 --data ./coordinator-3',
    )
    cluster.process('coordinator-3').start()
    await expectChainSites('bb')

    // Site a returns with empty directories. coordinator-4 takes the ports of coordinator-1, and
    // coordinator-5 those of coordinator-2. 2881 stands for a coordinator's peer port, and 2181 for its
    // client port.
    for (const n of [1, 2]) {
      const [id, address] = [`coordinator-${n + 3}`, `10.0.0.${n}:2881:2181`]
      await runCommands(
        `for name in coordinator-${n} n${n}; do mv $name $name.lost; done`,
        `catenary coordinator --id ${id} --data ./${id} --members ${id}=${address} --join 10.0.0.3:2181`,
        `catenary coordinator add ${id}=${address}`,
      )
      cluster.process(`n${n}`).start()
    }
    await expectChainSites('aab')
  }),
)

test(
  'a cluster in three sites recovers from the loss of each without an operator',
  { timeout: 2 * STORY_TIMEOUT_MS },
  () =>
    withSites({ servers: 'abc', coordinators: 'abc', placement: 'a:1,b:1,c:1' }, async (story) => {
      const { cluster, expectChainSites, killSite } = story
      await expectChainSites('abc')
      // Only the first site has a fixed position. The others stay in the order in which they have joined.
      for (const { site, whileLost, afterReturn } of [
        { site: 'a', whileLost: 'bc', afterReturn: 'abc' },
        { site: 'b', whileLost: 'ac', afterReturn: 'acb' },
        { site: 'c', whileLost: 'ab', afterReturn: 'abc' },
      ]) {
        const lost = await killSite(site)
        await expectChainSites(whileLost)
        for (const name of lost) cluster.process(name).start()
        await expectChainSites(afterReturn)
      }
    }),
)
