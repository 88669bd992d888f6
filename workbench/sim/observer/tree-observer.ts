import { CoordinatorStateMachine } from '../../../coordinator/process/state-machine.ts'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { ZnodeCommandResult } from '../../../coordinator/znodes/apply.ts'
import { NO_SESSION, type ZnodeCommand } from '../../../coordinator/znodes/command.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import type { SessionOwnerConnection, ZnodeChange, ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { type ChainConfig, parseChainConfigJson } from '../../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import {
  CLUSTER_ZNODE_PATHS,
  clusterOptionsFromJson,
  leaseFenceFromJson,
  leaseFencePath,
  leaseMsFromJson,
  leasePath,
} from '../../../runtime/cluster-znodes.ts'
import { assertInvariant } from '../rules/violation.ts'
import type { ObservedCluster, ObservedCoordinator } from './view.ts'

const CHAINS_PREFIX = `${CLUSTER_ZNODE_PATHS.chains}/`
const LEASES_PREFIX = `${CLUSTER_ZNODE_PATHS.leases}/`
const decoder = new TextDecoder()

/** Receives the changes that the coordinators have committed. */
export interface TreeCommitListener {
  /** A configuration was written. `before` is the one that it replaces. */
  onConfig(before: ChainConfig | null, config: ChainConfig): void
  /** A server has written the length of its lease. `isRenewal` is false if the write created the znode. */
  onLeaseStated?(server: string, ms: number, isRenewal: boolean): void
}

/** The kinds of watches that a coordinator distinguishes. */
export type WatchKind = 'data' | 'child'

/**
 * The observer's own copy of the znode tree, to which each entry is applied when it commits. It tells what
 * was true at each zxid, even while coordinators are down. The tree of each coordinator must equal it.
 */
export class CommittedZnodeTreeObserver {
  readonly #view: ObservedCluster
  readonly #listener: TreeCommitListener
  readonly #machine = new CoordinatorStateMachine()
  readonly #configs = new Map<string, ChainConfig>()
  /** The zxids of all changes, ascending, by kind and path. */
  readonly #changes: Record<WatchKind, Map<string, number[]>> = { data: new Map(), child: new Map() }

  /**
   * The state of each session. `owner`: the client connection that uses the session now. `order`: the
   * `order` of that connection's last write, which counts its writes from 1. `newestByMember`: for each
   * member of the ensemble, the newest connection there that has used the session.
   */
  readonly #sessions = new Map<
    bigint,
    { owner: SessionOwnerConnection; order: number; readonly newestByMember: Map<number, number> }
  >()

  constructor(view: ObservedCluster, listener: TreeCommitListener) {
    this.#view = view
    this.#listener = listener
  }

  get zxid(): number {
    return this.tree.zxid
  }

  get tree(): ZnodeTree {
    return this.#machine.tree
  }

