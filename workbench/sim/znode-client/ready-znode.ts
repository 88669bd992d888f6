import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import type { Rng } from '../kernel/rng.ts'
import { Violation } from '../rules/violation.ts'
import type { ZnodeSession } from './znode-session.ts'

/**
 * The znodes of ZooKeeper's "ready znode" recipe: the parent of all configuration values, and the znode that
 * exists only while those values are complete.
 */
const ROOT = '/config'
const READY = `${ROOT}/ready`
const VALUE_ZNODE_COUNT = 3
/** How long a reader of the configuration pauses between reading two of its znodes. */
const READ_PAUSE_MS_MAX = 30
const decoder = new TextDecoder()

/** Counts the outcomes of all reads of the configuration in a run. */
export interface ConfigReadOutcomeCounts {
  /** Reads whose values were used, because the watch on `ready` had not fired when the last one arrived. */
  used: number
  /** Reads whose values were discarded, because the watch on `ready` had fired and warned of a change. */
  warned: number
  /** The `warned` reads that really mixed old and new values. */
  torn: number
  /** Reads without a result, because `ready` did not exist or the connection broke. */
  nothing: number
}

export const emptyConfigReadOutcomeCounts = (): ConfigReadOutcomeCounts => ({
  used: 0,
  warned: 0,
  torn: 0,
  nothing: 0,
})

/**
 * The only writer of a configuration that spans several znodes (ZooKeeper §2.3). It deletes the znode
 * `ready`, writes all values without waiting, and creates `ready` again. After each restart the writer uses
 * new znodes for the values, and names them in `ready`, because requests from before the crash may still be
 * executed, even after newer ones.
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
    const ready = `${this.#directory} ${generation}`
    if (this.#generation > 1 && rng.chance(0.2)) {
      await this.#session.attempt((client) =>
        client.multi([
          { type: 'delete', path: READY },
          ...paths.map((path) => ({ type: 'setData' as const, path, data: generation })),
          { type: 'create', path: READY, data: ready },
        ]),
      )
      return
    }
    await Promise.all([
      this.#session.attempt((client) => client.delete(READY)),
      ...paths.map((path) => this.#session.attempt((client) => client.setData(path, generation))),
      this.#session.attempt((client) => client.create(READY, ready)),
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
 * @throws {Violation} `WatchBeforeRead`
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
  const ready = await readText(session, (client) => client.getData(READY, { watch }))
  if (ready === null) {
    // `ready` does not exist. The watch fires when it is created.
    await session.attempt((client) => client.exists(READY, { watch }))
    counts.nothing++
    return
  }
  const [directory = '', generation = ''] = ready.split(' ')
  const paths = valuePaths(directory)
  const values: (string | null)[] = []
  const readOne = (path: string) => readText(session, (client) => client.getData(path))
  if (rng.chance(0.5)) values.push(...(await Promise.all(paths.map(readOne))))
  else
    for (const path of paths) {
      if (rng.chance(0.5)) await session.sleep(rng.scale(1, READ_PAUSE_MS_MAX))
      values.push(await readOne(path))
    }
  if (values.includes(null) || session.nameInHistory !== nameInHistory || session.closed) {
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
      `${READY} names generation ${generation} of ${directory} and is still watched, but there it read ${values.join(', ')}`,
    )
}

async function readText(
  session: ZnodeSession,
  call: (client: CoordinatorClient) => Promise<{ readonly data: Uint8Array }>,
): Promise<string | null> {
  const attempted = await session.attempt(call)
  return attempted.error === null ? decoder.decode(attempted.value.data) : null
}
