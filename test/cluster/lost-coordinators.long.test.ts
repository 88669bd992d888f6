/** Tests `catenary coordinator recover` after all coordinators, or most of them, are lost for good. */
import { chmodSync, chownSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'

const CLUSTER_OPTIONS = { sessionTimeoutMs: 1000 } as const
const INCOMPLETE_BACKUP_STATUS = 3
const ARBITRARY_UID = 4242

/** Counts the servers that are in contact with the coordinators. */
async function countServersInContact(cluster: LocalCluster): Promise<number> {
  const statuses = await Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
  return statuses.filter((status) => status?.hearsCoordinators === true).length
}

const untilAllServersInContact = (cluster: LocalCluster) =>
  until(
    'every server hears the coordinators',
    async () => (await countServersInContact(cluster)) === cluster.servers.length,
  )

const untilNoServerInContact = (cluster: LocalCluster) =>
  until('no server hears the coordinators', async () => (await countServersInContact(cluster)) === 0)

const epochOf = async (cluster: LocalCluster) => (await cluster.chain())?.epoch ?? 0

async function clusterId(testing: TestCluster): Promise<string> {
  const client = testing.coordinator()
  const { data } = await client.getData('/catenary/cluster')
  await client.close()
  return JSON.parse(new TextDecoder().decode(data)).clusterId
}

/** Recovers empty coordinators from what the data servers know. */
const recover = ({ cluster }: TestCluster, ...more: string[]) =>
  catenary([
    'coordinator',
    'recover',
    '--from-servers',
    cluster.clientServers.join(','),
    '--coordinator',
    cluster.coordinatorAddresses.join(','),
    ...more,
  ])

const filesIn = (directory: string) => [
  directory,
  ...readdirSync(directory, { recursive: true }).map((name) => join(directory, String(name))),
]

function changeOwner(uid: number, directory: string): void {
  for (const path of filesIn(directory)) chownSync(path, uid, uid)
}

/** Simulates the loss of all coordinators' disks, and starts empty coordinators at the same addresses. */
async function loseCoordinators(cluster: LocalCluster): Promise<void> {
  await Promise.all(cluster.coordinators.map(({ name }) => cluster.wipe(name)))
  for (const child of cluster.coordinators) child.start()
}

async function createApplicationZnodes(testing: TestCluster): Promise<void> {
  const app = testing.coordinator()
  await app.create('/app', 'first')
  for (const value of ['second', 'third']) await app.setData('/app', value)
  const names = [0, 1].map(() => app.create('/app/n-', 'queued', { sequential: true }))
  expect(await Promise.all(names)).toEqual(['/app/n-0000000000', '/app/n-0000000001'])
  await app.close()
}

async function expectApplicationZnodes(testing: TestCluster): Promise<void> {
  const app = testing.coordinator()
  const { data, stat } = await app.getData('/app')
  expect(new TextDecoder().decode(data)).toBe('third')
  expect(stat.version, 'the znode was changed twice').toBe(2)
  // The name of a sequential znode ends with ten digits. The numbers 0 and 1 must not be used again.
  expect(Number((await app.create('/app/n-', '', { sequential: true })).slice(-10))).toBeGreaterThan(1)
  await app.close()
}

async function expectIncompleteBackup(cluster: LocalCluster): Promise<void> {
  const file = join(cluster.options.directory, 'lost.backup')
  const taken = await catenary(['backup', 'take', file, '--servers', cluster.clientServers.join(',')])
  // The backup is incomplete, because it lacks the coordinators' tree.
  expect(taken, taken.stderr).toMatchObject({ status: INCOMPLETE_BACKUP_STATUS })
  expect(await catenary(['backup', 'verify', file])).toMatchObject({ status: INCOMPLETE_BACKUP_STATUS })
}

/** Restarts the servers with empty coordinators. The recovery must refuse until every member answers. */
async function recoverAfterFullStop(testing: TestCluster): Promise<void> {
  const { cluster } = testing
  await cluster.stop()
  await loseCoordinators(cluster)
  const [n1, ...others] = cluster.servers
  for (const server of others) server.start()
  await until('n3 answers', async () => (await cluster.serverStatus('n3')) !== null)
  const status = await catenary(['status', '--servers', cluster.clientServers.join(',')])
  // The reason depends on whether n3 has reached the empty coordinators yet.
  expect(status.stdout).toMatch(
    /! n3 is not ready: (this server is not registered at the coordinators|the coordinators serve another)/,
  )
  const withoutN1 = await recover(testing, '--timeout', '3s')
  expect(withoutN1.status).toBe(1)
  expect(withoutN1.stderr).toContain('n1, a member in epoch')

  n1?.start()
  await until('n1 answers', async () => (await cluster.serverStatus('n1')) !== null)
  const withN1 = await recover(testing)
  expect(withN1, withN1.stderr).toMatchObject({ status: 0 })
}

test(
  'all coordinators are lost: new ones recover the chain from the servers, and no acknowledged write is lost',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(CLUSTER_OPTIONS, async (testing) => {
      const { cluster } = testing
      const id = await clusterId(testing)
      const load = await ClusterLoad.start(testing)
      await load.progress()
      const epochBefore = await epochOf(cluster)
      await createApplicationZnodes(testing)
      const coordinatorFlags = ['--coordinator', cluster.coordinatorAddresses.join(',')]
      const file = join(cluster.options.directory, 'monday.backup')
      expect(await catenary(['backup', 'take', file, ...coordinatorFlags])).toMatchObject({ status: 0 })

      // All coordinators die.
      await Promise.all(cluster.coordinators.map((child) => child.kill()))
      await untilNoServerInContact(cluster)
      await expectIncompleteBackup(cluster)

      // Empty coordinators recover the cluster's identity and its chain from the running servers.
      await loseCoordinators(cluster)
      const first = await recover(testing)
      expect(first, first.stderr).toMatchObject({ status: 0 })
      expect(await clusterId(testing)).toBe(id)
      await until('the chain has a higher epoch', async () => (await epochOf(cluster)) > epochBefore)
      await cluster.untilWhole()
      await load.progress()

      // A second recovery finds nothing to do.
      const repeated = await recover(testing, '--json')
      expect(repeated, repeated.stderr).toMatchObject({ status: 0 })
      expect(JSON.parse(repeated.stdout)).toMatchObject({ written: [] })
      await load.verify()

      // The servers do not have the znodes of applications, so those come from the backup.
      const restored = await catenary(['restore', file, '--tree', ...coordinatorFlags])
      expect(restored, restored.stderr).toMatchObject({ status: 0 })
      await expectApplicationZnodes(testing)

      // The coordinators are lost once more, and this time the servers stop, too.
      await recoverAfterFullStop(testing)
      await cluster.untilWhole()
      await load.verify()
    }),
)

function listCoordinators(cluster: LocalCluster) {
  // This timeout is longer than the test's, so the test fails if the command waits for a majority.
  const flags = ['--coordinator', cluster.coordinatorAddresses.join(','), '--timeout', '1h']
  return catenary(['coordinator', 'list', '--json', ...flags])
}

/** Makes one surviving coordinator an ensemble of its own. */
function forceNewCluster(cluster: LocalCluster, name: string) {
  const flags = ['--id', name, '--data', cluster.dataDirectory(name)]
  return catenary(['coordinator', 'recover', '--force-new-cluster', ...flags])
}

async function expectLostMajorityIsReported(cluster: LocalCluster): Promise<void> {
  const listed = await listCoordinators(cluster)
  const { majority, members } = JSON.parse(listed.stdout)
  expect(listed.status).toBe(1)
  expect(majority).toBe(false)
  const [survivor, lost] = [{ answers: true }, { answers: false }]
  expect(members).toMatchObject([survivor, lost, lost])

  await untilNoServerInContact(cluster)
  const status = await catenary(['status', '--servers', cluster.clientServers.join(',')])
  expect(status.stdout).toContain('! no server reaches a majority of the coordinators')
}

/** Recovers a stopped coordinator, and checks that its files keep their owner. */
async function forceNewClusterAsOperator(cluster: LocalCluster, name: string): Promise<void> {
  const directory = cluster.dataDirectory(name)
  const ownUid = process.getuid?.() ?? 0
  // Coordinators run under their own Unix account, and operators run as root.
  const coordinatorUid = ownUid === 0 ? ARBITRARY_UID : ownUid
  chmodSync(cluster.options.directory, 0o711) // lets the coordinator's account reach its directory
  changeOwner(coordinatorUid, directory)
  const forced = await forceNewCluster(cluster, name)
  expect(forced, forced.stderr).toMatchObject({ status: 0 })
  expect(filesIn(directory).filter((path) => statSync(path).uid !== coordinatorUid)).toEqual([])
  changeOwner(ownUid, directory)
}

test(
  'two of three coordinators are lost: the survivor forms an ensemble, and servers ignore the two on return',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(CLUSTER_OPTIONS, async (testing) => {
      const { cluster } = testing
      const [survivor, ...lost] = cluster.coordinators
      if (survivor === undefined) throw new Error('no coordinators')
      const client = testing.coordinator()
      await client.create('/app', 'of an application')
      await client.close()
      const load = await ClusterLoad.start(testing)
      await load.progress()

      // Two coordinators die. The survivor cannot be recovered while it runs.
      await Promise.all(lost.map((child) => child.kill()))
      const whileRunning = await forceNewCluster(cluster, survivor.name)
      expect(whileRunning.status).toBe(1)
      expect(whileRunning.stderr).toContain('in use')
      await expectLostMajorityIsReported(cluster)

      // The stopped survivor becomes an ensemble of one.
      await survivor.kill()
      await forceNewClusterAsOperator(cluster, survivor.name)
      survivor.start()
      await untilAllServersInContact(cluster)
      await cluster.untilWhole()

      // The coordinators that were considered lost start again, and elect their own leader. The survivor is
      // killed, so the data servers reach only these two, and must ignore them.
      for (const child of lost) child.start()
      await until('the lost ones have a leader', async () => {
        const statuses = await Promise.all(lost.map(({ name }) => cluster.coordinatorStatus(name)))
        return statuses.some((status) => status?.role === 'leader')
      })
      const epoch = await epochOf(cluster)
      await survivor.kill()
      await until('a server has refused the old ensemble', () =>
        cluster.servers.some(({ output }) => output.includes('was replaced when an operator recovered')),
      )
      await load.progress()
      expect(await epochOf(cluster)).toBe(epoch)

      // The servers return to the survivor, which still has the application's znode.
      survivor.start()
      await untilAllServersInContact(cluster)
      const listed = await listCoordinators(cluster)
      expect(listed.status, 'the two lost coordinators still run their own ensemble').toBe(1)
      expect(listed.stderr).toContain('several ensembles')
      expect(await cluster.coordinatorStatus(survivor.name)).toMatchObject({
        role: 'leader',
        leader: survivor.name,
      })
      const atSurvivor = coordinator({ servers: cluster.address(survivor.name) })
      expect(new TextDecoder().decode((await atSurvivor.getData('/app')).data)).toBe('of an application')
      await atSurvivor.close()
      await cluster.untilWhole()
      await load.verify()
    }),
)
