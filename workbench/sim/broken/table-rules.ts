/** The rules of a store's table of bytes, and how to disable each (docs/internals/storage.md). */
import type { BreakableRule } from './rule.ts'

const AS_A_MAP = { story: 'a table answers as a Map does' } as const

export const BREAKABLE_TABLE_RULES = {
  'table-says-absent-while-incomplete': {
    rule: 'a key without a record is absent only if the table is complete',
    mutant: { change: () => null, noticed: AS_A_MAP },
  },
  'table-keeps-old-record': {
    rule: 'a write removes the old record of its key',
    mutant: { change: 'remove', noticed: AS_A_MAP },
  },
  'table-drops-write-silently': {
    rule: 'a table that has no room for a write is no longer complete',
    mutant: { change: (real: () => boolean) => real() && false, noticed: AS_A_MAP },
  },
  'table-complete-after-eviction': {
    rule: 'an eviction ends completeness',
    mutant: { change: 'remove', noticed: AS_A_MAP },
  },
  'table-search-ends-at-gap': {
    rule: 'a removal from the index moves the slots that a search would otherwise miss',
    mutant: { change: () => true, noticed: AS_A_MAP },
  },
  'table-admits-empty-stand-in': {
    rule: 'a read without the value adds only the header to the table',
    mutant: { change: () => 0, noticed: AS_A_MAP },
  },
  'fill-ignores-losses': {
    rule: 'a fill ends when its table loses a key',
    mutant: { change: 'remove', noticed: { story: 'a fill ends when' } },
  },
  'fill-trusts-short-scan': {
    rule: 'a table is complete only if it has as many records as its store has rows',
    mutant: { change: () => true, noticed: { story: 'a row that the file has lost is unknown' } },
  },
  'differing-key-in-table': {
    rule: 'the table does not answer for a key in which the members differ',
    mutant: { change: 'remove', noticed: { story: 'a key that a scrub has listed is unknown' } },
  },
  'table-lacks-deferred-entries': {
    rule: 'committed entries are applied before a lookup in the table',
    mutant: { change: 'remove', noticed: { story: 'a lookup in the table sees' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
