import {
  asChainId,
  asEpoch,
  asIncarnation,
  asServerId,
  type ChainId,
  type Epoch,
  type Incarnation,
  isNodeId,
  type ServerId,
} from './ids.ts'
import { SLOT_COUNT, type SlotRange } from './slots.ts'

/** One replica's place in a configuration. */
export interface Member {
  readonly server: ServerId
  /**
   * The incarnation of the server that was admitted. After a restart or with a new session, the server has
   * another one and must join again.
   */
  readonly incarnation: Incarnation
  /** False until the new member has reported that its predecessor handed off to it (ARCHITECTURE §4). */
  readonly serving: boolean
  /** Whether it must stop answering reads before it is dropped. It is alive, so its lease has not run out. */
  readonly leaving: boolean
}

export interface Joiner {
  readonly server: ServerId
  readonly incarnation: Incarnation
}

/** Slots that are on their way from one chain to another. Both chains name the same move. */
export interface SlotMove {
  /** Greater than the number of every earlier move of the two chains. */
  readonly number: number
  readonly from: ChainId
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

/**
 * The members of a chain in one epoch, head first. Only the manager writes it, by compare-and-set on its
 * znode. Everybody obeys the highest epoch that they have seen (traps 1, 21).
 */
export interface ChainConfig {
  readonly chain: ChainId
  readonly epoch: Epoch
  readonly members: readonly Member[]
  readonly joining: Joiner | null
  readonly slots: readonly SlotRange[]
  /** Set if the head is to end its writes, because the next configuration may make it the tail. */
  readonly yielding?: true
  /** The move that this chain takes part in. Absent: none. */
  readonly moving?: SlotMove
  /**
   * The last move that has ended, and the other chain that took part in it. Both configurations were written
   * in one transaction. Absent: the chain has the slots that it was created with.
   */
  readonly moved?: { readonly number: number; readonly with: ChainId }
  /** The version of the entry by which the chain has last given slots away. Absent: it never has. */
  readonly givenUpTo?: number
  /**
   * Marks the last configuration of a chain, which has neither members nor slots. It is kept for ever, so
   * that servers and clients that were away hear of the end, and no other chain gets the name.
   */
  readonly removed?: true
}

export const headOf = (config: ChainConfig): Member | null => config.members[0] ?? null
export const tailOf = (config: ChainConfig): Member | null => config.members.at(-1) ?? null
export const positionOf = (config: ChainConfig, server: ServerId) =>
  config.members.findIndex((member) => member.server === server)
export const memberOf = (config: ChainConfig, server: ServerId): Member | null =>
  config.members.find((member) => member.server === server) ?? null
/** The number of the last move of slots that has ended; 0: there was none. */
export const lastMoveOf = ({ moved }: ChainConfig): number => moved?.number ?? 0
/** Whether a chain's slots have ever changed, or are about to. Most chains need no code for moves. */
export const hasMoves = ({ moving, moved }: ChainConfig): boolean =>
  moving !== undefined || moved !== undefined
/** Whether a chain was added and has never had a slot, so that it has acknowledged no write of a key. */
export const isUnused = ({ slots, moved }: ChainConfig): boolean => slots.length === 0 && moved === undefined
export const servingMembers = (config: ChainConfig) => config.members.filter((member) => member.serving)

/** Returns the members after one iteration of their chain, in which the head becomes the tail. */
export const turned = (members: readonly Member[]): Member[] => [...members.slice(1), ...members.slice(0, 1)]

/** Returns the member before `server`. The head and strangers have none. */
export function predecessorOf(config: ChainConfig, server: ServerId): Member | null {
  const position = positionOf(config, server)
  return position > 0 ? (config.members[position - 1] ?? null) : null
}

/** Returns the member after `server`. The tail and strangers have none. */
export function successorOf(config: ChainConfig, server: ServerId): Member | null {
  const position = positionOf(config, server)
  return position < 0 ? null : (config.members[position + 1] ?? null)
}

/** Encodes a configuration for its znode: JSON, so that any ZooKeeper shell shows it. */
export const configToJson = (config: ChainConfig): string => JSON.stringify(config)

/** Checks what a znode or a peer says. @returns null if it is no configuration. */
export function configFromJson(json: string): ChainConfig | null {
  try {
    return configFromData(JSON.parse(json))
  } catch {
    return null
  }
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0

const isName = (value: unknown): value is string => typeof value === 'string' && isNodeId(value)

export function configFromData(data: unknown): ChainConfig | null {
  // Only plain names pass, because they become names of directories and peers.
  if (!isRecord(data) || !isName(data['chain']) || !isCount(data['epoch'])) return null
  const { members, slots, joining } = data
  if (!Array.isArray(members) || !Array.isArray(slots)) return null
  const parsedMembers = members.map(memberFromData)
  const parsedJoiner = joining === null || joining === undefined ? null : joinerFromData(joining)
  if (parsedMembers.includes(null) || parsedJoiner === undefined || !slots.every(isSlotRange)) return null
  const config: ChainConfig = {
    chain: asChainId(data['chain']),
    epoch: asEpoch(data['epoch']),
    members: parsedMembers.filter((member) => member !== null),
    joining: parsedJoiner,
    slots,
    ...(data['yielding'] === true && { yielding: true }),
    ...movesFromData(data),
    ...(isCount(data['givenUpTo']) && { givenUpTo: data['givenUpTo'] }),
    ...(data['removed'] === true && members.length === 0 && slots.length === 0 && { removed: true }),
  }
  const names = [
    ...config.members.map((member) => member.server),
    ...(parsedJoiner ? [parsedJoiner.server] : []),
  ]
  return new Set(names).size === names.length ? config : null
}

function movesFromData({ moving, moved }: Record<string, unknown>): Pick<ChainConfig, 'moving' | 'moved'> {
  const ended = isRecord(moved) && isCount(moved['number']) && isName(moved['with']) ? moved : null
  const move = isRecord(moving) ? moveFromData(moving) : null
  return {
    ...(move !== null && { moving: move }),
    ...(ended !== null && {
      moved: { number: ended['number'] as number, with: asChainId(ended['with'] as string) },
    }),
  }
}

function moveFromData({ number, from, to, slots }: Record<string, unknown>): SlotMove | null {
  if (!isCount(number) || !isName(from) || !isName(to) || !Array.isArray(slots)) return null
  return slots.every(isSlotRange) ? { number, from: asChainId(from), to: asChainId(to), slots } : null
}

function memberFromData(data: unknown): Member | null {
  if (!isRecord(data) || !isName(data['server']) || !isCount(data['incarnation'])) return null
  if (typeof data['serving'] !== 'boolean') return null
  return {
    server: asServerId(data['server']),
    incarnation: asIncarnation(data['incarnation']),
    serving: data['serving'],
    leaving: data['leaving'] === true,
  }
}

function joinerFromData(data: unknown): Joiner | undefined {
  if (!isRecord(data) || !isName(data['server']) || !isCount(data['incarnation'])) return undefined
  return { server: asServerId(data['server']), incarnation: asIncarnation(data['incarnation']) }
}

export const isSlotRange = (range: unknown): range is SlotRange =>
  Array.isArray(range) &&
  range.length === 2 &&
  range.every((slot) => isCount(slot) && slot < SLOT_COUNT) &&
  range[0] <= range[1]

/** The receivers of a message from another chain, whose sender need not know the members of theirs. */
export type Addressee = 'head' | 'members' | { readonly server: ServerId }

/** Returns who they are by a configuration of their chain. Null: none is known. */
export function addressed(
  to: Addressee,
  config: ChainConfig | null,
): readonly { readonly server: ServerId }[] {
  const members = config?.members ?? []
  if (to === 'head') return members.slice(0, 1)
  return to === 'members' ? members : [to]
}
