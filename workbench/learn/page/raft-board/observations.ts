/** The reports of a `ScriptedRaftCluster` about its servers, from which a live run is narrated. */
import type { RaftEvent, RaftRoleName } from '../../../../coordinator/raft/events.ts'
import type { RaftMessage } from '../../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../../coordinator/raft/state.ts'
import type { RaftEffects } from '../../../sim/raft-node.ts'

/** A message in flight, which is drawn as an arrow. */
export interface RaftMessageInFlight {
  readonly from: string
  readonly to: string
  readonly message: RaftMessage
}

export interface RaftObserver {
  onHandled(handled: HandledEvent): void
  onLost(lost: RaftMessageInFlight, cause: LossCause): void
}

/** Why a message was lost. `dropped` means that the reader has dropped this one message. */
export type LossCause = 'receiver-down' | 'sender-down' | 'link-cut' | 'dropped'

/** An event that a server's core has handled, with the completions of the disk writes that it caused. */
export interface HandledEvent {
  readonly event: RaftEvent
  readonly before: RaftStateCopy
  /** The core's own state. The next event changes it, so an observer must not keep it. */
  readonly after: RaftNodeState
  /** The effects of the event and of those completions. */
  readonly effects: RaftEffects
}

/** A copy of the parts of a core's state that an observer compares before and after an event. */
export interface RaftStateCopy {
  readonly role: RaftRoleName
  readonly term: number
  readonly commit: number
  /** The servers whose votes or pre-votes it has counted, including its own. */
  readonly votes: readonly string[]
  /** A leader's nextIndex and matchIndex for each follower. */
  readonly followers: ReadonlyMap<string, { readonly next: number; readonly match: number }>
}

export function copyRaftState({ role, term, commit }: RaftNodeState): RaftStateCopy {
  const progress = role.type === 'leader' ? [...role.progress] : []
  return {
    role: role.type,
    term,
    commit,
    votes: 'grants' in role ? [...role.grants] : [],
    followers: new Map(progress.map(([id, { next, match }]) => [id, { next, match }])),
  }
}
