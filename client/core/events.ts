/**
 * The inputs and outputs of the client's core, which is a state machine without I/O. Events go in, and
 * effects such as messages to send come out (docs/internals/ARCHITECTURE.md).
 */

import type { ClientToServerMessage, ServerToClientMessage } from '../../protocol/client-messages.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  Consistency,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../protocol/commands.ts'
import type { StoreError } from '../../protocol/errors.ts'
import type { ChainId, Key, Millis, RequestId, ServerId } from '../../protocol/ids.ts'
import type { Address } from '../../protocol/transport.ts'
import type { MirrorItem } from './mirrors/item.ts'
import type { MirrorItems } from './mirrors/items.ts'
import type { ReadPolicy } from './read-policy.ts'

/**
 * A *call* is the id of a message to a server, which the reply repeats. Calls begin at 1, so this value
 * stands for none.
 */
export const NO_CALL = 0

/**
 * Where a request goes: to the chain that owns a slot (the hash bucket of the request's key), or to a named
 * chain, as for scans.
 */
export type RequestDestination =
  { readonly type: 'slot'; readonly slot: number } | { readonly type: 'chain'; readonly chain: ChainId }

/** Identifies one mirror in events and effects. The caller creates it. Handles are compared by identity. */
export interface MirrorHandle {
  readonly prefix: Key
  /** The mirror drops its keys, with `TOO_LARGE`, if they need more memory than this. */
  readonly bytesMax: number
}

interface OperationBase {
  readonly id: RequestId
  readonly timeoutMs: number
  /**
   * Size of the operation's keys and values. It counts against `outstandingBytesMax` until the operation
   * ends.
   */
  readonly bytes: number
  /**
   * Whether the operation belongs to a write of several steps, such as an `update`. A client that lets its
   * writes finish before it closes still accepts it, and does not end it. Default: false.
   */
  readonly finishesWrite?: boolean
}

export interface ReadOperation extends OperationBase {
  readonly type: 'read'
  readonly destination: RequestDestination
  readonly command: ReadCommand | ChangefeedCommand
  readonly consistency: Consistency
  readonly policy: ReadPolicy
  /** The replica that gets the first attempt, if it serves. Default: the one that `policy` chooses. */
  readonly server?: ServerId | undefined
  /**
   * The mirror that answers this strong `get` of one key if it can. A `scan` with a mirror asks for all
   * the mirror's keys, and gets the result `mirrored`.
   */
  readonly mirror?: MirrorHandle
}

export interface WriteOperation extends OperationBase {
  readonly type: 'write'
  readonly destination: RequestDestination
  readonly command: WriteCommand
  /**
   * The lanes of this write, by number. A lane is a queue of writes that are applied in order, so this write
   * is applied after all earlier writes in its lanes. By default, the lanes are the hash slots of its keys. A
   * caller may define other lanes, with numbers from `SLOT_COUNT` up.
   */
  readonly lanes?: readonly number[] | undefined
  /**
   * Set if the write takes or renews a lock (`lock-pace.ts`). A renewal is *urgent*: it has no request number,
   * and waits neither for this client's other writes nor for its limits. It must be safe to apply twice.
   */
  readonly lockStep?: 'take' | 'renew' | undefined
  /** The user for whom a server forwards this write. */
  readonly author?: string | undefined
  /** Which member gets the write, if every member accepts writes. Default: `spread`. */
  readonly policy?: ReadPolicy
}

interface StatusOperation extends OperationBase {
  readonly type: 'status'
  readonly server: ServerId
}

export type SubmittedOperation = ReadOperation | WriteOperation | StatusOperation

