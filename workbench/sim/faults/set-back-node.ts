/**
 * Restores a node (a data server and a coordinator) from an old copy, and starts it together with a node that
 * has missed the newest writes (coordinator/manager/restore/set-back.ts).
 * 1. The disks of one node are copied, and a second node stores a later commit.
 * 2. The second node dies. The chains drop it, and go on.
 * 3. All processes die. The two nodes return first, one with its old disks.
 * 4. The others return before the chains give up waiting for them, and an operator recovers the tree.
 *
 * The other coordinators get old disks, too. That stands for the operator, who replaces them because they
 * have entries that the majority has lost. The fault is skipped if the cluster could not detect it
 * (docs/using/GUARANTEES.md).
 */
import { servingMembers } from '../../../protocol/chain-config.ts'
import { LEASE_MS_MAX } from '../../../protocol/leases.ts'
import type { SimCluster } from '../cluster.ts'
import type { Fault } from './plan.ts'

const POLL_MS = 50

export interface SetBackNodeInjector {
  after(ms: number, run: () => void): void
  /** Kills a process, and starts it again after `downMs`. */
  crash(name: string, downMs: number): void
  /** Keeps the faults from being healed for this time. */
  delayHealing(ms: number): void
}

export type NodeSetBack = Extract<Fault, { type: 'node-set-back' }>

/**
 * @param backUpCoordinators - copies the disks of all coordinators but one, and returns what puts them back.
 */
export function setBackNode(
  cluster: SimCluster,
  injector: SetBackNodeInjector,
  { firstMember, absentMs, lateMs }: NodeSetBack,
  backUpCoordinators: (except: string) => () => void,
): void {
  const { coordinators, servers } = cluster
  const processes = [...coordinators, ...servers].map(({ name }) => name)
  const when = (holds: () => boolean, run: () => void): void =>
    holds() ? run() : injector.after(POLL_MS, () => when(holds, run))
  const isUp = (name: string) => cluster.process(name)?.alive === true
  const allChainsHaveMembers = (count: number) =>
    cluster.chains.every((chain) => {
      const config = cluster.config(chain)
      return config !== null && servingMembers(config).filter(({ server }) => isUp(server)).length >= count
    })
  const epochsAndTerms = () =>
    [
      ...cluster.chains.map((chain) => cluster.config(chain)?.epoch),
      ...coordinators.map(({ raft }) => raft?.term),
    ].join()
  const isStable = () =>
    cluster.isWhole && cluster.slotsRest && allChainsHaveMembers(3) && processes.every(isUp)

  const begin = () => {
    const [chain] = cluster.chains
    const members = cluster.members(chain)
    const [restored, absent] = [0, 1].map((i) => members[(firstMember + i) % members.length])
    const [absentCoordinator, ...otherCoordinators] = coordinators.map(({ name }) => name)
    if (chain === undefined || !restored || !absent || absentCoordinator === undefined) return
    const files = restored.copyFiles()
    const putCoordinatorsBack = backUpCoordinators(absentCoordinator)
    const epochsAndTermsAtCopy = epochsAndTerms()

    /** Waits until `absent` has committed an entry that `server` does not hold now. */
    const whenCommitted = (server: typeof restored, run: () => void) => {
      const last = server.hosted(chain)?.held?.last ?? 0
      when(() => (absent.hosted(chain)?.held?.commit ?? 0) > last, run)
    }

    const setBack = () => {
      // Without a second copy of the newer writes, nothing is promised.
      if (!allChainsHaveMembers(2)) return
      const restOfMajority = otherCoordinators.slice(0, Math.floor(otherCoordinators.length / 2))
      const returningFirst = [restored.name, absent.name, absentCoordinator, ...restOfMajority]
      // An old copy has forgotten the leases, so they run out first (docs/internals/leases.md).
      injector.delayHealing(LEASE_MS_MAX + lateMs)
      for (const { name } of [...coordinators, ...servers])
        injector.crash(name, LEASE_MS_MAX + (returningFirst.includes(name) ? 0 : lateMs))
      cluster.trace.add(
        cluster.scheduler.nowUs,
        'nemesis',
        `sets back ${restored.name} beside ${absent.name}`,
      )
      files.machine()
      cluster.atlas.onFilesLost(restored)
      putCoordinatorsBack()
    }

    // The record of the first commit is synced together with the entry of the second.
    whenCommitted(restored, () =>
      whenCommitted(absent, () => {
        if (!isStable() || epochsAndTerms() !== epochsAndTermsAtCopy) return when(isStable, begin)
        for (const name of [absent.name, absentCoordinator]) injector.crash(name, absentMs + 1)
        injector.delayHealing(absentMs + 1)
        injector.after(absentMs, setBack)
      }),
    )
  }
  when(isStable, begin)
}
