/**
 * Drives Catenary through the core of its own client, so that we measure what applications get: the same
 * routing, sessions, retries and batches. Only the promise that the client creates for each operation is left
 * out.
 */
import { startEngine } from '../../client/connect.ts'
import type { EngineCallbacks } from '../../client/engine.ts'
import { transportThroughRelay } from '../links/relay-transport.ts'
import {
  type CatenaryClient,
  createCatenarySubmitter,
  LOAD_CLIENT_LIMITS,
  OPERATION_TIMEOUT_MS,
} from './catenary-operations.ts'
import type { CompletionCallback, LoadTarget, LoadTargetSpec } from './target.ts'

/** @throws if no server of the cluster returns the map of its chains. */
export async function openCatenaryTarget(spec: LoadTargetSpec & { kind: 'catenary' }): Promise<LoadTarget> {
  const { reads: policy, consistency, prefix = '', via } = spec
  const options = { connectTimeoutMs: OPERATION_TIMEOUT_MS, limits: LOAD_CLIENT_LIMITS, ...spec.connect }
  const engine = await startEngine(options, via === undefined ? undefined : transportThroughRelay(via))
  const client: CatenaryClient = {
    newId: () => engine.newId(),
    chains: () => engine.chains,
    submit: (operation, done) => engine.submit(operation, waiterOf(done)),
  }
  return {
    submit: createCatenarySubmitter(client, { policy, consistency, prefix }),
    close: () => engine.close(),
  }
}

/**
 * An overloaded client rejects an operation synchronously, but `done` must not be called from inside
 * `submit`.
 */
const waiterOf = (done: CompletionCallback): EngineCallbacks => ({
  done: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})
