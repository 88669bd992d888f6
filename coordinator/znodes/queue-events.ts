import type { ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { ZkRequest, ZkResponse } from '../../protocol/zookeeper/ops.ts'
import type { WatcherEvent } from '../../protocol/zookeeper/records.ts'
import type { ZnodeCommandResult } from './apply.ts'
import type { ZnodeCommand } from './command.ts'
import type { AuthIdentities } from './identities.ts'
import type { ZnodeTree } from './tree.ts'

/**
 * An input of the request queue. `connection` numbers always increase, also across restarts. An `xid` is the
 * number that a client gives to a request, and that the reply repeats.
 */
export type RequestQueueEvent =
  /**
   * A client's first packet (ConnectRequest), which opens or resumes a session. The listener has already
   * negotiated the timeout and checked the password of a session to resume.
   */
  | {
      readonly type: 'connect'
      readonly connection: number
      /** The session to resume, or `NO_SESSION` if the client wants a new one. */
      readonly session: bigint
      readonly passwordMatches: boolean
      readonly timeoutMs: number
      /** The newest zxid that the client has seen, at any coordinator. */
      readonly lastZxidSeen: number
      readonly identities: AuthIdentities
    }
  /**
   * The client has sent an auth request. `identities` lists all identities that the client now has, or is
   * `null` if authentication failed. The auth request is answered immediately, even if earlier requests are
   * still waiting. Each of those requests keeps the identities that the client had when it arrived.
   */
  | {
      readonly type: 'auth'
      readonly connection: number
      readonly xid: number
      readonly identities: AuthIdentities | null
    }
  /** A client's request. `bytes` is the size of its packet, which counts towards the limits. */
  | {
      readonly type: 'request'
      readonly connection: number
      readonly xid: number
      readonly request: ZkRequest
      readonly bytes: number
    }
  /** The listener has refused a packet. The error is sent after the replies to earlier requests. */
  | {
      readonly type: 'refuse'
      readonly connection: number
      readonly xid: number
      readonly err: ZkErrorCode
      readonly thenClose: boolean
    }
  /** An entry was applied to the tree just now; nothing else has been applied since. */
  | { readonly type: 'applied'; readonly command: ZnodeCommand; readonly result: ZnodeCommandResult }
  /**
   * Answers `askReadIndex(token)`: this coordinator has now applied all entries that were committed at the
   * time of that call.
   */
  | { readonly type: 'read-index-reached'; readonly token: number }
  | { readonly type: 'connection-lost'; readonly connection: number }
  /**
   * A snapshot replaced the tree. We cannot tell which watches the skipped entries would have fired, so
   * clients must reconnect.
   */
  | { readonly type: 'restored'; readonly tree: ZnodeTree }
  /** This coordinator has had no leader for too long. Its clients should try another coordinator. */
  | { readonly type: 'stop-serving' }

/** The effects that the runtime must carry out, in order. */
export interface RequestQueueOutbox {
  /** Send a command to the leader, which sets its time and proposes it. The command may be lost. */
  forward(command: ZnodeCommand): void
  /**
   * Ask the leader how far the log is committed, for a client's `sync`. The event `read-index-reached`
   * follows once this coordinator has applied that much.
   */
  askReadIndex(token: number): void
  /** Tell the client that its session is open, with this id and timeout. */
  connected(connection: number, session: bigint, timeoutMs: number): void
  /**
   * Tell the client that the session that it wants to resume does not exist. ZooKeeper's reply for that has
   * timeout 0, session 0 and a password of zeros. `close` follows.
   */
  refused(connection: number): void
  /** Answer a request. `zxid` is the tree's, or 0 if none applies. `response` is null for an error. */
  reply(connection: number, xid: number, zxid: number, err: ZkErrorCode, response: ZkResponse | null): void
  /** Send a watch event. */
  notify(connection: number, event: WatcherEvent): void
  /** Stop reading the connection's socket. */
  pause(connection: number): void
  /** Read the connection's socket again. */
  resume(connection: number): void
  /**
   * Close the connection after its queued replies are sent. The caller need not report this close with a
   * `connection-lost` event.
   */
  close(connection: number): void
}
