/**
 * A queue, first in first out, that loses no item when a consumer dies (adapted from *Queues* in
 * ZooKeeper's recipes).
 *
 * The usual recipe deletes an item and then works on it. If the consumer dies in between, or the reply to its
 * `delete` is lost, nobody does the work. Here a consumer first claims an item with an ephemeral znode, and
 * deletes both at once when it is done. If it dies, the claim is deleted with its session, and another
 * consumer takes the item. So each item is processed at least once. For *exactly once*, make the effect of
 * the work conditional (docs/using/RECIPES.md).
 */

import { ANY_VERSION } from '../../protocol/zookeeper/ops.ts'
import type { CoordinatorClient, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields } from '../coordinator/option-fields.ts'
import { sortBySequenceNumber } from './held-znode.ts'
import {
  createZnodeOnceAndUse,
  deleteOwnZnode,
  findOwnZnodeByData,
  sequentialZnodeCreator,
} from './own-znode.ts'
import {
  checkOptionsAndGetSignal,
  type RecipeOptions,
  retryOnConnectionLoss,
  WAIT_OPTION_FIELDS,
  type WaitOptions,
  waitForWatch,
} from './retry-and-wait.ts'

/** An item that `dequeue` has claimed for this client. */
export interface QueueItem {
  readonly data: Uint8Array
  /** The item's position in the queue's order. Later items have greater tokens. */
  readonly token: number
  /**
   * Removes the item permanently. Returns false if the claim was already lost, so that another consumer may
   * repeat the work.
   */
  done(): Promise<boolean>
  /** Leaves the item to another consumer. */
  giveBack(): Promise<void>
}

/**
 * Appends an item. If the reply is lost, it looks for the item before it tries again. So the item is appended
 * twice only if a consumer has finished it in between.
 */
export async function enqueue(
  client: CoordinatorClient,
  path: string,
  data: ZnodeData,
  options: RecipeOptions = {},
): Promise<void> {
  const creator = sequentialZnodeCreator(client, {
    parent: `${path}/items`,
    label: 'item',
    data,
    ephemeral: false,
  })
  await createZnodeOnceAndUse(client, creator, async () => {}, checkOptionsAndGetSignal('enqueue', options))
}

/**
 * Takes the first item that nobody works on, and waits if there is none.
 *
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`, or the signal's reason.
 */
export async function dequeue(
  client: CoordinatorClient,
  path: string,
  options: WaitOptions = {},
): Promise<QueueItem> {
  checkCoordinatorOptionFields('dequeue', options, WAIT_OPTION_FIELDS)
  for (const folder of ['items', 'claims'])
    await retryOnConnectionLoss(() => client.ensurePath(`${path}/${folder}`), options.signal)
  for (;;) {
    // The watch may fire while we still try to claim items. `hasFired` then skips the wait below.
    let onChange = () => {}
    let hasFired = false
    const watch = () => {
      hasFired = true
      onChange()
    }
    const unclaimed = await retryOnConnectionLoss(
      () => listUnclaimedItems(client, path, watch),
      options.signal,
    )
    for (const name of unclaimed) {
      const item = await tryClaim(client, path, name, options.signal)
      if (item !== null) return item
    }
    const arm = async (wake: () => void) => {
      onChange = wake
      return !hasFired
    }
    await waitForWatch(client, arm, options)
  }
}

/**
 * Lists the queue's items that no consumer has claimed. `watch` is called when an item or a claim is added or
 * deleted.
 */
async function listUnclaimedItems(
  client: CoordinatorClient,
  path: string,
  watch: () => void,
): Promise<string[]> {
  // Read the items first, and then the consumers' claims on them. If a consumer finishes an item between the
  // two reads, the item looks unclaimed. That is harmless, because `tryClaim` then fails for it.
  const items = await client.getChildren(`${path}/items`, { watch })
  const claims = new Set(await client.getChildren(`${path}/claims`, { watch }))
  return sortBySequenceNumber(items.filter((name) => !claims.has(name)))
}

/** Claims an item and reads it. Returns null if it is done or claimed already, or if our claim was lost. */
async function tryClaim(
  client: CoordinatorClient,
  path: string,
  name: string,
  signal: AbortSignal | undefined,
): Promise<QueueItem | null> {
  const itemPath = `${path}/items/${name}`
  const claimPath = `${path}/claims/${name}`
  const id = client.platform.uniqueId()
  const create = () =>
    unlessTaken(async () => {
      await client.multi([
        { type: 'check', path: itemPath, version: ANY_VERSION },
        { type: 'create', path: claimPath, data: id, ephemeral: true },
      ])
      return claimPath
    })
  const read = async () => {
    const [claimStat, znode] = await retryOnConnectionLoss(
      () => Promise.all([client.exists(claimPath), client.getData(itemPath)]),
      signal,
    )
    if (claimStat === null) return null
    const details = {
      itemPath,
      claimPath,
      claimZxid: claimStat.czxid,
      data: znode.data,
      token: znode.stat.czxid,
    }
    return new ClaimedItem(client, details)
  }
  const creator = { find: () => findOwnZnodeByData(client, claimPath, id), create }
  return unlessTaken(() => createZnodeOnceAndUse(client, creator, read, signal))
}

/** Runs `work`. Returns null if the item is already done, or another consumer has claimed it. */
async function unlessTaken<Result>(work: () => Promise<Result>): Promise<Result | null> {
  try {
    return await work()
  } catch (error) {
    if (isCoordinatorError(error, 'NO_NODE', 'NODE_EXISTS')) return null
    throw error
  }
}

interface ClaimDetails {
  readonly itemPath: string
  readonly claimPath: string
  readonly claimZxid: number
  readonly data: Uint8Array
  readonly token: number
}

class ClaimedItem implements QueueItem {
  readonly data: Uint8Array
  readonly token: number
  readonly #client: CoordinatorClient
  readonly #details: ClaimDetails
  readonly #sessionId: bigint

  constructor(client: CoordinatorClient, details: ClaimDetails) {
    this.#client = client
    this.#details = details
    this.#sessionId = client.session.sessionId
    this.data = details.data
    this.token = details.token
  }

  /**
   * Whether the client still uses the session that claimed the item. The claim is an ephemeral znode, which
   * is deleted when that session ends. A later session must not delete the claim's path, because another
   * consumer may have created its own claim there.
   */
  get #isSameSession(): boolean {
    return this.#client.session.sessionId === this.#sessionId
  }

  async done(): Promise<boolean> {
    const { itemPath, claimPath } = this.#details
    let hasAttempted = false
    try {
      return await retryOnConnectionLoss(async () => {
        const isRetry = hasAttempted
        if (!this.#isSameSession) return false
        hasAttempted = true
        try {
          await this.#client.multi([
            { type: 'delete', path: claimPath },
            { type: 'delete', path: itemPath },
          ])
        } catch (error) {
          // NO_NODE on a retry means that our earlier attempt succeeded.
          if (!(isRetry && isCoordinatorError(error, 'NO_NODE'))) throw error
        }
        return true
      })
    } catch (error) {
      if (isCoordinatorError(error, 'NO_NODE', 'SESSION_EXPIRED', 'CLOSED')) return false
      throw error
    }
  }

  async giveBack(): Promise<void> {
    const { claimPath, claimZxid } = this.#details
    if (this.#isSameSession)
      await deleteOwnZnode(this.#client, { path: claimPath, czxid: claimZxid, isCertainlyOurs: true })
  }
}
