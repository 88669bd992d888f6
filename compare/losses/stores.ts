/**
 * Stores whose leader can be killed while applications write, each with the libraries that are tried on it.
 */
import type { System, SystemOptions } from '../system.ts'
import { catenarySystem } from '../systems/catenary.ts'
import { etcd } from '../systems/etcd.ts'
import { jetstream } from '../systems/jetstream.ts'
import { zookeeper } from '../systems/zookeeper.ts'
import { catenaryClient, etcd3, type Library, natsKv, nodeZookeeper, REDIS_LIBRARIES } from './libraries.ts'
import { kazoo, redisPy } from './python-clients.ts'
import { redisCluster } from './redis-cluster.ts'

export interface Store {
  readonly title: string
  readonly system: System
  readonly libraries: readonly Library[]
  readonly durability: SystemOptions['durability']
}

/**
 * @param delayMs - what the links between servers take longer than loopback, each way. Only Redis Cluster's
 * have it: the others answer a write once several servers hold it, so that a slower link delays answers and
 * loses none.
 */
export const storesOf = (delayMs: number): readonly Store[] => [
  storeOf(catenarySystem('craq'), [catenaryClient]),
  { ...storeOf(catenarySystem('redis'), [...REDIS_LIBRARIES, redisPy]), title: 'Catenary, Redis listener' },
  storeOf(redisCluster(delayMs), [...REDIS_LIBRARIES, redisPy]),
  storeOf(etcd, [etcd3]),
  storeOf(zookeeper, [nodeZookeeper, kazoo]),
  { ...storeOf(jetstream, [natsKv]), durability: 'relaxed' },
]

const storeOf = (system: System, libraries: readonly Library[]): Store => ({
  title: system.title,
  system,
  libraries,
  durability: 'durable',
})
