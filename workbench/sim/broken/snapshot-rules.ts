/** The rules of a snapshot that compares ranges (docs/internals/damage.md), and how to disable each. */
import type { Replica } from '../../../chain/state.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SNAPSHOT_RULES = {
  'missed-deletions-stay': {
    rule: 'a joiner deletes the rows that the sender does not have',
    mutant: { change: () => false, noticed: { story: 'snapshot-of-the-difference' } },
  },
  'versions-alone-compared': {
    rule: 'two rows count as equal only if their values have the same checksum',
    mutant: { change: () => true, noticed: { story: 'snapshot-after-another-history' } },
  },
  'pages-stored-early': {
    rule: 'a page is stored only at the log position at which it was read',
    mutant: { change: () => true, noticed: { story: 'snapshot-page-waits' } },
  },
  'old-progress-trusted': {
    rule: 'a snapshot that skips entries discards the progress of the previous snapshot',
    mutant: {
      change: (_real: unknown, { store }: Replica) => store.meta.snapshotProgress ?? null,
      noticed: { story: 'snapshot-begins-again' },
    },
  },
  'half-copy-counts': {
    rule: 'a store whose snapshot was interrupted does not count as a copy after a restart',
    mutant: { change: () => false, noticed: { story: 'snapshot-after-a-restart' } },
  },
  'pages-confirmed-from-memory': {
    rule: 'a joiner confirms no page while its disk is behind',
    mutant: { change: () => false, noticed: { story: 'snapshot-to-a-slow-disk' } },
  },
  'copied-keys-skipped': {
    rule: 'a joiner applies the writes of the keys that a page has passed',
    mutant: { change: () => [], noticed: { profile: 'failover' } },
  },
  'skipping-outlasts-keys': {
    rule: 'a joiner skips no write after the last page of keys',
    mutant: { change: () => false, noticed: { story: 'snapshot-skips-writes' } },
  },
  'pages-unchecked': {
    rule: 'a joiner stores only rows that match their checksums',
    mutant: { change: () => false, noticed: { story: 'snapshot-page-damaged' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
