import type { Replica } from '../../../chain/state.ts'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { checkEarlyAnswer, type SentEarlyAnswer } from '../rules/early-answers.ts'
import { ChainInvariantObserver } from './chain-observer.ts'
import { LeaseInvariantObserver } from './lease-observer.ts'
import { RaftInvariantObserver } from './raft-observer.ts'
import { ReplicaRuleObserver } from './replica-observer.ts'
import { CommittedZnodeTreeObserver, type TreeCommitListener } from './tree-observer.ts'
import type {
  InvariantObserverOptions,
  ObservedCluster,
  ObservedCoordinator,
  ObservedServer,
} from './view.ts'

/**
 * Sees all processes at once and checks every invariant of protocol/invariants.ts, over all members and all
 * time. `checkAfterEvent` is cheap enough to call after each event. `checkWholeState` verifies the whole
 * state, and is called occasionally and at the end. Both throw a `Violation`.
 *
 * @example
 * const observer = new ClusterInvariantObserver(view)
 * observer.checkAfterEvent('n1') // after each event of n1
 * observer.checkWholeState()
 */
export class ClusterInvariantObserver {
  readonly #view: ObservedCluster
  // `coordinatorsSetBack` replaces the next two observers.
  raft: RaftInvariantObserver
  tree: CommittedZnodeTreeObserver
  readonly chains: ChainInvariantObserver
  readonly replicas: ReplicaRuleObserver
  readonly leases: LeaseInvariantObserver
  /** The check function of each process, by process name. */
  readonly #checksByProcess = new Map<string, () => void>()

  constructor(view: ObservedCluster, options: InvariantObserverOptions = {}) {
    this.#view = view
    this.chains = new ChainInvariantObserver(view, options)
    const committedState = {
      committed: (chain: string) => this.chains.committed(chain).last,
      config: (chain: string) => this.tree.config(chain),
      isFenced: (server: string) => this.tree.isFenced(server),
      renewableLeaseMs: (server: string) => this.tree.renewableLeaseMs(server),
    }
    this.replicas = new ReplicaRuleObserver(view, committedState, options)
    this.leases = new LeaseInvariantObserver(view, committedState, options)
    this.tree = new CommittedZnodeTreeObserver(view, this.#treeListener)
    this.raft = new RaftInvariantObserver(view, this.#onCommit)
  }

  readonly #onCommit = (entry: LogEntry, who: string): void => {
    this.leases.beforeTreeChanges()
    this.tree.commit(entry, who)
  }

  readonly #treeListener: TreeCommitListener = {
    onConfig: (before, config) => {
      this.chains.onConfig(before, config)
      this.leases.onConfig(before, config)
    },
    onLeaseStated: (server, ms, isRenewal) => this.leases.onLeaseStated(server, ms, isRenewal),
  }

  /**
   * Checks one process after it has handled an event. Unknown names are ignored. A delayed call could report
   * a false violation, because it would check a read against a configuration that was committed after the
   * read.
   */
  checkAfterEvent(name: string): void {
    let checkAfterEvent = this.#checksByProcess.get(name)
    if (checkAfterEvent === undefined) {
      checkAfterEvent = this.#createCheck(name)
      this.#checksByProcess.set(name, checkAfterEvent)
    }
    checkAfterEvent()
  }

  /** Replaces the usual check that follows each event of the process `name`. */
  replaceCheck(name: string, checkAfterEvent: () => void): void {
    this.#checksByProcess.set(name, checkAfterEvent)
  }

  #createCheck(name: string): () => void {
    const server = this.#view.servers.find((one) => one.name === name)
    if (server !== undefined) return () => this.checkServer(server)
    const coordinator = this.#view.coordinators.find((one) => one.name === name)
    if (coordinator === undefined) return () => {}
    return () => this.#checkCoordinator(coordinator)
  }

  #checkCoordinator(coordinator: ObservedCoordinator): void {
    this.raft.checkAfterEvent(coordinator)
    this.tree.checkAfterEvent(coordinator)
  }

  /**
   * Checks one server. This is also called between two messages that the server handles in one event-loop
   * iteration.
   */
  checkServer(server: ObservedServer): void {
    this.chains.checkAfterEvent(server)
    this.replicas.checkAfterEvent(server)
    this.leases.checkAfterEvent(server)
  }

  /** Checks all logs, trees and clean stores as a whole, which is slow. */
  checkWholeState(): void {
    for (const coordinator of this.#view.coordinators) this.#checkCoordinator(coordinator)
    for (const server of this.#view.servers) this.checkServer(server)
    this.raft.checkWholeState()
    this.tree.checkWholeState()
    this.chains.checkWholeState()
  }

  /** Called when a tail answers a version query with its commit point. `epoch` is the epoch of the reply. */
  versionAnswered(replica: Replica, epoch: number): void {
    this.chains.versionAnswered(replica)
    this.replicas.versionAnswered(replica, epoch)
  }

  /** Called when a member sends an early answer. */
  answeredEarly(server: ObservedServer, sent: SentEarlyAnswer): void {
    this.chains.checkAfterEvent(server)
    checkEarlyAnswer(this.chains.committed(sent.chain), sent, server.name)
    this.chains.onAcknowledged(server, sent.chain, sent.answer.at)
  }

  /** Called when a head tells a client that the write with this version has happened. */
  acknowledged(server: ObservedServer, chain: ChainId, version: number): void {
    this.chains.checkAfterEvent(server)
    this.chains.onAcknowledged(server, chain, version)
  }

  /** An operator has emptied the disk of a process that is down. */
  onWiped(name: string): void {
    this.raft.onWiped(name)
    this.chains.onWiped(name)
  }

  /**
   * Called when all coordinators have lost data, and keep only their first `keptCount` committed entries.
   * `configOnServers` returns the newest configuration of a chain that any data server knows. The chain's
   * next configuration is checked against that one.
   */
  coordinatorsSetBack(keptCount: number, configOnServers: (chain: string) => ChainConfig | null): void {
    this.leases.beforeTreeChanges()
    const entries = this.raft.committed.slice(0, keptCount)
    const { onLeaseStated, onConfig } = this.#treeListener
    const newest = new Map<string, ChainConfig>()
    // The other observers have seen the kept entries before, so they must not hear of them again.
    let isReplaying = true
    this.tree = new CommittedZnodeTreeObserver(this.#view, {
      onLeaseStated: (server, ms, isRenewal) => {
        if (!isReplaying) onLeaseStated?.(server, ms, isRenewal)
      },
      onConfig: (_, config) => {
        if (isReplaying) return
        const candidates = [newest.get(config.chain) ?? null, configOnServers(config.chain)]
        const before = candidates.reduce((a, b) => ((a?.epoch ?? 0) >= (b?.epoch ?? 0) ? a : b))
        if (before !== null && config.epoch <= before.epoch) return this.chains.onConfigInLostEpoch(config)
        newest.set(config.chain, config)
        onConfig(before, config)
      },
    })
    for (const entry of entries) this.tree.commit(entry, 'an old copy')
    isReplaying = false
    this.raft = new RaftInvariantObserver(this.#view, this.#onCommit, entries)
  }

  /**
   * An operator has ordered a reset of this chain, which may lose data. Call this before the order can take
   * effect.
   */
  onResetOrdered(chain: string): void {
    this.chains.onResetOrdered(chain)
    this.replicas.onResetOrdered(chain)
  }
}
