import type { Timers } from '../../protocol/timers.ts'
import { mostUpToDateVoter } from '../raft/state.ts'
import type { RaftHost } from './raft-host.ts'

/** The longest time for which a leader waits for another member to take over its leadership. */
const HAND_OVER_TIMEOUT_MS = 1000
const HAND_OVER_POLL_MS = 5

/**
 * Transfers the leadership to the most up-to-date voter. This is much faster than letting the followers
 * time out and hold an election.
 *
 * @param done - called when this member no longer leads, or after `HAND_OVER_TIMEOUT_MS`. It is called at
 * once if this member does not lead, has stopped, or is the only voter.
 */
export function handOverLeadership(raftHost: RaftHost, timers: Timers, done: () => void): void {
  const nextLeader = mostUpToDateVoter(raftHost.raft)
  if (nextLeader === undefined || raftHost.isStopped) return done()
  raftHost.step({ type: 'transfer-leadership', to: nextLeader })
  const untilMs = timers.nowMs() + HAND_OVER_TIMEOUT_MS
  const pollTimer = timers.every(HAND_OVER_POLL_MS, () => {
    if (raftHost.raft.role.type === 'leader' && timers.nowMs() < untilMs) return
    pollTimer.cancel()
    done()
  })
}
