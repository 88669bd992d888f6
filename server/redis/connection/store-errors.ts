/** Turns failures of the store into errors that Redis clients know how to handle. */
import type { Failure } from '../../../protocol/commands.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import { isValueGrowthMessage } from '../../../protocol/limit-messages.ts'
import { ERR_CROSS_SLOT, ERR_VALUE_TOO_LONG, hasRespErrorCode } from '../resp/reply-error.ts'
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
  if (ERRORS[code].retry === 'after-refresh')
    return key === null ? `CLUSTERDOWN ${message}` : topology.redirection(key)
  // A `Failure` has only a code and a message, so its message must tell two cases apart from others with
  // the same code: a lack of memory or space (OOM), and a value that would grow too long.
  if (code === 'OVERLOADED') return hasRespErrorCode(message, 'OOM') ? message : `TRYAGAIN ${message}`
  if (code === 'CROSS_CHAIN') return ERR_CROSS_SLOT
  if (code === 'TOO_LARGE') return isValueGrowthMessage(message) ? ERR_VALUE_TOO_LONG : `ERR ${message}`
  if (ERRORS[code].outcome === 'indefinite') return `UNCERTAIN ${message}`
  return `ERR ${message}`
}
