import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { chainConfigFromJson, chainConfigPath } from '../../../runtime/cluster-znodes.ts'
import type { TestCluster } from '../../support/cluster.ts'

/** The default of the program. */
export const SESSION_TIMEOUT_MS = 2000
const CHAIN = asChainId('c0')

/** Collects the chain's configurations from the coordinators, because a faulty server may not answer. */
export function followChain(test: TestCluster): { readonly atMs: number; readonly config: ChainConfig }[] {
  const seen: { atMs: number; config: ChainConfig }[] = []
  test.coordinator().watchData(chainConfigPath(CHAIN), (znode) => {
    const config = znode && chainConfigFromJson(CHAIN, new TextDecoder().decode(znode.data))
    if (config) seen.push({ atMs: performance.now(), config })
  })
  return seen
}
