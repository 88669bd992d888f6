/**
 * Two ways to store a configuration in several znodes, so that readers never see a mix of old and new parts
 * (ZooKeeper §2.3).
 *
 * *Ready file*: the writer deletes `ready`, writes the parts, and creates `ready` again. It need not wait in
 * between, because its requests take effect in order. A reader looks for `ready` with a watch and then reads
 * the parts. If a writer begins meanwhile, the watch is called before any reply with a part of the new
 * configuration, and the reader begins again.
 *
 * *One transaction*: the writer replaces all parts by one `multi`, which also raises the version of their
 * parent. A reader that finds the same version before and after has read one configuration.
 */

import { awaitUnlessAborted } from '../abort.ts'
import type { CoordinatorClient, MultiStep, Stop, WatchCallback, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields } from '../coordinator/option-fields.ts'
import { crashOnBug } from '../crash-on-bug.ts'
import {
  checkOptionsAndGetSignal,
  type RecipeOptions,
  retryOnConnectionLoss,
  WAIT_OPTION_FIELDS,
  type WaitOptions,
  waitForWatch,
} from './retry-and-wait.ts'

/** A configuration to publish: the content of each part, by its name. */
export type Parts = Readonly<Record<string, ZnodeData>>
/** A configuration that was read: the content of each part, by its name. */
export type Configuration = ReadonlyMap<string, Uint8Array>

const READY = 'ready'

/**
 * Writes a configuration as several znodes (its parts), and then creates the znode `ready` to mark it as
 * complete. Only one writer may do so at a time, such as the holder of a lock. Existing parts that are not in
 * `parts` are kept.
 *
 * If a writer dies before it finishes, there is no `ready`, so no reader sees half a configuration.
 *
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`.
 */
export async function publishWithReady(
  client: CoordinatorClient,
  path: string,
  parts: Parts,
  options: RecipeOptions = {},
): Promise<void> {
  const signal = checkOptionsAndGetSignal('publishWithReady', options)
  const ready = `${path}/${READY}`
  await retryOnConnectionLoss(() => client.ensurePath(path), signal)
  await retryOnConnectionLoss(async () => {
    // Send all requests without waiting for replies, because ZooKeeper applies a session's requests in order.
    // If a reply is lost, repeat all of them.
    const requests = [ignoreError('NO_NODE', client.delete(ready))]
    for (const [name, data] of Object.entries(parts))
      requests.push(writePart(client, `${path}/${name}`, data))
    const results = await Promise.allSettled(requests)
    for (const result of results) if (result.status === 'rejected') throw result.reason
    await ignoreError('NODE_EXISTS', client.create(ready, null))
  }, signal)
}

/**
 * Writes one znode of the configuration, whether or not it exists. `create` and `setData` are sent together,
 * and NODE_EXISTS is ignored.
 */
async function writePart(client: CoordinatorClient, path: string, data: ZnodeData): Promise<void> {
  const created = ignoreError('NODE_EXISTS', client.create(path, data))
  await Promise.all([created, client.setData(path, data)])
}

async function ignoreError(code: 'NO_NODE' | 'NODE_EXISTS', request: Promise<unknown>): Promise<void> {
  try {
    await request
  } catch (error) {
    if (!isCoordinatorError(error, code)) throw error
  }
}

/** Waits until there is a complete configuration, and reads it. */
export async function readWithReady(
  client: CoordinatorClient,
  path: string,
  options: WaitOptions = {},
): Promise<Configuration> {
  checkCoordinatorOptionFields('readWithReady', options, WAIT_OPTION_FIELDS)
  for (;;) {
    const found = await retryOnConnectionLoss(() => tryReadWithReady(client, path), options.signal)
    if (found !== null) return found
    await waitForWatch(
      client,
      async (watch) => (await client.exists(`${path}/${READY}`, { watch })) === null,
      options,
    )
  }
}

/**
 * Reads a configuration if it is complete, which the znode `ready` indicates.
 *
 * @param watch - called at the next change of `ready`, whether or not that znode exists now.
 * @returns null if there is no complete configuration, or if a writer began to change it during the read.
 */
