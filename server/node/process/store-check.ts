/**
 * Some damage makes LMDB end the process, or hang, so that a server would die again after every restart. A
 * server cannot tell whether its last run has crashed or was killed. So it checks its stores
 * (docs/internals/damage.md):
 * 1. After two deaths (runs without a clean stop) in a row, the stores note the keys that they are about to
 *    read or write.
 * 2. At the next start, a child process opens each store, and reads the rows around its last keys.
 * 3. The store counts as damaged only if the child finds damage, crashes or hangs.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { asChainId, type ChainId } from '../../../protocol/ids.ts'
import type { Logger } from '../../../runtime/logger.ts'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import { DamageFiles, OWN_MARK_SUFFIX } from '../../../storage/damage-files.ts'
import { namesIn } from '../../../storage/files/directories.ts'
import { diskSpaceAt } from '../../../storage/files/disk-space.ts'
import { nodeFiles, nodeStorage } from '../../../storage/files/node-storage.ts'
import { checkFileLength } from '../../../storage/lmdb/file-length.ts'
import { lmdbStoreFiles } from '../../../storage/lmdb/file-replacement.ts'
import { beginNotingKeys, type LastKey, takeLastKeys } from '../../../storage/lmdb/last-keys.ts'

/**
 * The result of checking one store.
 * - `damaged`: the child has found damage, and has survived it.
 * - `fatal`: reading the store made the child crash or hang.
 * - `unknown`: the store was not read, for a reason that has nothing to do with its file.
 */
type Verdict =
  { readonly type: 'sound' } | { readonly type: 'damaged' | 'fatal' | 'unknown'; readonly reason: string }

export type StoreCheckMessage = Verdict | { readonly type: 'progress' }

export interface StoreCheckRequest {
  readonly path: string
  /** The keys around which the child reads. If null, it reads all rows. */
  readonly near: readonly LastKey[] | null
}

interface StoreCheckOptions {
  /** The data directory, which this process has locked. No store in it may be open. */
  readonly dataPath: string
  /** Whether the protocol rebuilds a damaged member. If not, a store is only marked, and never moved. */
  readonly maySetAside: boolean
  readonly logger: Logger
}

/** Holds the number of runs since the last clean stop or long run. At a start, all of them are deaths. */
const UNFINISHED_RUNS_FILE = 'unfinished-runs'
const DEATHS_BEFORE_CHECK = 2
/** After this long, a run is not part of a crash loop. A scrub that causes the crash resumes much sooner. */
const LONG_RUN_MS = 15 * 60_000
/** A child that reads nothing for this long is taken to be in an endless loop. */
const SILENCE_MS_MAX = 120_000
/** An operator or a supervisor sends these signals, often to a whole group of processes. */
const STOP_SIGNALS: readonly string[] = ['SIGINT', 'SIGTERM', 'SIGHUP']

/**
 * Checks all stores if the last two runs have died, and otherwise those that seem to be cut short.
 *
 * @returns the function to call after a clean stop. Until then, this run counts as dead.
 */
export async function checkStoresAfterDeaths(options: StoreCheckOptions): Promise<() => void> {
  const { dataPath, logger } = options
  const file = join(dataPath, UNFINISHED_RUNS_FILE)
  const deaths = fs.existsSync(file) ? Number(fs.readFileSync(file, 'utf8')) || 0 : 0
  const hasDiedTwice = deaths >= DEATHS_BEFORE_CHECK
  await checkStores(options, { hasDiedTwice })
  /** Records how many runs have died before this one. After two, the stores note their keys. */
  const beginRun = (earlierDeaths: number) => {
    try {
      // The count includes this run. It needs no sync, because it only has to outlast the process.
      fs.writeFileSync(file, `${earlierDeaths + 1}\n`)
      for (const [, path] of storesIn(dataPath))
        if (earlierDeaths >= DEATHS_BEFORE_CHECK) beginNotingKeys(path)
        else takeLastKeys(path) // the store stops noting its keys
    } catch (err) {
      logger.warn({ err }, `cannot write ${file}`) // a full disk must not prevent the start
    }
  }
  beginRun(deaths)
  const longRun = setTimeout(() => beginRun(0), LONG_RUN_MS).unref()
  return () => {
    clearTimeout(longRun)
    fs.rmSync(file, { force: true })
  }
}

