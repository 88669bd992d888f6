import type { ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { Request, Response } from '../../protocol/zookeeper/ops.ts'
import type { WatcherEvent } from '../../protocol/zookeeper/records.ts'
import type { ApplyResult } from './apply.ts'
import type { Command } from './command.ts'
import type { Identities } from './identities.ts'
import type { ZnodeTree } from './tree.ts'

/** An event, as this member sees it. `connection` numbers grow for ever, also across restarts. */
export type QueueEvent =
  /**
   * A ConnectRequest. The listener has negotiated the timeout and checked the password of a session to
   * resume.
   */
  | {
      readonly type: 'connect'
      readonly connection: number
      /** 0n: the client wants a new session. */
      readonly session: bigint
      readonly passwordMatches: boolean
      readonly timeoutMs: number
      readonly lastZxidSeen: number
      readonly identities: Identities
    }
  /**
   * The client has tried to show another identity. `identities` are all that it has by now; `null`: the
   * attempt failed. This is answered at once, before the requests that wait. Those are still checked by the
   * identities that the client had when they came.
   */
  | {
      readonly type: 'auth'
      readonly connection: number
      readonly xid: number
      readonly identities: Identities | null
    }
  /** `bytes` is the size of the packet, for the bounds. */
  | {
      readonly type: 'request'
      readonly connection: number
      readonly xid: number
      readonly request: Request
      readonly bytes: number
    }
  /** The listener could not take a packet. The refusal is sent in the packet's turn. */
  | {
      readonly type: 'refuse'
      readonly connection: number
      readonly xid: number
      readonly err: ZkErrorCode
      readonly thenClose: boolean
    }
  /** An entry was applied to the tree just now; nothing else has been applied since. */
  | { readonly type: 'applied'; readonly command: Command; readonly result: ApplyResult }
  /** All entries that were committed when `askReadIndex(token)` was called have been applied here. */
  | { readonly type: 'read-index-reached'; readonly token: number }
  | { readonly type: 'connection-lost'; readonly connection: number }
  /**
   * A snapshot replaced the tree. Nobody knows which watches it would have fired, so clients must connect
   * again.
   */
  | { readonly type: 'restored'; readonly tree: ZnodeTree }
  /** This member has had no leader for too long. Its clients should try another member. */
  | { readonly type: 'stop-serving' }

/** The effects that the runtime must carry out, in order. */
export interface QueueOutbox {
  /** Hand a command to the leader, who stamps the time and proposes it. It may get lost. */
  forward(command: Command): void
  /** Ask the leader for a read index. The answer is `read-index-reached`. */
  askReadIndex(token: number): void
  /** Answer the ConnectRequest. */
  connected(connection: number, session: bigint, timeoutMs: number): void
  /**
   * Answer the ConnectRequest: there is no such session (timeout 0, session 0, password of zeros). `close`
   * follows.
   */
  refused(connection: number): void
  /** Answer a request. `response` is null where `err` is not 0. */
  reply(connection: number, xid: number, zxid: number, err: ZkErrorCode, response: Response | null): void
  notify(connection: number, event: WatcherEvent): void
  /** Stop reading the connection's socket. */
  pause(connection: number): void
  /** Read the connection's socket again. */
  resume(connection: number): void
  /** Close the connection once everything before is sent. No `connection-lost` is needed afterwards. */
  close(connection: number): void
}
