import type { ClusterOptions } from '../../../protocol/cluster.ts'
import type { Key } from '../../../protocol/ids.ts'
import { mustPassThroughCommand } from '../../data/clients/fatal-errors.ts'
import type { RedisListenerEnvironment } from '../listener/environment.ts'
import { ReplyError } from '../resp/reply-error.ts'
import { ScriptCache } from './script-cache.ts'

/**
 * The state that one server process needs to run programs, such as its script cache. Its replicas and its
 * Redis listener share it.
 */
export class SharedProgramServices {
  readonly environment: RedisListenerEnvironment
  readonly scripts = new ScriptCache()
  /** The recent cursors that SCAN has returned to scripts, each with the key after which it continues. */
  readonly scanCursors = new Map<string, Key | null>()
  /** Called as the work of a request advances, so that the server can send signs of life. */
  onWork: (units: number) => void = () => {}
  /** Returns the cluster's settings as they are now. */
  settings: () => Pick<ClusterOptions, 'openSentinel' | 'splitMset' | 'scriptWork' | 'lastBackupAtWallMs'> =
    () => ({})
  /** A long read of a collection pauses after this many units of work, so that other clients are served. */
  readSliceUnits = 8000
  readonly #onFault: (error: unknown) => void

  /** @param onFault - is called with each unexpected exception that failed only one request. */
  constructor(environment: RedisListenerEnvironment, onFault: (error: unknown) => void = rethrow) {
    this.environment = environment
    this.#onFault = onFault
  }

  /**
   * Turns what a command has thrown into the error for its caller. An unexpected exception is also reported
   * to `onFault`.
   *
   * @throws the same exception if it is a violated invariant or comes from the store.
   */
  errorFor(thrown: unknown): ReplyError {
    if (thrown instanceof ReplyError) return thrown
    if (mustPassThroughCommand(thrown)) throw thrown
    this.#onFault(thrown)
    return new ReplyError('ERR the request has failed because of a fault in this server; see its log')
  }
}

/**
 * The default handler for unexpected exceptions. It throws them again, so that tests and simulations notice
 * every bug.
 */
function rethrow(error: unknown): never {
  throw error
}
