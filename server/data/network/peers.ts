/** Routes the messages between data servers: those of replicas, probes, and what Redis clients publish. */

import { type CrossChainRecipient, resolveCrossChainRecipients } from '../../../protocol/chain-config.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { NO_CHAIN_ID, type PeerMessage, type ReplicaMessage } from '../../../protocol/peer-messages.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import type { ChainConfigReceiver } from '../hosting/config-receiver.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { OutgoingMessageBatcher } from './outgoing.ts'

/**
 * Redis pub/sub messages for another server are dropped while more than this many bytes are queued for that
 * server. This protects the link, which breaks when four times as much is queued.
 */
const WAITING_BYTES_MAX = 16 * 1024 * 1024

export interface DataServerForPeers extends Pick<ServerContext, 'id'> {
  readonly view: ClusterView
  readonly iteration: Pick<CurrentIteration, 'schedule'>
  readonly outgoing: Pick<OutgoingMessageBatcher, 'toServer' | 'sender'>
  readonly replicas: Pick<HostedReplicas, 'get' | 'atPresentTime'>
  readonly configs: Pick<ChainConfigReceiver, 'holdBack'>
  readonly health: Pick<HealthMonitor, 'onProbe' | 'onProbeReply' | 'onWorkSign'>
}

/** Orders what Redis clients publish (`broadcast.ts`). */
export interface BroadcastDriver {
  receive(from: ServerId, payload: Uint8Array): void
  flush(): void
  onTick(stepMs: number): void
}

export class PeerRouter {
  broadcast: BroadcastDriver | null = null
  /** Called with each message from the Redis listener of another server. */
  onPeerPayload: (payload: Uint8Array, from: ServerId) => void = () => {}

  // The next two callbacks route no message, and this class never calls them. The Redis listener, which is
  // optional, registers them here together with `onPeerPayload`, and other parts of the server call them.
  /** `ServerIterationDriver` calls this with the interval of each tick, so the listener needs no timer. */
  onTick: (stepMs: number) => void = () => {}
  /** One function for each gateway. It is called when a server says that long work keeps it from answering. */
  readonly busyListeners = new Map<object, (server: ServerId) => void>()

  readonly #server: DataServerForPeers
  /** The messages from one chain to another whose sender and receiver are both on this server. */
  readonly #localMessages: { readonly chain: ChainId; readonly message: ReplicaMessage }[] = []

  constructor(server: DataServerForPeers) {
    this.#server = server
  }

  /** Handles a message from another server. A message for a chain without a replica here is dropped. */
  receive(from: ServerId, chain: ChainId, message: PeerMessage): void {
    const { health, configs, replicas } = this.#server
    switch (message.type) {
      case 'pubsub':
        // `sendToRedisListeners` names no chain. `sendBroadcast` names the chain that orders the broadcast.
        if (chain === NO_CHAIN_ID) return this.onPeerPayload(message.payload, from)
        return this.broadcast?.receive(from, message.payload)
      case 'probe':
        return health.onProbe(from, message)
      case 'probe-reply':
        return health.onProbeReply(from, message)
      case 'work-sign':
        return health.onWorkSign(message)
      default: // all other messages are for a replica
        if (!configs.holdBack(from, chain, message)) replicas.get(chain)?.receive(from, message)
    }
  }

  /** Sends a message to replicas of a chain whose members the sender does not know. */
  sendToChain(chain: ChainId, to: CrossChainRecipient, message: ReplicaMessage): void {
    const { id, view, outgoing } = this.#server
    for (const { server } of resolveCrossChainRecipients(to, view.config(chain)))
      if (server === id) this.#localMessages.push({ chain, message })
      else outgoing.toServer(server, chain, message)
  }

  /**
   * Delivers the messages that one chain has sent to another chain's replica on this same server. Any replies
   * are sent in the next event loop iteration.
   */
  deliverLocalMessages(): void {
    const { id, replicas } = this.#server
    for (const { chain, message } of this.#localMessages.splice(0))
      replicas.atPresentTime(chain)?.receive(id, message)
  }

  /** Sends a payload to the Redis listeners of the servers in `to`, or by default of all other servers. */
  sendToRedisListeners(payload: Uint8Array, to?: readonly ServerId[]): void {
    this.#sendUnlessCongested(
      payload,
      to ?? (Object.keys(this.#server.view.map.addresses) as ServerId[]),
      NO_CHAIN_ID,
    )
  }

  /** Sends a payload to the `BroadcastDriver` of each of these servers. `chain` orders the broadcast. */
  sendBroadcast(payload: Uint8Array, to: readonly ServerId[], chain: ChainId): void {
    this.#sendUnlessCongested(payload, to, chain)
  }

  /**
   * Sends a payload at most once, and in order while the link is up. If the link is congested, the payload
   * is dropped, so that a fast publisher cannot break a link that the chains also use.
   */
  #sendUnlessCongested(payload: Uint8Array, to: readonly ServerId[], chain: ChainId): void {
    const { id, outgoing, iteration } = this.#server
    for (const server of to) {
      const waiting = outgoing.sender.waitingBytes?.(server) ?? 0
      if (server !== id && waiting <= WAITING_BYTES_MAX)
        outgoing.toServer(server, chain, { type: 'pubsub', payload })
    }
    iteration.schedule()
  }
}
