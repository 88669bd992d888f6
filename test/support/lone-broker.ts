import type { ClientWorkScheduler } from '../../server/data/scheduler.ts'
import { PubSubChannels } from '../../server/redis/pubsub/channels.ts'
import type { RedisPeerLinks } from '../../server/redis/routing/redis-store.ts'
import { nodeEventLoop } from '../../transport/node-timers.ts'
import { handScheduler } from './scheduler.ts'

export const NO_PEERS: RedisPeerLinks = {
  list: () => [],
  sendToRedisListeners: () => {},
  broadcast: { subscribers: null, isCurrent: true, isBusy: false, publish: (_, done) => done(null) },
  listen: () => {},
}

/** Creates the channels of a Redis listener that has no other server beside it. */
export const loneBroker = (scheduler: ClientWorkScheduler = handScheduler().scheduler): PubSubChannels =>
  new PubSubChannels({ peers: NO_PEERS, scheduler }, nodeEventLoop, 1)
