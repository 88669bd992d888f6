import { ABD_RULES } from './abd-rules.ts'
import { CHAIN_RULES } from './chain-rules.ts'
import { DELEGATION_RULES } from './delegation-rules.ts'
import { EXPIRY_RULES } from './expiry-rules.ts'
import { HEALTH_RULES } from './health-rules.ts'
import { HERMES_RULES } from './hermes-rules.ts'
import { LEASE_RULES } from './lease-rules.ts'
import { ORDER_RULES } from './order-rules.ts'
import { PRIMARY_BACKUP_RULES } from './primary-backup-rules.ts'
import { RAFT_RULES } from './raft-rules.ts'
import { REDIS_RULES } from './redis-rules.ts'
import { SLOT_RULES } from './slot-rules.ts'
import { SUSPENSION_RULES } from './suspension-rules.ts'
import { ZNODE_RULES } from './znode-rules.ts'

/** Every rule that can be disabled, by name. */
export const BROKEN_RULES = {
  ...CHAIN_RULES,
  ...LEASE_RULES,
  ...SLOT_RULES,
  ...ORDER_RULES,
  ...DELEGATION_RULES,
  ...EXPIRY_RULES,
  ...REDIS_RULES,
  ...SUSPENSION_RULES,
  ...HEALTH_RULES,
  ...PRIMARY_BACKUP_RULES,
  ...HERMES_RULES,
  ...RAFT_RULES,
  ...ABD_RULES,
  ...ZNODE_RULES,
}

export type BrokenRuleName = keyof typeof BROKEN_RULES
