import type { ClientToServerMessage, ServerToClientMessage } from '../client-messages.ts'
import { readClientMessages, readServerToClientMessages } from './client-codec.ts'
import { type ClientRequests, readClientRequests } from './encoded-gets.ts'
import { CodecError, FieldReader, throwUnknownKind } from './field-reader.ts'
import { PAYLOAD_KIND } from './payloads.ts'
import { type PeerMessageWithChainId, readPeerMessages } from './peer-codec.ts'

/**
 * The decoded messages of one network frame, which are all of one kind. A data server receives the
 * batches of clients and of other servers on the same port. The type `client` holds a client's requests,
 * `server` the replies to a client, and `chain` the messages between servers.
 */
export type MessageBatch<Request = ClientToServerMessage> =
  | (ClusterAddressed & { readonly type: 'client'; readonly messages: readonly Request[] })
  | { readonly type: 'server'; readonly messages: readonly ServerToClientMessage[] }
  | (ClusterAddressed & { readonly type: 'chain'; readonly items: readonly PeerMessageWithChainId[] })

interface ClusterAddressed {
  /**
   * The id of the cluster that the messages are for. Absent if the sender does not know it yet, like a client
   * before its first map.
   */
  readonly cluster?: string | undefined
}

/**
 * The batches that a data server accepts: requests of clients, and messages of other servers. Replies to
 * clients are excluded.
 */
export type ClientOrPeerBatch = Exclude<MessageBatch<ClientRequests>, { readonly type: 'server' }>

/**
 * Decodes a batch of messages that a data server has received. A batch of replies, which only a client should
 * get, is refused before it is decoded, because replies can contain cluster maps in JSON, which are expensive
 * to parse. Strong gets are checked, but stay encoded.
 *
 * @throws {CodecError} the payload is not for a data server.
 */
export function decodeClientOrPeerBatch(payload: Uint8Array): ClientOrPeerBatch {
  if (payload[0] === PAYLOAD_KIND.server) throw new CodecError('got replies, expected requests')
  return decodeBatch(payload, readClientRequests) as ClientOrPeerBatch
}

/**
 * Decodes a batch of messages of any kind: requests of a client, replies to a client, or messages between
 * servers.
 *
 * @throws {CodecError} the payload names an unknown kind.
 */
export function decodeMessageBatch(payload: Uint8Array): MessageBatch {
  return decodeBatch(payload, readClientMessages)
}

function decodeBatch<Request>(
  payload: Uint8Array,
  readRequests: (reader: FieldReader) => Request[],
): MessageBatch<Request> {
  const reader = new FieldReader(payload)
  // A payload may begin with the id of its cluster. The byte for its kind then follows that id.
  const first = reader.byte()
  const cluster = first === PAYLOAD_KIND.cluster ? reader.name() : undefined
  const kind = cluster === undefined ? first : reader.byte()
  switch (kind) {
    case PAYLOAD_KIND.client:
      return { type: 'client', cluster, messages: readRequests(reader) }
    case PAYLOAD_KIND.server:
      if (cluster !== undefined) throw new CodecError('a batch of replies must not name a cluster')
      return { type: 'server', messages: readServerToClientMessages(reader) }
    case PAYLOAD_KIND.chain:
      return { type: 'chain', cluster, items: readPeerMessages(reader) }
    default:
      return throwUnknownKind('batch', kind)
  }
}
