/**
 * Several chain managers may run, and they elect one leader. This is one manager's part in that election. It
 * lasts as long as the manager's session with the coordinators.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { type CoordinatorError, isCoordinatorError } from '../../client/coordinator/errors.ts'
import { enqueueAndAwaitTurn, type HeldZnode, precedingZnode } from '../../client/recipes/held-znode.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'

interface ManagerElectionOptions {
  readonly client: CoordinatorClient
  readonly name: string
  /** Called when `advance` may return a different result, or `claim` may have work. */
  readonly onChange: () => void
  readonly onBug: (error: unknown) => void
}

type ElectionState =
  /** This manager is not a candidate. */
  | { readonly type: 'idle' }
  /** It waits to be elected, or for the deletion of the znode of a leadership that it has lost. */
  | { readonly type: 'waiting' }
  /** It was elected, and leads until the znode's signal aborts. */
  | { readonly type: 'elected'; readonly znode: HeldZnode }
  /** The election has failed, and `advance` has not thrown the error yet. */
  | { readonly type: 'failed'; readonly error: CoordinatorError }

export class ManagerElection {
  readonly #options: ManagerElectionOptions
  #state: ElectionState = { type: 'idle' }
  /** Whether an election of this session has ever failed. It may have left its znode behind. */
  #hasFailed = false
  /** The election znodes ahead of ours, first to last, as we last saw them while we waited. */
  #ahead: readonly string[] = []
  /** The Raft term for which `claim` has deposed the other candidates. */
  #claimedRaftTerm: number | null = null

  constructor(options: ManagerElectionOptions) {
    this.#options = options
  }

  /**
   * Starts the next step of the election in the background, if one is due: this manager becomes a candidate,
   * or deletes the znode of a lost leadership.
   *
   * @returns whether this manager is the leader.
   * @throws {CoordinatorError} once for each failed election. The next call starts a new one.
   */
  advance(): boolean {
    const state = this.#state
    if (state.type === 'waiting') return false
    if (state.type === 'failed') {
      this.#state = { type: 'idle' }
      this.#hasFailed = true
      throw state.error
    }
    if (state.type === 'elected' && !state.znode.signal.aborted) return true
    this.#state = { type: 'waiting' }
    // After losing the leadership, first delete our old election znode. It may still exist, and then every
    // later candidate would wait behind it.
    const nextState =
      state.type === 'idle'
        ? this.#runAsCandidate()
        : state.znode.release().then((): ElectionState => ({ type: 'idle' }))
    nextState.then(
      (next) => this.#endWaiting(next),
      (error: unknown) => {
        if (isCoordinatorError(error)) this.#endWaiting({ type: 'failed', error })
        else this.#options.onBug(error)
      },
    )
    return false
  }

  #endWaiting(next: ElectionState): void {
    this.#state = next
    this.#ahead = []
    this.#options.onChange()
  }

  /**
   * Deletes the election znodes ahead of ours, so that this manager is elected. The manager in the process of
   * the Raft leader does this. So if that process dies, its manager is replaced as soon as Raft has a new
   * leader, before its session expires. A deposed manager that is alive may act for a moment, which is safe.
   *
   * It happens once in each Raft term, so that two coordinators that both believe that they lead do not
   * depose each other's managers again and again.
   *
   * @throws {CoordinatorError} if the connection broke. The next call tries again.
   */
  async claim(raftTerm: number): Promise<void> {
    if (this.#claimedRaftTerm === raftTerm || this.#ahead.length === 0) return
    const depose = async (name: string) => {
      try {
        await this.#options.client.delete(`${CLUSTER_ZNODE_PATHS.manager}/${name}`)
        return true
      } catch (error) {
        if (isCoordinatorError(error, 'NO_NODE')) return false
        throw error
      }
    }
    // Delete the first one last, so that no candidate in between is elected.
    const deposed = await Promise.all([...this.#ahead].reverse().map(depose))
    if (deposed.includes(true)) this.#claimedRaftTerm = raftTerm
  }

  /**
   * Becomes a candidate, and resolves when this manager is elected. This is the recipe `becomeLeader`, except
   * that it notes who is ahead. The manager stays leader while it is disconnected. That is safe, because it
   * acts only by writing znodes, and those writes fail once its session has expired.
   */
  async #runAsCandidate(): Promise<ElectionState> {
    const { client, name, onChange } = this.#options
    if (this.#hasFailed) await deleteOwnElectionZnodes(client)
    const znode = await enqueueAndAwaitTurn(client, {
      parent: CLUSTER_ZNODE_PATHS.manager,
      label: 'candidate',
      data: name,
      keepWhileCutOff: true,
      blockedBy: (own, candidates) => {
        this.#ahead = candidates.slice(0, candidates.indexOf(own))
        if (this.#ahead.length > 0) onChange()
        return precedingZnode(own, candidates)
      },
    })
    znode.signal.addEventListener('abort', onChange)
    return { type: 'elected', znode }
  }
}

/**
 * Deletes election znodes that this session left behind. A failed election leaves its znode behind if
 * an ACL denies the deletion.
 */
async function deleteOwnElectionZnodes(client: CoordinatorClient): Promise<void> {
  if ((await client.exists(CLUSTER_ZNODE_PATHS.manager)) === null) return
  for (const name of await client.getChildren(CLUSTER_ZNODE_PATHS.manager)) {
    const path = `${CLUSTER_ZNODE_PATHS.manager}/${name}`
    if ((await client.exists(path))?.ephemeralOwner === client.session.sessionId) await client.delete(path)
  }
}
