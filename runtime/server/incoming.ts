/**
 * Takes in the messages of other servers and clients: decodes them, checks who may send them, and finds the
 * replica or door.
 */
import { ANYBODY, type Principal, refusalOf } from '../../protocol/access.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { type Batch, decodeRequests, type RequestBatch } from '../../protocol/codec/batch.ts'
import { CodecError, UnreadableError } from '../../protocol/codec/fields.ts'
import { FrameError } from '../../protocol/frame.ts'
import { asServerId, type ChainId, type ServerId } from '../../protocol/ids.ts'
import type { Logger } from '../logger.ts'
import type { ClientDoor } from './client-door.ts'
import type { ClusterView } from './cluster-view.ts'
import { DOORS, type DoorTalk } from './door-talk.ts'
import type { HostedReplicas } from './hosted-replicas.ts'
import { type HostedReplica, ReplicaHost } from './replica-host.ts'
import type { Turn } from './turn.ts'
import type { ValueFanOut } from './value-fan-out.ts'

/** A stranger may send a cluster id of any length. This much of it is repeated in errors. */
const NAME_SHOWN = 64

interface IncomingOptions {
  readonly clusterId: string
  readonly view: ClusterView
  readonly replicas: HostedReplicas
  readonly clients: ClientDoor
  readonly doors: DoorTalk
  readonly fanOut: ValueFanOut
  readonly turn: Turn
  readonly logger: Logger
  /** Hears of a server that speaks to this one although the coordinators have not announced it. */
  readonly onStranger: (server: ServerId) => void
}

export class Incoming {
  readonly #options: IncomingOptions

  constructor(options: IncomingOptions) {
    this.#options = options
  }

  /**
   * Decodes and handles a body that the transport has received.
   *
   * @throws {FrameError} the body is malformed: the transport closes the connection that brought it, and
   * reports it once.
   */
  readonly onBody = (from: string, body: Uint8Array, principal: Principal): void => {
    try {
      this.onBatch(from, batchOf(body), principal)
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error
      if (principal.member) this.#onUnreadable(asServerId(from), error)
      throw new FrameError(error.message)
    }
  }

  /**
   * Handles the messages of one body.
   *
   * @param principal - who has proved to be the sender. A member of the cluster may say everything.
   * @throws {FrameError} the sender claims to be a server, but is not in this cluster.
   */
  onBatch(from: string, batch: Batch, principal: Principal = ANYBODY): void {
    const { clusterId, view, replicas, clients, turn, onStranger } = this.#options
    clients.times.arrived(replicas.tellTime())
    turn.schedule() // some answers need no replica, and this server may have none
    if (batch.type !== 'server' && (batch.cluster ?? clusterId) !== clusterId)
      return this.#onOtherClustersBatch(from, batch)
    if (!principal.member) this.#onUsersBatch(from, batch, principal)
    else if (batch.type === 'client')
      for (const message of batch.messages) clients.onMessage(from, message, principal)
    else if (batch.type === 'chain') {
      const server = asServerId(from)
      // We have no address yet for a server that the coordinators have not announced, so it could not be
      // answered. Its configurations must not reach a replica either.
      if (!view.knows(server)) return onStranger(server)
      for (const { chain, message } of batch.items) this.#onChainMessage(server, chain, message)
    }
  }

  /**
   * An address has changed hands. The sender wants the server that was here before, or it has come to us with
   * the addresses of another cluster.
   */
  #onOtherClustersBatch(from: string, batch: RequestBatch): void {
    const { clusterId, clients } = this.#options
    const cluster = String(batch.cluster).slice(0, NAME_SHOWN)
    if (batch.type === 'chain')
      throw new FrameError(`it speaks to cluster "${cluster}"; this server belongs to "${clusterId}"`)
    clients.refuseCluster(from, batch.messages, cluster)
  }

  #onUsersBatch(from: string, batch: Batch, principal: Principal): void {
    const { clients } = this.#options
    if (batch.type === 'chain')
      throw new FrameError(`user "${principal.name}" speaks as only servers of the cluster may`)
    if (batch.type !== 'client') return
    for (const message of batch.messages) {
      const refusal = refusalOf(principal, message)
      if (refusal === null) clients.onMessage(from, message, principal)
      else clients.forbid(from, message.call, refusal)
    }
  }

  #onChainMessage(from: ServerId, chain: ChainId, message: ChainMessage): void {
    const { replicas, doors, fanOut } = this.#options
    if (chain === DOORS) return doors.hear(message)
    const hosted = replicas.get(chain)
    // Another server may fan its values out although this one does not.
    if (hosted instanceof ReplicaHost && (message.type === 'other' || fanOut.isHolding))
      fanOut.receive(from, chain, message)
    else hosted?.step({ type: 'message', from, message })
  }

  /** A neighbour has sent what this server cannot read. The transport closes its connection next. */
  #onUnreadable(server: ServerId, { chain, seq, message }: UnreadableError): void {
    const { replicas, view } = this.#options
    const hosted = replicas.get(chain)
    if (hosted === undefined || !view.knows(server)) return
    replicas.step(hosted, { type: 'peer-down', server, unread: { seq, reason: message } })
    noteUnread(hosted, this.#options.logger)
  }
}

function batchOf(body: Uint8Array): RequestBatch {
  try {
    return decodeRequests(body)
  } catch (error) {
    const isOther = error instanceof UnreadableError || !(error instanceof CodecError)
    throw isOther ? error : new FrameError(error.message)
  }
}

/**
 * Tells the operator of an entry that this replica has been sent, or has found in its log, and cannot read.
 */
export function noteUnread({ chain, status: { unread } }: HostedReplica, logger: Logger): void {
  if (unread === null) return
  logger.error(
    { event: 'unreadable', chain, seq: unread.seq },
    `${chain}: ${unread.text}. See "An entry that cannot be read" in docs/OPERATIONS.md`,
  )
}
