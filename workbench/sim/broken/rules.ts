import { BREAKABLE_ABD_RULES } from './abd-rules.ts'
import { BREAKABLE_CHAIN_RULES, CHAIN_RULES_FOR_MUTANTS } from './chain-rules.ts'
import { BREAKABLE_CLIENT_CACHE_RULES } from './client-cache-rules.ts'
import { BREAKABLE_DAMAGE_RULES } from './damage-rules.ts'
import { BREAKABLE_EARLY_ANSWER_RULES } from './early-answer-rules.ts'
import { BREAKABLE_KEY_EXPIRY_RULES } from './expiry-rules.ts'
import { BREAKABLE_FAST_PATH_RULES } from './fast-path-rules.ts'
import { BREAKABLE_HEALTH_RULES } from './health-rules.ts'
import { BREAKABLE_HERMES_RULES } from './hermes-rules.ts'
import { BREAKABLE_LEASE_RULES } from './lease-rules.ts'
import { BREAKABLE_LONE_MEMBER_RULES } from './lone-member-rules.ts'
import { BREAKABLE_MIRROR_RULES } from './mirror-rules.ts'
import { BREAKABLE_WRITE_ORDER_RULES } from './order-rules.ts'
import { BREAKABLE_PRIMARY_BACKUP_RULES } from './primary-backup-rules.ts'
import { BREAKABLE_QUORUM_LEASE_RULES } from './quorum-lease-rules.ts'
import { BREAKABLE_RAFT_RULES, RAFT_RULES_FOR_MUTANTS } from './raft-rules.ts'
import { BREAKABLE_REDIS_RULES } from './redis-rules.ts'
import { BREAKABLE_RESEND_RULES } from './resend-rules.ts'
import { BREAKABLE_RESTORE_RULES } from './restore-rules.ts'
import { BREAKABLE_SCRUB_RULES } from './scrub-rules.ts'
import { BREAKABLE_SLOT_MOVE_RULES, SLOT_MOVE_RULES_FOR_MUTANTS } from './slot-rules.ts'
import { BREAKABLE_SNAPSHOT_RULES } from './snapshot-rules.ts'
import { BREAKABLE_SPACE_RULES } from './space-rules.ts'
import { BREAKABLE_MACHINE_SUSPEND_RULES } from './suspension-rules.ts'
import { BREAKABLE_TABLE_RULES } from './table-rules.ts'
import { BREAKABLE_ZNODE_RULES } from './znode-rules.ts'

/** Every rule that can be disabled, by name. */
export const ALL_BREAKABLE_RULES = {
  ...BREAKABLE_CHAIN_RULES,
  ...CHAIN_RULES_FOR_MUTANTS,
  ...BREAKABLE_LEASE_RULES,
  ...BREAKABLE_SLOT_MOVE_RULES,
  ...SLOT_MOVE_RULES_FOR_MUTANTS,
  ...BREAKABLE_WRITE_ORDER_RULES,
  ...BREAKABLE_CLIENT_CACHE_RULES,
  ...BREAKABLE_MIRROR_RULES,
  ...BREAKABLE_KEY_EXPIRY_RULES,
  ...BREAKABLE_RESEND_RULES,
  ...BREAKABLE_SCRUB_RULES,
  ...BREAKABLE_REDIS_RULES,
  ...BREAKABLE_MACHINE_SUSPEND_RULES,
  ...BREAKABLE_HEALTH_RULES,
  ...BREAKABLE_RESTORE_RULES,
  ...BREAKABLE_LONE_MEMBER_RULES,
  ...BREAKABLE_DAMAGE_RULES,
  ...BREAKABLE_SNAPSHOT_RULES,
  ...BREAKABLE_SPACE_RULES,
  ...BREAKABLE_PRIMARY_BACKUP_RULES,
  ...BREAKABLE_HERMES_RULES,
  ...BREAKABLE_RAFT_RULES,
  ...RAFT_RULES_FOR_MUTANTS,
  ...BREAKABLE_QUORUM_LEASE_RULES,
  ...BREAKABLE_ABD_RULES,
  ...BREAKABLE_ZNODE_RULES,
  ...BREAKABLE_FAST_PATH_RULES,
  ...BREAKABLE_TABLE_RULES,
  ...BREAKABLE_EARLY_ANSWER_RULES,
}

export type BreakableRuleName = keyof typeof ALL_BREAKABLE_RULES
