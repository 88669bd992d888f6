/**
 * The protocol rules that the exhaustive search can disable. Each has the smallest search bounds (members,
 * writes, crashes and so on) with which the resulting bug appears.
 */
import type { BreakableRuleName } from '../../workbench/sim/broken/rules.ts'
import type { ChainScope } from './chain/scope.ts'
import type { RaftScope } from './raft/model.ts'

const ONE_WRITE: Partial<ChainScope> = { writes: 1, reads: 0, crashes: 0, joins: 0 }
const A_JOIN: Partial<ChainScope> = { writes: 1, reads: 0, members: 2, crashes: 1, joins: 1, holds: 1 }

export const BROKEN_CHAIN_RULE_SCOPES = {
  'no-lease-check': { ...ONE_WRITE, partitions: 1 },
  'tail-without-lease': { ...ONE_WRITE, reads: 1, partitions: 1, holds: 2 },
  'session-before-lease': { ...ONE_WRITE, partitions: 1 },
  'ack-before-durable': ONE_WRITE,
  'own-durable-only': ONE_WRITE,
  'forget-upstream': { ...ONE_WRITE, crashes: 1 },
  'handoff-to-commit': A_JOIN,
  'joiner-serves-at-once': { ...ONE_WRITE, joins: 1, holds: 2 },
  'served-without-handoff': A_JOIN,
  'last-one-dropped': { ...A_JOIN, members: 1 },
} as const satisfies Partial<Record<BreakableRuleName, Partial<ChainScope>>>

const ONE_ELECTION: Partial<RaftScope> = { entries: 0, crashes: 0, campaigns: 1 }

export const BROKEN_RAFT_RULE_SCOPES = {
  'votes-twice': { ...ONE_ELECTION, campaigns: 2 },
  'vote-forgotten': { ...ONE_ELECTION, campaigns: 2, crashes: 1 },
  'acks-before-the-disk': { ...ONE_ELECTION, crashes: 1, campaigns: 2 },
  'disk-lies': ONE_ELECTION,
  'counts-too-much': { ...ONE_ELECTION, entries: 1 },
} as const satisfies Partial<Record<BreakableRuleName, Partial<RaftScope>>>
