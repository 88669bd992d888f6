/**
 * A barrier at which several processes begin a computation together and end it together, round after round
 * (ZooKeeper §2.4, *Double Barrier*).
 *
 * As in the paper, a process wakes up only when necessary. To enter, a process waits for the child znode
 * `ready`, which the last process to arrive creates. To leave, it waits for one particular child to be
 * deleted.
 *
 * The paper does not say how to keep one round apart from the next. Here the dataVersion of the barrier's
 * znode is the number of the round, and each process registers for one particular round. One transaction ends
 * a round: it deletes `ready` and raises the dataVersion.
 */

import type { CoordinatorClient, MultiStep } from '../coordinator/api.ts'
import { CoordinatorError, isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields } from '../coordinator/option-fields.ts'
import { sortBySequenceNumber } from './held-znode.ts'
import {
  buildUniqueZnodePrefix,
  createZnodeOnceAndUse,
  deleteOwnZnode,
  findOwnZnodeByPrefix,
  type ZnodeCreator,
} from './own-znode.ts'
import {
  retryOnConnectionLoss,
  WAIT_OPTION_FIELDS,
  type WaitOptions,
  waitForWatch,
  waitUntilDeleted,
} from './retry-and-wait.ts'

const READY = 'ready'

interface BarrierRound {
  /** Path of the barrier. */
  readonly path: string
  readonly round: number
}

/** The handle of a process that is inside the barrier. */
export interface Inside extends AsyncDisposable {
  /** Number of the round, from 0. */
  readonly round: number
  /** Waits until all others in this round leave, too, or have died. */
  leave(options?: WaitOptions): Promise<void>
}

/**
 * Enters the barrier once `count` processes are waiting. A process that arrives during a round waits for the
 * next round.
 *
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`, or the signal's reason.
 *
 * @example
 * const inside = await enterBarrier(zk, '/app/barrier', 4)
 * await compute()
 * await inside.leave()
 */
export async function enterBarrier(
  client: CoordinatorClient,
  path: string,
  count: number,
  options: WaitOptions = {},
): Promise<Inside> {
  checkCoordinatorOptionFields('enterBarrier', options, WAIT_OPTION_FIELDS)
  await retryOnConnectionLoss(() => client.ensurePath(path), options.signal)
  for (;;) {
    const round = await waitForOpenRound(client, path, options)
    const enter = async (ownPath: string) => {
      await waitUntilReady(client, { path, round, count }, options)
      return new Participant(client, { path, round, ownPath })
    }
    const inside = await createZnodeOnceAndUse(
      client,
      registrationCreator(client, path, round),
      enter,
      options.signal,
    )
    if (inside !== null) return inside // null: the round ended before we registered, so try the next
  }
}

/**
 * Waits until the barrier's previous round has ended. Returns the number of the round that processes can now
 * enter.
 */
async function waitForOpenRound(
  client: CoordinatorClient,
  path: string,
  options: WaitOptions,
): Promise<number> {
  for (;;) {
    const round = await retryOnConnectionLoss(() => readRound(client, path), options.signal)
    const { isReady, names } = await retryOnConnectionLoss(() => readBarrier(client, path), options.signal)
    if (!isReady) return round
    // If all processes of the running round have died, end the round for them.
    if (names.length === 0) await endRound(client, { path, round }, options)
    else await waitUntilDeleted(client, `${path}/${READY}`, options)
  }
}

async function readRound(client: CoordinatorClient, path: string): Promise<number> {
  await client.sync(path)
  return (await client.getData(path)).stat.version
}

/** Returns whether `ready` exists, and the names of the processes' znodes in the order of their arrival. */
async function readBarrier(
  client: CoordinatorClient,
  path: string,
): Promise<{ isReady: boolean; names: readonly string[] }> {
  const children = await client.getChildren(path)
  return {
    isReady: children.includes(READY),
    names: sortBySequenceNumber(children.filter((name) => name !== READY)),
  }
}

