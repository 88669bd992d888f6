import type { ChainConfig } from '../protocol/chain-config.ts'
import { SLOT_COUNT, slotOf } from '../protocol/slots.ts'
import type { SimCluster } from './cluster.ts'
import type { HarshModel } from './kernel/transport.ts'
import { OtherCluster } from './other-cluster.ts'

export type FaultTarget = ReturnType<typeof faultTargetOf>

/**
 * Everything that the nemesis can see of a cluster, and what it can do to it besides faults of single
 * processes, disks and links.
 */
export function faultTargetOf(cluster: SimCluster) {
  const server = (name: string) => cluster.servers.find((one) => one.name === name)
  const coordinator = (name: string) => cluster.coordinators.find((one) => one.name === name)
  let other: OtherCluster | null = null
  return {
    scheduler: cluster.scheduler,
    network: cluster.network,
    view: cluster.view,
    /** Names of all client processes: plans name clients by their index in this list. */
    clients: [
      ...cluster.clients.map(({ process }) => process.name),
      ...cluster.znodeClients.map(({ name }) => name),
      ...cluster.furtherClients.map(({ name }) => name),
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
     * Begins the next incarnation of a process that is down. One that refuses its log stays down; that is no
     * bug.
     */
    start: (name: string) => cluster.start(name),
    /** Flips bits in a log of a process that is down. */
    rot: (name: string) => {
      server(name)?.rot()
      coordinator(name)?.rot('log')
    },
    /** Empties all disks of a process that is down. */
    wipe: (name: string) => {
      server(name)?.wipe()
      coordinator(name)?.wipe()
      cluster.observer.wiped(name)
    },
    /** Makes the network between coordinators harsh. Null: an ordinary network. */
    harshRaft: (model: HarshModel | null) => cluster.harsh.set(model),
    /** Starts another server, empty. @returns its name; null where there are enough. */
    addServer: (): string | null => {
      if (cluster.servers.length >= cluster.shape.serversMax) return null
      const added = cluster.addServer()
      added.boot()
      return added.name
    },
    ...ordersOf(cluster),
    override: (chain: string) => override(cluster, chain),
    copyCoordinators: (what: 'disks' | 'nothing') => copyCoordinators(cluster, what),
    /** Data servers reach another cluster at the addresses of our coordinators, or reach ours again. */
    giveAddressesAway: (away: boolean): void => {
      if (!away) return other?.giveAddressesBack()
      other ??= new OtherCluster(cluster)
      other.takeAddresses()
    },
    /** A client sends so many requests at once. */
    burst: (name: string, requests: number) => {
      const index = cluster.clients.findIndex(({ process }) => process.name === name)
      cluster.workloads[index]?.burst(requests)
      cluster.znodeClients.find((one) => one.name === name)?.burst(requests)
      cluster.furtherClients.find((one) => one.name === name)?.burst(requests)
    },
  }
}

/** The orders that the nemesis gives in the role of an operator. */
function ordersOf(cluster: SimCluster) {
  let drains = 0
  let wanted = cluster.shape.replicationFactor
  return {
    /** Orders a server to be drained. Every other order does not wait for a replacement. */
    drain: (name: string) => cluster.operator.drain(name, drains++ % 2 === 0 ? 'at-once' : 'once-replaced'),
    undrain: (name: string) => cluster.operator.undrain(name),
    /** Changes how many members each chain is to have; null: as many as in the beginning. */
    scale: (replicas: number | null) => {
      const next = replicas ?? cluster.shape.replicationFactor
      if (next !== wanted) cluster.operator.scale(next)
      wanted = next
    },
    /**
     * Orders slots to be moved to a chain, among them some that clients use now. @returns takes the order
     * back.
     */
    moveSlots: ({ to, from, share }: { to: string; from: number; share: number }): (() => void) => {
      const used = cluster.groups.inUse.map(({ counter }) => slotOf(counter))
      const middle = used[Math.floor(from * used.length)] ?? 0
      const first = Math.max(0, Math.floor(middle - (share * SLOT_COUNT) / 2))
      const last = Math.min(SLOT_COUNT - 1, Math.ceil(middle + (share * SLOT_COUNT) / 2))
      return cluster.operator.moveSlots(presentChain(cluster, to), [[first, last]])
    },
    /** Orders that the cluster has so many chains, each with its share of the slots. */
    scaleChains: (count: number) => cluster.operator.scaleChains(count),
    /** Orders that a server becomes the head of a chain. */
    moveHead: (chain: string, name: string) => cluster.operator.moveHead(chain, name),
    /** Orders that members are moved to even out the work of the servers. */
    balance: () => cluster.operator.balance(),
    setSessionTimeout: (ms: number) => cluster.operator.setSessionTimeout(ms),
  }
}

/**
 * Copies the disks of all coordinators, or takes empty ones for the copy.
 *
 * @returns what an operator does while all coordinators are down: the copies replace their disks, and their
 * tree is repaired.
 */
function copyCoordinators(cluster: SimCluster, what: 'disks' | 'nothing'): () => void {
  const copies = what === 'nothing' ? [] : cluster.coordinators.map((one) => one.copy())
  const kept = what === 'nothing' ? 0 : cluster.observer.raft.committed.length
  return () => {
    cluster.harsh.dropLate()
    for (const one of cluster.coordinators) one.wipe()
    for (const putBack of copies) putBack()
    if (what === 'nothing') cluster.clusterId = 'founded-anew'
    cluster.observer.coordinatorsSetBack(kept, (chain) => newestRemembered(cluster, chain))
    cluster.operator.recover(cluster.servers)
  }
}

/** The newest configuration of a chain that a data server remembers. */
function newestRemembered({ servers }: SimCluster, chain: string): ChainConfig | null {
  const all = servers.flatMap(({ memory }) => memory.configurations.filter((one) => one.chain === chain))
  return all.reduce<ChainConfig | null>((best, one) => (one.epoch > (best?.epoch ?? 0) ? one : best), null)
}

/**
 * Resets a chain: of the servers that are up, the one with the newest data seeds it. The order is refused, as
 * by the manager, while a member is alive.
 */
function override(cluster: SimCluster, chain: string): boolean {
  const config = cluster.observer.tree.config(chain)
  if (config === null) return false
  const isUp = (name: string) => cluster.process(name)?.alive === true
  if (config.members.some(({ server, serving }) => serving && isUp(server))) return false
  const held = cluster.servers
    .filter(({ name }) => isUp(name))
    .map((server) => ({
      server,
      last: server.replicas?.get(config.chain)?.log.last ?? -1,
    }))
    .filter(({ last }) => last >= 0)
    .sort((a, b) => b.last - a.last)
  const best = held[0]?.server
  if (best === undefined) return false
  cluster.observer.overridden(chain)
  cluster.operator.reset(config, best.name)
  return true
}

/**
 * A plan names the chains of the beginning. If one of them has been removed, the newest chain stands for it.
 */
export const presentChain = (
  cluster: { readonly chains: readonly string[]; config(chain: string): ChainConfig | null },
  chain: string,
): string => (cluster.config(chain)?.removed ? (cluster.chains.at(-1) ?? chain) : chain)
