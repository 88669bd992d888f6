import { openCatenaryLoadTarget } from './catenary-target.ts'
import { openThirdPartyLoadTarget } from './drivers/third-party-target.ts'
import type { LoadTarget, LoadTargetSpec } from './target.ts'

/**
 * Connects to a store, and returns a target that is ready for operations.
 *
 * @param options.retries - true if the caller tries again after errors. An operation on a third-party store
 * then times out after two seconds instead of fifteen. Default: false.
 * @throws if the store cannot be reached.
 */
export function openLoadTarget(spec: LoadTargetSpec, options = { retries: false }): Promise<LoadTarget> {
  if (spec.kind === 'catenary') return openCatenaryLoadTarget(spec)
  if (spec.kind === 'clients')
    return Promise.all(spec.clients.map((client) => openLoadTarget(client, options))).then(alternateAmong)
  return openThirdPartyLoadTarget(spec, options)
}

/** How long one client gets all operations. Catenary's client stays with one replica for the same time. */
const MS_PER_CLIENT = 20

function alternateAmong(clients: readonly LoadTarget[]): LoadTarget {
  return {
    submit: (operation, done) =>
      clients[Math.floor(performance.now() / MS_PER_CLIENT) % clients.length]?.submit(operation, done),
    close: async () => void (await Promise.all(clients.map((client) => client.close()))),
  }
}
