import type { CoordinatorClient, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { CALL, checkFields } from '../coordinator/option-fields.ts'
import {
  persistently,
  type RecipeOptions,
  signalOf,
  untilFired,
  WAIT,
  type WaitOptions,
} from './persistence.ts'

/**
 * Creates the znode in which a master will publish its address (ZooKeeper §2.4, *Rendezvous*). Whoever starts
 * master and workers gives them the path.
 *
 * @param options.ephemeral - deletes it with this client's session, so that master and workers see that there
 * is nothing left to do. Default: false.
 */
export async function openRendezvous(
  client: CoordinatorClient,
  path: string,
  options: { readonly ephemeral?: boolean } & RecipeOptions = {},
): Promise<void> {
  checkFields('openRendezvous', options, { ephemeral: ['boolean'], ...CALL })
  const { ephemeral = false, signal } = options
  await persistently(async () => {
    try {
      await client.create(path, null, { ephemeral })
    } catch (error) {
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    }
  }, signal)
}

/** Publishes the master's address. A later master may replace it. */
export async function announce(
  client: CoordinatorClient,
  path: string,
  where: ZnodeData,
  options: RecipeOptions = {},
): Promise<void> {
  await persistently(() => client.setData(path, where), signalOf('announce', options))
}

/**
 * Waits until the master has published its address.
 *
 * @throws {CoordinatorError} `NO_NODE`: the znode was deleted, or never created; and the errors of every
 * wait.
 */
export async function meet(
  client: CoordinatorClient,
  path: string,
  options: WaitOptions = {},
): Promise<Uint8Array> {
  checkFields('meet', options, WAIT)
  let data: Uint8Array = new Uint8Array(0)
  while (data.length === 0) {
    await untilFired(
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
