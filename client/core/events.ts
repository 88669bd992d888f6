/** The events that go into the client's core, and the effects that come out (ARCHITECTURE §3.2, §3.3). */
import type { ClientMessage, ServerMessage } from '../../protocol/client-messages.ts'
import type {
  ChangesCommand,
  ChangesResult,
  Consistency,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../protocol/commands.ts'
import type { StoreError } from '../../protocol/errors.ts'
import type { ChainId, Millis, RequestId, ServerId } from '../../protocol/ids.ts'
import type { Address } from '../../protocol/transport.ts'

/**
 * Which replica a read goes to.
 * `spread`: round-robin; while many requests are on the way, each for 20 ms.
 * `nearest`: the one that answers fastest, of the own zone if it has any.
 * `head`: the one that takes the writes, which saves a quorum's followers their request to the leader.
 * `tail`: plain chain replication. `no-tail`: all but the tail, which then only answers version queries
 * and commits writes (CRAQ §2.3).
 */
export const READ_POLICIES = ['spread', 'nearest', 'head', 'tail', 'no-tail'] as const
export type ReadPolicy = (typeof READ_POLICIES)[number]

/** The chain of a request: the one that has a slot, or a given one, whichever keys it has (for scans). */
export type Destination =
  | { readonly type: 'slot'; readonly slot: number }
  | { readonly type: 'chain'; readonly chain: ChainId }

interface OperationBase {
  readonly id: RequestId
  readonly timeoutMs: number
  /** Size of keys and values, for the bound on outstanding requests. */
  readonly bytes: number
}

export interface ReadOperation extends OperationBase {
  readonly type: 'read'
  readonly destination: Destination
  readonly command: ReadCommand | ChangesCommand
  readonly consistency: Consistency
  readonly policy: ReadPolicy
}

export interface WriteOperation extends OperationBase {
  readonly type: 'write'
  readonly destination: Destination
  readonly command: WriteCommand
  /**
   * The write takes effect behind the earlier writes of these lanes. Absent: its lanes are the slots of its
   * keys. A caller's own lanes are numbered from `SLOT_COUNT`.
   */
  readonly lanes?: readonly number[]
}

interface StatusOperation extends OperationBase {
  readonly type: 'status'
  readonly server: ServerId
}

export type Operation = ReadOperation | WriteOperation | StatusOperation

/** Everything that can happen to the client. Times are of a monotonic clock. */
export type ClientEvent =
  /** Begins to look for a map. */
  | { readonly type: 'start'; readonly nowMs: Millis }
  | { readonly type: 'submit'; readonly nowMs: Millis; readonly operation: Operation }
  | {
      readonly type: 'message'
      readonly nowMs: Millis
      readonly from: string
      readonly message: ServerMessage
    }
  /** The link to this peer broke, so messages on the way may be lost. */
  | { readonly type: 'down'; readonly nowMs: Millis; readonly peer: string; readonly reason: string }
  /** Time has passed. It must come every few milliseconds while anything is outstanding. */
  | { readonly type: 'tick'; readonly nowMs: Millis }
  /** Comes about once a second, also while nothing is outstanding, so that the map stays fresh. */
  | { readonly type: 'slow-tick'; readonly nowMs: Millis }
  /** The clock has stood still for an unknown time, because the machine slept. */
  | { readonly type: 'slept'; readonly nowMs: Millis }
  /** Fails everything that is outstanding. */
  | { readonly type: 'close'; readonly nowMs: Millis }

interface StatusResult {
  readonly type: 'status'
  readonly json: string
}

export type OperationResult = ReadResult | ChangesResult | WriteResult | StatusResult

/** The effects that the runtime must carry out, in order. */
export interface ClientOutbox {
  send(to: string, message: ClientMessage): void
  /** Sets where a server can be dialled from now on; null: it is gone. */
  setAddress(server: ServerId, address: Address | null): void
  /**
   * A bootstrap peer has told the map. Its link is no longer needed, because the server behind it has a name
   * now.
   */
  release(bootstrapPeer: string): void
  /** Ends an operation. Each operation gets exactly one `complete` or `fail`. */
  complete(id: RequestId, result: OperationResult): void
  fail(id: RequestId, error: StoreError): void
}

/** A source of random numbers. */
export interface Rng {
  /** Returns a number in [0, 1). */
  next(): number
}