/** All events that the client's state machine handles. Their times come from a monotonic clock. */
export type ClientStateMachineEvent =
  /** The client starts, and requests its first cluster map. */
  | { readonly type: 'start'; readonly nowMs: Millis }
  | {
      readonly type: 'submit'
      readonly nowMs: Millis
      readonly operation: SubmittedOperation
      /** Whether an `abort` event may name this operation. Default: false. */
      readonly isAbortable?: boolean
    }
  /** The caller no longer wants these operations. `reason` becomes the `cause` of their errors. */
  | {
      readonly type: 'abort'
      readonly nowMs: Millis
      readonly ids: readonly RequestId[]
      readonly reason: unknown
    }
  | {
      readonly type: 'message'
      readonly nowMs: Millis
      readonly from: string
      readonly message: ServerToClientMessage
    }
  /** The connection to this peer broke, so messages in flight may be lost. */
  | { readonly type: 'down'; readonly nowMs: Millis; readonly peer: string; readonly reason: string }
  /** This peer has refused the password. Nothing has reached it since the last `down`. A `down` follows. */
  | { readonly type: 'login-refused'; readonly nowMs: Millis; readonly peer: string; readonly reason: string }
  /** A timer tick. It must come every few milliseconds while any request is outstanding. */
  | { readonly type: 'tick'; readonly nowMs: Millis }
  /** A timer tick about once a second, even while the client is idle, so that the map stays fresh. */
  | { readonly type: 'slow-tick'; readonly nowMs: Millis }
  /** The monotonic clock stopped for an unknown time, because the machine was suspended. */
  | { readonly type: 'suspended'; readonly nowMs: Millis }
  /** The application opens or closes a mirror. */
  | {
      readonly type: 'mirror'
      readonly nowMs: Millis
      readonly mirror: MirrorHandle
      readonly isOpen: boolean
      /** Why it is closed. Default: `CLOSED`. */
      readonly error?: StoreError | undefined
    }
  /**
   * The client closes. All outstanding requests fail, and so do new ones. With `letsWritesFinish`, the
   * outstanding writes go on until another `close`.
   */
  | { readonly type: 'close'; readonly nowMs: Millis; readonly letsWritesFinish?: boolean }

interface StatusResult {
  readonly type: 'status'
  readonly json: string
}

/** The keys of a mirror that has caught up. They are not copied, so later events change them. */
interface MirroredResult {
  readonly type: 'mirrored'
  readonly items: MirrorItems
}

export type OperationResult = ReadResult | ChangefeedPage | WriteResult | StatusResult | MirroredResult

/**
 * The actions that the client's state machine asks its caller to carry out, in order, such as sending a
 * message.
 */
export interface ClientOutbox {
  send(to: string, message: ClientToServerMessage): void
  /** Removes a request that was passed to `send` but has not left yet. Returns false if it is too late. */
  unsend?(to: string, call: number): boolean
  /** Sets the address at which a server is dialled from now on. Null means that the server is gone. */
  setAddress(server: ServerId, address: Address | null): void
  /**
   * Gives up the connection to a bootstrap address (an address given to `connect`). That address is no longer
   * needed once the cluster map has arrived, because the client then reaches all servers by their ids.
   */
  release(bootstrapPeer: string): void
  /** Ends an operation. Each operation gets exactly one `complete` or `fail`. */
  complete(id: RequestId, result: OperationResult): void
  fail(id: RequestId, error: StoreError): void
  /** Whether nobody would learn of the failure of this write (`unheard-writes.ts`). */
  isUnheard?(id: RequestId): boolean
  /** Reports that a mirror has applied a committed change. The item is null if the key was deleted. */
  onMirrorChange?(mirror: MirrorHandle, key: Key, item: MirrorItem | null): void
  /** Reports that a mirror has handled an event, which may have changed its condition. */
  onMirrorAdvance?(mirror: MirrorHandle): void
  /** Reports that a mirror has ended for good, and why. */
  onMirrorEnd?(mirror: MirrorHandle, error: StoreError): void
}

/** A source of random numbers. */
export interface ClientRng {
  /** Returns a number in [0, 1). */
  next(): number
}
