import * as v from 'valibot'
import { asSeq, type ChainId, type Epoch, type Incarnation, type LogPosition, type ServerId } from './ids.ts'
import {
  chainIdSchema,
  countSchema,
  epochSchema,
  incarnationSchema,
  lenientObjectSchema,
  optionalIfValid,
  parseJsonWithSchema,
  type Schema,
  serverIdSchema,
  slotRangesSchema,
} from './json.ts'
import type { SlotRange } from './slots.ts'
import { versionFloorSchema } from './version-floor.ts'
import { FIRST_UPGRADABLE_PROTOCOL_VERSION } from './versions.ts'

/** One replica in a configuration. */
export interface Member {
  readonly server: ServerId
  /**
   * The server's incarnation when it joined the chain. An incarnation numbers one run of a server. A restart
   * or a new coordinator session gives the server a new incarnation, and it must then join the chain again.
   */
  readonly incarnation: Incarnation
  /**
   * Whether the member answers requests. It is false for a new member, until that member reports that it has
   * all entries of its predecessor (docs/internals/failover.md).
   */
  readonly serving: boolean
  /**
   * Whether the member is about to be dropped from the chain. If it is alive, it stops answering reads and
   * finishes its writes. The manager drops it when its lease is over (docs/internals/leases.md).
   */
  readonly leaving: boolean
}

/** One run of a server (see `Member.incarnation`). */
export interface ServerIncarnation {
  readonly server: ServerId
  readonly incarnation: Incarnation
}

/**
 * A move of slots (hash ranges of keys) from one chain to another. While the move lasts, the configurations
 * of both chains contain this record.
 */
export interface SlotMove {
  /**
   * Identifies the move. It is greater than the number of every earlier move in which either chain took part.
   */
  readonly number: number
  readonly from: ChainId
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
  /**
   * The manager's order to the chain `from` to stop writing the slots, because their copy has caught up. Only
   * the configuration of that chain has it.
   */
  readonly handover?: true
}

/** The only member that serves a chain which needs two copies (`two-copies.ts`). */
export interface LoneMember {
  readonly server: ServerId
  /** The first epoch in which it served alone. Its first entry from then on follows all that clients wrote. */
  readonly since: Epoch
  /** The servers that served with it last. Each of them has every acknowledged write, too. */
  readonly partners: readonly ServerId[]
}

/**
 * The members of a chain in one epoch, head first. Only the chain manager writes a configuration, by
 * compare-and-set on its znode. Every process follows the highest epoch that it has seen. No server decides
 * by itself who is a member, because it cannot tell a dead peer from a partitioned one
 * (docs/internals/PROTOCOL.md, traps 1 and 21).
 */
export interface ChainConfig {
  readonly chain: ChainId
  readonly epoch: Epoch
  readonly members: readonly Member[]
  /** The server that copies the chain's data, to become its next tail. It is not a member yet. */
  readonly joining: ServerIncarnation | null
  /** The slots (hash ranges of keys) that the chain owns. */
  readonly slots: readonly SlotRange[]
  /**
   * The *last members* of a chain that was down: the servers that served it before. The field is set from
   * the return of one member until two serve again. If it names several servers, the chain serves no client
   * meanwhile. If it names one, that member serves alone. See `lastMembersOf` and `awaitsSecondMember`.
   */
  readonly lastMembers?: readonly ServerId[]
  /**
   * Set while the chain acknowledges no write that only one member has (`two-copies.ts`). The manager sets it
   * whenever it sees two members serve. A reset removes it.
   */
  readonly needsTwoCopies?: true
  /**
   * Set while only one member serves such a chain. That member refuses clients' writes. If the chain goes
   * down meanwhile, the field stays until two members serve, or until another server restores the chain.
   */
  readonly lone?: LoneMember
  /**
   * Records the last time that the chain continued with a log that may lack committed entries. `epoch` is
   * when that happened, and `last` is where that log ended. If a joiner's log is from before `epoch` but
   * newer than `last`, the joiner keeps its data aside. `isReset` is set if an operator has chosen that log.
   */
  readonly wentOnAlone?: { readonly epoch: Epoch; readonly last: LogPosition; readonly isReset?: true }
  /**
   * The chain's latest histories, the oldest first, each with its first epoch (`history.ts`). The manager
   * sets it from protocol version 11 on.
   */
  readonly histories?: readonly { readonly since: Epoch; readonly id: number }[]
  /**
   * The least version of new writes (`version-floor.ts`). The manager raises it when the chain may have lost
   * acknowledged writes, or when the cluster's options have a higher one. Absent means 0.
   */
  readonly versionFloor?: number
  /**
   * Set during a planned change of the head, as opposed to a failover. The head must hold new writes back,
   * because the next configuration may make it the tail.
   */
  readonly yielding?: true
  /** The move of slots to or from this chain that is in progress, if any. */
  readonly moving?: SlotMove
  /**
   * The last finished move of slots to or from this chain, and the other chain of that move. The manager ends
   * a move by writing the configurations of both chains in one transaction. Absent if no move has ended yet.
   */
  readonly moved?: { readonly number: number; readonly with: ChainId }
  /**
   * The version of the log entry with which this chain last gave slots away to another chain. Absent if the
   * chain never gave any away.
   */
  readonly givenUpTo?: number
  /**
   * Marks the last configuration of a removed chain, which has neither members nor slots. It is kept forever,
   * so that servers and clients that were offline learn of the removal, and the name is not reused.
   */
  readonly removed?: true
  /**
   * The protocol version that the members may use, in messages and in entries. Every member supports it, and
   * so must every server that joins. Read it with `protocolVersionOf`.
   */
  readonly protocolVersion?: number
}

