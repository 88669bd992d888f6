import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { nullIfNoNode } from '../../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { compactionLockPath } from '../../../runtime/compaction-znodes.ts'

/**
 * A lock that lets one member of a chain compact at a time. It only spreads the load: no data depends on it.
 * An instance belongs to one session. Every method may throw a `CoordinatorError`, and may be repeated.
 */
export class CompactionLock {
  readonly #client: CoordinatorClient
  readonly #server: ServerId
  /** The path of the lock that this session holds, or may hold because a reply was lost. */
  #path: string | null = null

  constructor(client: CoordinatorClient, server: ServerId) {
    this.#client = client
    this.#server = server
  }

  /**
   * Releases any earlier lock, and takes the lock of a chain without waiting for it.
   * @returns null if this session now holds the lock, otherwise its holder, for a message to the operator.
   */
  async take(chain: ChainId): Promise<string | null> {
    await this.release()
    const path = compactionLockPath(chain)
    const znode = await nullIfNoNode(this.#client.getData(path))
    if (znode !== null) return new TextDecoder().decode(znode.data)
    await this.#client.ensurePath(CLUSTER_ZNODE_PATHS.compactionLocks)
    this.#path = path
    try {
      await this.#client.create(path, this.#server, { ephemeral: true })
      return null
    } catch (error) {
      if (isCoordinatorError(error, 'NODE_EXISTS')) return 'another server'
      throw error
    }
  }

  /** Releases the lock, if this session has one. */
  async release(): Promise<void> {
    const path = this.#path
    if (path === null) return
    // After a lost reply, this session's coordinator may not have applied the creation of the lock yet.
    await this.#client.sync(path)
    const znode = await nullIfNoNode(this.#client.getData(path))
    if (znode?.stat.ephemeralOwner === this.#client.session.sessionId) await this.#client.delete(path)
    this.#path = null
  }
}
