/** The messages with which servers pass on what Redis clients publish (`chain/extensions/broadcast.ts`). */
import * as v from 'valibot'
import { type ServerIncarnation, serverIncarnationSchema } from './chain-config.ts'
import { decodePlainData, encodePlainData } from './codec/plain-data.ts'
import { isBytes } from './is-bytes.ts'

/** The members of the first chain in one epoch, head first. */
export interface BroadcastRoute {
  /** The number in the chain's name. It grows if the first chain is removed. */
  readonly chain: number
  readonly epoch: number
  readonly members: readonly ServerIncarnation[]
}

/** The position of a batch in the log. `epoch` is the epoch in which a head assigned the `seq`. */
export interface BroadcastPosition {
  readonly epoch: number
  readonly seq: number
}

/**
 * The messages that one server's clients have published in a short time. A server that has received nothing
 * for a while submits an empty batch, to check that batches still reach it.
 */
export interface BroadcastBatch {
  /** A name that no other batch has. */
  readonly id: string
  readonly messages: readonly Uint8Array[]
}

export interface BroadcastEntry extends BroadcastPosition, BroadcastBatch {}

export type BroadcastMessage =
  /**
   * Asks the head to append a batch. The sender has delivered all batches up to `after`, and this batch was
   * not one of them.
   */
  | { readonly type: 'submit'; readonly batch: BroadcastBatch; readonly after: BroadcastPosition }
  /** Passes on the entry that follows `previous`, if `entry` is set. The sender's log ends at `lastSeq`. */
  | {
      readonly type: 'append'
      readonly previous: BroadcastPosition
      readonly entry: BroadcastEntry | null
      readonly lastSeq: number
      readonly committedSeq: number
    }
  /** Tells a member that the tail has the entries up to `seq`. */
  | { readonly type: 'commit'; readonly seq: number }
  /** Asks for the entries that the sender lacks. Both positions are null if the sender has no log. */
  | {
      readonly type: 'follow'
      readonly committed: BroadcastPosition | null
      readonly last: BroadcastPosition | null
    }
  /**
   * Answers a `follow` if the sender's log cannot continue from the requested position `asked`. The receiver
   * starts again at the position `at`.
   */
  | { readonly type: 'gap'; readonly asked: BroadcastPosition | null; readonly at: BroadcastPosition }
  /** Answers a message that names an older route, only to tell its sender the newer one. */
  | { readonly type: 'route' }

/** Each message names its sender's route, so that a server without coordinators learns the newest one. */
export interface RoutedBroadcastMessage {
  readonly route: BroadcastRoute
  readonly message: BroadcastMessage
}

const number = v.number()
const position = v.object({ epoch: number, seq: number })
const batch = v.object({
  id: v.string(),
  messages: v.custom<Uint8Array[]>((list) => Array.isArray(list) && list.every(isBytes)),
})

const routedMessage = v.object({
  route: v.object({ chain: number, epoch: number, members: v.array(serverIncarnationSchema) }),
  message: v.variant('type', [
    v.object({ type: v.literal('submit'), batch, after: position }),
    v.object({
      type: v.literal('append'),
      previous: position,
      entry: v.nullable(v.object({ ...position.entries, ...batch.entries })),
      lastSeq: number,
      committedSeq: number,
    }),
    v.object({ type: v.literal('commit'), seq: number }),
    v.object({ type: v.literal('follow'), committed: v.nullable(position), last: v.nullable(position) }),
    v.object({ type: v.literal('gap'), asked: v.nullable(position), at: position }),
    v.object({ type: v.literal('route') }),
  ]),
})

export const encodeBroadcastMessage = (message: RoutedBroadcastMessage): Uint8Array =>
  encodePlainData(message)

/**
 * Decodes a message, or returns null if it is malformed. The bytes are copied first, so that a stored entry
 * does not keep the socket's buffer in memory.
 */
export function decodeBroadcastMessage(payload: Uint8Array): RoutedBroadcastMessage | null {
  try {
    return v.parse(routedMessage, decodePlainData(new Uint8Array(payload)))
  } catch {
    return null
  }
}
