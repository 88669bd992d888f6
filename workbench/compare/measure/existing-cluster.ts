/**
 * Measures a cluster that somebody else runs. The contender and the control both use this cluster, each with
 * its own load generator.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../client/client.ts'
import { connect } from '../../../client/connect.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import { CONTENDERS } from '../description/contenders.ts'
import {
  DURABILITY_LEVELS,
  type ExperimentCaseSettings,
  type ExperimentDescription,
} from '../description/description.ts'
import type { Experiment } from '../description/experiment.ts'
import { ExperimentError } from '../description/experiment-error.ts'
import type { SerializableConnectOptions } from '../load/target.ts'
import type { ResultsRecorder } from '../results.ts'
import {
  CATENARY_CLIENT_DESCRIPTION,
  CATENARY_DURABILITY_BY_LEVEL,
  catenaryLoadTargetSpec,
  servingMembersInOrder,
} from '../systems/catenary.ts'
import type { RunningSystemUnderTest, SystemUnderTest } from '../systems/system.ts'
import { ycsbKeyName } from '../workload/fnv-hash.ts'

/** The options of the client's `connect` for a cluster that is already running. */
export type ExistingClusterOptions = SerializableConnectOptions

/** The settings that need processes of our own. */
const SETTINGS_NEEDING_OWN_PROCESSES = [
  'cpu',
  'delay',
  'bandwidth',
  'regions',
  'placement',
  'site',
  'link',
  'disk',
  'slow',
  'kill',
] as const
const DELETE_BATCH_SIZE = 1000
/**
 * The writes of a load generator that was interrupted get this long to arrive before the keys are deleted.
 */
const LAST_WRITES_MS = 300
const STATUS_TIMEOUT_MS = 3000

/**
 * Returns the description with the protocol, replicas, chains and durability that the cluster has.
 *
 * @throws {ExperimentError} the cluster cannot be reached, or a setting cannot apply to it.
 */
export async function adaptExperimentToExistingCluster(
  cluster: ExistingClusterOptions,
  description: ExperimentDescription,
): Promise<ExperimentDescription> {
  checkNeedsNoOwnProcesses(description)
  const client = await connectToCluster(cluster)
  try {
    return fitToCluster(description, await fetchClusterFacts(client))
  } finally {
    await client.close()
  }
}

/**
 * Lets `work` measure the cluster under a prefix that no other key has, and then deletes the keys.
 *
 * @throws {ExperimentError} the cluster cannot be reached, or is not the one that the experiment describes.
 */
export async function withExistingCluster(
  cluster: ExistingClusterOptions,
  { experiment, recorder }: { readonly experiment: Experiment; readonly recorder: ResultsRecorder },
  work: (system: SystemUnderTest) => Promise<void>,
): Promise<void> {
  checkNeedsNoOwnProcesses(experiment.description)
  const client = await connectToCluster(cluster)
  try {
    const facts = await fetchClusterFacts(client)
    const protocols = experiment.contenders.map(({ name }) => name)
    fitToCluster({ ...experiment.description, protocols }, facts) // only checks that it fits
    const prefix = `catenary-compare/${randomBytes(4).toString('hex')}/`
    // The key does not exist, so this only finds out whether the user may write there.
    await client.delete(prefix).catch(({ message }: Error) => {
      throw new ExperimentError(`servers: the load needs keys that begin with catenary-compare/: ${message}`)
    })
    const start = async () => asRunningSystem(client, facts, { connect: cluster, prefix })
    try {
      await work({ refusal: () => null, findInstallProblem: async () => null, start })
    } finally {
      await deleteKeys(client, prefix, experiment).catch(({ message }: Error) => {
        const what = `its keys could not be deleted; they begin with ${prefix} (${message})`
        recorder.problem({ contender: protocols[0] ?? '', what })
      })
    }
  } finally {
    await client.close()
  }
}

function connectToCluster(cluster: ExistingClusterOptions): Promise<Client> {
  return connect(cluster).catch(({ message }: Error) => {
    throw new ExperimentError(`servers: ${message}`)
  })
}

function checkNeedsNoOwnProcesses(description: ExperimentDescription): void {
  const refuse = (what: string, why: string) => {
    throw new ExperimentError(`${what}: with --servers the cluster runs already, so ${why}`)
  }
  if (description.simulate) refuse('simulate', 'it cannot be simulated')
  if (description.latencies !== undefined) refuse('latencies', 'its links cannot be changed; leave this out')
  for (const settings of [description, ...(description.cases ?? [])]) {
    const name = SETTINGS_NEEDING_OWN_PROCESSES.find((one) => settings[one] !== undefined)
    if (name !== undefined) refuse(name, 'its machines and links cannot be changed; leave this out')
    if (settings.route === 'own')
      refuse('route', 'clients cannot have a replica of their own; use spread or nearest')
  }
}

