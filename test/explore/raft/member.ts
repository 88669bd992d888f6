/** One Raft member in the exhaustive search, and how it reacts to an event. */

import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { RaftEvent } from '../../../coordinator/raft/events.ts'
import { asProposalId, type RaftMemberId } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../../coordinator/raft/limits.ts'
import { RaftLog } from '../../../coordinator/raft/log.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import { PendingDiskWrites } from '../../../coordinator/raft/pending-disk-writes.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { BrokenRaftBehaviour } from '../../../workbench/sim/broken/rule.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import type { StringInterner } from '../../../workbench/sim/interner.ts'
import { type RaftEffects, RaftNode } from '../../../workbench/sim/raft-node.ts'
import type { EntryWithPreviousTerm } from '../../../workbench/sim/rules/raft.ts'
import { type CanonicalRules, serializeCanonically, serializePlainData } from '../canonical.ts'
import type { ProcessStateMachine } from '../process-states.ts'

export type MemberEvent =
  | { readonly type: 'step'; readonly event: RaftEvent }
  /** The oldest pending write reaches the disk. */
  | { readonly type: 'sync' }
  /** The member has not heard from a leader for so long that it would vote for another member. */
  | { readonly type: 'quiet' }
  /** The member's election timeout expires, and it starts an election. */
  | { readonly type: 'campaign' }
  | { readonly type: 'heartbeat' }
  | { readonly type: 'propose'; readonly command: number }
  | { readonly type: 'crash' }
  /** The member restarts. `kept` of its pending writes had reached the disk before the crash. */
  | { readonly type: 'start'; readonly kept: number }

export interface MemberEffects {
  readonly sends: { readonly to: number; readonly packet: number }[]
  readonly applied: LogEntry[]
}

export interface MemberSummary {
  readonly up: boolean
  readonly role: RaftNodeState['role']['type']
  readonly term: number
  readonly commit: number
  readonly canSync: boolean
  readonly canQuiet: boolean
  /** Number of writes that have not reached the disk yet. */
  readonly pending: number
  readonly log: readonly EntryWithPreviousTerm[]
  /** The log as text, each entry as `index/term/command`. */
  readonly text: string
  readonly disk: readonly LogEntry[]
}

export interface MemberOptions {
  readonly ids: readonly RaftMemberId[]
  /** A Raft rule that is disabled in every member. */
  readonly broken: BrokenRaftBehaviour | undefined
  readonly packets: StringInterner<RaftMessage>
}

export interface ExploredMember {
  readonly node: RaftNode
  effects: MemberEffects
}

/**
 * Very short Raft timeouts. They are just long enough for two events to fall on different ticks: a member
 * becomes willing to vote for another (`quiet`), and it starts an election (`campaign`).
 */
const LIMITS: RaftLimits = {
  ...DEFAULT_RAFT_LIMITS,
  heartbeatTicks: 1,
  electionTicksMin: 3,
  electionTicksMax: 4,
}
/** Always gives the longest election timeout, so that the exploration chooses who campaigns first. */
const RNG = { next: () => 0.999 }

/**
 * Rules for serializing a Raft member. The ids of its disk writes are stored relative to its last durable
 * write. So two members that differ only in how many writes they made earlier get the same text.
 */
function rulesOf({ lastDurable }: RaftNode): CanonicalRules {
  const ahead = (write: unknown) => Math.max(0, Number(write) - lastDurable)
  return {
    properties: {
      rng: 'skip',
      limits: 'skip',
      incarnation: 'skip', // only reads use it, and this model has no reads
      write: ahead,
      after: ahead,
      voteWrite: ahead,
      grants: (grants) => (grants instanceof Set ? [...grants].sort() : grants), // order is irrelevant
    },
    open: (value) => {
      if (value instanceof RaftLog)
        return { snapshot: value.snapshot, base: value.base, entries: logOf(value), bytes: null }
      // `PendingDiskWrites` tracks the member's disk writes. Leave out its pending writes, because they are
      // serialized with the disk.
      return value instanceof PendingDiskWrites
        ? { last: value.durableLast, all: value.lastPending === null }
        : undefined
    },
  }
}

const logOf = (log: RaftLog): LogEntry[] => {
  const first = (log.base.lastIndex + 1) as typeof log.last
  return log.slice(first, log.last)
}

export function memberMachine(
  options: MemberOptions,
): ProcessStateMachine<ExploredMember, MemberEvent, MemberEffects, MemberSummary> {
  return {
    create: (root) => createMember(options, root),
    apply: (member, event) => {
      member.effects = { sends: [], applied: [] }
      applyEvent(member, event)
      return member.effects
    },
    canonical: ({ node }) => {
      const { up, raft, disk, pending, held } = node
      const { hardState, entries } = disk
      return serializeCanonically(
        { raft: up ? raft : null, hardState, entries, pending, held },
        rulesOf(node),
      )
    },
    summarize: ({ node }) => summarize(node),
  }
}

function createMember({ ids, broken, packets }: MemberOptions, root: number): ExploredMember {
  const id = ids[root]
  if (id === undefined) throw new RangeError(`there is no member ${root}`)
  const send = (to: RaftMemberId, message: RaftMessage) => {
    const packet = packets.id(serializePlainData(message), deepFreeze(message))
    member.effects.sends.push({ to: ids.indexOf(to), packet })
  }
  const node = new RaftNode({
    id,
    voters: ids,
    rng: RNG,
    limits: LIMITS,
    send,
    ...(broken === undefined ? {} : { broken }),
  })
  const member: ExploredMember = { node, effects: { sends: [], applied: [] } }
  return member
}

function applyEvent(member: ExploredMember, event: MemberEvent): void {
  const { node } = member
  const note = (effects: RaftEffects) => {
    for (const { entries } of effects.of('commit')) member.effects.applied.push(...entries)
  }
  switch (event.type) {
    case 'step':
      return note(node.step(event.event))
    case 'sync':
      return note(node.sync(1))
    case 'quiet':
      while (node.raft.electionElapsed < LIMITS.electionTicksMin) note(node.step({ type: 'tick' }))
      return
    case 'campaign':
      for (let tick = 0; tick < LIMITS.electionTicksMax; tick++) {
        note(node.step({ type: 'tick' }))
        if (node.raft.electionElapsed === 0) return
      }
      return
    case 'heartbeat':
      return note(node.step({ type: 'tick' }))
    case 'propose': {
      const command = { id: asProposalId(event.command), command: Uint8Array.of(event.command) }
      return note(node.step({ type: 'propose', commands: [command] }))
    }
    case 'crash':
      return node.crash()
    case 'start':
      return node.start(event.kept)
    default:
      return event satisfies never
  }
}

function summarize({ up, raft, disk, pending }: RaftNode): MemberSummary {
  const down = {
    up,
    role: 'follower',
    term: 0,
    commit: 0,
    canSync: false,
    canQuiet: false,
    pending: pending.length,
    log: [],
    text: '',
    disk: disk.entries,
  } as const
  if (!up) return down
  const { role, term, commit, leader, electionElapsed } = raft
  const entries = logOf(raft.log)
  return {
    ...down,
    role: role.type,
    term,
    commit,
    canSync: pending.length > 0,
    canQuiet: role.type === 'follower' && leader !== null && electionElapsed < LIMITS.electionTicksMin,
    log: entries.map((entry, i) => ({ entry, previousTerm: entries[i - 1]?.term ?? null })),
    text: entries.map(describeRaftEntry).join(' '),
  }
}

export const describeRaftEntry = ({ index, term, command }: LogEntry): string =>
  `${index}/${term}/${command?.join() ?? '-'}`
