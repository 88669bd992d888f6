import type { Replica } from '../../chain/state.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { Replication } from '../../protocol/replication.ts'
import { chainReplicaOf } from '../../replication/chain/host.ts'
import { protocolNamed } from '../../replication/hosts.ts'
import type { DataServer } from '../../server/data-server.ts'

export const protocolOf = (name: Replication) => protocolNamed(name, () => ({ next: Math.random }))
export const CRAQ = protocolOf('craq')

export const replicaIn = (server: DataServer, chain: ChainId): Replica | null =>
  chainReplicaOf(server.hosted(chain))
