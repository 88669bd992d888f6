import { SCRUB_HAS_FOUND } from '../../../chain/extensions/scrub/read-range.ts'
import { OUTVOTED_IN_SCRUB } from '../../../chain/extensions/scrub/verdict.ts'
import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import { hasRightRow } from '../../../chain/recovery/differing-keys.ts'
import type { Replica } from '../../../chain/state.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { listedKeys } from '../../../protocol/scrub.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/** Checks the invariants ScrubSparesHealthy, StaleRowRefused and MajorityServes at one server. */
export function checkScrubInvariants(server: SimDataServer, allServers: readonly SimDataServer[]): void {
  for (const [chain, store] of server.stores) {
    const replica = server.replicas?.get(chain)
    if (replica?.serving && store.wasTamperedWith) checkStaleRowsRefused(replica, server.name)
    if (replica?.serving && store.meta.scrub?.differences.length) checkMajorityServes(replica)

    const reason = server.server?.damage.reasonFor(chain) ?? ''
    // A server keeps the reason only as text. Both phrases come from the code that writes them.
    const isBlamedByScrub = reason.includes(OUTVOTED_IN_SCRUB) || reason.includes(SCRUB_HAS_FOUND)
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

/** Checks the listed keys of which more than half of the witnesses, and at least two, have the same row. */
function checkMajorityServes({ chain, store, self, config }: Replica): void {
  if (config === null) return
  for (const difference of store.meta.scrub?.differences ?? []) {
    const { row, wasUndecided, witnesses = [], holders = [] } = difference
    const majority = holders.find(({ length }) => length > 1 && 2 * length > witnesses.length)
    if (majority === undefined || wasUndecided || !witnesses.includes(self)) continue
    // A rebuild gives an outvoted member the right row, and only then it may serve the key.
    if (!majority.includes(self) && hasRightRow(store, difference)) continue
    const isServed = !store.refused.has(row.key)
    invariant(
      'MajorityServes',
      isServed === majority.includes(self),
      () =>
        `${self} ${isServed ? 'serves' : 'refuses'} ${JSON.stringify(row.key)} of ${chain}; the majority is ${majority}`,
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
