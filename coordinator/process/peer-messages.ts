/** Payloads between coordinators: the messages of Raft, and those that serve clients. */
import { Unpackr } from 'msgpackr'
import { encodePlainData } from '../../protocol/codec/plain-data.ts'
import { FrameError } from '../../protocol/frame.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { type RaftMessage, raftMessageFromArray, raftMessageToArray } from '../raft/messages.ts'
import { checkMsgpackShape } from './msgpack-shape.ts'

export type CoordinatorMessage =
  | { readonly type: 'raft'; readonly message: RaftMessage }
  /**
   * Asks the leader to propose a command that a client sent to a follower. The message may get lost. The
   * follower learns that the command took effect when it finds the command in the Raft log.
   */
  | { readonly type: 'forward'; readonly command: Uint8Array }
  /**
   * Tells a follower that its forwarded command was not added to the Raft log. `connection` is the number
   * of the client connection on which the follower received the command.
   */
  | { readonly type: 'rejected'; readonly connection: number }
  /** Tells the leader which client sessions the sender has heard from since its last such message. */
  | { readonly type: 'heard'; readonly sessions: readonly bigint[] }
  /** Tells a follower the leader's address, as the leader's newest membership has it. */
  | { readonly type: 'address'; readonly address: string }

/** Message codes. Raft's own messages have lower codes. */
const CODES = { forward: 100, rejected: 101, heard: 102, address: 103 } as const

const SESSION_ID_BYTES = BigInt64Array.BYTES_PER_ELEMENT
const NO_SESSIONS = new Uint8Array(0)

const unpackr = new Unpackr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

/** Encodes a message as an array: its type code, then its fields in a fixed order. */
export function coordinatorMessageToArray(message: CoordinatorMessage): unknown[] {
  switch (message.type) {
    case 'raft':
      return raftMessageToArray(message.message)
    case 'forward':
      return [CODES.forward, message.command]
    case 'rejected':
      return [CODES.rejected, message.connection]
    case 'heard':
      return [CODES.heard, new Uint8Array(BigInt64Array.from(message.sessions).buffer)]
    case 'address':
      return [CODES.address, message.address]
    default:
      return unreachable(message)
  }
}

/** The ids of the data directories at both ends of a payload (admission.ts). */
export interface PayloadDirectories {
  readonly sender: string
  /**
   * The directory that the sender's log admits for the receiver. It is `NO_DIRECTORY` if the receiver is not
   * admitted yet, and null if that log admits no directories at all.
   */
  readonly receiver: string | null
}

/** The part of a payload that says who sends it. */
export interface CoordinatorPayloadHeader {
  /**
   * The sender's ensemble id, or empty if the sender does not know the id yet. Payloads from another
   * ensemble must be ignored.
   */
  readonly ensembleId: string
  /** Absent if the sender names no directories. If our log admits directories, its replies do not count. */
  readonly directories?: PayloadDirectories
}

/** A batch of messages from one coordinator to another. */
export interface CoordinatorMessageBatch extends CoordinatorPayloadHeader {
  readonly messages: readonly CoordinatorMessage[]
}

/**
 * Encodes a payload as `[ensembleId, ...messages]`. The directory ids travel as two extra items of a first
 * `heard` message that lists no sessions. The fixed fields never change, so they cannot move to the front.
 *
 * @param arrays - the messages, as `coordinatorMessageToArray` encodes them.
 */
export function encodeCoordinatorMessageBatch(
  ensembleId: string,
  arrays: readonly (readonly unknown[])[],
  directories?: PayloadDirectories,
): Uint8Array {
  if (directories === undefined) return encodePlainData([ensembleId, ...arrays])
  const emptyHeard = [CODES.heard, NO_SESSIONS, directories.sender, directories.receiver]
  return encodePlainData([ensembleId, emptyHeard, ...arrays])
}

/** @throws {FrameError} if the bytes are not a payload of a coordinator. */
export function decodeCoordinatorMessageBatch(payload: Uint8Array): CoordinatorMessageBatch {
  // Use a plain Uint8Array. msgpackr returns bytes in the class of its input, and the callers do not expect a
  // Buffer.
  const source = new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength)
  checkMsgpackShape(source)
  let unpacked: unknown
  try {
    unpacked = unpackr.unpack(source)
  } catch (cause) {
    throw new FrameError('not a msgpack payload', { cause })
  }
  const [ensembleId, ...items] = Array.isArray(unpacked) ? unpacked : []
  if (typeof ensembleId !== 'string')
    throw new FrameError('a payload must be an array that begins with an ensemble id')
  const directories = directoriesIn(items[0])
  if (directories === null) return { ensembleId, messages: items.map(messageFromArray) }
  return { ensembleId, directories, messages: items.slice(1).map(messageFromArray) }
}

/** Returns the directory ids that a payload's first message carries, or null if it is an ordinary message. */
function directoriesIn(array: unknown): PayloadDirectories | null {
  const [code, sessions, sender, receiver] = Array.isArray(array) ? array : []
  const isEmptyHeard = code === CODES.heard && sessions instanceof Uint8Array && sessions.length === 0
  if (!isEmptyHeard || typeof sender !== 'string' || sender === '') return null
  return receiver === null || typeof receiver === 'string' ? { sender, receiver } : null
}

/** Decodes one message. Extra items of the array are fields of a later release, and are ignored. */
function messageFromArray(array: unknown): CoordinatorMessage {
  const [code, value] = Array.isArray(array) ? array : []
  if (code === CODES.address && typeof value === 'string') return { type: 'address', address: value }
  if (code === CODES.forward && value instanceof Uint8Array) return { type: 'forward', command: value }
  if (code === CODES.rejected && Number.isSafeInteger(value)) return { type: 'rejected', connection: value }
  if (code === CODES.heard && value instanceof Uint8Array && value.length % SESSION_ID_BYTES === 0) {
    // Copy the bytes, because a `BigInt64Array` must begin at a multiple of 8 in its buffer.
    return { type: 'heard', sessions: [...new BigInt64Array(value.slice().buffer)] }
  }
  const message = raftMessageFromArray(array)
  if (message === null) throw new FrameError(`not a message of a coordinator: code ${String(code)}`)
  return { type: 'raft', message }
}
