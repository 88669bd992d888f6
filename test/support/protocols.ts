import type { Replica } from '../../chain/state.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { ReplicationName } from '../../protocol/replication.ts'
import { getChainReplica } from '../../replication/chain/host.ts'
import { protocolByName } from '../../replication/hosts.ts'
import type { DataServer } from '../../server/data-server.ts'

export const protocolOf = (name: ReplicationName) => protocolByName(name, () => ({ next: Math.random }))
export const CRAQ = protocolOf('craq')

export const replicaIn = (server: DataServer, chain: ChainId): Replica | null =>
  getChainReplica(server.hosted(chain))