function storesIn(dataPath: string): (readonly [ChainId, string])[] {
  const folder = join(dataPath, 'chains')
  return namesIn(nodeFiles, folder).map((name) => [asChainId(name), join(folder, name)])
}

/** Has a child process read each suspect store, and records the damage that it finds. */
async function checkStores(
  options: StoreCheckOptions,
  { hasDiedTwice }: { readonly hasDiedTwice: boolean },
): Promise<void> {
  const { dataPath, logger } = options
  const storePath = (chain: string) => join(dataPath, 'chains', chain)
  const disk = () => diskSpaceAt(dataPath)
  const stores = lmdbStoreFiles(storePath, () => {})
  const files = new DamageFiles({ environment: nodeStorage, path: dataPath, stores, disk })
  let child: ChildProcess | null = null
  for (const [chain, path] of storesIn(dataPath)) {
    const length = checkFileLength(path)
    const lastKeys = takeLastKeys(path) // this also deletes the notes of a store that is not checked
    if (!hasDiedTwice && length === 'whole') continue
    const near = length === 'cut-short' ? null : lastKeys
    const why = length === 'whole' ? 'this server has died twice in a row' : 'a file seems to be cut short'
    child ??= spawn(process.execPath, [resolvePackageFilePath('dist/bundle/store-check-process.js')], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    logger.warn(
      { event: 'store-check', chain, childPid: child.pid },
      `${why}, so a child process ${near === null ? 'reads' : 'tries'} the store of ${chain} first`,
    )
    const verdict = await askChild(child, { path, near })
    if (verdict.type === 'sound') continue
    await endChild(child) // the damage may have corrupted its memory, and another store would get the blame
    child = null
    if (verdict.type === 'unknown')
      logger.warn({ chain }, `the store of ${chain} was not checked: ${verdict.reason}`)
    else recordDamage(chain, verdict, { ...options, files })
  }
  if (child !== null) await endChild(child)
}

/** Marks a store as damaged. If reading it was fatal, it is also set aside, provided that is allowed. */
function recordDamage(
  chain: ChainId,
  { type, reason }: Exclude<Verdict, { type: 'sound' }>,
  { files, maySetAside, logger }: StoreCheckOptions & { readonly files: DamageFiles },
): void {
  logger.error({ event: 'damaged', chain }, `${chain} is damaged on this server: ${reason}`)
  try {
    files.mark(chain, reason + OWN_MARK_SUFFIX)
    // A store that can still be read stays, because it may have the last copy of its sound rows.
    if (type === 'damaged' || !maySetAside) return
    const kept = files.setAside(chain, 'unopenable', [])
    logger.warn({ event: 'set-aside', chain, path: kept }, `the old store of ${chain} is kept in ${kept}`)
  } catch (err) {
    logger.error({ err, chain }, `${chain}: cannot record the damage`) // the other chains may still serve
  }
}

function askChild(child: ChildProcess, request: StoreCheckRequest): Promise<Verdict> {
  return new Promise((resolve) => {
    const end = (verdict: Verdict) => {
      clearTimeout(silenceTimer)
      child.off('message', onMessage).off('exit', onExit).off('error', onError)
      resolve(verdict)
    }
    const onMessage = (message: StoreCheckMessage) =>
      message.type === 'progress' ? silenceTimer.refresh() : end(message)
    const onExit = (status: number | null, signal: string | null) =>
      end({
        type: signal === null || STOP_SIGNALS.includes(signal) ? 'unknown' : 'fatal',
        reason: `the process that read the store ended with ${signal ?? `status ${status}`}`,
      })
    const onError = ({ message }: Error) => end({ type: 'unknown', reason: message })
    const silenceTimer = setTimeout(
      () => end({ type: 'fatal', reason: 'the process that read the store hung' }),
      SILENCE_MS_MAX,
    )
    child.on('message', onMessage).on('exit', onExit).on('error', onError)
    child.send?.(request, () => {}) // if the child has died, its exit says why
  })
}

async function endChild(child: ChildProcess): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  await new Promise((resolve) => child.once('exit', resolve).kill('SIGKILL'))
}
