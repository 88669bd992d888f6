import { openCatenary } from './catenary-target.ts'
import { openPeer } from './peers/open-peer.ts'
import type { Done, Target, TargetSpec } from './target.ts'

/**
 * Connects to a store, and returns a target that is ready for operations.
 *
 * @param options.retries - true if the caller continues after errors. An operation then times out after two
 * seconds instead of fifteen. Default: false.
 * @throws if the store cannot be reached.
 */
export function openTarget(spec: TargetSpec, options = { retries: false }): Promise<Target> {
  if (spec.kind === 'catenary') return openCatenary(spec)
  if (spec.kind === 'clients')
    return Promise.all(spec.clients.map((client) => openTarget(client, options))).then(sideBySide)
  return openPeer(spec, options)
}

/**
 * Combines several clients into one target for the load generator. The generator keeps a fixed number of
 * operations in flight, each with its own `done` callback, which it reuses for the next operation. Each
 * callback is assigned to one client, so all clients have equally many operations in flight.
 */
function sideBySide(clients: readonly Target[]): Target {
  const clientOf = new Map<Done, Target | undefined>()
  return {
    submit(operation, done) {
      if (!clientOf.has(done)) clientOf.set(done, clients[clientOf.size % clients.length])
      clientOf.get(done)?.submit(operation, done)
    },
    close: async () => void (await Promise.all(clients.map((client) => client.close()))),
  }
}
