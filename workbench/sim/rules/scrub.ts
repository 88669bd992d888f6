import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { isScrubDamageReason, listedKeys } from '../../../protocol/scrub.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/** Checks the invariants ScrubSparesHealthy and StaleRowRefused at one server. */
export function checkScrubInvariants(server: SimDataServer, allServers: readonly SimDataServer[]): void {
  for (const [chain, store] of server.stores) {
    const replica = server.replicas?.get(chain)
    if (replica?.serving && store.wasTamperedWith)
      for (const [key, { version = 0 }] of listedKeys(replica.store.meta.scrub))
        invariant(
          'StaleRowRefused',
          (orIfDamaged(() => replica.store.get(key), null)?.version ?? version) >= version,
          () => `${JSON.stringify(key)} of ${chain} at ${server.name} is older than version ${version}`,
        )
    const reason = server.server?.damage.reasonFor(chain) ?? ''
    invariant(
      'ScrubSparesHealthy',
      store.wasTamperedWith || !isScrubDamageReason(reason),
      () => `${chain} at ${server.name}: ${reason}`,
    )
    const difference = store.meta.scrub?.differences[0]
    invariant(
      'ScrubSparesHealthy',
      difference === undefined || allServers.some(({ stores }) => stores.get(chain)?.wasTamperedWith),
      () => `${chain}: ${difference?.text}`,
    )
  }
}
