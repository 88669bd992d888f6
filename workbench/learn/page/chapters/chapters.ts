import { ONE_SERVER_CHAPTER } from './01-one-server.ts'
import { SPLIT_BRAIN_CHAPTER } from './02-split-brain.ts'
import { CHAIN_REPLICATION_CHAPTER } from './03-chain-replication.ts'
import { MEMBERS_DIE_CHAPTER } from './04-members-die.ts'
import { READS_AT_THE_TAIL_CHAPTER } from './05-reads-at-the-tail.ts'
import { CLEAN_AND_DIRTY_CHAPTER } from './06-clean-and-dirty.ts'
import { OLD_CLEAN_VALUE_CHAPTER } from './07-old-clean-value.ts'
import { WHO_DECIDES_MEMBERSHIP_CHAPTER } from './08-who-decides.ts'
import { LEASES_CHAPTER } from './09-leases.ts'
import { JOINING_A_CHAIN_CHAPTER } from './10-joining.ts'
import { POWER_CUTS_CHAPTER } from './11-power-cuts.ts'
import { RAFT_CHAPTER } from './12-raft.ts'
import { ZOOKEEPER_CHAPTER } from './13-zookeeper.ts'
import { LINEARIZABILITY_CHAPTER } from './14-linearizability.ts'
import { CHAIN_OR_QUORUM_CHAPTER } from './15-chain-or-quorum.ts'
import { GROWING_THE_CLUSTER_CHAPTER } from './16-growing.ts'
import type { Chapter } from './chapter.ts'

/** The guide, in order. Each chapter's text is docs/learning/guide/<id>.md. */
export const CHAPTERS: readonly Chapter[] = [
  ONE_SERVER_CHAPTER,
  SPLIT_BRAIN_CHAPTER,
  CHAIN_REPLICATION_CHAPTER,
  MEMBERS_DIE_CHAPTER,
  READS_AT_THE_TAIL_CHAPTER,
  CLEAN_AND_DIRTY_CHAPTER,
  OLD_CLEAN_VALUE_CHAPTER,
  WHO_DECIDES_MEMBERSHIP_CHAPTER,
  LEASES_CHAPTER,
  JOINING_A_CHAIN_CHAPTER,
  POWER_CUTS_CHAPTER,
  RAFT_CHAPTER,
  ZOOKEEPER_CHAPTER,
  LINEARIZABILITY_CHAPTER,
  CHAIN_OR_QUORUM_CHAPTER,
  GROWING_THE_CLUSTER_CHAPTER,
]
