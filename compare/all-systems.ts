/** All systems that can be compared, in the order in which the first round measures them. */
import type { System } from './system.ts'
import { catenarySystem, FLAVOUR_NAMES } from './systems/catenary.ts'
import { coordinators } from './systems/coordinators.ts'
import { etcd } from './systems/etcd.ts'
import { jetstream } from './systems/jetstream.ts'
import { redis, redisWait } from './systems/redis.ts'
import { zookeeper } from './systems/zookeeper.ts'

export const ALL_SYSTEMS: readonly System[] = [
  ...FLAVOUR_NAMES.map(catenarySystem),
  coordinators,
  etcd,
  zookeeper,
  jetstream,
  redis,
  redisWait,
]
