import type { ChainConfig } from '../../protocol/chain-config.ts'
import { rebuildsDamagedMembers } from '../../protocol/replication.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import type { SimCluster } from './cluster.ts'
import { replaceCoordinator } from './control/replace-coordinator.ts'
import { beginReset, type ResetFault, type ResetTools } from './faults/reset.ts'
import { type ScenarioTools, type SetBackNodeFault, SetBackNodeScenario } from './faults/set-back-node.ts'
import { ForeignSimCluster } from './foreign-cluster.ts'
import type { MessageFaultRates } from './kernel/transport.ts'
import { ReserveChecker } from './rules/reserve.ts'
import { Violation } from './rules/violation.ts'

export type ClusterFaults = ReturnType<typeof createClusterFaults>

/**
 * The interface through which the nemesis inspects and acts on the cluster. It injects most faults of
 * single processes, disks and links into the objects that `process`, `disk` and `network` give it.
 */
export function createClusterFaults(cluster: SimCluster) {
  const server = (name: string) => cluster.servers.find((one) => one.name === name)
  const coordinator = (name: string) => cluster.coordinators.find((one) => one.name === name)
  const reserves = new ReserveChecker()
  let foreignCluster: ForeignSimCluster | null = null
  return {
    scheduler: cluster.scheduler,
    network: cluster.network,
    view: cluster.view,
    /** Names of all client processes: plans name clients by their index in this list. */
    clients: [
      ...cluster.clients.map(({ process }) => process.name),
      ...cluster.znodeClients.map(({ name }) => name),
      ...cluster.pluggableClients.map(({ name }) => name),
    ],
    get chains() {
      return cluster.chains
    },
    /** Adds a line to the trace. */
    note: (text: string) => cluster.trace.add(cluster.scheduler.nowUs, 'nemesis', text),
    config: (chain: string) => cluster.config(chain),
    /** Name of the process that runs the manager now. */
    manager: () => [...cluster.managers].find(([, manager]) => manager.status().leads)?.[0] ?? null,
    process: (name: string) => cluster.process(name),
    disk: (name: string) => server(name)?.disk ?? coordinator(name)?.disk ?? null,
    /**
     * Restarts a process that is down. A process that rejects its damaged log stays down, which is not a bug.
     */
    start: (name: string) => cluster.start(name),
    /** Flips bits in a log of a process that is down. */
    flipBitOnDisk: (name: string) => {
      server(name)?.flipBitOnDisk()
      coordinator(name)?.flipBitOnDisk('log')
    },
    /** Returns the data server with this name, if its protocol rebuilds a damaged member by itself. */
    repairableServer: (name: string) =>
      rebuildsDamagedMembers(cluster.shape.replication) ? server(name) : undefined,
    atlas: cluster.atlas,
    /** Empties all disks of a process that is down. */
    wipe: (name: string) => {
      server(name)?.wipe()
      coordinator(name)?.wipe()
      cluster.observer.onWiped(name)
    },
    /** Whether the ensemble has admitted all coordinators, and each of them has learnt of the ensemble. */
    areCoordinatorsAdmitted: (): boolean =>
      cluster.coordinators.every(({ knowsEnsemble }) => knowsEnsemble) &&
      cluster.observer.raft.members.every(({ directory }) => directory !== undefined),
    replaceCoordinator: (name: string) => replaceCoordinator(cluster, name),
    /**
     * Makes the network between coordinators lose, duplicate and delay messages. Null restores the normal
     * network.
     */
    setRaftMessageFaults: (rates: MessageFaultRates | null) => cluster.messageFaults.set(rates),
    /** Starts an additional, empty server. @returns its name, or null if the maximum is reached. */
    addServer: (): string | null => {
      if (cluster.servers.length >= cluster.shape.serversMax) return null
      const added = cluster.addServer()
      added.boot()
      return added.name
    },
    ...createOperatorCommands(cluster),
    /** Begins the scenario in which a chain goes on from a server that lacks acknowledged writes. */
    beginReset: (tools: ResetTools, fault: ResetFault) => beginReset(cluster, tools, fault),
    backUpCoordinators: () => backUpCoordinators(cluster),
    wipeCoordinators: () => wipeCoordinators(cluster),
    /** Begins the scenario in which one node is restored from an old backup. */
    setBackNode: (tools: ScenarioTools, fault: SetBackNodeFault) =>
      new SetBackNodeScenario(cluster, tools, fault, (except) => backUpCoordinators(cluster, except)).begin(),
    /** Gives our coordinators' addresses to another cluster, which then answers the data servers. */
    giveAddressesAway: (): void => {
      foreignCluster ??= new ForeignSimCluster(cluster)
      foreignCluster.takeAddresses()
    },
    takeAddressesBack: (): void => foreignCluster?.giveAddressesBack(),
    /** Fails the run if a chain has grown into the reserve of a full disk. */
    checkReserves: () => {
      try {
        reserves.check(cluster.servers, cluster.chains)
      } catch (error) {
        if (!(error instanceof Violation)) throw error
        cluster.fail('invariant', error.message)
      }
    },
    /** Makes a client send a burst of requests at once. */
    burst: (name: string, requests: number) => {
      const index = cluster.clients.findIndex(({ process }) => process.name === name)
      cluster.workloads[index]?.burst(requests)
      cluster.znodeClients.find((one) => one.name === name)?.burst(requests)
      cluster.pluggableClients.find((one) => one.name === name)?.burst(requests)
    },
  }
}

