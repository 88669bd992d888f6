import { createEtcdSystemUnderTest } from './etcd.ts'
import { jetStreamSystemUnderTest } from './jetstream.ts'
import {
  redisWaitAofSystemUnderTest,
  redisWaitAofTlsSystemUnderTest,
  singleRedisSystemUnderTest,
} from './redis.ts'
import type { SystemUnderTest } from './system.ts'
import { createZooKeeperSystemUnderTest } from './zookeeper.ts'

/** The third-party stores, by the names of their contenders. */
export const THIRD_PARTY_SYSTEMS_UNDER_TEST: Readonly<Record<string, SystemUnderTest>> = {
  etcd: createEtcdSystemUnderTest('linearizable'),
  'etcd-serializable': createEtcdSystemUnderTest('serializable'),
  zookeeper: createZooKeeperSystemUnderTest('stale'),
  'zookeeper-sync': createZooKeeperSystemUnderTest('sync'),
  jetstream: jetStreamSystemUnderTest,
  redis: singleRedisSystemUnderTest,
  'redis-waitaof': redisWaitAofSystemUnderTest,
  'redis-waitaof-tls': redisWaitAofTlsSystemUnderTest,
}
