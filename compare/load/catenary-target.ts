/**
 * Drives Catenary through the core of its own client, so that we measure what applications get: the same
 * routing, sessions, retries and batches. Only the promise that the client creates for each operation is left
 * out.
 */
import { startClientEngine } from '../../client/connect.ts'
import type { OperationResultCallbacks } from '../../client/engine.ts'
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
    submit: (operation, done) => engine.submit(operation, waiterOf(done)),
  }
  return {
    submit: createCatenaryOperationSender(client, { policy, consistency, prefix }),
    close: () => engine.close(),
  }
}

/**
 * An overloaded client rejects an operation synchronously, but `done` must not be called from inside
 * `submit`.
 */
const waiterOf = (done: LoadOperationCallback): OperationResultCallbacks => ({
  done: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})
