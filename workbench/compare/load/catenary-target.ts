/**
 * Drives Catenary through the core of its own client, so that we measure what applications get: the same
 * routing, sessions, retries and batches. Only the promise that the client creates for each operation is left
 * out.
 */

import { startClientEngine } from '../../../client/connect.ts'
import { keyOfStrongGet } from '../../../client/core/delegated-reads.ts'
import type { SubmittedOperation } from '../../../client/core/events.ts'
import type { ClientEngine, FastReadCallbacks } from '../../../client/engine.ts'
import { createRelayedTransportFactory } from '../links/relay-transport.ts'
import {
  type CatenaryLoadClient,
  createCatenaryOperationSender,
  LOAD_CLIENT_IN_FLIGHT_LIMITS,
  LOAD_OPERATION_TIMEOUT_MS,
} from './catenary-operations.ts'
import type { LoadOperationCallback, LoadTarget, LoadTargetSpec } from './target.ts'

/** @throws if no server of the cluster returns the map of its chains. */
export async function openCatenaryLoadTarget(
  spec: LoadTargetSpec & { kind: 'catenary' },
): Promise<LoadTarget> {
  const { reads: policy, consistency, prefix = '', via } = spec
  const options = {
    connectTimeoutMs: LOAD_OPERATION_TIMEOUT_MS,
    limits: LOAD_CLIENT_IN_FLIGHT_LIMITS,
    ...spec.connect,
  }
  const engine = await startClientEngine(
    options,
    via === undefined ? undefined : createRelayedTransportFactory(via),
  )
  const client: CatenaryLoadClient = {
    newId: () => engine.newId(),
    chains: () => engine.chains,
    submit: (operation, done) => {
      const callbacks = toEngineCallbacks(done)
      if (!tryFastRead(engine, operation, callbacks)) engine.submit(operation, callbacks)
    },
  }
  return {
    submit: createCatenaryOperationSender(client, { policy, consistency, prefix }),
    close: () => engine.close(),
  }
}

/** Sends a strong read of one key on the fast path, as `client.get` does. Returns whether it was sent. */
function tryFastRead(
  engine: ClientEngine,
  operation: SubmittedOperation,
  callbacks: FastReadCallbacks,
): boolean {
  const key = keyOfStrongGet(operation)
  if (key === null || operation.type !== 'read' || engine.cached(key) !== null) return false
  return engine.beginFastRead(key, callbacks, operation)
}

/**
 * An overloaded client rejects an operation synchronously, but `done` must not be called from inside
 * `submit`.
 */
const toEngineCallbacks = (done: LoadOperationCallback): FastReadCallbacks => ({
  done: () => done(null),
  found: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})
