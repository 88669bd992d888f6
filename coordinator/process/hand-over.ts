import type { Timers } from '../../protocol/timers.ts'
import type { RaftHost } from './raft-host.ts'

/** How long a leader that stops waits for another one. */
const HAND_OVER_MS = 1000
const HAND_OVER_LOOK_MS = 5

/**
 * Makes the member that holds most of the log lead. An election by timeout would take ten times as long.
 *
 * @param done - called, perhaps at once, when another member leads, or none could take over in a second.
 */
export function handOver(raftHost: RaftHost, timers: Timers, done: () => void): void {
  const { role, voters } = raftHost.raft
  const others = role.type === 'leader' ? [...role.progress] : []
  const [best] = others.filter(([id]) => voters.includes(id)).sort(([, a], [, b]) => b.match - a.match)
  if (best === undefined || raftHost.isStopped) return done()
  raftHost.step({ type: 'transfer-leadership', to: best[0] })
  const untilMs = timers.nowMs() + HAND_OVER_MS
  const looks = timers.every(HAND_OVER_LOOK_MS, () => {
    if (raftHost.raft.role.type === 'leader' && timers.nowMs() < untilMs) return
    looks.cancel()
    done()
  })
}
