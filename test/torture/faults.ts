/** The kinds of faults that the torture test injects into a cluster of real processes. */

/**
 * The kinds of faults:
 * - `kill`: SIGKILL, and a restart later.
 * - `pause`: SIGSTOP, for less or more than the session timeout.
 * - `partition`: packets between some processes are dropped, in one direction or both.
 * - `slow`: a link has little bandwidth or a long delay.
 * - `disk-full`: the disk has no free space for a while.
 * - `power-cut`: the process is killed, and its unsynced data is lost.
 * - `scale`: an operator changes the number of members of the chains, and changes it back.
 * - `chains`: chains are added or removed.
 * - `move`: slots move to another chain.
 * - `rebalance`: members and heads move.
 * - `kill-manager`: the manager is killed while slots move.
 */
export const TORTURE_FAULT_KINDS = [
  ...(['kill', 'pause', 'partition', 'slow', 'disk-full', 'power-cut'] as const),
  ...(['scale', 'chains', 'move', 'rebalance', 'kill-manager'] as const),
] as const
export type TortureFaultKind = (typeof TORTURE_FAULT_KINDS)[number]

/**
 * The target of a fault. Roles are looked up when the fault strikes, because they depend on what happened
 * before.
 */
export type TortureFaultTarget =
  | { readonly type: 'member'; readonly chain: number; readonly position: 'head' | 'middle' | 'tail' }
  | { readonly type: 'server'; readonly index: number }
  | { readonly type: 'leader' }
  | { readonly type: 'coordinator'; readonly index: number }
  | { readonly type: 'all-servers' }
  | { readonly type: 'all-coordinators' }
  | { readonly type: 'everything' }
  /** The fault changes the number of members of all chains to `replicas`. */
  | { readonly type: 'chains'; readonly replicas: number }
  /** The fault changes the number of chains to `chains`. */
  | { readonly type: 'cluster'; readonly chains: number }
  | { readonly type: 'slots' | 'members' | 'manager' }

/**
 * Which processes the victim of a partition cannot reach. `processes` means all except the clients, so
 * clients can still query the isolated server.
 */
export type UnreachableGroup = 'peers' | 'coordinators' | 'servers' | 'clients' | 'processes' | 'everyone'
/** `in`: packets to the victim vanish. `out`: packets from it vanish. */
export type PartitionDirection = 'both' | 'in' | 'out'

export interface PlannedFault {
  readonly kind: TortureFaultKind
  /** Time after the beginning of the torture. */
  readonly atMs: number
  readonly lastsMs: number
  readonly target: TortureFaultTarget
  /**
   * For a partition, the processes from which the victim is cut off, and the direction. Null for other
   * faults.
   */
  readonly cut: { readonly side: UnreachableGroup; readonly way: PartitionDirection } | null
}

/** Whether a fault hits so many processes that no part of the cluster can make progress. */
export const haltsWholeCluster = ({ target }: PlannedFault) =>
  target.type === 'everything' || target.type === 'all-servers' || target.type === 'all-coordinators'

/** A fault that was injected. Its times are on the history recorder's clock. */
export interface InjectedFault {
  readonly kind: string
  readonly what: string
  readonly fromUs: number
  /** The time at which the fault ended. The cluster may need longer to recover. */
  readonly toUs: number
}

const targetText = (target: TortureFaultTarget): string => {
  switch (target.type) {
    case 'member':
      return `${target.position} of c${target.chain}`
    case 'leader':
      return 'Raft leader'
    case 'all-servers':
      return 'all servers'
    case 'all-coordinators':
      return 'all coordinators'
    default:
      return ''
  }
}

const WAYS = { both: 'cut off from', in: 'hears nothing of', out: 'is not heard by' } as const

/** Describes a fault in one line, such as `SIGKILL n2 (tail of c0)`. */
export function describeFault(
  { kind, target, cut, lastsMs }: PlannedFault,
  victims: readonly string[],
): string {
  const role = targetText(target)
  const who = `${victims.join(', ')}${role === '' ? '' : ` (${role})`}`
  const lasting = `for ${(lastsMs / 1000).toFixed(1)} s`
  switch (kind) {
    case 'kill':
      return `SIGKILL ${who}, down ${lasting}`
    case 'pause':
      return `SIGSTOP ${who} ${lasting}`
    case 'partition':
      return `partition: ${who} ${WAYS[cut?.way ?? 'both']} ${cut?.side ?? 'everyone'} ${lasting}`
    case 'slow':
      return `slow link to ${who} ${lasting}`
    case 'disk-full':
      return `disk of ${who} full ${lasting}`
    case 'scale':
      return `${who} is to have ${target.type === 'chains' ? target.replicas : 0} members ${lasting}`
    case 'chains':
      return `the number of chains is to be ${target.type === 'cluster' ? target.chains : 0}`
    case 'move':
      return 'slots move to another chain'
    case 'rebalance':
      return 'members and heads are rebalanced'
    case 'kill-manager':
      return `slots move, and SIGKILL ${who} (manager), down ${lasting}`
    case 'power-cut':
      return `power cut at ${who}, down ${lasting}`
  }
}
