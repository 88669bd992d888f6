/** Records Redis requests and errors in the server's activity statistics (server/data/activity/). */

import type { Key } from '../../../protocol/ids.ts'
import { extractCommandKeys, isWriteCommand } from '../command.ts'
import { lookUpCommand } from '../registry.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { RedisSession } from './session.ts'

/** The error codes that have a counter of their own. */
const COUNTED_ERROR_CODES = [
  'MOVED',
  'TRYAGAIN',
  'CLUSTERDOWN',
  'UNCERTAIN',
  'OOM',
  'NOAUTH',
  'WRONGPASS',
  'NOPERM',
  'WRONGTYPE',
  'CROSSSLOT',
  'NOSCRIPT',
  'EXECABORT',
]

/**
 * Returns the code under which an error is counted. A code that is not in `COUNTED_ERROR_CODES` counts as
 * ERR, because a script can make up any code, and could reveal a stored value in it.
 */
export const countedErrorCode = (error: string): string =>
  COUNTED_ERROR_CODES.find((code) => error.startsWith(`${code} `)) ?? 'ERR'

/** Counts a request that the connection has executed, queued or refused. */
export function countRedisRequest(session: RedisSession, args: RespRequestArguments): void {
  const { window } = session.listener.store.activity
  if (window === null) return
  try {
    const command = lookUpCommand(args)
    // A client that has not logged in must not be able to put key names into the statistics.
    const keys = session.principal === null ? [] : extractCommandKeys(command, args)
    window.countRequest(session, isWriteCommand(command) ? 'write' : 'read', keys)
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    // An unknown or malformed command counts as a read without keys.
    window.countRequest(session, 'read', [])
  }
}

/** Records the duration of a request, or of `count` reads that have run as one batch. */
export function recordEndedRequest(
  session: RedisSession,
  {
    operation,
    key,
    beganMs,
    count = 1,
  }: { operation: string; key?: Key | undefined; beganMs: number; count?: number },
): void {
  const { activity } = session.listener.store
  activity.redis.onEnded(session, { operation, key, count, durationMs: activity.nowMs() - beganMs })
}
