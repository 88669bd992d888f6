/**
 * Commands in the replicated log. Every replica must get the same result, so everything that may differ
 * between them, such as the time, is in the command.
 */
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import {
  readKeyField,
  readWriteCommand,
  writeKeyField,
  writeWriteCommand,
} from '../../../protocol/codec/command-fields.ts'
import { FieldReader, throwUnknownKind } from '../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import {
  asSessionId,
  asSessionRequestNumber,
  type Key,
  type Millis,
  type SessionId,
} from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'

export type QuorumCommand =
  /** A write of a client. `wallMs` is the leader's clock, which decides which keys have expired. */
  | {
      readonly type: 'write'
      readonly wallMs: Millis
      /** The user who made the request, as `sessionOwnerName` returns it. */
      readonly owner: string
      readonly identity: ExactlyOnceWriteId | null
      readonly command: WriteCommand
      /** The id for an `open-session`, from protocol version 12 on. It follows the encoded command. */
      readonly randomSessionId?: SessionId
    }
  /** Deletes keys that the leader found expired, unless they have been written again. */
  | { readonly type: 'expire'; readonly wallMs: Millis; readonly keys: readonly Key[] }
  /**
   * Deletes some of the parts, such as hash fields, that deleted collections have left behind. The command
   * need not list them, because every replica finds the same parts in its store.
   */
  | { readonly type: 'empty-tombstones' }
  /** Deletes some of the parts that a large trim has left behind. Every replica finds the same parts. */
  | { readonly type: 'finish-trims' }
  /** Expires client sessions that have been idle for too long. */
  | { readonly type: 'expire-sessions'; readonly sessions: readonly SessionId[] }

/**
 * The first byte of an encoded command, which gives its type. A write has three encodings:
 * - `write` does not name the user who sent it (its owner).
 * - `usersWrite` begins with the owner.
 * - `orderedWrite` has the owner too, and also lists the client's requests that must be executed before it.
 */
const KIND = {
  write: 0,
  expire: 1,
  'expire-sessions': 2,
  usersWrite: 3,
  'empty-tombstones': 4,
  orderedWrite: 5,
  'finish-trims': 6,
} as const
/** Stands for "no session", because sessions start from 1. */
const NO_SESSION = 0

export function encodeQuorumCommand(command: QuorumCommand): Uint8Array {
  const writer = beginPayload()
  const kind = kindOf(command)
  writer.byte(kind)
  switch (command.type) {
    case 'write': {
      const { identity } = command
      if (kind !== KIND.write) writer.name(command.owner)
      writer.millis(command.wallMs)
      writer.count(identity?.session ?? NO_SESSION)
      if (identity !== null) {
        writer.count(identity.requestNumber)
        writer.count(identity.answeredBelow)
        if (identity.after !== undefined) writer.list(identity.after, (each, earlier) => each.count(earlier))
      }
      writeWriteCommand(writer, command.command)
      if (command.randomSessionId !== undefined) writer.count(command.randomSessionId)
      break
    }
    case 'expire':
      writer.millis(command.wallMs)
      writer.list(command.keys, writeKeyField)
      break
    case 'empty-tombstones':
    case 'finish-trims':
      break
    case 'expire-sessions':
      writer.list(command.sessions, (each, session) => each.count(session))
      break
    default:
      unreachable(command)
  }
  return writer.end()
}

function kindOf(command: QuorumCommand): number {
  if (command.type !== 'write') return KIND[command.type]
  if (command.identity?.after !== undefined) return KIND.orderedWrite
  return command.owner === NON_USER_SESSION_OWNER ? KIND.write : KIND.usersWrite
}

/** @throws {CodecError} the bytes do not come from `encodeQuorumCommand`. */
export function decodeQuorumCommand(bytes: Uint8Array): QuorumCommand {
  const reader = new FieldReader(bytes)
  const kind = reader.byte()
  switch (kind) {
    case KIND.write:
    case KIND.usersWrite:
    case KIND.orderedWrite: {
      const owner = kind === KIND.write ? NON_USER_SESSION_OWNER : reader.name()
      const wallMs = reader.millis()
      const identity = readIdentity(reader, kind === KIND.orderedWrite)
      const write = { type: 'write', wallMs, owner, identity, command: readWriteCommand(reader) } as const
      return reader.done ? write : { randomSessionId: asSessionId(reader.count()), ...write }
    }
    case KIND.expire:
      return { type: 'expire', wallMs: reader.millis(), keys: reader.list(readKeyField) }
    case KIND['empty-tombstones']:
      return { type: 'empty-tombstones' }
    case KIND['finish-trims']:
      return { type: 'finish-trims' }
    case KIND['expire-sessions']:
      return { type: 'expire-sessions', sessions: reader.list((each) => asSessionId(each.count())) }
    default:
      return throwUnknownKind('command', kind)
  }
}

function readIdentity(reader: FieldReader, isOrdered: boolean): ExactlyOnceWriteId | null {
  const session = reader.count()
  if (session === NO_SESSION) return null
  const identity = {
    session: asSessionId(session),
    requestNumber: asSessionRequestNumber(reader.count()),
    answeredBelow: asSessionRequestNumber(reader.count()),
  }
  return isOrdered
    ? { after: reader.list((each) => asSessionRequestNumber(each.count())), ...identity }
    : identity
}