export const headOf = (config: ChainConfig): Member | null => config.members[0] ?? null
export const tailOf = (config: ChainConfig): Member | null => config.members.at(-1) ?? null
export const memberIndex = (config: ChainConfig, server: ServerId) =>
  config.members.findIndex((member) => member.server === server)
export const findMember = (config: ChainConfig, server: ServerId): Member | null =>
  config.members.find((member) => member.server === server) ?? null
export const isMemberOrJoiner = (config: ChainConfig, server: ServerId): boolean =>
  findMember(config, server) !== null || config.joining?.server === server
/** Returns the number of the last finished slot move, or 0 if there was none. */
export const lastSlotMoveNumber = ({ moved }: ChainConfig): number => moved?.number ?? 0
/**
 * Whether slots have ever moved to or from this chain, or are moving now. If not, the code that handles moves
 * can be skipped.
 */
export const hasPastOrCurrentSlotMove = ({ moving, moved }: ChainConfig): boolean =>
  moving !== undefined || moved !== undefined
/**
 * Whether a chain has never owned a slot. Such a chain has never acknowledged a write of a key, so it has no
 * data to lose. The field `moved` cannot show this, because a move that was undone sets it, too.
 */
export const hasNeverOwnedSlots = ({ slots, givenUpTo }: ChainConfig): boolean =>
  slots.length === 0 && givenUpTo === undefined
/**
 * Returns the `protocolVersion` of a chain's configuration or of a server's registration. If the field is
 * absent, returns the first version that can be upgraded.
 */
export const protocolVersionOf = (record: { readonly protocolVersion?: number }): number =>
  record.protocolVersion ?? FIRST_UPGRADABLE_PROTOCOL_VERSION
export const toServerIds = (list: readonly { readonly server: ServerId }[]): ServerId[] =>
  list.map(({ server }) => server)
export const servingMembers = (config: ChainConfig) => config.members.filter((member) => member.serving)
/** Returns the servers that had every acknowledged write when they last served the chain. */
export function lastMembersOf(config: ChainConfig): readonly ServerId[] {
  const { lone, lastMembers } = config
  // Mutant: lone-disk-trusted
  if (lone !== undefined) return [lone.server, ...lone.partners]
  return lastMembers ?? toServerIds(servingMembers(config))
}
/** Whether one member has restored the chain, and clients must wait until a second member has the log. */
export const awaitsSecondMember = ({ lastMembers }: ChainConfig): boolean =>
  lastMembers !== undefined && lastMembers.length > 1

/** Returns the members after one rotation of their chain, in which the head becomes the tail. */
export const rotateHeadToTail = (members: readonly Member[]): Member[] => [
  ...members.slice(1),
  ...members.slice(0, 1),
]

