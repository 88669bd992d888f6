import type { CoordinatorClient, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields, ZNODE_DATA_KINDS } from '../coordinator/option-fields.ts'
import {
  enqueueAndAwaitTurn,
  type HeldZnode,
  HOLD_OPTION_FIELDS,
  type HoldOptions,
  precedingZnode,
  sortBySequenceNumber,
} from './held-znode.ts'
import { checkOptionsAndGetSignal, type RecipeOptions, retryOnConnectionLoss } from './retry-and-wait.ts'

/**
 * Becomes a candidate, and resolves when elected. This is the lock without herd effect, plus data about the
 * leader; ZooKeeper's recipes call it *Leader Election*. Call `release` to step down. When the result's
 * `signal` aborts, another client may already be the leader, and this one is no longer a candidate: call
 * `becomeLeader` again. After `SESSION_EXPIRED`, that needs a new session, which `renewExpired` opens.
 *
 * @param options.data - data about this candidate for `leaderOf`, such as an address.
 * @throws as `acquireLock`.
 *
 * @example
 * const zk = coordinator({ servers, renewExpired: true })
 * for (;;) {
 *   try {
 *     await using leadership = await becomeLeader(zk, '/app/leader', { data: 'host7:4000' })
 *     await lead({ signal: leadership.signal, fencingToken: leadership.token })
 *   } catch (error) {
 *     if (!isCoordinatorError(error, 'SESSION_EXPIRED', 'CONNECTION_LOSS', 'NO_NODE')) throw error
 *   }
 * }
 */
export async function becomeLeader(
  client: CoordinatorClient,
  path: string,
  options: { readonly data?: ZnodeData } & HoldOptions = {},
): Promise<HeldZnode> {
  checkCoordinatorOptionFields('becomeLeader', options, {
    ...HOLD_OPTION_FIELDS,
    data: ZNODE_DATA_KINDS,
  })
  return enqueueAndAwaitTurn(client, {
    ...options,
    parent: path,
    label: 'candidate',
    blockedBy: precedingZnode,
  })
}

/**
 * Returns the leader's data and fencing token, or null while there is no leader. The answer may be slightly
 * stale.
 */
export function leaderOf(
  client: CoordinatorClient,
  path: string,
  options: RecipeOptions = {},
): Promise<{ readonly data: Uint8Array; readonly token: number } | null> {
  return retryOnConnectionLoss(
    async () => {
      for (;;) {
        try {
          const [first] = sortBySequenceNumber(await client.getChildren(path))
          if (first === undefined) return null
          const { data, stat } = await client.getData(`${path}/${first}`)
          return { data, token: stat.czxid }
        } catch (error) {
          if (!isCoordinatorError(error, 'NO_NODE')) throw error
          // Either the election has no znode, or the leader has just left and we must read again.
          if ((await client.exists(path)) === null) return null
        }
      }
    },
    checkOptionsAndGetSignal('leaderOf', options),
  )
}
