/** Copies znodes from one ensemble to another. */

import type { CoordinatorClient, CreateOptions } from '../../client/coordinator/client.ts'
import { CoordinatorError, isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import { CLUSTER_ROOT_PATH } from '../../runtime/cluster-znodes.ts'
import {
  aclHasRedactedDigests,
  advanceSequenceCounter,
  childPath,
  countChildrenEverCreated,
} from '../coordinators/znodes.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'

/** Maximum number of znodes that are copied at a time. */
const COPIES_IN_FLIGHT_MAX = 32
/** Subtrees that are not copied, because each ensemble has its own. */
const EXCLUDED_PATHS: readonly string[] = ['/zookeeper', CLUSTER_ROOT_PATH]
/** These errors concern one znode. Its subtree or its sequence counter is left out, and the copy goes on. */
const SKIPPABLE_ERROR_CODES = new Set(['NO_AUTH', 'INVALID_ACL', 'QUOTA_EXCEEDED', 'BAD_ARGUMENTS'])
/** A parent's sequence counter is not restored if that would take more than this many temporary children. */
const TEMPORARY_CHILDREN_MAX = 100_000
const TEMPORARY_CHILD_NAME = 'catenary-copy'

/**
 * Apache ZooKeeper uses `ephemeralOwner` for more than session ids. A container has `CONTAINER_OWNER` there.
 * A znode with a TTL has the TTL in milliseconds in the lowest `TTL_BITS` bits, and `TTL_MARK` above them.
 */
const CONTAINER_OWNER = 0x8000_0000_0000_0000n
const TTL_MARK = 0xff_0000n
const TTL_BITS = 40n

export class ZnodeCopier {
  readonly #source: CoordinatorClient
  readonly #destination: CoordinatorClient
  readonly #onCopied: () => void
  /**
   * Number of children that were ever created, by parent. It gives the number of the next sequential child.
   */
  readonly #createdChildCounts = new Map<string, number>()
  /** Number of ephemeral znodes that were skipped. */
  skippedEphemeralCount = 0
  /** Paths and reasons of what could not be copied. */
  readonly leftOut: string[] = []

  /** @param onCopied - called for each znode that is copied. */
  constructor(source: CoordinatorClient, destination: CoordinatorClient, onCopied: () => void) {
    this.#source = source
    this.#destination = destination
    this.#onCopied = onCopied
  }

  /**
   * Copies a znode and everything below it, overwriting existing znodes, and then restores the sequence
   * counters. Ephemeral znodes are skipped, because they belong to their sessions.
   * @throws if the source has no znode at `path`.
   */
  async copyTree(path: string): Promise<void> {
    await this.#source.sync(path)
    if ((await this.#source.exists(path)) === null) throw new Error(`the source has no znode ${path}`)
    await this.#destination.ensurePath(path.slice(0, path.lastIndexOf('/')))
    for (let level = [path]; level.length > 0; ) {
      const nextLevel: string[] = []
      await forEachConcurrently(level.values(), COPIES_IN_FLIGHT_MAX, async (znodePath) => {
        for (const child of await this.#copyZnode(znodePath)) nextLevel.push(child)
      })
      level = nextLevel
    }
    await forEachConcurrently(this.#createdChildCounts.entries(), COPIES_IN_FLIGHT_MAX, ([parent, count]) =>
      this.#restoreSequenceCounter(parent, count),
    )
  }

  /** Copies one znode, and returns the paths of its children. */
  async #copyZnode(path: string): Promise<readonly string[]> {
    try {
      const [{ data, stat }, { acl }, names] = await Promise.all([
        this.#source.getData(path),
        this.#source.getAcl(path),
        this.#source.getChildren(path),
      ])
      if (isEphemeral(stat)) {
        this.skippedEphemeralCount++
        return []
      }
      if (path !== '/') {
        await this.#createOrOverwrite(path, data, { ...containerOrTtlOptions(stat), acl })
        const createdCount = countChildrenEverCreated(stat)
        if (createdCount > 0) this.#createdChildCounts.set(path, createdCount)
        this.#onCopied()
      }
      return names.map((name) => childPath(path, name)).filter((child) => !EXCLUDED_PATHS.includes(child))
    } catch (error) {
      if (isCoordinatorError(error, 'NO_NODE') && path !== '/') return [] // deleted meanwhile
      if (!isSkippable(error)) throw error
      this.leftOut.push(`${path} and all below it: ${error.message}`)
      return []
    }
  }

  async #createOrOverwrite(
    path: string,
    data: Uint8Array,
    options: CreateOptions & { readonly acl: readonly Acl[] },
  ): Promise<void> {
    const { acl } = options
    if (aclHasRedactedDigests(acl))
      throw new CoordinatorError('NO_AUTH', 'its access list is hidden; log in as its admin with --auth')
    try {
      await this.#destination.create(path, data, options)
    } catch (error) {
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
      await this.#destination.setData(path, data)
      await this.#destination.setAcl(path, acl)
    }
  }

  /** Creates and deletes children until the parent's sequence counter equals that of the source ensemble. */
  async #restoreSequenceCounter(parent: string, wanted: number): Promise<void> {
    try {
      const stat = await this.#destination.exists(parent)
      const missing = stat === null ? 0 : wanted - countChildrenEverCreated(stat)
      if (missing > TEMPORARY_CHILDREN_MAX) {
        this.leftOut.push(
          `${parent}: its next sequential child has number ${wanted} in the source, but a lower one in the copy`,
        )
        return
      }
      await advanceSequenceCounter(this.#destination, childPath(parent, TEMPORARY_CHILD_NAME), missing)
    } catch (error) {
      if (!isSkippable(error)) throw error
      this.leftOut.push(`the sequence counter of ${parent}: ${error.message}`)
    }
  }
}

const isSkippable = (error: unknown): error is CoordinatorError =>
  error instanceof CoordinatorError && SKIPPABLE_ERROR_CODES.has(error.code)

const ownerBits = ({ ephemeralOwner }: Stat): bigint => BigInt.asUintN(64, ephemeralOwner)

function isEphemeral(stat: Stat): boolean {
  const owner = ownerBits(stat)
  return owner !== 0n && owner !== CONTAINER_OWNER && owner >> TTL_BITS !== TTL_MARK
}

/** Returns the options that create the same kind of znode. A persistent znode needs none. */
function containerOrTtlOptions(stat: Stat): Pick<CreateOptions, 'container' | 'ttlMs'> {
  const owner = ownerBits(stat)
  if (owner === CONTAINER_OWNER) return { container: true }
  return owner >> TTL_BITS === TTL_MARK ? { ttlMs: Number(BigInt.asUintN(Number(TTL_BITS), owner)) } : {}
}
