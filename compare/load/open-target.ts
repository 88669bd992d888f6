import { openCatenary } from './catenary-target.ts'
import { openPeer } from './peers/open-peer.ts'
import type { Done, Target, TargetSpec } from './target.ts'

/**
 * Connects to a store. The target is ready: what it needs to know of the store, it knows.
 *
 * @param options.retries - the caller goes on after errors: an operation without an answer is then given up
 * after two seconds. Default: false, and fifteen seconds.
 * @throws where the store cannot be reached.
 */
export function openTarget(spec: TargetSpec, options = { retries: false }): Promise<Target> {
  if (spec.kind === 'catenary') return openCatenary(spec)
  if (spec.kind === 'clients')
    return Promise.all(spec.clients.map((client) => openTarget(client, options))).then(sideBySide)
  return openPeer(spec, options)
}

/** Each slot of a closed loop has its own `done`, by which it stays with one client. */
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
