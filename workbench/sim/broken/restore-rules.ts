/**
 * The rules that restore a chain that was down (docs/internals/failover.md), and those that keep the numbers
 * of lost entries from coming back. Each says how to disable it.
 */
import type { Replica } from '../../../chain/state.ts'
import type { ChainContext } from '../../../coordinator/manager/chain-context.ts'
import type { Restorer } from '../../../coordinator/manager/restore/last-member.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_RESTORE_RULES = {
  'first-back-restores': {
    rule: 'a chain that was down waits until two of its last members are back',
    mutant: { change: () => true, noticed: { story: 'a server that was dropped before' } },
  },
  'emptied-members-begin-anew': {
    rule: 'a chain begins anew without data only if one of its empty members has never stopped',
    mutant: { change: () => true, noticed: { story: 'three emptied members' } },
  },
  'set-back-node-restores': {
    rule: 'a chain waits for all its last members if one that has returned is damaged or lacks a commit',
    mutant: { change: () => null, noticed: { story: 'an empty member counts' } },
  },
  'longest-log-restores': {
    rule: 'the log whose last entry has the higher epoch restores a chain, and only then the longer one',
    mutant: { change: byLengthAlone, noticed: { story: 'an old copy with a longer log' } },
  },
  'one-copy-commits': {
    rule: 'a chain that was down forgets none of its last members until two members serve',
    mutant: { change: onlyTheRestorer, noticed: { story: 'the chosen member commits nothing' } },
  },
  'restorer-serves-at-once': {
    rule: 'a chain that was down takes no write and commits nothing until two members serve',
    mutant: { change: () => false, noticed: { profile: 'failover' } },
  },
  'restorer-logs-nothing': {
    rule: 'a member that restores a chain first logs an empty entry of its epoch',
    mutant: { change: 'remove', noticed: { story: 'the chosen member commits nothing' } },
  },
  'damaged-member-restores': {
    rule: 'a member that finds damage gives way to another last member, even if no other one serves yet',
    mutant: { change: () => false, noticed: { story: 'a chosen member that finds damage' } },
  },
  'joiner-drops-to-commit': {
    rule: 'a joiner drops entries only from the first one that differs from those of the chain',
    mutant: { change: atTheCommitPoint, noticed: { story: 'a joiner keeps the acknowledged' } },
  },
  'joiner-overwritten': {
    rule: 'a joiner sets aside those of its writes that the chain lacks',
    mutant: { change: () => false, noticed: { story: 'a joiner with writes that the chain lacks' } },
  },
  'loss-keeps-floor': {
    rule: 'a reset, or a member that goes on alone, raises the floor of versions',
    mutant: { change: (_real: unknown, proposal: unknown) => proposal, noticed: { profile: 'resets' } },
  },
  'versions-below-floor': {
    rule: 'a head gives out only versions above the floor of its configuration',
    mutant: { change: 'remove', noticed: { profile: 'resets' } },
  },
  'reset-keeps-dirty-versions': {
    rule: 'the values that were dirty at a reset get new versions',
    mutant: { change: 'remove', noticed: { profile: 'resets' } },
  },
  'session-id-is-seq': {
    rule: 'the id of a client session is not the seq of its entry, which a reset sets back',
    mutant: { change: theSeq, noticed: { profile: 'resets' } },
  },
  'session-id-not-random': {
    rule: 'the id of a client session is random, so that no set-back brings it back',
    mutant: { change: () => false, noticed: { story: 'a client keeps running while its only server' } },
  },
  'dirty-value-has-version': {
    rule: 'a weak read gives an uncommitted value the version 0',
    mutant: { change: withItsVersion, noticed: { profile: 'reads' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Ranks a returning member only by the length of its log. The longest log sorts first. */
function byLengthAlone(_real: unknown, { config }: ChainContext, { holds }: ServerRegistration) {
  return [-(holds[config.chain]?.last ?? 0)]
}

/** Remembers only the member that restores the chain as one of its last members. */
function onlyTheRestorer(_real: unknown, _chain: unknown, { registration }: Restorer) {
  return [registration.server]
}

/** Keeps a joiner's log only up to the commit point, even where later entries match. */
function atTheCommitPoint(
  _real: unknown,
  { log }: Replica,
  { commit }: { commit: Replica['log']['commit'] },
) {
  return log.has(commit) ? commit : null
}

function theSeq(_real: unknown, _store: unknown, _opener: unknown, { seq }: { seq: number }) {
  return seq
}

/** Gives a dirty value the version that it will have if it commits. */
function withItsVersion(real: () => { seq: number } | null, { log }: Replica, key: Key) {
  const visible = real()
  return visible && log.dirtyVersions(key)?.find(({ seq }) => seq === visible.seq)
}