  get chains(): ChainId[] {
    return [...this.#configs.values()].map(({ chain }) => chain)
  }

  get options(): ClusterOptions | null {
    return clusterOptionsFromJson(this.#textOf(CLUSTER_ZNODE_PATHS.cluster))
  }

  isFenced(server: string): boolean {
    return leaseFenceFromJson(this.#textOf(leaseFencePath(server))).isRaised
  }

  /** Returns the length of the lease that a server may renew now without a write, or 0. */
  renewableLeaseMs(server: string): number {
    const { nodes } = this.tree
    const incarnations = [...(nodes.get(CLUSTER_ZNODE_PATHS.incarnations)?.children ?? [])]
    const isRegistered = incarnations.some((name) => name.slice(0, name.lastIndexOf('-')) === server)
    if (!isRegistered || !nodes.has(leasePath(server)) || this.isFenced(server)) return 0
    return leaseMsFromJson(this.#textOf(leasePath(server)))
  }

  /** Newest committed configuration of a chain. */
  config(chain: string): ChainConfig | null {
    return this.#configs.get(chain) ?? null
  }

  /**
   * Returns the zxid of the first change after the zxid `after` that would fire a watch of this kind on
   * `path`, or null.
   */
  firstChange(kind: WatchKind, path: string, after: number): number | null {
    const zxids = this.#changes[kind].get(path)
    if (zxids === undefined || (zxids.at(-1) ?? 0) <= after) return null
    let low = 0
    let high = zxids.length - 1
    while (low < high) {
      const middle = (low + high) >> 1
      if ((zxids[middle] ?? 0) > after) high = middle
      else low = middle + 1
    }
    return zxids[low] ?? null
  }

  /** Applies and checks the next entry of the committed log. `who` is the coordinator that committed it. */
  commit(entry: LogEntry, who: string): void {
    const { command, result } = this.#machine.apply(entry)
    this.#recordAndCheckOrder(command, result, who)
    for (const change of result.changes) this.#onChange(change, result.zxid)
    if (result.changes.length > 0 || result.closed.length > 0) checkEphemeralOwners(this.tree, who)
  }

  /**
   * Checks the invariant SessionFifo as commands are applied. The writes that a session sends over one
   * connection must take effect in the order of sending. Once the session has moved to another connection, no
   * write from the old one may take effect, because a session never returns to an earlier connection.
   */
  #recordAndCheckOrder(command: ZnodeCommand, result: ZnodeCommandResult, who: string): void {
    const { owner, order } = command
    for (const session of result.closed) this.#sessions.delete(session)
    if (owner === null || result.status !== 'applied' || result.err === ZK_ERRORS.SessionMoved) return
    if (result.opened !== NO_SESSION) return this.#recordAndCheckOwner(result.opened, owner, who)
    const current = this.#sessions.get(command.session)
    if (current === undefined || result.err === ZK_ERRORS.SessionExpired) return
    assertInvariant(
      'SessionFifo',
      isSameConnection(current.owner, owner) && order === current.order + 1,
      who,
      () =>
        `write ${order} of ${describeConnection(owner)} takes effect after write ${current.order} of ${describeConnection(current.owner)}`,
    )
    current.order = order
  }

  /** Records a session's new owner, which must not be a connection that the session has left. */
  #recordAndCheckOwner(session: bigint, owner: SessionOwnerConnection, who: string): void {
    const current = this.#sessions.get(session)
    if (current !== undefined && isSameConnection(current.owner, owner)) return
    const newestByMember = current?.newestByMember ?? new Map<number, number>()
    const newest = newestByMember.get(owner.member) ?? -1
    assertInvariant(
      'SessionFifo',
      owner.connection > newest,
      who,
      () =>
        `${describeConnection(owner)} gets session ${session.toString(16)} back after it moved to connection ${newest}`,
    )
    newestByMember.set(owner.member, owner.connection)
    this.#sessions.set(session, { owner, order: 0, newestByMember })
  }

  #textOf(path: string): string {
    return decoder.decode(this.tree.nodes.get(path)?.data ?? new Uint8Array(0))
  }

  /** Records which watches a change would fire, and reports a new lease or configuration to the listener. */
  #onChange({ type, path }: ZnodeChange, zxid: number): void {
    this.#recordChange('data', path, zxid)
    if (type === 'deleted') this.#recordChange('child', path, zxid)
    if (type !== 'data-changed')
      this.#recordChange('child', path.slice(0, path.lastIndexOf('/')) || '/', zxid)
    if (type === 'deleted') return
    if (path.startsWith(LEASES_PREFIX))
      this.#listener.onLeaseStated?.(
        path.slice(LEASES_PREFIX.length),
        leaseMsFromJson(this.#textOf(path)),
        type === 'data-changed',
      )
    if (!path.startsWith(CHAINS_PREFIX)) return
    const name = path.slice(CHAINS_PREFIX.length)
    const config = name.includes('/') ? null : parseChainConfigJson(this.#textOf(path))
    if (config === null || config.chain !== name) return
    const before = this.config(name)
    this.#configs.set(name, config)
    this.#listener.onConfig(before, config)
  }

  #recordChange(kind: WatchKind, path: string, zxid: number): void {
    const zxids = this.#changes[kind].get(path)
    if (zxids === undefined) this.#changes[kind].set(path, [zxid])
    else if (zxids.at(-1) !== zxid) zxids.push(zxid)
  }

  /** Called after each event of a coordinator. Checks that it has applied only committed entries. */
  checkAfterEvent({ name, tree }: ObservedCoordinator): void {
    if (tree === null) return
    assertInvariant(
      'StateMachineSafety',
      tree.zxid <= this.tree.zxid,
      name,
      () => `has applied ${tree.zxid}, committed are ${this.tree.zxid}`,
    )
  }

  /** Compares the tree of each up-to-date coordinator with this one, byte by byte. This is slow. */
  checkWholeState(): void {
    checkEphemeralOwners(this.tree, 'the committed log')
    let expected: string | null = null
    for (const { name, tree } of this.#view.coordinators) {
      if (tree === null) continue
      checkEphemeralOwners(tree, name)
      if (tree.zxid !== this.tree.zxid) continue
      expected ??= String(encodeTreeSnapshot(this.tree))
      assertInvariant(
        'StateMachineSafety',
        String(encodeTreeSnapshot(tree)) === expected,
        name,
        () => `its tree differs at ${tree.zxid}`,
      )
    }
  }
}

const isSameConnection = (a: SessionOwnerConnection, b: SessionOwnerConnection) =>
  a.member === b.member && a.connection === b.connection
const describeConnection = ({ member, connection }: SessionOwnerConnection) =>
  `connection ${connection} of member ${member}`

/** EphemeralOwner: in every committed state, the session that owns an ephemeral exists. */
export function checkEphemeralOwners(tree: ZnodeTree, who: string): void {
  for (const [path, { ephemeralOwner }] of tree.nodes) {
    if (ephemeralOwner === NO_SESSION) continue
    const owner = tree.sessions.get(ephemeralOwner)
    assertInvariant(
      'EphemeralOwner',
      owner?.ephemerals.has(path) === true,
      who,
      () => `${path} at zxid ${tree.zxid} belongs to session ${ephemeralOwner.toString(16)}, which is over`,
    )
  }
}
