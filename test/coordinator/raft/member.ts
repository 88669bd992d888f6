import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { RaftEvent } from '../../../coordinator/raft/events.ts'
import {
  asLogIndex,
  asProposalId,
  asRaftMemberId,
  asTerm,
  type RaftMemberId,
} from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../../coordinator/raft/limits.ts'
import type { RaftMessage, RaftMessageType } from '../../../coordinator/raft/messages.ts'
import type { LeaderState } from '../../../coordinator/raft/state.ts'
import {
  EMPTY_RAFT_DISK_CONTENT,
  type RaftDiskContent,
  RaftEffects,
  RaftNode,
  type RaftNodeOptions,
} from '../../../workbench/sim/raft-node.ts'

export interface MemberOptions extends Partial<Pick<RaftNodeOptions, 'rng' | 'disk'>> {
  readonly self?: string
  readonly voters?: readonly string[]
  readonly limits?: Partial<RaftLimits>
}

export const A = asRaftMemberId('a')
export const B = asRaftMemberId('b')
export const C = asRaftMemberId('c')

/** One Raft member whose effects a test inspects. */
export class Member extends RaftNode {
  constructor({ self = 'a', voters = ['a', 'b', 'c'], limits, ...options }: MemberOptions = {}) {
    super({
      rng: { next: () => 0 },
      ...options,
      id: asRaftMemberId(self),
      voters: voters.map(asRaftMemberId),
      limits: { ...DEFAULT_RAFT_LIMITS, ...limits },
    })
  }

  override step(event: RaftEvent): Effects {
    return new Effects(super.step(event).all)
  }

  tick(count = 1): Effects {
    return new Effects(Array.from({ length: count }, () => this.step({ type: 'tick' }).all).flat())
  }

  receive(from: RaftMemberId, message: RaftMessage): Effects {
    return this.step({ type: 'message', from, message })
  }

  /** Makes all writes so far durable. */
  durable(): Effects {
    return new Effects(this.sync().all)
  }

  propose(...commands: string[]): Effects {
    return this.step({
      type: 'propose',
      commands: commands.map((command, n) => ({ id: asProposalId(n + 1), command: bytesOf(command) })),
    })
  }

  get leader(): LeaderState {
    if (this.raft.role.type !== 'leader') throw new Error(`${this.id} is ${this.raft.role.type}`)
    return this.raft.role
  }

  /** The terms of the entries that were written. */
  get terms(): number[] {
    return this.written.entries.map(({ term }) => term)
  }
}

export class Effects extends RaftEffects {
  /** Returns the sent messages of one type, each with its receiver and the disk write that it waits for. */
  sent<Type extends RaftMessageType>(type: Type, to?: RaftMemberId) {
    return this.of('send').flatMap((effect) =>
      isOfType(effect.message, type) && (to === undefined || effect.to === to)
        ? [{ to: effect.to, after: effect.after, message: effect.message }]
        : [],
    )
  }

  get committed(): number[] {
    return this.of('commit').flatMap(({ entries }) => entries.map(({ index }) => index))
  }
}

function isOfType<Type extends RaftMessageType>(
  message: RaftMessage,
  type: Type,
): message is Extract<RaftMessage, { type: Type }> {
  return message.type === type
}

export const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
export const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** A log whose entries have these terms, from index 1. */
export const logOf = (...terms: number[]): LogEntry[] =>
  terms.map((term, n) => ({
    term: asTerm(term),
    index: asLogIndex(n + 1),
    command: bytesOf(`t${term}i${n + 1}`),
  }))

/**
 * Builds a member's disk: its current term, a log with entries of these `terms`, and `more` entries after
 * them.
 */
export const diskOf = (term: number, terms: readonly number[], ...more: LogEntry[]): RaftDiskContent => ({
  ...EMPTY_RAFT_DISK_CONTENT,
  hardState: { term: asTerm(term), votedFor: null },
  entries: [...logOf(...terms), ...more],
})

/** Makes `member` the leader of the next term, with the votes of all others. Its no-op is durable. */
export function elect(member: Member): Effects {
  const { raft } = member
  for (let n = 0; n < 100 && raft.role.type !== 'pre-candidate'; n += 1) {
    member.tick()
    if (raft.role.type === 'candidate') break // a single member needs no pre-votes
  }
  const others = raft.voters.filter((voter) => voter !== raft.self)
  for (const from of others) {
    member.receive(from, { type: 'pre-vote-reply', term: raft.term, forTerm: raft.term, granted: true })
  }
  const effects = [...member.durable().all]
  for (const from of others) {
    effects.push(...member.receive(from, { type: 'vote-reply', term: raft.term, granted: true }).all)
  }
  effects.push(...member.durable().all)
  return new Effects(effects)
}