export async function tryReadWithReady(
  client: CoordinatorClient,
  path: string,
  watch: WatchCallback = () => {},
): Promise<Configuration | null> {
  let hasWriterBegun = false
  const stat = await client.exists(`${path}/${READY}`, {
    watch: (event) => {
      hasWriterBegun = true
      watch(event)
    },
  })
  if (stat === null) return null
  const configuration = await readParts(client, path)
  // `hasWriterBegun` is set by our watch on the znode `ready`, which a writer deletes before it changes any
  // part. That watch fires before any reply that shows a changed part. So if `hasWriterBegun` is still false,
  // all parts belong to one configuration.
  return hasWriterBegun ? null : configuration
}

/**
 * Calls back with the configuration after each `publishWithReady`. If several follow each other
 * quickly, some may be skipped, but the latest is always delivered.
 */
export function watchConfiguration(
  client: CoordinatorClient,
  path: string,
  deliver: (configuration: Configuration) => void,
): Stop {
  const stopping = new AbortController()
  const ready = `${path}/${READY}`
  const readAndDeliver = async () => {
    let configuration: Configuration | null
    try {
      configuration = await retryOnConnectionLoss(() => tryReadWithReady(client, path), stopping.signal)
    } catch (error) {
      // Ignore a failed read, as `watchData` does. For example, the session may have ended.
      if (stopping.signal.aborted || isCoordinatorError(error)) return
      throw error
    }
    if (configuration !== null && !stopping.signal.aborted) deliver(configuration)
  }
  const stopWatching = client.watchData(ready, (znode) => {
    if (znode !== null) readAndDeliver().catch(crashOnBug)
  })
  return () => {
    stopping.abort()
    stopWatching()
  }
}

/**
 * Replaces a configuration with one transaction, and deletes parts that are not named. Any number of writers
 * may do so.
 *
 * @throws {CoordinatorError} `CONNECTION_LOSS` with outcome `indefinite`: the configuration may have been
 * replaced. Trying again is safe unless others write, too.
 */
export async function publishAtOnce(
  client: CoordinatorClient,
  path: string,
  parts: Parts,
  options: RecipeOptions = {},
): Promise<void> {
  const signal = checkOptionsAndGetSignal('publishAtOnce', options)
  await retryOnConnectionLoss(() => client.ensurePath(path), signal)
  for (;;) {
    const stat = await retryOnConnectionLoss(async () => {
      await client.sync(path)
      return client.exists(path)
    }, signal)
    const present = new Set(await retryOnConnectionLoss(() => client.getChildren(path), signal))
    const steps: MultiStep[] = [{ type: 'setData', path, data: null, version: stat?.version ?? 0 }]
    for (const [name, data] of Object.entries(parts)) {
      const type = present.delete(name) ? 'setData' : 'create'
      steps.push({ type, path: `${path}/${name}`, data })
    }
    for (const name of present) steps.push({ type: 'delete', path: `${path}/${name}` })
    try {
      await awaitUnlessAborted(client.multi(steps), signal)
      return
    } catch (error) {
      // These errors mean that another writer changed the configuration after we read it. Read it again, and
      // retry.
      if (!isCoordinatorError(error, 'BAD_VERSION', 'NODE_EXISTS', 'NO_NODE')) throw error
    }
  }
}

/**
 * Reads what `publishAtOnce` wrote, all of it from one transaction.
 *
 * @throws {CoordinatorError} `NO_NODE`: nothing has been published at `path`.
 */
export function readAtOnce(
  client: CoordinatorClient,
  path: string,
  options: RecipeOptions = {},
): Promise<Configuration> {
  return retryOnConnectionLoss(
    async () => {
      for (;;) {
        const { stat: before } = await client.getData(path)
        const configuration = await readParts(client, path)
        const { stat: after } = await client.getData(path)
        if (configuration !== null && before.version === after.version && before.czxid === after.czxid)
          return configuration
      }
    },
    checkOptionsAndGetSignal('readAtOnce', options),
  )
}

/** Reads the child znodes that make up a configuration. Returns null if one of them was deleted meanwhile. */
async function readParts(client: CoordinatorClient, path: string): Promise<Configuration | null> {
  const names = (await client.getChildren(path)).filter((name) => name !== READY).sort()
  try {
    const znodes = await Promise.all(names.map((name) => client.getData(`${path}/${name}`)))
    return new Map(names.map((name, i) => [name, znodes[i]?.data ?? new Uint8Array(0)]))
  } catch (error) {
    if (isCoordinatorError(error, 'NO_NODE')) return null
    throw error
  }
}
