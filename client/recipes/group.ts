import type { CoordinatorClient, Stop, ZnodeData } from '../coordinator/api.ts'
import { checkCoordinatorOptionFields, ZNODE_DATA_KINDS } from '../coordinator/option-fields.ts'
import { HeldZnode, HOLD_OPTION_FIELDS, type HoldOptions } from './held-znode.ts'
import { createZnodeOnceAndUse, sequentialZnodeCreator } from './own-znode.ts'

/**
 * Joins a group: its members are the ephemeral children of one znode (ZooKeeper §2.4, *Group Membership*). A
 * member that dies leaves the group when its session expires. A client that has lost its membership must join
 * again, as a new member.
 *
 * @param options.name - the start of the member's name in the list. Default: `member`. A guid and a number
 * follow, so that names need not be unique.
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`, or the signal's reason.
 *
 * @example
 * const membership = await joinGroup(zk, '/app/workers', { name: 'w7', data: 'host7:4000' })
 * const stop = watchGroup(zk, '/app/workers', (names) => console.log(names))
 */
export async function joinGroup(
  client: CoordinatorClient,
  path: string,
  options: { readonly name?: string; readonly data?: ZnodeData } & HoldOptions = {},
): Promise<HeldZnode> {
  checkCoordinatorOptionFields('joinGroup', options, {
    ...HOLD_OPTION_FIELDS,
    name: ['string'],
    data: ZNODE_DATA_KINDS,
  })
  const { name = 'member', data = null, signal } = options
  const creator = sequentialZnodeCreator(client, { parent: path, label: name, data })
  return createZnodeOnceAndUse(client, creator, (own) => HeldZnode.of(client, own, options), signal)
}

/**
 * Calls back with the names of the group's members in byte order, now and after every change. If changes
 * follow each other quickly, some may be skipped, but the latest list is always delivered.
 */
export const watchGroup = (
  client: CoordinatorClient,
  path: string,
  deliver: (names: readonly string[]) => void,
): Stop => client.watchChildren(path, (names) => deliver(names ?? []))
