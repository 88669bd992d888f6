/** The rules of a chain, its members and its manager, and how to disable each. */

import type { ClientWrite, WaitingRead } from '../../../chain/events.ts'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { localDurableSeq, type Replica } from '../../../chain/state.ts'
import type { AssessedChain } from '../../../coordinator/manager/assess/grades.ts'
import type { ChainConfigChange } from '../../../coordinator/manager/chain-context.ts'
import type { reorder } from '../../../coordinator/manager/step/reordering.ts'
import {
  type ChainConfig,
  findMember,
  type Member,
  rotateHeadToTail,
} from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asEpoch, type Key, NO_SEQ } from '../../../protocol/ids.ts'
import {
  rewriteLinkAcceptToCommitSeq,
  stepAssumingUpstreamDurable,
  stepAssumingWholeLogDurable,
  stepForgettingUpstreamDurable,
  stepReadingDirtyVersion,
  stepReadingStaleCleanVersion,
  stepServingBeforeCatchUp,
  stepWithoutEpochFence,
} from './broken-replica.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_CHAIN_RULES = {
  'no-lease-check': {
    rule: 'a replica answers strong reads by itself only while its lease is valid',
    replica: { ignoresLease: 'always' },
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'tail-without-lease': {
    rule: 'a tail answers version queries only while its lease is valid',
    replica: { ignoresLease: 'for-version-queries' },
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'session-before-lease': {
    rule: 'a member whose session has ended is dropped only after its lease',
    endsSessionsEarly: true,
  },
  'own-durable-only': {
    rule: 'a tail commits what is durable at every member, not only at itself',
    replica: { step: stepAssumingUpstreamDurable },
    mutant: {
      change: (_real: unknown, replica: Replica) => localDurableSeq(replica),
      noticed: { profile: 'failover' },
    },
  },
  'forget-upstream': {
    rule: 'a replica remembers across a reconfiguration what is durable at its predecessors',
    replica: { step: stepForgettingUpstreamDurable },
    mutant: { change: resettingUpstreamDurable, noticed: { profile: 'failover' } },
  },
  'ack-before-durable': {
    rule: 'an entry is durable once it was synced, not once it was written',
    replica: { step: stepAssumingWholeLogDurable },
    mutant: { change: () => Number.MAX_SAFE_INTEGER, noticed: { profile: 'failover' } },
  },
  'no-fence': {
    rule: 'a message of an older epoch changes nothing',
    replica: { step: stepWithoutEpochFence },
    mutant: { change: fencingAllButAcks, noticed: { profile: 'failover' } },
  },
  'handoff-to-commit': {
    rule: 'a handoff names all that the predecessor holds, not only what it has committed',
    replica: { sends: rewriteLinkAcceptToCommitSeq },
    mutant: {
      change: (_real: unknown, { log }: Replica) => log.commit.seq,
      noticed: { profile: 'failover' },
    },
  },
  'no-handoff': {
    rule: 'a new member serves only once it durably holds what its predecessor held',
    replica: { step: stepServingBeforeCatchUp },
    mutant: { change: () => true, noticed: { profile: 'failover' } },
  },
  'joiner-serves-at-once': {
    rule: 'the manager appends a new member as one that does not serve yet',
    manager: {
      writes: ({ step, config }) => (step === 'append' ? withAllServing(config) : config),
    },
    mutant: {
      change: (real: () => Member) => ({ ...real(), serving: true }),
      noticed: { profile: 'failover' },
    },
  },
  'served-without-handoff': {
    rule: 'the manager marks a new member as serving only after that member has said so',
    manager: {
      proposes: (config) =>
        config.members.every(({ serving }) => serving) ? null : nextEpoch(withAllServing(config)),
    },
  },
  'last-one-dropped': {
    rule: 'the manager never drops the last serving member',
    manager: { proposes: droppingAllDeadMembers },
    mutant: { change: 'remove', noticed: { profile: 'failover' } },
  },
  'dirty-reads': {
    rule: 'a replica asks the tail before it answers a strong read of a dirty key',
    replica: { step: stepReadingDirtyVersion },
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'old-clean-value': {
    rule: 'a replica does not answer a strong read of a dirty key with the newest clean version',
    replica: { step: stepReadingStaleCleanVersion },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Only a mutant can disable these rules. They are in a separate table, which the teaching page omits. */
export const CHAIN_RULES_FOR_MUTANTS = {
  'asker-does-not-look-again': {
    rule: 'a replica that asked the tail checks its lease again when the reply arrives',
    mutant: { change: () => true, noticed: { profile: 'reads' } },
  },
  'new-leader-keeps-no-clocks': {
    rule: 'a new leader of the coordinators restarts the timeout of every session',
    mutant: { change: 'remove', noticed: { story: 'a new leader of the coordinators' } },
  },
  'log-stays-held': {
    rule: 'a head stores the writes that it has collected for a batch when it flushes that batch',
    mutant: { change: 'remove', noticed: { profile: 'failover' } },
  },
  'new-tail-shows-first': {
    rule: 'a new tail answers only after it has committed all that the old tail may have committed',
    mutant: { change: 'remove', noticed: { story: 'tail-fails:' } },
  },
  'no-truncation': {
    rule: 'a successor drops what its predecessor does not hold',
    mutant: { change: () => true, noticed: { story: 'rejoiner:' } },
  },
  'index-keeps-dropped-entries': {
    rule: 'the log on the disk never returns an entry that was dropped',
    mutant: { change: 'remove', noticed: { story: 'log-on-disk-after-truncation' } },
  },
  'index-joins-other-log': {
    rule: 'the log on the disk returns no entry from before a received snapshot',
    mutant: { change: () => false, noticed: { story: 'log-on-disk-after-snapshot' } },
  },
  'writes-outrun-joiner': {
    rule: 'a tail commits less than its lagging joiner confirms',
    mutant: {
      change: (_real: unknown, _replica: Replica, durable: number) => durable,
      noticed: { story: 'joiner-sets-the-pace' },
    },
  },
  'slow-joiner-sets-the-pace': {
    rule: 'while two members serve, a slow joiner lowers the write rate by at most a quarter',
    mutant: { change: 'remove', noticed: { story: 'a joiner with a narrow link' } },
  },
  'lagging-joiner-is-appended': {
    rule: 'a joiner becomes a member only while it stores entries soon after their commit',
    mutant: { change: 'remove', noticed: { story: 'a slow joiner does not become a member' } },
  },
  'joiner-hides-its-disk': {
    rule: 'a joiner acks only a commit point that is durable on its own disk',
    mutant: {
      change: (_: unknown, { log }: Replica) => log.commit.seq,
      noticed: { story: 'a joiner with a slow disk' },
    },
  },
  'writers-never-yield': {
    rule: 'writers that saturate a chain leave some of their rate to a joiner',
    mutant: { change: () => ({ type: 'free' }), noticed: { story: 'a joiner that is as quick' } },
  },
  'heir-not-told': {
    rule: 'a new member serves only once it knows what is durable at its predecessors',
    mutant: { change: 'remove', noticed: { story: 'heir-of-a-dead-tail' } },
  },
  'gap-ignored': {
    rule: 'a replica links to its predecessor again when it finds a gap in the entries',
    mutant: { change: 'remove', noticed: { profile: 'failover' } },
  },
  'overtaken-head-serves': {
    rule: 'a head that becomes the tail while it has dirty entries does not serve',
    mutant: { change: () => false, noticed: { story: 'overtaken-head' } },
  },
  'rotation-without-yielding': {
    rule: 'a chain only rotates after an epoch in which its head has yielded',
    mutant: { change: rotatingAtOnce, noticed: { profile: 'manager' } },
  },
  'leaving-tail-answers': {
    rule: 'a leaving tail does not tell readers its commit point',
    mutant: { change: 'remove', noticed: { profile: 'manager' } },
  },
  'share-query-in-flight': {
    rule: 'a read never joins a version query that is already on its way',
    mutant: { change: joiningQueryInFlight, noticed: { profile: 'reads' } },
  },
  'reply-answers-later-queries': {
    rule: 'the reply to a query answers no read of a later query',
    mutant: {
      change: (_real: unknown, { queries }: Replica) => queries.length,
      noticed: { profile: 'reads' },
    },
  },
  'acks-answer-without-lease': {
    rule: 'acks answer a waiting read only if it arrived under a lease',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'acks-answer-too-early': {
    rule: 'acks answer a waiting read only once the newest version of each of its keys has committed',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'forget-dirty-requests': {
    rule: 'a retry of a write that is not committed yet waits for that entry',
    mutant: { change: () => null, noticed: { profile: 'failover' } },
  },
  'forget-first-results': {
    rule: 'a retry of a committed write gets the result of the first try',
    mutant: { change: () => null, noticed: { profile: 'failover' } },
  },
  'programs-see-the-clean-store': {
    rule: 'a program that writes runs on the newest versions, committed or not',
    mutant: { change: withCleanStoreForPrograms, noticed: { profile: 'failover' } },
  },
  'undeclared-keys-unchecked': {
    rule: 'a replica checks the keys that a program has used without declaring them',
    mutant: { change: 'remove', noticed: { story: 'a script that reads an undeclared' } },
  },
  'hashes-without-tombstones': {
    rule: 'a write that removes a hash leaves a tombstone, so that the head deletes the fields',
    mutant: { change: () => false, noticed: { profile: 'failover' } },
  },
  'trims-see-the-clean-store': {
    rule: 'the head deletes a trimmed part only if the newest root, committed or not, does not use it',
    mutant: { change: withCleanVersions, noticed: { profile: 'failover' } },
  },
  'unpacked-without-tombstone': {
    rule: 'an entry that unpacks a collection and then removes it leaves a tombstone',
    mutant: { change: () => false, noticed: { profile: 'failover' } },
  },
  'borrowed-sessions': {
    rule: 'only its owner can use a client session',
    mutant: { change: ownedByTheSender, noticed: { profile: 'failover' } },
  },
  'sessions-outlive-heads': {
    rule: 'a new head does not restart the timeout of an idle client session',
    mutant: { change: () => 0, noticed: { story: 'session-time-marks' } },
  },
  'session-outlives-its-server': {
    rule: 'a server whose session is over serves nothing',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'earlier-incarnation-counts': {
    rule: 'a configuration that names an earlier incarnation of a server does not count for this incarnation',
    mutant: {
      change: (_real: unknown, { config, self }: Replica) => config && findMember(config, self),
      noticed: { story: 'session-lost' },
    },
  },
  'follows-any-cluster': {
    rule: 'a server takes part only in its own cluster',
    mutant: { change: () => true, noticed: { profile: 'recovery' } },
  },
  'obeyed-before-stored': {
    rule: 'a member stores a configuration before it obeys it',
    mutant: { change: () => true, noticed: { profile: 'failover' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

const withAllServing = (config: ChainConfig, members: readonly Member[] = config.members): ChainConfig => ({
  ...config,
  members: members.map((member) => ({ ...member, serving: true })),
})

const nextEpoch = (config: ChainConfig): ChainConfig => ({ ...config, epoch: asEpoch(config.epoch + 1) })

/** Drops all dead members, even the last serving one, and marks the remaining members as serving. */
function droppingAllDeadMembers(
  config: ChainConfig,
  isAlive: (server: string) => boolean,
): ChainConfig | null {
  const alive = config.members.filter(({ server }) => isAlive(server))
  if (alive.length === 0 || alive.some(({ serving }) => serving)) return null
  return nextEpoch(withAllServing(config, alive))
}

/** Turns every step of a reordering into the rotation itself, so that the head does not yield first. */
function rotatingAtOnce(real: typeof reorder, chain: AssessedChain): ChainConfigChange | null {
  const change = real(chain)
  return change && { ...change, step: 'rotate', members: rotateHeadToTail(chain.config.members) }
}

function resettingUpstreamDurable(real: () => unknown, replica: Replica): unknown {
  replica.upstreamDurable = NO_SEQ
  return real()
}

/** Lets the acks of an older epoch pass the epoch fence. */
function fencingAllButAcks(
  isOld: () => boolean,
  _config: unknown,
  _from: unknown,
  message: ChainMessage,
): boolean {
  return message.type !== 'ack' && isOld()
}

/** Moves a read that has just begun to wait into the version query that was already sent. */
function joiningQueryInFlight(wait: () => void, { queries, waitingReads }: Replica): void {
  wait()
  const query = queries.at(-1)
  if (query !== undefined) (query.reads as WaitingRead[]).push(...waitingReads.splice(-1))
}

/** Hides the uncommitted versions from a program. */
function withCleanStoreForPrograms(newRun: () => ProgramStoreView, replica: Replica): ProgramStoreView {
  const run = newRun()
  run.newest = (key: Key) => replica.store.get(key)
  run.newestFrom = () => []
  return run
}

/** Hides the uncommitted versions from the cleanup of a trim. */
function withCleanVersions(view: () => object, replica: Replica): object {
  return { ...view(), newest: (key: Key) => replica.store.get(key) }
}

/** Claims that an existing client session belongs to whoever has sent the write. */
function ownedByTheSender(
  ownerOf: () => unknown,
  _replica: Replica,
  _identity: unknown,
  write: ClientWrite,
): unknown {
  return ownerOf() === null ? null : write.owner
}
