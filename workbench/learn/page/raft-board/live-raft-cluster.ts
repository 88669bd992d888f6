/**
 * Raft servers that the reader drives, and two challenges for them. A step delivers all messages in flight,
 * and lets one tick pass. test/workbench/learn/page/raft.full.test.ts solves each challenge as its hint says.
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

export interface LiveRaftSetup {
  /** The terms of each log's entries at the start. */
  readonly logs: Readonly<Record<string, readonly number[]>>
  readonly prepare?: (cluster: ScriptedRaftCluster) => void
  readonly challenge?: RaftChallenge
}

export interface RaftChallenge {
  readonly task: string
  readonly hint: string
  /** The sentence that appears when it is solved. */
  readonly lesson: string
  /** The conditions that must hold one after the other. */
  readonly goals: readonly ((cluster: ScriptedRaftCluster) => boolean)[]
  /** Returns why it can no longer be solved, or null. */
  readonly whyFailed?: (cluster: ScriptedRaftCluster) => string | null
}

export class LiveRaftCluster {
  readonly cluster: ScriptedRaftCluster
  readonly #challenge: RaftChallenge | undefined
  #reachedGoalCount = 0

  constructor({ logs, prepare, challenge }: LiveRaftSetup) {
    // Each message carries one entry, as in the lecture, so that the reader can stop a leader between two.
    this.cluster = new ScriptedRaftCluster({ logs, timeouts: 'random', batchEntriesMax: 1 })
    this.#challenge = challenge
    prepare?.(this.cluster)
  }

  /** Changes the cluster, and notes the goals that it reaches. */
  act(change: (cluster: ScriptedRaftCluster) => void): void {
    change(this.cluster)
    while (this.#challenge?.goals[this.#reachedGoalCount]?.(this.cluster)) this.#reachedGoalCount++
  }

  /** The leader with the highest term, or null. */
  get leader(): string | null {
    const { cluster } = this
    return cluster.leaders.toSorted((a, b) => cluster.raft(b).term - cluster.raft(a).term)[0] ?? null
  }

  get frame(): SlideshowFrame {
    const challenge = this.#challenge
    if (challenge === undefined) return this.cluster.currentFrame(this.#situation(), 'plain')
    if (this.#reachedGoalCount === challenge.goals.length)
      return this.cluster.currentFrame(`Solved. ${challenge.lesson}`, 'good')
    const failure = challenge.whyFailed?.(this.cluster) ?? null
    return this.cluster.currentFrame(failure ?? challenge.task, failure === null ? 'plain' : 'bad')
  }

  #situation(): string {
    const { cluster, leader } = this
    const advice = 'Press a server to stop it, to cut one of its links, or to let its timer run out.'
    if (leader === null) return `Nobody leads. A candidate needs the votes of a majority. ${advice}`
    const { term, commit, log } = cluster.raft(leader)
    return `${leader} leads term ${term}, and has committed ${commit} of ${log.last} entries. ${advice}`
  }
}

function electS1(cluster: ScriptedRaftCluster): void {
  cluster.timeOut('S1')
  cluster.settle()
}

export const FREE_PLAY: LiveRaftSetup = {
  logs: { S1: [], S2: [], S3: [], S4: [], S5: [] },
  prepare: electS1,
}

export const TWO_LEADERS: LiveRaftSetup = {
  logs: { S1: [], S2: [], S3: [] },
  prepare: electS1,
  challenge: {
    task: 'Make two servers believe that they lead, at the same moment. Press a server to see what you can do.',
    hint: 'Cut both links of S1. Let the timer of S2 run out, and step until it is elected.',
    lesson: 'Their terms differ, and the old leader has no majority, so it can commit nothing.',
    goals: [({ leaders }) => leaders.length > 1],
  },
}

const FIGURE_8_SERVERS = ['S1', 'S2', 'S3', 'S4', 'S5']
const serversWithTerm2Entry = (cluster: ScriptedRaftCluster) =>
  FIGURE_8_SERVERS.filter((id) => cluster.termsOf(id)[1] === 2)
const hasCommittedSecond = (cluster: ScriptedRaftCluster, id: string) => cluster.raft(id).commit >= 2

/** The state after step (b) of the Raft paper's figure 8. */
export const LOST_MAJORITY_ENTRY: LiveRaftSetup = {
  logs: { S1: [1, 2], S2: [1, 2], S3: [1], S4: [1], S5: [1, 3] },
  prepare: (cluster) => cluster.crash('S5'),
  challenge: {
    task: 'Get the entry of term 2 onto a majority of the disks, and then make Raft replace it all the same.',
    hint: 'Let S1 time out, and step until S3 has the 2, but no 4. Stop S1, and start S5. Let S5 time out, again if it loses, and go on.',
    lesson: 'That is why a leader counts copies only for entries of its own term (Raft §5.4.2, Figure 8).',
    goals: [
      (cluster) => serversWithTerm2Entry(cluster).length >= 3,
      (cluster) =>
        FIGURE_8_SERVERS.some(
          (id) => hasCommittedSecond(cluster, id) && !serversWithTerm2Entry(cluster).includes(id),
        ),
    ],
    whyFailed: (cluster) => {
      const committed = FIGURE_8_SERVERS.find((id) => hasCommittedSecond(cluster, id))
      if (committed === undefined) return null
      return serversWithTerm2Entry(cluster).includes(committed)
        ? 'A later entry has committed the entry of term 2, so it is safe for ever. Start again.'
        : 'The entry of term 2 was replaced before a majority had it. Start again.'
    },
  },
}
