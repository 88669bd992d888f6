import { openCatenary } from './catenary-target.ts'
import { openPeer } from './peers/open-peer.ts'
import type { Target, TargetSpec } from './target.ts'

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
    return Promise.all(spec.clients.map((client) => openTarget(client, options))).then(inTurn)
  return openPeer(spec, options)
}

/** The native client stays this long with one replica, because that keeps its batches large. */
const TURN_MS = 20

function inTurn(clients: readonly Target[]): Target {
  return {
    submit: (operation, done) =>
      clients[Math.floor(performance.now() / TURN_MS) % clients.length]?.submit(operation, done),
    close: async () => void (await Promise.all(clients.map((client) => client.close()))),
  }
}
