import { expect, onTestFinished, test } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import {
  changeClusterOptions,
  ensureClusterParentZnodes,
} from '../../../coordinator/manager-process/cluster-znode.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import type { Logger } from '../../../runtime/logger.ts'
import { nodeControlPlaneEnvironment } from '../../../runtime/node-control-environment.ts'
import { ClusterMembershipAgent } from '../../../server/data/membership/membership.ts'
import type { DataServerForMembership } from '../../../server/data/membership/membership-options.ts'
import { Ensemble, eventually } from '../../coordinator/process/ensemble.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { useCountedTime } from '../../support/counted-time.ts'

useCountedTime()

/**
 * Creates only the part of a data server that registers at the coordinators and holds the lease. The rest of
 * the server is fake.
 */
function createAgent(coordinators: readonly string[], { sessionTimeoutMs = 2000 } = {}) {
  const warnings: string[] = []
  const bugs: unknown[] = []
  const recordLine = (...words: unknown[]) => void warnings.push(String(words.at(-1)))
  const logger: Logger = { debug: () => {}, info: () => {}, warn: recordLine, error: recordLine }
  let leases = 0
  const savedState: { options: ClusterOptions | null; learnOptions(options: ClusterOptions): void } = {
    options: null,
    learnOptions: (options) => {
      savedState.options = options
    },
  }
  const server: DataServerForMembership = {
    id: asServerId('n1'),
    clock: { nowMs: () => performance.now() },
    holds: {},
    storageError: null,
    renewLease: () => {
      leases += 1
    },
    dropLease: () => {},
    setRegistrationState: () => {},
    delegationMs: 0,
    setOtherCluster: () => {},
    loseSession: () => {},
    beginIncarnation: () => {},
    learnServer: () => {},
    learnConfig: async () => {},
    failStorage: () => {},
  }
  const membership = new ClusterMembershipAgent({
    server,
    clusterId: CLUSTER.clusterId,
    coordinators,
    sessionTimeoutMs,
    savedState,
    registration: {
      server: server.id,
      host: '127.0.0.1',
      port: 1,
      httpPort: 0,
      zone: '',
      dataId: 'd',
    },
    nextIncarnation: () => asIncarnation(2),
    environment: { ...nodeControlPlaneEnvironment(logger), onBug: (error: unknown) => void bugs.push(error) },
  })
  onTestFinished(() => membership.stop())
  /** Announces a reader, without which the agent wants no lease. Returns the number of leases so far. */
  const readAndCountLeases = () => {
    membership.noteReader(false) // this reader does not cache
    return leases
  }
  return { membership, warnings, bugs, savedState, readAndCountLeases }
}

/** Starts one coordinator that has the znodes of an empty cluster. */
async function startCoordinator(options?: Parameters<typeof Ensemble.start>[1]) {
  const ensemble = await Ensemble.start(1, options)
  const coordinators = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
  const client = coordinator({ servers: coordinators })
  onTestFinished(async () => {
    await client.close()
    await ensemble.stop()
  })
  await ensureClusterParentZnodes(client)
  await client.create('/catenary/cluster', JSON.stringify(CLUSTER))
  return { coordinators, client }
}

test('a server whose registration the coordinators refuse logs why, and registers once they accept it', async () => {
  const { coordinators, client } = await startCoordinator()
  const quota = '/zookeeper/quota/catenary'
  await client.ensurePath(quota)
  // In ZooKeeper's quota format, -1 means no limit. The hard limit of four znodes blocks the registration.
  await client.create(`${quota}/zookeeper_limits`, 'count=-1,bytes=-1=;countHardLimit=4')
  await client.create(`${quota}/zookeeper_stats`, null)

  const { membership, warnings, bugs, readAndCountLeases } = createAgent(coordinators)
  membership.start(asIncarnation(1))
  // A bug also ends this wait, so that the assertion after it shows the bug at once.
  await eventually(
    'the server logs the refusal',
    () => bugs.length > 0 || warnings.some((line) => /QuotaExceeded/.test(line)),
  )
  expect(bugs).toEqual([])
  expect(await client.exists('/catenary/servers/n1')).toBeNull()

  await client.delete(`${quota}/zookeeper_limits`)
  await eventually('it has registered', async () => (await client.exists('/catenary/servers/n1')) !== null)
  await eventually('it has a lease', () => readAndCountLeases() > 0)
})

test('a server that asks for a longer session than it gets keeps its lease', async () => {
  const { coordinators } = await startCoordinator({ maxSessionTimeoutMs: 1000 })
  const { membership, readAndCountLeases } = createAgent(coordinators, { sessionTimeoutMs: 3_600_000 })
  membership.start(asIncarnation(1))
  // If the agent timed its renewals by the hour that it has asked for, this wait would run out.
  await eventually('it renews its lease again and again', () => readAndCountLeases() > 3)
})

test('a server follows a change of the options of its cluster', async () => {
  const { coordinators, client } = await startCoordinator()
  const { membership, savedState } = createAgent(coordinators)
  membership.start(asIncarnation(1))
  await eventually('it knows the options', () => savedState.options !== null)
  expect(savedState.options?.replicationFactor).toBe(CLUSTER.replicationFactor)

  await changeClusterOptions(client, () => ({ replicationFactor: 5 }))
  await eventually('it knows what an operator has changed', () => savedState.options?.replicationFactor === 5)
})
