/**
 * Tests Redis client-side caching (client tracking) when a server learns of a change only after it has served
 * a read of the new value. This can happen at a proxy, or at a replica with a dirty key.
 */
import { expect, test } from 'vitest'
import type { ChangeFeedItem } from '../../../client/chain-feed.ts'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { asKey } from '../../../protocol/ids.ts'
import { RedisClientState } from '../../../server/redis/connection/client-state.ts'
import type { ChangeFollower } from '../../../server/redis/pubsub/change-follower.ts'
import { ClientCacheTracking } from '../../../server/redis/pubsub/tracking.ts'
import { ReplyWriter } from '../../../server/redis/resp/reply-writer.ts'
import { programServices } from '../../support/program-host.ts'

/** A connection that collects the messages that it is sent. */
class Client extends RedisClientState {
  principal = UNRESTRICTED_PRINCIPAL
  readonly remote = ''
  readonly closed = false
  readonly isReplicaPort = false
  readonly received = new ReplyWriter()

  giveUp(): void {}

  sendBurst(): void {}

  sendMessage(write: (reply: ReplyWriter) => void): void {
    write(this.received)
  }
}

test('a key is invalidated for a change between two reads, even if the change is reported after both', () => {
  const changes: Pick<ChangeFollower, 'begin' | 'hasPassed'> = {
    begin: () => {},
    hasPassed: () => false, // the changefeed lags behind every read
  }
  const listener = {
    changes: changes as ChangeFollower,
    environment: programServices.environment,
    proxies: false,
  }
  const tracking = new ClientCacheTracking({ listener, find: () => null, bytesMax: 1024 })
  const client = new Client()
  const key = asKey('list')
  client.protocol = 3
  tracking.begin(client, { redirect: null, broadcast: false, prefixes: [], opt: null, noLoop: false })

  // The client reads the key before and after the change, for example with LLEN and then with EXISTS. Its
  // cached result of the first read is stale, although the second read is up to date.
  const changeSeq = 6
  tracking.recordRead(client, [key], changeSeq - 1)
  tracking.recordRead(client, [key], changeSeq)
  tracking.onChanges([{ change: { key, seq: changeSeq } } as ChangeFeedItem])

  expect(Buffer.from(client.received.written).toString()).toMatch(/invalidate\r\n\*1\r\n\$4\r\nlist\r\n$/)
})
