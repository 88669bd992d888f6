/**
 * Sets a node (a data server and a coordinator) back, which means that it is *restored* from old copies of
 * its disks. It starts together with an *absent* node, which has missed the newest writes
 * (coordinator/manager/restore/set-back.ts).
 * 1. The disks of the node to restore are copied, and the absent node then commits a later write.
 * 2. The absent node dies. The chains drop it, and go on.
 * 3. All processes die. The two nodes return first, the restored node with its old disks.
 * 4. The others return before the chains give up waiting for them, and an operator recovers the tree.
 *
 * All coordinators except that of the absent node get old disks. For those that return late, this simulates
 * an operator who replaces them, because they hold entries that the new majority has lost. The fault is
 * skipped if the cluster could not detect it (docs/using/GUARANTEES.md).
 */
import { servingMembers } from '../../../protocol/chain-config.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { LEASE_MS_MAX } from '../../../protocol/leases.ts'
import type { SimCluster } from '../cluster.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'
import type { Fault } from './plan.ts'

const POLL_MS = 50
/**
 * The number of serving members that each chain needs at step 3: the server that will be restored, and one
 * that keeps the newer writes. Without that second copy, nothing is promised.
 */
const MEMBERS_AT_SET_BACK_MIN = 2

/** Functions with which a scenario injects faults. The nemesis provides them. */
export interface ScenarioTools {
  after(ms: number, run: () => void): void
  /** Kills a process, and starts it again after `downMs`. */
  crash(name: string, downMs: number): void
  /** Keeps the faults from being healed for `ms`. */
  delayHealing(ms: number): void
}

export type SetBackNodeFault = Extract<Fault, { type: 'node-set-back' }>

/** Copies the disks of all coordinators but one. @returns a function that puts the copies back. */
type BackUpCoordinators = (except: string) => () => void

/** The two nodes of the scenario, and the old copies of the disks. */
interface NodesAndBackups {
  readonly restored: SimDataServer
  readonly absent: SimDataServer
  readonly absentCoordinator: string
  readonly otherCoordinators: readonly string[]
  readonly putServerBack: () => void
  readonly putCoordinatorsBack: () => void
}

export class SetBackNodeScenario {
  readonly #cluster: SimCluster
  readonly #tools: ScenarioTools
  readonly #fault: SetBackNodeFault
  readonly #backUpCoordinators: BackUpCoordinators
  /** The coordinators and servers that existed when the scenario began. */
  readonly #processes: readonly string[]

  constructor(
    cluster: SimCluster,
    tools: ScenarioTools,
    fault: SetBackNodeFault,
    backUpCoordinators: BackUpCoordinators,
  ) {
    this.#cluster = cluster
    this.#tools = tools
    this.#fault = fault
    this.#backUpCoordinators = backUpCoordinators
    this.#processes = [...cluster.coordinators, ...cluster.servers].map(({ name }) => name)
  }

  begin(): void {
    this.#when(
      () => this.#isStable(),
      () => this.#copyDisks(),
    )
  }

  /** Runs step 1. It begins again if a chain or the Raft leader changes before step 2. */
  #copyDisks(): void {
    const [chain] = this.#cluster.chains
    const members = this.#cluster.members(chain)
    const [restored, absent] = [0, 1].map((i) => members[(this.#fault.firstMember + i) % members.length])
    const [absentCoordinator, ...otherCoordinators] = this.#cluster.coordinators.map(({ name }) => name)
    if (chain === undefined || !restored || !absent || absentCoordinator === undefined) return
    const putServerBack = restored.copyFiles().machine
    const putCoordinatorsBack = this.#backUpCoordinators(absentCoordinator)
    const nodes = {
      restored,
      absent,
      absentCoordinator,
      otherCoordinators,
      putServerBack,
      putCoordinatorsBack,
    }
    const epochsAndTermsAtCopy = this.#epochsAndTerms()

    // Wait for two commits, because the first one's commit record is synced only with the second entry.
    this.#whenCommitted(absent, chain, lastSeqAt(restored, chain), () =>
      this.#whenCommitted(absent, chain, lastSeqAt(absent, chain), () => {
        if (this.#isStable() && this.#epochsAndTerms() === epochsAndTermsAtCopy) this.#crashAbsentNode(nodes)
        else this.begin()
      }),
    )
  }

  /** Runs step 2. The node stays down 1 ms longer than `absentMs`, so that step 3 finds it down. */
  #crashAbsentNode(nodes: NodesAndBackups): void {
    const { absentMs } = this.#fault
    for (const name of [nodes.absent.name, nodes.absentCoordinator]) this.#tools.crash(name, absentMs + 1)
    this.#tools.delayHealing(absentMs + 1)
    this.#tools.after(absentMs, () => this.#setBack(nodes))
  }

  /** Runs steps 3 and 4. */
  #setBack(nodes: NodesAndBackups): void {
    if (!this.#allChainsHaveMembers(MEMBERS_AT_SET_BACK_MIN)) return
    const { restored, absent, absentCoordinator, otherCoordinators } = nodes
    const { coordinators, servers, trace, scheduler, atlas } = this.#cluster
    const { lateMs } = this.#fault
    const restOfMajority = otherCoordinators.slice(0, Math.floor(otherCoordinators.length / 2))
    const returningFirst = [restored.name, absent.name, absentCoordinator, ...restOfMajority]
    // An old copy has forgotten the leases, so they must expire first (docs/internals/leases.md).
    this.#tools.delayHealing(LEASE_MS_MAX + lateMs)
    for (const { name } of [...coordinators, ...servers])
      this.#tools.crash(name, LEASE_MS_MAX + (returningFirst.includes(name) ? 0 : lateMs))
    trace.add(scheduler.nowUs, 'nemesis', `sets back ${restored.name} beside ${absent.name}`)
    nodes.putServerBack()
    atlas.onFilesLost(restored)
    nodes.putCoordinatorsBack()
  }

  /** Whether the cluster is healthy, and each chain can lose the absent node and keep enough members. */
  #isStable(): boolean {
    const areAllUp = this.#processes.every((name) => this.#isUp(name))
    const canLoseMember = this.#allChainsHaveMembers(MEMBERS_AT_SET_BACK_MIN + 1)
    return this.#cluster.isWhole && this.#cluster.areSlotMovesDone && canLoseMember && areAllUp
  }

  #allChainsHaveMembers(count: number): boolean {
    return this.#cluster.chains.every((chain) => {
      const config = this.#cluster.config(chain)
      return (
        config !== null && servingMembers(config).filter(({ server }) => this.#isUp(server)).length >= count
      )
    })
  }

  #isUp(name: string): boolean {
    return this.#cluster.process(name)?.alive === true
  }

  /** Returns a string that changes whenever a chain's epoch or a coordinator's Raft term does. */
  #epochsAndTerms(): string {
    const epochs = this.#cluster.chains.map((chain) => this.#cluster.config(chain)?.epoch)
    return [...epochs, ...this.#cluster.coordinators.map(({ raft }) => raft?.term)].join()
  }

  /** Calls `run` once the server has committed an entry after `afterSeq`. */
  #whenCommitted(server: SimDataServer, chain: ChainId, afterSeq: number, run: () => void): void {
    this.#when(() => (server.hosted(chain)?.held?.commit ?? 0) > afterSeq, run)
  }

  #when(holds: () => boolean, run: () => void): void {
    if (holds()) run()
    else this.#tools.after(POLL_MS, () => this.#when(holds, run))
  }
}

const lastSeqAt = (server: SimDataServer, chain: ChainId): number => server.hosted(chain)?.held?.last ?? 0
