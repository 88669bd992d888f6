/**
 * The reports that servers send to each other and to the manager about the room on their disks
 * (docs/internals/storage.md).
 */
import * as v from 'valibot'
import type { ChainId, ServerId } from './ids.ts'
import { countSchema, lenientRecordSchema, type Schema } from './json.ts'

/**
 * How much a replica's store can still grow before it reaches the reserve of its disk, from best to worst.
 * - `ample`: by at least the size of the reserve.
 * - `enough`: by at least a quarter of the reserve.
 * - `low`: by less than a quarter of the reserve.
 * - `full`: not at all. The head refuses writes that grow the store.
 * - `exhausted`: half of the reserve is gone, too. The head refuses writes unless they shrink the store.
 */
export const SPACE_LEVELS = ['ample', 'enough', 'low', 'full', 'exhausted'] as const
export type SpaceLevel = (typeof SPACE_LEVELS)[number]

export const isSpaceAtOrBelow = (level: SpaceLevel, bound: SpaceLevel): boolean =>
  SPACE_LEVELS.indexOf(level) >= SPACE_LEVELS.indexOf(bound)

/** A member whose disk is full leaves its chain if at least this many others have ample room. */
export const AMPLE_MEMBERS_TO_LEAVE = 2

/** The limits that one member's disk sets for the writes of a chain. A member with a large disk has none. */
export interface MemberSpaceLimit {
  readonly server: ServerId
  readonly level: SpaceLevel
  /** The head accepts no write while this many bytes are uncommitted, because the member must log them. */
  readonly windowBytes: number
}

/** The room on a server's disk, as its registration states it. Room is negative inside the reserve. */
export interface RegisteredSpace {
  readonly reserveBytes: number
  /** The room for a chain that has no store here. */
  readonly roomBytes: number
  /** The room for each store, which includes the free pages of its file. */
  readonly chains: Readonly<Record<ChainId, { readonly level: SpaceLevel; readonly roomBytes: number }>>
}

const roomSchema = v.pipe(v.number(), v.finite())

export const registeredSpaceSchema: Schema<RegisteredSpace> = v.object({
  reserveBytes: countSchema,
  roomBytes: roomSchema,
  chains: lenientRecordSchema(v.object({ level: v.picklist(SPACE_LEVELS), roomBytes: roomSchema })),
})
