/**
 * Drives Catenary through the core of its own client, so that we measure what applications get: the same
 * routing, sessions, retries and batches. Only the promise that the client creates for each operation is left
 * out.
 */
import { startEngine } from '../../client/connect.ts'
import type { Waiter } from '../../client/engine.ts'
import { transportVia } from '../links/transport-via.ts'
import { type CatenaryClient, LIMITS, submitTo, TIMEOUT_MS } from './catenary-operations.ts'
import type { Done, Target, TargetSpec } from './target.ts'

/** @throws if no server of the cluster returns the map of its chains. */
export async function openCatenary(spec: TargetSpec & { kind: 'catenary' }): Promise<Target> {
  const { reads: policy, consistency, prefix = '', via } = spec
  const options = { connectTimeoutMs: TIMEOUT_MS, limits: LIMITS, ...spec.connect }
  const engine = await startEngine(options, via === undefined ? undefined : transportVia(via))
  const client: CatenaryClient = {
    newId: () => engine.newId(),
    chains: () => engine.chains,
    submit: (operation, done) => engine.submit(operation, waiterOf(done)),
  }
  return { submit: submitTo(client, { policy, consistency, prefix }), close: () => engine.close() }
}

/**
 * An overloaded client rejects an operation synchronously, but `done` must not be called from inside
 * `submit`.
 */
const waiterOf = (done: Done): Waiter => ({
  done: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})
