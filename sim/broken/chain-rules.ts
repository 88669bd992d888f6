/** The rules of a chain, of its members and of its manager, each with the ways to leave it out. */
import type { ChainConfig, Member } from '../../protocol/chain-config.ts'
import { asEpoch } from '../../protocol/ids.ts'
import {
  forgettingUpstream,
  handingOffToCommit,
  servingAtOnce,
  showingDirty,
  showingOldClean,
  withAllDurable,
  withNothingAbove,
  withoutFence,
} from './broken-replica.ts'
import type { BrokenRule } from './rule.ts'

export const CHAIN_RULES = {
  // Leases (ARCHITECTURE §5).
  'no-lease-check': {
    rule: 'a replica answers strong reads by itself only while its lease lives',
    replica: { ignoresLease: 'always' },
    source: {
      file: 'chain/read-path.ts',
      find: '  isLeaseValid(replica) && (isTail(replica)',
      replace: '  (isTail(replica)',
      noticed: { by: 9, within: 30 },
    },
  },
  'tail-without-lease': {
    rule: 'a tail answers version queries only while its lease lives',
    replica: { ignoresLease: 'for-version-queries' },
    source: {
      file: 'chain/read-path.ts',
      find: 'replica.serving && isLeaseValid(replica) && selfMember(replica)?.leaving === false',
      replace: 'replica.serving && selfMember(replica)?.leaving === false',
      noticed: { by: 26, within: 30 },
    },
  },
  'asker-does-not-look-again': {
    rule: 'a replica that asked the tail looks at its lease again when the answer comes',
    source: {
      file: 'chain/read-path.ts',
      find: '  if (commit === null || !isLeaseValid(replica)) {',
      replace: '  if (commit === null) {',
      noticed: { by: 5, within: 30 },
    },
  },
  'lease-from-the-reply': {
    rule: 'a lease counts from the moment when its renewal was sent, not from the reply',
    source: {
      file: 'server/membership/membership.ts',
      find: 'incarnation.lease.renewed({ sentAtMs, ',
      replace: 'incarnation.lease.renewed({ sentAtMs: this.#server.clock.nowMs(), ',
      noticed: { by: 1, within: 10 },
    },
  },
  'session-before-lease': {
    rule: 'a session ends only after the lease that rests on it',
    endsSessionsEarly: true,
  },
  'new-leader-keeps-no-clocks': {
    rule: 'a new leader of the coordinators gives every session its full time again',
    source: {
      file: 'coordinator/process/session-keeper.ts',
      find: '    this.#clock.restartAll(this.#sessions(), nowMs)\n  }\n\n  stopLeading',
      replace: '  }\n\n  stopLeading',
      noticed: { by: 2, within: 30 },
    },
  },
  // Commit and durability (ARCHITECTURE §3.1).
  'own-durable-only': {
    rule: 'a tail commits what is durable at every member, not only at itself',
    replica: { step: withNothingAbove },
    source: {
      file: 'chain/state.ts',
      find: 'isHead(replica) ? durableOf(replica) : asSeq(Math.min(durableOf(replica), replica.upstreamDurable))',
      replace: 'durableOf(replica)',
      noticed: { by: 1, within: 10 },
    },
  },
  'forget-upstream': {
    rule: 'a replica remembers across a reconfiguration what is durable above it',
    replica: { step: forgettingUpstream },
    source: {
      file: 'chain/link-upstream.ts',
      find: '  replica.upstream = {\n    server:',
      replace: '  replica.upstreamDurable = NO_SEQ\n  replica.upstream = {\n    server:',
      noticed: { by: 1, within: 10 },
    },
  },
  'ack-before-durable': {
    rule: 'an entry is durable once it was synced, not once it was written',
    replica: { step: withAllDurable },
    source: {
      file: 'server/storage/chain-log.ts',
      find: 'const walPosition = this.#wal.durablePosition',
      replace: 'const walPosition = this.#wal.lastPosition',
      noticed: { by: 1, within: 10 },
    },
  },
  'new-tail-shows-first': {
    rule: 'a new tail commits all that the dead one can have committed before it answers',
    source: {
      file: 'chain/configuration.ts',
      find: '  recommit(replica, out)\n',
      replace: '',
      noticed: { by: 6, within: 40 },
    },
  },
  // Links (ARCHITECTURE §4).
  'no-truncation': {
    rule: 'a successor drops what its predecessor does not hold',
    source: {
      file: 'chain/link-upstream.ts',
      find: '  if (from.seq === log.last) return\n',
      replace: '  if (from.seq <= log.last) return\n',
      noticed: { by: 9, within: 20 },
    },
  },
  'no-fence': {
    rule: 'a message of an older epoch changes nothing',
    replica: { step: withoutFence },
    source: {
      file: 'chain/step.ts',
      find: "message.type === 'config-request' || message.epoch < epoch",
      replace: "message.type === 'config-request' || (message.type !== 'ack' && message.epoch < epoch)",
      noticed: { by: 4, within: 20 },
    },
  },
  'heir-not-told': {
    rule: 'a new member serves only once it has heard what is durable above it',
    source: {
      file: 'chain/link-upstream.ts',
      find: 'if (upstream?.told && upstream.target',
      replace: 'if (upstream?.linked && upstream.target',
      noticed: { by: 33, within: 200 },
    },
  },
  'gap-ignored': {
    rule: 'a replica links again when there is a gap in what arrives',
    source: {
      file: 'chain/link-upstream.ts',
      find: '  if (message.previous.seq > log.last) {',
      replace: '  if (message.previous.seq > log.last + 1000) {',
      noticed: { by: 2, within: 30 },
    },
  },
  // Members that come and go (ARCHITECTURE §4).
  'handoff-to-commit': {
    rule: 'a handoff names all that the predecessor holds, not only what it calls committed',
    replica: { sends: handingOffToCommit },
    source: {
      file: 'chain/link-downstream.ts',
      find: '    last: log.last,\n    serving',
      replace: '    last: log.commit.seq,\n    serving',
      noticed: { by: 2, within: 20 },
    },
  },
  'no-handoff': {
    rule: 'a new member serves only once it durably holds what its predecessor held',
    replica: { step: servingAtOnce },
    source: {
      file: 'chain/link-upstream.ts',
      find: '    if (durableOf(replica) >= upstream.target) caughtUp(replica, out)',
      replace: '    caughtUp(replica, out)',
      noticed: { by: 2, within: 20 },
    },
  },
  'joiner-serves-at-once': {
    rule: 'the manager appends a new member as one that does not serve yet',
    manager: {
      writes: ({ step, config }) => (step === 'append' ? withAllServing(config) : config),
    },
    source: {
      file: 'coordinator/manager/chain-rules.ts',
      find: '{ ...joining, serving: false, leaving: false }',
      replace: '{ ...joining, serving: true, leaving: false }',
      noticed: { by: 1, within: 20 },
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
    manager: { proposes: withoutTheDead },
    source: {
      file: 'coordinator/manager/chain-rules.ts',
      find: 'if (chain.liveServing.length === 0) return',
      replace: 'if (chain.config.members.length === 0) return',
      noticed: { by: 8, within: 40 },
    },
  },
  'dropped-before-it-left': {
    rule: 'the manager drops a live member only after that member has stopped answering',
    source: {
      file: 'coordinator/manager/chain-rules.ts',
      find: "member.leaving && (said === 'left' || said === 'failed') && others",
      replace: "member.leaving && said !== 'synced' && others",
      noticed: { by: 2, within: 40 },
    },
  },
  'overtaken-head-serves': {
    rule: 'a head that becomes the tail while it has dirty entries takes no part',
    source: {
      file: 'chain/configuration.ts',
      find: '(yields(replica) && replica.log.dirtyCount > 0)',
      replace: 'false',
      noticed: { by: 16, within: 100 },
      faults: 'reshape',
    },
  },
  'turn-without-yielding': {
    rule: 'a chain only turns after an epoch in which its head has yielded',
    source: {
      file: 'coordinator/manager/shape-rules.ts',
      find: "return { step: 'yield', reason",
      replace: "return { step: 'rotate', members: rotated(config.members), reason",
      noticed: { by: 3, within: 40 },
      faults: 'reshape',
    },
  },
  'leaving-tail-answers': {
    rule: 'a leaving tail names no commit point',
    source: {
      file: 'chain/read-path.ts',
      find: 'isLeaseValid(replica) && selfMember(replica)?.leaving === false\n',
      replace: 'isLeaseValid(replica)\n',
      noticed: { by: 2, within: 60 },
      faults: 'operator',
    },
  },
  // Reads (ARCHITECTURE §3.3).
  'share-question-in-flight': {
    rule: 'a read never joins a version query that is already on its way',
    source: {
      file: 'chain/read-path.ts',
      find: '  replica.waitingReads.push(read)\n',
      replace:
        '  ;((replica.question?.reads as WaitingRead[] | undefined) ?? replica.waitingReads).push(read)\n',
      noticed: { by: 1, within: 20 },
    },
  },
  'dirty-reads': {
    rule: 'a replica asks the tail before it answers a strong read of a dirty key',
    replica: { step: showingDirty },
    source: {
      file: 'chain/read-path.ts',
      find: '    for (const key of command.keys) if (replica.log.isDirty(key)) return true\n',
      replace: '',
      noticed: { by: 14, within: 60 },
    },
  },
  'old-clean-value': {
    rule: 'a replica does not answer a strong read of a dirty key with the newest clean version',
    replica: { step: showingOldClean },
  },
  // Exactly once (ARCHITECTURE §3.2).
  'forget-dirty-requests': {
    rule: 'a retry of a write that is not committed yet waits for that entry',
    source: {
      file: 'chain/write-path.ts',
      find: 'const dirty = replica.log.dirtyRequest(session, requestNumber)',
      replace: 'const dirty = null as Seq | null',
      noticed: { by: 1, within: 30 },
    },
  },
  'forget-first-results': {
    rule: 'a retry of a committed write gets the result of the first try',
    source: {
      file: 'chain/write-path.ts',
      find: 'const first = results?.result(requestNumber) ?? null',
      replace: 'const first = null as ReturnType<SessionResults["result"]> | null',
      noticed: { by: 1, within: 30 },
    },
  },
  'programs-see-the-clean-store': {
    rule: 'a program that writes runs on the newest versions, committed or not',
    source: {
      file: 'chain/write-path.ts',
      find: '    return this.#replica.programRunner(call, this)\n',
      replace:
        '    const newest = (key: Key) => this.#replica.store.get(key)\n    return this.#replica.programRunner(call, { newest, newestFrom: () => [], seq: this.seq, wallMs: this.wallMs })\n',
      noticed: { by: 1, within: 30 },
    },
  },
  'hashes-without-tombstones': {
    rule: 'whatever ends a hash leaves a tombstone, by which the head deletes its fields',
    source: {
      file: 'chain/write-path.ts',
      find: 'replica.store.hasParts || replica.log.hasParts',
      replace: 'false',
      noticed: { by: 3, within: 20 },
    },
  },
  'borrowed-sessions': {
    rule: 'only its owner can use a client session',
    source: {
      file: 'chain/write-path.ts',
      find: ' === owner\n  if (replica.log.expiresSession',
      replace: ' !== null\n  if (replica.log.expiresSession',
      noticed: { by: 2, within: 10 },
    },
  },
  // Lives of a server (ARCHITECTURE §4).
  'session-outlives-its-server': {
    rule: 'a server whose session is over serves nothing',
    source: {
      file: 'chain/configuration.ts',
      find: "  retire(replica, 'lost its coordinator session', out)\n",
      replace: '',
      noticed: { by: 9, within: 40 },
    },
  },
  'earlier-incarnation-counts': {
    rule: 'a configuration that names an earlier incarnation of a server does not count for this incarnation',
    source: {
      file: 'chain/state.ts',
      find: 'named?.incarnation === incarnation ? named : null',
      replace: 'named ?? null',
      noticed: { by: 5, within: 60 },
    },
  },
  'follows-any-cluster': {
    rule: 'a server takes part only in its own cluster',
    source: {
      file: 'server/membership/own-tree.ts',
      find: 'options?.clusterId === clusterId && this.#isNewest(options)',
      replace: 'options !== null && this.#isNewest(options)',
      noticed: { by: 29, within: 60 },
      faults: 'other-coordinators',
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>

const withAllServing = (config: ChainConfig, members: readonly Member[] = config.members): ChainConfig => ({
  ...config,
  members: members.map((member) => ({ ...member, serving: true })),
})

const nextEpoch = (config: ChainConfig): ChainConfig => ({ ...config, epoch: asEpoch(config.epoch + 1) })

/** Drops all dead members, the last serving one too, and lets those that are left serve. */
function withoutTheDead(config: ChainConfig, isAlive: (server: string) => boolean): ChainConfig | null {
  const alive = config.members.filter(({ server }) => isAlive(server))
  if (alive.length === 0 || alive.some(({ serving }) => serving)) return null
  return nextEpoch(withAllServing(config, alive))
}
