/**
 * Translates the operations of a workload for the simulator's client, which has no promises. The load on real
 * processes has the same timeout and limits, but it calls the public client (catenary-target.ts).
 */
import type { RequestDestination, SubmittedOperation } from '../../../client/core/events.ts'
import type { ReadPolicy } from '../../../client/core/read-policy.ts'
import { NO_EXPIRY } from '../../../protocol/codec/command-fields.ts'
import type { ReadCommand } from '../../../protocol/commands.ts'
import { asKey, type ChainId, type Key, type RequestId } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import type { LoadOperationCallback, LoadTarget } from './target.ts'

/** An operation fails after this time. It equals the default timeout of the client that applications use. */
export const LOAD_OPERATION_TIMEOUT_MS = 10_000
/** The client's limit of outstanding requests. It is so high that no request of an open loop is refused. */
export const LOAD_CLIENT_IN_FLIGHT_LIMITS = { outstandingMax: 20_000 }

export interface CatenaryLoadClient {
  newId(): RequestId
  chains(): readonly ChainId[]
  /** Starts an operation. It must not call `done` synchronously. */
  submit(operation: SubmittedOperation, done: LoadOperationCallback): void
}

/** @param options.policy - chooses the replica for a read, and for a write in a protocol without a leader. */
export function createCatenaryOperationSender(
  client: CatenaryLoadClient,
  options: {
    readonly policy: ReadPolicy
    readonly consistency: 'strong' | 'eventual'
  },
): LoadTarget['submit'] {
  const { policy } = options
  const consistency = { type: options.consistency }
  const timeoutMs = LOAD_OPERATION_TIMEOUT_MS
  const read = (destination: RequestDestination, command: ReadCommand, done: LoadOperationCallback) => {
    const id = client.newId()
    client.submit({ type: 'read', id, destination, command, timeoutMs, bytes: 0, consistency, policy }, done)
  }
  return (operation, done) => {
    const key = asKey(operation.key)
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    if (operation.type === 'read') return read(destination, { type: 'get', keys: [key] }, done)
    if (operation.type === 'scan') {
      // Keys are spread over all chains by their hash. Any one chain may hold all of the first `limit` keys,
      // so ask each chain for `limit` keys.
      const { limit } = operation
      const command = { type: 'scan', prefix: asKey(''), after: keyBefore(key), limit } as const
      const chains = client.chains()
      const onChainDone = joinCallbacks(chains.length, done)
      for (const chain of chains) read({ type: 'chain', chain }, command, onChainDone)
      return
    }
    const { value } = operation
    const command = { type: 'put', key, value, expiry: NO_EXPIRY, condition: null } as const
    const bytes = key.length + value.length
    client.submit({ type: 'write', id: client.newId(), destination, command, timeoutMs, bytes, policy }, done)
  }
}

/**
 * Returns a callback for several parallel requests. When all `requestCount` have finished, it calls `done`
 * with the first error, or with null.
 */
function joinCallbacks(requestCount: number, done: LoadOperationCallback): LoadOperationCallback {
  let remaining = requestCount
  let firstError: string | null = null
  return (error) => {
    firstError ??= error
    if (--remaining === 0) done(firstError)
  }
}

/**
 * Returns a key that sorts just before `key`, with no alphanumeric key between the two. It is needed because
 * a YCSB scan includes its start key, but a Catenary scan begins after its start key.
 */
export function keyBefore(key: string): Key {
  const last = key.length - 1
  return asKey(`${key.slice(0, last)}${String.fromCharCode(Math.max(0, key.charCodeAt(last) - 1))}\xff`)
}
