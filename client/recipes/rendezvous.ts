import type { CoordinatorClient, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields, ZNODE_CALL_OPTION_FIELDS } from '../coordinator/option-fields.ts'
import { createWithParents } from './own-znode.ts'
import {
  checkOptionsAndGetSignal,
  type RecipeOptions,
  retryOnConnectionLoss,
  WAIT_OPTION_FIELDS,
  type WaitOptions,
  waitForWatch,
} from './retry-and-wait.ts'

/**
 * Creates the znode in which a master will publish its address (ZooKeeper §2.4, *Rendezvous*). The process
 * that starts the master and the workers gives them the path.
 *
 * @param options.ephemeral - deletes the znode with this client's session, so that the master and the workers
 * see that there is nothing left to do. Default: false.
 */
export async function openRendezvous(
  client: CoordinatorClient,
  path: string,
  options: { readonly ephemeral?: boolean } & RecipeOptions = {},
): Promise<void> {
  checkCoordinatorOptionFields('openRendezvous', options, {
    ephemeral: ['boolean'],
    ...ZNODE_CALL_OPTION_FIELDS,
  })
  const { ephemeral = false, signal } = options
  await retryOnConnectionLoss(async () => {
    try {
      await createWithParents(client, path, null, { ephemeral })
    } catch (error) {
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    }
  }, signal)
}

/** Publishes the master's address. A later master may replace it. */
export async function announce(
  client: CoordinatorClient,
  path: string,
  address: ZnodeData,
  options: RecipeOptions = {},
): Promise<void> {
  await retryOnConnectionLoss(
    () => client.setData(path, address),
    checkOptionsAndGetSignal('announce', options),
  )
}

/**
 * Waits until the master has published its address.
 *
 * @throws {CoordinatorError} `NO_NODE`: the znode was deleted, or never created. Also `SESSION_EXPIRED`,
 * `CLOSED`, or the signal's reason.
 */
export async function meet(
  client: CoordinatorClient,
  path: string,
  options: WaitOptions = {},
): Promise<Uint8Array> {
  checkCoordinatorOptionFields('meet', options, WAIT_OPTION_FIELDS)
  let data: Uint8Array = new Uint8Array(0)
  while (data.length === 0) {
    await waitForWatch(
      client,
      async (watch) => {
        data = (await client.getData(path, { watch })).data
        return data.length === 0
      },
      options,
    )
  }
  return data
}
