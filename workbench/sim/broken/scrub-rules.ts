/** The rules of scrubs (docs/internals/scrub.md), and how to disable each. */

import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SCRUB_RULES = {
  'scrub-at-any-position': {
    rule: 'all members read a range of a scrub at the same position of the log',
    mutant: { change: () => true, noticed: { profile: 'damage' } },
  },
  'scrub-skips-absent-member': {
    rule: 'a scrub is repeated when a member that has missed it returns',
    mutant: { change: () => false, noticed: { story: 'a member that was down during a scrub' } },
  },
  'only-majorities-win': {
    rule: 'the newest version of a row wins a scrub, also without a majority',
    mutant: { change: () => undefined, noticed: { story: 'two members that each have' } },
  },
  'only-good-copy-rebuilt': {
    rule: 'a scrub does not rebuild a member that may have the only good copy of a row',
    mutant: { change: () => true, noticed: { story: 'a member with a stale row is not rebuilt' } },
  },
  'differing-key-read': {
    rule: 'a key in which the members differ is not read',
    mutant: { change: 'remove', noticed: { story: 'a tied key is refused by' } },
  },
  'differing-key-scanned': {
    rule: 'a scan stops at a key in which the members differ',
    mutant: { change: 'remove', noticed: { story: 'a key that one member lacks' } },
  },
  'differing-key-copied': {
    rule: 'a snapshot stops at a key in which the members differ',
    mutant: { change: 'remove', noticed: { story: 'a key that one member lacks' } },
  },
  'restart-forgets-differences': {
    rule: 'a member refuses a differing key also after a restart',
    mutant: { change: () => undefined, noticed: { story: 'a tied key stays refused' } },
  },
  'older-list-ends-refusal': {
    rule: 'a member goes on refusing a key of which a new head has not heard',
    mutant: {
      change: (_real: never, _replica: never, progress: never) => progress,
      noticed: { story: 'a former head goes on refusing' },
    },
  },
  'missed-key-ends-refusal': {
    rule: 'a member goes on refusing a key that the scrub has compared without it',
    mutant: {
      change: () => undefined,
      noticed: { story: 'a former head keeps such a refusal through a restart' },
    },
  },
  'survivors-end-difference': {
    rule: 'a difference does not end because a member has left',
    mutant: { change: () => false, noticed: { story: 'a tied key stays refused' } },
  },
  'damaged-member-keeps-votes': {
    rule: 'a member that is marked as damaged withdraws its votes, so that they cause no tie',
    mutant: { change: 'remove', noticed: { story: 'an operator decides a tie' } },
  },
  'joiner-not-told-of-differences': {
    rule: 'a joiner learns before it serves which keys it must refuse',
    mutant: { change: () => ({}), noticed: { story: 'a server that was away refuses' } },
  },
  'joiner-keeps-newest-row-to-itself': {
    rule: 'a joiner hands over the only good copy of a row before its rebuild',
    mutant: { change: 'remove', noticed: { story: 'a damaged server hands over' } },
  },
  'copies-outlive-differences': {
    rule: 'mirrors and slot moves begin again when a scrub finds a differing key',
    mutant: { change: () => false, noticed: { story: 'a mirror reads its keys again after a scrub' } },
  },
  'unlisted-key-served': {
    rule: 'a differing key is refused even if the list of differences is full',
    mutant: { change: 'remove', noticed: { story: 'more tied keys than the list holds' } },
  },
  'survivors-release-range': {
    rule: 'a refused range is not released because a member has left',
    mutant: { change: () => true, noticed: { story: 'a refused range outlasts' } },
  },
  'damage-decides-tie': {
    rule: 'a member that finds damage keeps its vote for a sound row that only it has',
    mutant: { change: () => false, noticed: { story: 'a tied member that finds damage' } },
  },
  'damaged-only-copy-rebuilt': {
    rule: 'a damaged store is not replaced while it may have the only good copy of a row',
    mutant: { change: () => false, noticed: { story: 'a rebuild waits until' } },
  },
  'majority-serves-after-counts': {
    rule: 'a majority serves a key as soon as a scrub has found it',
    mutant: { change: () => false, noticed: { story: 'MajorityServes: clients go on' } },
  },
  'majority-refuses-range': {
    rule: 'the members that have won in a range serve it',
    mutant: { change: () => () => true, noticed: { story: 'a majority serves a range' } },
  },
  'outvoted-head-stays': {
    rule: 'an outvoted head hands its role over',
    mutant: { change: () => false, noticed: { story: 'an outvoted head hands its role over' } },
  },
  'outvoted-head-deletes': {
    rule: 'an outvoted head does not guess whether a key exists',
    mutant: { change: () => false, noticed: { story: 'a head that cannot hand over' } },
  },
  'outvoted-member-is-copied': {
    rule: 'an outvoted member supplies no copies',
    mutant: { change: () => false, noticed: { story: 'an outvoted member answers no scan' } },
  },
  'each-key-restarts-copies': {
    rule: 'copies from trusted members go on while a scrub finds further keys',
    mutant: { change: () => false, noticed: { story: 'copies begin again once' } },
  },
  'outvoting-scrub-is-paced': {
    rule: 'a scrub that has outvoted a member is not paced',
    mutant: { change: () => false, noticed: { story: 'a scrub that has outvoted' } },
  },
  'failed-count-keeps-majority': {
    rule: 'a failed count in the majority makes a tie',
    mutant: {
      change: (_: unknown, progress: unknown) => progress,
      noticed: { story: 'a failed count in the majority' },
    },
  },
  'majority-rebuilt-before-tie': {
    rule: 'a damaged member of a majority is rebuilt only after the tie is made',
    mutant: { change: () => false, noticed: { story: 'a failed count in the majority' } },
  },
  'majority-wins-without-counts': {
    rule: 'a majority stays as it is until its members have counted their rows',
    mutant: { change: () => false, noticed: { story: 'a majority goes on serving' } },
  },
  'absence-makes-lasting-tie': {
    rule: 'a trusted member that returns decides the ties of its absence',
    mutant: { change: () => [], noticed: { story: 'a key that is found while one' } },
  },
  'absent-loser-is-forgotten': {
    rule: 'an outvoted member is compared again if it was away at the end',
    mutant: { change: () => false, noticed: { story: 'an outvoted member that was away' } },
  },
  'snapshot-replaces-outvoted-row': {
    rule: 'no snapshot replaces an outvoted row before the counts',
    mutant: { change: () => false, noticed: { story: 'no snapshot replaces' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
