import {
  type ForwardingOptions,
  Gateway,
  type PortClient,
  toFailure,
} from '../../../server/data/clients/gateway.ts'
import type { WriteLane } from '../../../server/data/clients/write-lane.ts'
import type { DataServer } from '../../../server/data/data-server.ts'
import { ServerRedisStore } from '../../../server/redis/routing/server-store.ts'

export const LANES_PER_HTTP_LANE = 4

/**
 * The store of a simulated proxy. The simulator has no HTTP parser, so every fourth Redis connection writes as
 * the HTTP port does: through a second gateway, one write at a time, and in a session even at the head.
 */
export class SimProxyStore extends ServerRedisStore {
  readonly #http: Gateway
  #laneCount = 0

  constructor(server: DataServer, forwarding: ForwardingOptions) {
    super(server, forwarding)
    this.#http = new Gateway(server, forwarding)
  }

  override openLane(client?: PortClient): WriteLane {
    if (++this.#laneCount % LANES_PER_HTTP_LANE !== 0) return super.openLane(client)
    const caller = this.#http.open(client)
    return {
      mayFollow: () => false,
      write: (_, command, done) =>
        this.#http.forwardWrite(caller, command, { done, failed: (error) => done(toFailure(error)) }),
    }
  }
}
