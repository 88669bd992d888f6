import type { ClusterMap } from './cluster.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  Failure,
  ReadCommand,
  ReadOptions,
  ReadResult,
  WriteCommand,
  WriteResult,
} from './commands.ts'
import type { ChainId, Key, SessionId, SessionRequestNumber, Version } from './ids.ts'

/** Identifies a write, so that it happens exactly once (docs/internals/sessions.md). */
export interface ExactlyOnceWriteId {
  readonly session: SessionId
  readonly requestNumber: SessionRequestNumber
  /** Every request of the session below this number was answered, so its result may be forgotten. */
  readonly answeredBelow: SessionRequestNumber
  /**
   * Unanswered requests of the session that must be applied before this one. The head replies `OUT_OF_ORDER`
   * unless it has applied all of them. Absent if there are none.
   */
  readonly after?: readonly SessionRequestNumber[]
}

/**
 * Messages from a client to a data server, in the native protocol. `call` is the id of a request, which is
 * unique within one run of a client. The reply repeats it. Writes go to the head, and reads to any replica.
 * Their `chain` is the chain in which the client expects the keys.
 */
export type ClientToServerMessage =
  | {
      readonly type: 'write'
      readonly call: number
      readonly chain: ChainId
      /** If this is null, the head cannot recognize a repetition of the write, and applies it again. */
      readonly identity: ExactlyOnceWriteId | null
      readonly command: WriteCommand
      /** The user for whom a server forwards this write. It is ignored unless the sender is a process of the cluster. */
      readonly author?: string
    }
  | {
      readonly type: 'read'
      readonly call: number
      readonly chain: ChainId
      readonly command: ReadCommand
      readonly options: ReadOptions
      /**
       * Requests a delegation: the right to answer reads of this key from the client's cache. Allowed only in
       * a strong read of one key. That read may be a program.
       */
      readonly delegate?: true
    }
  /**
   * Gives back the delegation for `key` that came with the reply to `call`. The client no longer answers
   * reads of the key from its cache, so writes of the key need not wait. A mirror sends its prefix as `key`,
   * and its `MirrorRequest.round` as `call`. There is no reply.
   */
  | { readonly type: 'returned'; readonly call: number; readonly chain: ChainId; readonly key: Key }
  /**
   * Asks a member other than the head to send an `early-answer` for each later write of a session, or to stop
   * if `isOn` is false. A client sends this only if the map has `answersEarly`. There is no reply. Only a
   * serving member obeys, and only if the sender owns the session. The member forgets the request when it
   * stops serving or the connection breaks.
   */
  | {
      readonly type: 'listen'
      readonly call: number
      readonly chain: ChainId
      readonly session: SessionId
      readonly isOn: boolean
    }
  /**
   * Requests a page of the changefeed from any replica. The reply comes when there is a change, or after a
   * timeout.
   */
  | {
      readonly type: 'changes'
      readonly call: number
      readonly chain: ChainId
      readonly command: ChangefeedCommand
    }
  /** Asks for the server's cluster map. The reply is a `map-reply`. */
  | { readonly type: 'map-request'; readonly call: number }
  /** Asks one server for its own status. The reply has the same JSON that the server serves over HTTP. */
  | { readonly type: 'status-request'; readonly call: number }
  /**
   * Asks for the user's `UserTicket`. The reply is a `status-reply`. Its JSON is an object with the fields of
   * the ticket, if there is one, and with `ca`: the CA of the cluster's certificates, or null.
   */
  | { readonly type: 'ticket-request'; readonly call: number }

/** Says that a write has committed. It may come before the head's reply, after it, or not at all. */
export interface EarlyAnswer {
  readonly type: 'early-answer'
  /**
   * The `call` of the `listen` message that asked for this answer, and so identifies the session. The client
   * ignores answers to an earlier `listen`.
   */
  readonly call: number
  readonly requestNumber: SessionRequestNumber
  /** The version that the write got. The client sends it as `atLeast`, so that later reads see the write. */
  readonly at: Version
  readonly result: WriteResult
}

/**
 * Messages from a data server to a client, in the native protocol. Each client message except `returned` and
 * `listen` gets exactly one reply. `recall`, `held`, `early-answer` and unrequested maps are not replies.
 */
export type ServerToClientMessage =
  | { readonly type: 'write-reply'; readonly call: number; readonly result: WriteResult }
  | EarlyAnswer
  | { readonly type: 'read-reply'; readonly call: number; readonly result: ReadResult }
  | { readonly type: 'changes-reply'; readonly call: number; readonly result: ChangefeedPage }
  /**
   * The request has failed. If the client should ask another server, `map` has the server's cluster map, so
   * that the client can retry at once.
   */
  | {
      readonly type: 'failed'
      readonly call: number
      readonly failure: Failure
      readonly map: ClusterMap | null
    }
  /**
   * Answers a `map-request`. The server also sends it unrequested, with `call` 0, when it learns of a new
   * server or address.
   */
  | { readonly type: 'map-reply'; readonly call: number; readonly map: ClusterMap }
  /** Answers a `status-request` or a `ticket-request`. */
  | { readonly type: 'status-reply'; readonly call: number; readonly json: string }
  /**
   * Asks the client to give back its delegation for `key`, because a write of the key is waiting. `call`
   * names the read with which the client got the delegation. The client replies `returned`.
   */
  | { readonly type: 'recall'; readonly call: number; readonly chain: ChainId; readonly key: Key }
  /**
   * The write `call` has arrived, and waits at the head until the delegations for its keys have ended. Its
   * reply follows later. The client no longer counts the write as in transit, so it may send other writes.
   */
  | { readonly type: 'held'; readonly call: number }
