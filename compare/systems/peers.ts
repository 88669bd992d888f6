import { etcdSystem } from './etcd.ts'
import { jetstream } from './jetstream.ts'
import { redis, redisWaitAof } from './redis.ts'
import type { System } from './system.ts'
import { zookeeperSystem } from './zookeeper.ts'

/** Other projects' stores, by the names of their contenders. */
export const PEERS: Readonly<Record<string, System>> = {
  etcd: etcdSystem('linearizable'),
  'etcd-serializable': etcdSystem('serializable'),
  zookeeper: zookeeperSystem('stale'),
  'zookeeper-sync': zookeeperSystem('sync'),
  jetstream,
  redis,
  'redis-waitaof': redisWaitAof,
}
