import { headOf, tailOf } from '../../../protocol/chain-config.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import type { Rng } from '../../../sim/kernel/rng.ts'
import { GET, putOf, type Service } from '../clients.ts'
import { type PaperWorld, WEAK } from '../paper-world.ts'

const UPDATE = putOf(1)

/**
 * A service of several chains of real replicas. Each request picks a random chain. Queries go to the tail,
 * weak queries to any replica, and updates to the head.
 */
export function chainService(
  world: PaperWorld,
  rng: Rng,
  { chains, isWeak = false }: { readonly chains: readonly ChainId[]; readonly isWeak?: boolean },
): Service {
  const configOf = () =>
    world.manager.map.get(chains.length === 1 ? (chains[0] as ChainId) : rng.pick(chains))
  return {
    query(done) {
      const config = configOf()
      const to = config === undefined ? null : isWeak ? rng.pick(config.members) : tailOf(config)
      if (config === undefined || to === null) return
      const { server } = to
      world.read({ server, chain: config.chain }, GET, done, isWeak ? WEAK : undefined)
    },
    update(done) {
      const config = configOf()
      const head = config === undefined ? null : headOf(config)
      if (config !== undefined && head !== null)
        world.write({ server: head.server, chain: config.chain }, UPDATE, done)
    },
  }
}
