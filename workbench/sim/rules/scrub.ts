import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import type { Replica } from '../../../chain/state.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { isScrubDamageReason, listedKeys } from '../../../protocol/scrub.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/** Checks the invariants ScrubSparesHealthy and StaleRowRefused at one server. */
export function checkScrubInvariants(server: SimDataServer, allServers: readonly SimDataServer[]): void {
  for (const [chain, store] of server.stores) {
    const replica = server.replicas?.get(chain)
    if (replica?.serving && store.wasTamperedWith) checkStaleRowsRefused(replica, server.name)

    const reason = server.server?.damage.reasonFor(chain) ?? ''
    const isBlamedByScrub = isScrubDamageReason(reason)
    invariant(
      'ScrubSparesHealthy',
      store.wasTamperedWith || !isBlamedByScrub,
      () => `${chain} at ${server.name}: ${reason}`,
    )

    // A scrub may report that members differ only if a fault has changed the store of one of them.
    const difference = store.meta.scrub?.differences[0]
    invariant(
      'ScrubSparesHealthy',
      difference === undefined || allServers.some(({ stores }) => stores.get(chain)?.wasTamperedWith),
      () => `${chain}: ${difference?.text}`,
    )
  }
}

/** Checks that a replica returns no older version of a key than the one that a scrub has listed for it. */
function checkStaleRowsRefused({ chain, store }: Replica, server: string): void {
  for (const [key, { version = 0 }] of listedKeys(store.meta.scrub)) {
    const row = orIfDamaged(() => store.get(key), null)
    invariant(
      'StaleRowRefused',
      row === null || row.version >= version,
      () => `${JSON.stringify(key)} of ${chain} at ${server} is older than version ${version}`,
    )
  }
}
