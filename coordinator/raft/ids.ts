/** The ids and counters of Raft. They are branded types, so that a term cannot be passed as an index. */

declare const brand: unique symbol
type Brand<Base, Name extends string> = Base & { readonly [brand]: Name }

/** One coordinator, for example `coordinator-1`. Stable across restarts. */
export type RaftMemberId = Brand<string, 'RaftMemberId'>
/** A Raft term. Each term has at most one leader. It is unrelated to the epoch of a chain. */
export type Term = Brand<number, 'Term'>
/** Position in the replicated log, consecutive from 1. 0 means "before the first". */
export type LogIndex = Brand<number, 'LogIndex'>
/**
 * Identifies one of Raft's disk writes. The numbers are consecutive, and start at 1 after each restart. 0
 * means "no write to wait for".
 */
export type DiskWriteId = Brand<number, 'DiskWriteId'>
/** Correlates a proposal with its answer. Never leaves the process. */
export type ProposalId = Brand<number, 'ProposalId'>
/** Correlates a linearizable read with its answer. Never leaves the process. */
export type ReadIndexRequestId = Brand<number, 'ReadIndexRequestId'>

export const asRaftMemberId = (id: string) => id as RaftMemberId
export const asTerm = (n: number) => n as Term
export const asLogIndex = (n: number) => n as LogIndex
export const asDiskWriteId = (n: number) => n as DiskWriteId
export const asProposalId = (n: number) => n as ProposalId
export const asReadIndexRequestId = (n: number) => n as ReadIndexRequestId

export const NO_TERM = asTerm(0)
export const NO_LOG_INDEX = asLogIndex(0)
export const NO_DISK_WRITE = asDiskWriteId(0)