/** The operator commands that the nemesis can issue. */
function createOperatorCommands(cluster: SimCluster) {
  let drainCount = 0
  let replicationFactor = cluster.shape.replicationFactor
  return {
    /**
     * Drains a server: removes it from its chains. Drains alternate between removing the server immediately
     * and waiting for a replacement first.
     */
    drain: (name: string) =>
      cluster.operator.drain(name, drainCount++ % 2 === 0 ? 'at-once' : 'once-replaced'),
    undrain: (name: string) => cluster.operator.undrain(name),
    /** Sets the replication factor of all chains. Null restores the initial value. */
    scale: (replicas: number | null) => {
      const next = replicas ?? cluster.shape.replicationFactor
      if (next !== replicationFactor) cluster.operator.scale(next)
      replicationFactor = next
    },
    /**
     * Orders that a range of hash slots moves to the chain `to`. The range includes keys that clients are
     * using.
     *
     * @param from - a number from 0 to 1 that picks one of the keys in use. The range is centred on its slot.
     * @param share - the share of all slots that the range has.
     * @returns a function that cancels the order.
     */
    moveSlots: ({ to, from, share }: { to: string; from: number; share: number }): (() => void) => {
      const slotsInUse = cluster.groups.inUse.map(({ counter }) => slotOfKey(counter))
      const middle = slotsInUse[Math.floor(from * slotsInUse.length)] ?? 0
      const first = Math.max(0, Math.floor(middle - (share * SLOT_COUNT) / 2))
      const last = Math.min(SLOT_COUNT - 1, Math.ceil(middle + (share * SLOT_COUNT) / 2))
      return cluster.operator.moveSlots(resolveFaultTargetChain(cluster, to), [[first, last]])
    },
    /** Sets the number of chains. Each chain gets an equal share of the slots. */
    scaleChains: (count: number) => cluster.operator.scaleChains(count),
    /** Orders that a server becomes the head of a chain. */
    moveHead: (chain: string, name: string) => cluster.operator.moveHead(chain, name),
    /** Orders that members are moved to even out the work of the servers. */
    balance: () => cluster.operator.balance(),
  }
}

/**
 * Backs up the disks of all coordinators other than `except`.
 *
 * @returns a function that restores the backup and recovers the tree. It needs all coordinators to be down.
 */
function backUpCoordinators(cluster: SimCluster, except?: string): () => void {
  const coordinators = cluster.coordinators.filter(({ name }) => name !== except)
  const restoreFunctions = coordinators.map((one) => one.copy())
  const backupLogIndex = cluster.observer.raft.committed.length
  return () => {
    cluster.messageFaults.dropLate()
    for (const one of coordinators) one.wipe()
    for (const restore of restoreFunctions) restore()
    // The coordinator that keeps its disk may have taken a snapshot since the backup.
    const knownLogIndex = Math.max(
      backupLogIndex,
      cluster.coordinators.find(({ name }) => name === except)?.snapshotIndex ?? 0,
    )
    recoverTree(cluster, knownLogIndex)
  }
}

/**
 * Empties the disks of all coordinators, which then form a cluster with a new id, and recovers the tree. Call
 * it while all coordinators are down.
 */
function wipeCoordinators(cluster: SimCluster): void {
  cluster.messageFaults.dropLate()
  for (const one of cluster.coordinators) one.wipe()
  cluster.clusterId = 'founded-anew'
  recoverTree(cluster, 0)
}

/** Recovers the tree from the data servers, after the coordinators have lost all entries after this index. */
function recoverTree(cluster: SimCluster, knownLogIndex: number): void {
  cluster.observer.coordinatorsSetBack(knownLogIndex, (chain) => newestConfigOnServers(cluster, chain))
  cluster.operator.recover(cluster.servers)
}

/** The newest configuration of a chain that a data server has on its disk, or would report to an operator. */
function newestConfigOnServers({ servers }: SimCluster, chain: string): ChainConfig | null {
  const all = servers
    .flatMap(({ savedState, server }) => [
      ...savedState.configurations,
      ...(server?.view.newestConfigs ?? []),
    ])
    .filter((one) => one.chain === chain)
  return all.reduce<ChainConfig | null>((best, one) => (one.epoch > (best?.epoch ?? 0) ? one : best), null)
}

/**
 * Returns the chain that a fault should hit. A fault plan names only the chains that existed at the start. If
 * the named chain has been removed, the newest chain is used instead.
 */
export const resolveFaultTargetChain = (
  cluster: { readonly chains: readonly string[]; config(chain: string): ChainConfig | null },
  chain: string,
): string => (cluster.config(chain)?.removed ? (cluster.chains.at(-1) ?? chain) : chain)
