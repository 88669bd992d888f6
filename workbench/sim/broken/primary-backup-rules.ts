/** The rules of primary/backup, most of them for local reads at the backups, and how to disable each. */

import { isTail, type Replica } from '../../../chain/state.ts'
import type { PrimaryBackupState } from '../../protocols/primary-backup/state.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_PRIMARY_BACKUP_RULES = {
  'backup-reads-as-tail': {
    rule: 'a backup asks the primary about a dirty key',
    mutant: {
      change: (_real: unknown, replica: Replica) => isTail(replica),
      noticed: { story: 'clean-and-dirty' },
    },
  },
  'backup-ignores-version': {
    rule: 'a backup commits what the version reply names before it answers',
    mutant: { change: 'remove', noticed: { story: 'reply-names-the-commit' } },
  },
  'backup-commits-first': {
    rule: 'a backup with local reads commits only what the primary has committed',
    mutant: { change: () => false, noticed: { story: 'commit-at-primary' } },
  },
  'new-primary-answers-early': {
    rule: 'a new primary answers only once it has committed all that the former one may have committed',
    mutant: { change: () => true, noticed: { story: 'new-primary' } },
  },
  'primary-without-lease': {
    rule: 'a primary without a lease asks all backups before it answers a read or a version query',
    mutant: { change: () => true, noticed: { story: 'deposed-primary' } },
  },
  'query-joins-round': {
    rule: 'a version query waits for a round of barriers that begins after it',
    mutant: {
      change: (_real: unknown, { rounds, waitingQueries }: PrimaryBackupState) =>
        rounds.at(-1)?.queries ?? waitingQueries,
      noticed: { story: 'query-during-a-round' },
    },
  },
  'reply-confirms-later-rounds': {
    rule: 'the reply of a backup to a barrier confirms no later round',
    mutant: {
      change: (_real: unknown, { rounds }: PrimaryBackupState) => rounds.length,
      noticed: { story: 'several-rounds' },
    },
  },
  'primary-misses-epoch': {
    rule: 'a primary that has missed an epoch forgets what its backups have confirmed',
    mutant: { change: 'remove', noticed: { story: 'missed-epoch' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
