/** Turns failures of the store into errors that Redis clients know how to handle. */
import type { Failure } from '../../../protocol/commands.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import { ERR_CROSS_SLOT, hasRespErrorCode } from '../resp/reply-error.ts'
import type { RedisClusterTopology } from '../routing/topology.ts'

/**
 * Returns the error reply for a failure. `key` decides where the client is redirected, if it has to be.
 *
 * Clients retry a request after MOVED, CLUSTERDOWN or TRYAGAIN, so these errors are sent only if the request
 * had no effect. A write with an unknown outcome gets UNCERTAIN, which no client retries automatically.
 */
export function failureToRedisError(
  { code, message }: Failure,
  key: Key | null,
  topology: RedisClusterTopology,
): string {
  // No other server could take what a lone member refuses, and its message names the ways out.
  if (code === 'NOT_SERVING' && key !== null && topology.isLoneMemberFor(key)) return `CLUSTERDOWN ${message}`
  if (ERRORS[code].retry === 'after-refresh')
    return key === null ? `CLUSTERDOWN ${message}` : topology.redirection(key)
  // The listener's own refusal for a lack of memory is a Redis error already.
  if (code === 'OVERLOADED') return hasRespErrorCode(message, 'OOM') ? message : `TRYAGAIN ${message}`
  if (code === 'CROSS_CHAIN') return ERR_CROSS_SLOT
  if (ERRORS[code].outcome === 'indefinite') return `UNCERTAIN ${message}`
  return `ERR ${message}`
}
