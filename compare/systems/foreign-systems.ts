import { etcdSystem } from './etcd.ts'
import { jetStreamSystem } from './jetstream.ts'
import { redisWaitAofSystem, singleRedisSystem } from './redis.ts'
import type { SystemUnderTest } from './system.ts'
import { zookeeperSystem } from './zookeeper.ts'

/** Other projects' stores, by the names of their contenders. */
export const FOREIGN_SYSTEMS: Readonly<Record<string, SystemUnderTest>> = {
  etcd: etcdSystem('linearizable'),
  'etcd-serializable': etcdSystem('serializable'),
  zookeeper: zookeeperSystem('stale'),
  'zookeeper-sync': zookeeperSystem('sync'),
  jetstream: jetStreamSystem,
  redis: singleRedisSystem,
  'redis-waitaof': redisWaitAofSystem,
}