/** Registers this process for a round. `create` returns null if that round is over. */
function registrationCreator(
  client: CoordinatorClient,
  path: string,
  round: number,
): ZnodeCreator<string | null> {
  const prefix = buildUniqueZnodePrefix(client, path, 'process')
  return {
    find: () => findOwnZnodeByPrefix(client, path, prefix),
    async create() {
      const register: MultiStep = {
        type: 'create',
        path: prefix,
        data: null,
        ephemeral: true,
        sequential: true,
      }
      try {
        const [, created] = await client.multi([{ type: 'check', path, version: round }, register])
        return created && 'path' in created ? created.path : null
      } catch (error) {
        if (isCoordinatorError(error, 'BAD_VERSION')) return null
        throw error
      }
    },
  }
}

/** Creates `ready` if `count` processes have registered, and waits until it exists. */
async function waitUntilReady(
  client: CoordinatorClient,
  { path, round, count }: BarrierRound & { readonly count: number },
  options: WaitOptions,
): Promise<void> {
  const { names } = await retryOnConnectionLoss(() => readBarrier(client, path), options.signal)
  if (names.length >= count) await makeReady(client, { path, round }, options)
  const isNotReady = async (watch: () => void) =>
    (await client.exists(`${path}/${READY}`, { watch })) === null
  await waitForWatch(client, isNotReady, options)
}

async function makeReady(
  client: CoordinatorClient,
  { path, round }: BarrierRound,
  { signal }: WaitOptions,
): Promise<void> {
  const steps: MultiStep[] = [
    { type: 'check', path, version: round },
    { type: 'create', path: `${path}/${READY}`, data: null },
  ]
  try {
    await retryOnConnectionLoss(() => client.multi(steps), signal)
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS', 'BAD_VERSION')) throw error
  }
}

/**
 * Ends a round of the barrier in one transaction, which deletes `ready` and raises the round number. It is
 * safe to repeat: if the round has already ended, nothing changes. The last process to leave gives its znode
 * as `ownPath`, which the transaction deletes too.
 */
async function endRound(
  client: CoordinatorClient,
  { path, round, ownPath }: BarrierRound & { readonly ownPath?: string },
  { signal }: WaitOptions,
): Promise<void> {
  const steps: MultiStep[] = [
    { type: 'setData', path, data: null, version: round },
    { type: 'delete', path: `${path}/${READY}` },
  ]
  if (ownPath !== undefined) steps.push({ type: 'delete', path: ownPath })
  try {
    await retryOnConnectionLoss(() => client.multi(steps), signal)
  } catch (error) {
    if (!isCoordinatorError(error, 'BAD_VERSION', 'NO_NODE')) throw error
  }
}

class Participant implements Inside {
  readonly round: number
  readonly #client: CoordinatorClient
  readonly #path: string
  readonly #ownPath: string

  constructor(
    client: CoordinatorClient,
    { path, round, ownPath }: BarrierRound & { readonly ownPath: string },
  ) {
    this.#client = client
    this.#path = path
    this.round = round
    this.#ownPath = ownPath
  }

  /**
   * The process with the lowest sequence number leaves last. All others watch its znode, and it watches the
   * znode with the highest number.
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    const client = this.#client
    const path = this.#path
    const ownPath = this.#ownPath
    const { round } = this
    const { signal } = options
    const ownName = ownPath.slice(path.length + 1)
    for (;;) {
      const { names } = await retryOnConnectionLoss(() => readBarrier(client, path), signal)
      // Read the round after the names. If it is still our round, the names belong to it too.
      const presentRound = await retryOnConnectionLoss(() => readRound(client, path), signal)
      if (presentRound !== round) return

      const [first] = names
      const last = names.at(-1)
      if (first === undefined) await endRound(client, { path, round }, options)
      else if (first !== ownName) {
        if (names.includes(ownName))
          await deleteOwnZnode(client, { path: ownPath, czxid: null, isCertainlyOurs: true }, signal)
        await waitUntilDeleted(client, `${path}/${first}`, options)
      } else if (last !== ownName) await waitUntilDeleted(client, `${path}/${last}`, options)
      else await endRound(client, { path, round, ownPath }, options)

      if (client.state === 'expired' || client.state === 'closed')
        throw new CoordinatorError('SESSION_EXPIRED', `${path}: the session ended inside the barrier`)
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave()
  }
}
