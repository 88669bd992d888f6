/** Raft servers that the reader drives. Each action yields one step, with its picture and its sentences. */
import { quorumSize } from '../../../../coordinator/raft/state.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { SlideshowFrame } from '../slideshow/frame.ts'
import type { ChallengeProgress, LiveRaftSetup } from './live-setups.ts'
import { entryCountText, type Narration, news } from './narration/facts.ts'
import { RaftNarrator } from './narration/narrator.ts'
import { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

export type LiveRaftAction =
  /** Delivers the messages in flight, and lets a tick pass. If there are none, skips to the next timer. */
  | { readonly type: 'advance' }
  /** Crashes or restarts the server, lets its election timer run out, or gives it a client's command. */
  | { readonly type: 'stop' | 'start' | 'time-out' | 'submit'; readonly server: string }
  | { readonly type: 'cut' | 'heal'; readonly server: string; readonly other: string }
  /** Drops the message with this index in the arrows of the current frame. */
  | { readonly type: 'drop'; readonly index: number }

export interface LiveRaftStep extends Narration {
  /** The state after the step. Its caption joins all the sentences. */
  readonly frame: SlideshowFrame
  /** The leader with the highest term, or null. */
  readonly leader: string | null
  /** False if no server is up, so that time changes nothing. */
  readonly canAdvance: boolean
  /** Whether the setup has a challenge, and the reader has reached all its goals. */
  readonly isSolved: boolean
  /** Why the reader's actions have not solved the challenge yet. Null before the first of them. */
  readonly whyUnsolved: string | null
  /** The reason why the challenge can no longer be solved, or null. */
  readonly failure: string | null
}

export class LiveRaftCluster {
  readonly firstStep: LiveRaftStep
  readonly #cluster: ScriptedRaftCluster
  readonly #narrator = new RaftNarrator()
  readonly #challenge: LiveRaftSetup['challenge']
  /** How many of the challenge's goals the reader has reached, in their order. */
  #reachedGoalCount = 0
  #deposed: ChallengeProgress['deposed'] = null
  #hasReaderActed = false

  constructor({ logs, preVotes = false, opening, prepare, challenge }: LiveRaftSetup) {
    // Each message carries only one entry, so that the reader can stop a leader between two entries.
    const options = { logs, preVotes, timeouts: 'random', batchEntriesMax: 1 } as const
    this.#cluster = new ScriptedRaftCluster({ ...options, observer: this.#narrator })
    this.#challenge = challenge
    prepare?.(this.#cluster)
    this.#narrator.takeNarration() // Discard the sentences about `prepare`. The first step shows `opening`.
    this.firstStep = this.#currentStep({ sentences: [opening], rules: [] })
  }

  /** Performs an action. The same actions from the same setup always give the same steps. */
  perform(action: LiveRaftAction): LiveRaftStep {
    const cluster = this.#cluster
    const leaders = cluster.leaders.map((server) => ({ server, term: cluster.raft(server).term }))
    this.#apply(action)
    this.#hasReaderActed ||= action.type !== 'advance'
    for (const { server, term } of leaders.filter(({ server }) => !cluster.leaders.includes(server))) {
      const cause = cluster.raft(server).term > term ? 'higher-term' : 'no-majority'
      this.#deposed = { server, cause: action.type === 'stop' ? 'stopped' : cause }
    }
    this.#narrator.addDefeats(this.#cluster)
    while (this.#challenge?.goals[this.#reachedGoalCount]?.(this.#cluster)) this.#reachedGoalCount++
    return this.#currentStep(this.#narrator.takeNarration())
  }

  #apply(action: LiveRaftAction): void {
    const cluster = this.#cluster
    switch (action.type) {
      case 'advance':
        return this.#advance()
      case 'stop':
        return this.#stop(action.server)
      case 'start':
        return this.#start(action.server)
      case 'time-out':
        return cluster.timeOut(action.server)
      case 'submit':
        return cluster.propose(action.server, 'a command')
      case 'cut':
        this.#narrator.add(
          news(action.server, `You cut the link between {who} and ${action.other}.`, 'silentFailure'),
        )
        return cluster.cut(action.server, action.other)
      case 'heal':
        this.#narrator.add(
          news(action.server, `You heal the link between {who} and ${action.other}.`, 'retry'),
        )
        return cluster.healLink(action.server, action.other)
      case 'drop':
        return cluster.drop(action.index)
      default:
        return unreachable(action)
    }
  }

  #advance(): void {
    const cluster = this.#cluster
    const tickCount = this.#ticksOfNextAdvance()
    if (cluster.leaders.length === 0 && tickCount > 1)
      this.#narrator.add(news('', `${tickCount} ticks pass without a message.`, 'randomTimeout'))
    cluster.beginLiveStep()
    cluster.deliver(1)
    // Report defeats before the tick, because the loser may begin its next election in that tick.
    this.#narrator.addDefeats(cluster)
    cluster.tick(tickCount)
  }

  #ticksOfNextAdvance(): number {
    return this.#cluster.inFlight.length > 0 ? 1 : this.#cluster.ticksUntilNextTimer
  }

  #stop(server: string): void {
    const cluster = this.#cluster
    const raft = cluster.raft(server)
    this.#narrator.add(news(server, `You stop the ${raft.role.type} {who}.`, 'silentFailure'))
    cluster.crash(server)
    const upCount = cluster.runningServers.length
    if (upCount >= quorumSize(raft)) return
    const template =
      upCount === 0
        ? 'No server is up, so nothing happens until you start one.'
        : `That leaves ${upCount} of ${raft.voters.length} servers, which is not a majority.`
    this.#narrator.add(news(server, template, 'majority'))
  }

  #start(server: string): void {
    this.#cluster.restart(server)
    const { term, votedFor, log } = this.#cluster.raft(server)
    const vote = votedFor === null ? 'no vote' : `a vote for ${votedFor}`
    const template = `{who} starts as a follower. Its disk has term ${term}, ${vote} and ${entryCountText(log.last)}, and its commit index is 0.`
    this.#narrator.add(news(server, template, 'persistence'))
  }

  #currentStep(narration: Narration): LiveRaftStep {
    const cluster = this.#cluster
    const isSolved = this.#reachedGoalCount === this.#challenge?.goals.length
    const progress = { reachedGoalCount: this.#reachedGoalCount, deposed: this.#deposed }
    const hasTried = this.#hasReaderActed && !isSolved
    return {
      ...narration,
      frame: cluster.currentFrame(narration.sentences.join(' '), this.#ticksOfNextAdvance()),
      leader: cluster.leaders.toSorted((a, b) => cluster.raft(b).term - cluster.raft(a).term)[0] ?? null,
      canAdvance: cluster.runningServers.length > 0,
      isSolved,
      whyUnsolved: hasTried ? (this.#challenge?.whyUnsolved(cluster, progress) ?? null) : null,
      failure: isSolved ? null : (this.#challenge?.whyFailed?.(cluster) ?? null),
    }
  }
}