type ClusterFacts = Awaited<ReturnType<typeof fetchClusterFacts>>

/** Asks the cluster for its settings. `replicas` counts the serving members of its shortest chain. */
async function fetchClusterFacts(client: Client) {
  const answers = await client.status({ timeoutMs: STATUS_TIMEOUT_MS })
  const status = answers.find((answer) => answer.status?.cluster != null)?.status
  if (status?.cluster == null) {
    const why = answers.find(({ error }) => error !== null)?.error?.message ?? 'none has joined it yet'
    throw new ExperimentError(`servers: no server reports the settings of its cluster: ${why}`)
  }
  const { cluster: settings, configurations, version = 'unknown' } = status
  const chains = configurations.filter(
    ({ chain, removed }) => !removed && isChainMeantToExist(settings, chain),
  )
  return {
    version,
    replication: settings.replication,
    replicas: Math.min(...chains.map(({ members }) => members.filter(({ serving }) => serving).length)),
    chains: chains.length,
    durability:
      DURABILITY_LEVELS.find((name) => CATENARY_DURABILITY_BY_LEVEL[name].setting === settings.durability) ??
      'durable',
  }
}

/** Fills in the cluster's settings. Throws an `ExperimentError` if the description contradicts them. */
function fitToCluster(description: ExperimentDescription, facts: ClusterFacts): ExperimentDescription {
  const { replication, replicas, chains, durability } = facts
  const possibleProtocols = CONTENDERS.filter(
    (one) => one.kind === 'catenary' && one.replication === replication && one.deployed === undefined,
  ).map(({ name }) => name)
  const { protocols = [replication] } = description
  const wrongProtocol = protocols.find((name) => !possibleProtocols.includes(name))
  if (wrongProtocol !== undefined)
    throw new ExperimentError(
      `protocols: the cluster runs ${replication}, so it can be ${possibleProtocols.join(' or ')}, but not ${wrongProtocol}`,
    )
  const allSettings: readonly ExperimentCaseSettings[] = [description, ...(description.cases ?? [])]
  for (const name of ['replicas', 'chains', 'durability'] as const)
    if (
      allSettings.some(
        (settings) => settings[name] !== undefined && String(settings[name]) !== String(facts[name]),
      )
    )
      throw new ExperimentError(`${name}: the cluster has ${facts[name]}, and is not changed; leave this out`)
  return { ...description, protocols, replicas, chains, durability }
}

function asRunningSystem(
  client: Client,
  facts: ClusterFacts,
  connection: Parameters<typeof catenaryLoadTargetSpec>[0],
): RunningSystemUnderTest {
  const { version, replicas, replication, durability } = facts
  const { description: durabilityText, setting } = CATENARY_DURABILITY_BY_LEVEL[durability]
  const flags = [
    `--replication ${replication}`,
    `--durability ${setting}`,
    'all else as its operator has set it',
  ]
  return {
    description: {
      kind: 'catenary',
      version,
      replicas,
      durability: durabilityText,
      flags,
      client: CATENARY_CLIENT_DESCRIPTION,
    },
    servers: [],
    members: async () =>
      servingMembersInOrder(
        (await client.status({ timeoutMs: STATUS_TIMEOUT_MS })).map(({ status }) => status),
      ),
    // A client can pick one server only through a zone of that name, which this cluster does not have.
    target: (routing) => catenaryLoadTargetSpec(connection, { ...routing, near: routing.members }),
    stop: async () => {},
  }
}

/**
 * Deletes the records by their names, because not every protocol can scan. Inserted records follow the
 * initial ones in the order of their numbers, so the search ends at the first batch without any.
 */
async function deleteKeys(client: Client, prefix: string, { points }: Experiment): Promise<void> {
  await sleep(LAST_WRITES_MS)
  const initialCount = Math.max(...points.map(({ workload }) => workload.recordCount))
  const batchFrom = (first: number) =>
    Array.from({ length: DELETE_BATCH_SIZE }, (_, i) => prefix + ycsbKeyName(first + i))
  const deleteAll = (keys: readonly string[]) => Promise.all(keys.map((key) => client.delete(key)))

  for (let first = 0; first < initialCount; first += DELETE_BATCH_SIZE)
    await deleteAll(batchFrom(first).slice(0, initialCount - first))

  for (let first = initialCount; ; first += DELETE_BATCH_SIZE) {
    const keys = batchFrom(first)
    const values = await Promise.all(keys.map((key) => client.get(key)))
    const insertedKeys = keys.filter((_, i) => values[i] !== null)
    if (insertedKeys.length === 0) return
    await deleteAll(insertedKeys)
  }
}
