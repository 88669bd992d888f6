/**
 * Runs ZooKeeper's "ready znode" recipe (ZooKeeper §2.3), to check that a client gets the event of a watch
 * before any reply that shows a later change. A *configuration* here is an application's set of values, and
 * not that of a chain. The writer numbers its *generations*, and stores the number in every value. A read is
 * *torn* if a value is not of the generation that the znode `ready` names.
 */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import type { Rng } from '../kernel/rng.ts'
import { Violation } from '../rules/violation.ts'
import type { ZnodeSession } from './znode-session.ts'

const ROOT = '/config'
/** The znode that exists only while the values are complete. Its data is `<directory> <generation>`. */
const READY = `${ROOT}/ready`
const VALUE_ZNODE_COUNT = 3
/** The share of writes that use one transaction. The others use pipelined requests. */
const TRANSACTION_CHANCE = 0.2
/** The share of reads that request all values at once. The others request one after the other. */
const PIPELINED_READ_CHANCE = 0.5
/** A reader that requests one value after the other pauses before a value with this chance. */
const READ_PAUSE_CHANCE = 0.5
/** The longest such pause. It gives the writer time to change the configuration during a read. */
const READ_PAUSE_MS_MAX = 30
const decoder = new TextDecoder()

/** Counts the outcomes of all reads of the configuration in a run. */
export interface ConfigReadOutcomeCounts {
  /** Reads whose values were used, because the watch on `ready` had not fired when the last one arrived. */
  used: number
  /** Reads whose values were discarded, because the watch on `ready` had fired and warned of a change. */
  warned: number
  /** The `warned` reads that really were torn. */
  torn: number
  /** Reads without a result, because `ready` did not exist, a request failed, or the session ended. */
  nothing: number
}

export const emptyConfigReadOutcomeCounts = (): ConfigReadOutcomeCounts => ({
  used: 0,
  warned: 0,
  torn: 0,
  nothing: 0,
})

/**
 * The only writer of a configuration that spans several znodes. It deletes the znode `ready`, writes all
 * values without waiting for replies, and creates `ready` again. After each restart it keeps the values in a
 * new directory, because requests from before the crash may still be executed, even after newer ones.
 */
export class ReadyZnodeConfigWriter {
  readonly #session: ZnodeSession
  readonly #directory: string
  #hasCreatedZnodes = false
  #generation = 0

  constructor(session: ZnodeSession) {
    this.#session = session
    this.#directory = `${ROOT}/${session.name}`
  }

  /** Writes the next generation of the configuration, as pipelined requests or in one transaction. */
  async write(rng: Rng): Promise<void> {
    if (!this.#hasCreatedZnodes) await this.#createZnodes()
    if (!this.#hasCreatedZnodes) return
    const generation = `${++this.#generation}`
    const paths = valuePaths(this.#directory)
    const readyData = `${this.#directory} ${generation}`
    // Before the first write, `ready` may not exist. Its deletion would then fail the whole transaction.
    if (this.#generation > 1 && rng.chance(TRANSACTION_CHANCE)) {
      await this.#session.attempt((client) =>
        client.multi([
          { type: 'delete', path: READY },
          ...paths.map((path) => ({ type: 'setData' as const, path, data: generation })),
          { type: 'create', path: READY, data: readyData },
        ]),
      )
      return
    }
    await Promise.all([
      this.#session.attempt((client) => client.delete(READY)),
      ...paths.map((path) => this.#session.attempt((client) => client.setData(path, generation))),
      this.#session.attempt((client) => client.create(READY, readyData)),
    ])
  }

  async #createZnodes(): Promise<void> {
    const paths = [ROOT, this.#directory, ...valuePaths(this.#directory)]
    const results = await Promise.all(
      paths.map((path) => this.#session.attempt((client) => client.create(path, '0'))),
    )
    this.#hasCreatedZnodes = results.every(
      ({ error }) => error === null || isCoordinatorError(error, 'NODE_EXISTS'),
    )
  }
}

const valuePaths = (directory: string) =>
  Array.from({ length: VALUE_ZNODE_COUNT }, (_, i) => `${directory}/c${i}`)

/**
 * Reads the configuration once: it looks for `ready` with a watch, and then reads every znode. If the watch
 * has not fired by the last answer, the values are those of one generation. A client that delivered events
 * and replies in another order would use a torn configuration.
 *
 * @throws {Violation} `WatchBeforeRead` if the read is torn although the watch has not fired.
 */
export async function readConfigGuardedByReadyZnode(
  session: ZnodeSession,
  rng: Rng,
  counts: ConfigReadOutcomeCounts,
): Promise<void> {
  const { nameInHistory } = session
  let hasWatchFired = false
  const watch = () => {
    hasWatchFired = true
  }
  const readyData = await readText(session, (client) => client.getData(READY, { watch }))
  if (readyData === null) {
    // `ready` is absent, or the read failed. As the recipe says, watch for its creation. We do not wait.
    await session.attempt((client) => client.exists(READY, { watch }))
    counts.nothing++
    return
  }
  const [directory = '', generation = ''] = readyData.split(' ')
  const paths = valuePaths(directory)
  const values: (string | null)[] = []
  const readOne = (path: string) => readText(session, (client) => client.getData(path))
  if (rng.chance(PIPELINED_READ_CHANCE)) values.push(...(await Promise.all(paths.map(readOne))))
  else
    for (const path of paths) {
      if (rng.chance(READ_PAUSE_CHANCE)) await session.sleep(rng.scale(1, READ_PAUSE_MS_MAX))
      values.push(await readOne(path))
    }
  // A watch ends with its session, and can then no longer warn. Each new session has a new `nameInHistory`.
  const hasSessionEnded = session.nameInHistory !== nameInHistory || session.closed
  if (values.includes(null) || hasSessionEnded) {
    counts.nothing++
    return
  }
  const isTorn = values.some((value) => value !== generation)
  if (hasWatchFired) {
    counts.warned++
    if (isTorn) counts.torn++
    return
  }
  counts.used++
  if (isTorn)
    throw new Violation(
      'WatchBeforeRead',
      session.name,
      `${READY} names generation ${generation} of ${directory} and its watch has not fired, but the client read the values ${values.join(', ')}`,
    )
}

/** Returns the data of a znode as text, or null if the request fails. */
async function readText(
  session: ZnodeSession,
  call: (client: CoordinatorClient) => Promise<{ readonly data: Uint8Array }>,
): Promise<string | null> {
  const attempted = await session.attempt(call)
  return attempted.error === null ? decoder.decode(attempted.value.data) : null
}
