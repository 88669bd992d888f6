import { invariant } from '../../protocol/invariants.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/** Checks the invariant ScrubSparesHealthy at one server. */
export function checkNoFalseAlarm(server: SimDataServer, all: readonly SimDataServer[]): void {
  for (const [chain, store] of server.stores) {
    const reason = server.server?.damage.reasonFor(chain) ?? ''
    invariant(
      'ScrubSparesHealthy',
      store.wasTamperedWith || !reason.includes('a scrub'),
      () => `${chain} at ${server.name}: ${reason}`,
    )
    const difference = store.meta.scrub?.differences[0]
    invariant(
      'ScrubSparesHealthy',
      difference === undefined || all.some(({ stores }) => stores.get(chain)?.wasTamperedWith),
      () => `${chain}: ${difference?.text}`,
    )
  }
}
