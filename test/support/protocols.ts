import type { Replica } from '../../chain/state.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../protocol/replication.ts'
import { getChainReplica } from '../../server/data/chain-host/host.ts'
import type { DataServer } from '../../server/data/data-server.ts'
import { replicationProtocolByName } from '../../workbench/protocols/hosts.ts'

export const protocolOf = (name: ReplicationProtocolName) =>
  replicationProtocolByName(name, () => ({ next: Math.random }))
export const CRAQ = protocolOf('craq')

export const replicaIn = (server: DataServer, chain: ChainId): Replica | null =>
  getChainReplica(server.hosted(chain))