/** Returns the member before `server`. The head and non-members have none. */
export function predecessorOf(config: ChainConfig, server: ServerId): Member | null {
  const position = memberIndex(config, server)
  return position > 0 ? (config.members[position - 1] ?? null) : null
}

/** Returns the member after `server`. The tail and non-members have none. */
export function successorOf(config: ChainConfig, server: ServerId): Member | null {
  const position = memberIndex(config, server)
  return position < 0 ? null : (config.members[position + 1] ?? null)
}

/** Encodes a configuration for its znode: JSON, so that any ZooKeeper shell shows it. */
export const chainConfigToJson = (config: ChainConfig): string => JSON.stringify(config)

export const serverIncarnationSchema = v.object({ server: serverIdSchema, incarnation: incarnationSchema })
export const memberSchema = v.object({
  ...serverIncarnationSchema.entries,
  serving: v.boolean(),
  leaving: v.fallback(v.boolean(), false),
})

const slotMoveSchema = lenientObjectSchema({
  number: countSchema,
  from: chainIdSchema,
  to: chainIdSchema,
  slots: slotRangesSchema,
  handover: optionalIfValid(v.literal(true)),
})

export const chainConfigSchema: Schema<ChainConfig> = v.pipe(
  lenientObjectSchema({
    chain: chainIdSchema,
    epoch: epochSchema,
    members: v.array(memberSchema),
    joining: v.nullish(serverIncarnationSchema, null),
    slots: slotRangesSchema,
    lastMembers: v.exactOptional(v.pipe(v.array(serverIdSchema), v.nonEmpty())),
    needsTwoCopies: optionalIfValid(v.literal(true)),
    lone: v.exactOptional(
      v.object({ server: serverIdSchema, since: epochSchema, partners: v.array(serverIdSchema) }),
    ),
    wentOnAlone: optionalIfValid(
      v.object({
        epoch: epochSchema,
        last: v.object({ epoch: epochSchema, seq: v.pipe(countSchema, v.transform(asSeq)) }),
        isReset: v.exactOptional(v.literal(true)),
      }),
    ),
    histories: optionalIfValid(v.array(v.object({ since: epochSchema, id: countSchema }))),
    versionFloor: optionalIfValid(versionFloorSchema),
    yielding: optionalIfValid(v.literal(true)),
    moving: optionalIfValid(slotMoveSchema),
    moved: optionalIfValid(v.object({ number: countSchema, with: chainIdSchema })),
    givenUpTo: optionalIfValid(countSchema),
    removed: optionalIfValid(v.literal(true)),
    protocolVersion: optionalIfValid(countSchema),
  }),
  v.transform((config): ChainConfig => removedOnlyIfEmpty(config)),
  v.check(namesEachServerOnce, 'a configuration that names each server once'),
)

/**
 * Parses and validates a configuration from a znode or a peer.
 * @returns null if it is invalid.
 */
export const parseChainConfigJson = (json: string): ChainConfig | null =>
  parseJsonWithSchema(chainConfigSchema, json)

/** Ignores the mark `removed` on a chain that still has members or slots. */
function removedOnlyIfEmpty(config: ChainConfig): ChainConfig {
  const { removed, ...existing } = config
  return removed && (config.members.length > 0 || config.slots.length > 0) ? existing : config
}

function namesEachServerOnce({ members, joining }: ChainConfig): boolean {
  const servers = [...members, ...(joining === null ? [] : [joining])].map(({ server }) => server)
  return new Set(servers).size === servers.length
}

/**
 * Who receives a message that is sent to another chain: its head, all its members, or one named server. A
 * sender that chooses `head` or `members` need not know which servers form that chain.
 */
export type CrossChainRecipient = 'head' | 'members' | { readonly server: ServerId }

/**
 * Returns the servers that `to` means in the receiving chain. `config` is null if its configuration is
 * unknown.
 */
export function resolveCrossChainRecipients(
  to: CrossChainRecipient,
  config: ChainConfig | null,
): readonly { readonly server: ServerId }[] {
  const members = config?.members ?? []
  if (to === 'head') return members.slice(0, 1)
  return to === 'members' ? members : [to]
}
