import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type ChainConfig, parseChainConfigJson } from '../../protocol/chain-config.ts'
import { chainConfigPath } from '../../runtime/cluster-znodes.ts'

export interface ChainZnode {
  readonly chain: string
  /** The configuration, or null if the znode holds no valid one. */
  readonly config: ChainConfig | null
  readonly dataVersion: number
}

/** Reads a chain's znode. Returns null if there is no such chain. */
export async function readChainZnode(client: CoordinatorClient, chain: string): Promise<ChainZnode | null> {
  try {
    const { data, stat } = await client.getData(chainConfigPath(chain))
    return { chain, config: parseChainConfigJson(new TextDecoder().decode(data)), dataVersion: stat.version }
  } catch (error) {
    if (isCoordinatorError(error, 'NO_NODE')) return null
    throw error
  }
}
