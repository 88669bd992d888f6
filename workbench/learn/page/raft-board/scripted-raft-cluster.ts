/**
 * A few servers that run the real Raft code step by step, for the guide's frames. Nothing happens
 * automatically, and disk writes take no time. All messages in flight are delivered together, as one wave. A
 * frame shows the servers, and the waves that `deliver` has delivered since the previous frame.
 *
 * Elections are those of the paper, unless a slideshow asks for our pre-votes. The core always holds a
 * pre-vote, so this class grants it at once. It also makes a server that has a leader consider vote requests.
 */

import type { LogEntry } from '../../../../coordinator/raft/entry.ts'
import type { RaftEvent } from '../../../../coordinator/raft/events.ts'
import { asLogIndex, asProposalId, asRaftMemberId, asTerm } from '../../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../../coordinator/raft/limits.ts'
import type { RaftMessage } from '../../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../../coordinator/raft/state.ts'
import { InvariantViolation } from '../../../../protocol/invariants.ts'
import { BREAKABLE_RAFT_RULES } from '../../../sim/broken/raft-rules.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { EMPTY_RAFT_DISK_CONTENT, type RaftEffect, RaftEffects, RaftNode } from '../../../sim/raft-node.ts'
import type {
  SlideshowFrame,
  SlideshowFrameOptions,
  SlideshowLogEntry,
  SlideshowMessageArrow,
  SlideshowNode,
  SlideshowWave,
} from '../slideshow/frame.ts'
import { RAFT_RPC_NAMES, raftMessageLabel, raftMessageLook, raftMessageTooltipLines } from './labels.ts'
import { copyRaftState, type LossCause, type RaftMessageInFlight, type RaftObserver } from './observations.ts'

interface ScriptedRaftOptions {
  /** The terms of each log's entries, from index 1. */
  readonly logs: Readonly<Record<string, readonly number[]>>
  /**
   * The election timeout of each server in ticks, or `random` for timeouts that are drawn from a fixed seed.
   * Default: the longest for all, so that the script decides which server becomes a candidate.
   */
  readonly timeouts?: Readonly<Record<string, number>> | 'random'
  /** Whether the servers hold pre-votes, as our coordinators do. Default: the elections of the paper. */
  readonly preVotes?: boolean
  /** The most entries in one AppendEntries message. */
  readonly batchEntriesMax?: number
  /** Switches off the rule that a higher last term wins against a longer log (Raft §5.4.1). */
  readonly longestLogWins?: boolean
  /** Makes a leader go back by one entry after each refusal, as in Figure 2 of the paper. */
  readonly backsUpByOneEntry?: boolean
  /** Whether the frames show each leader's nextIndex. */
  readonly showsNextIndex?: boolean
  /** Whether the frames show lastApplied, and a state machine in which each command adds 1 to x. */
  readonly showsStateMachine?: boolean
  /** Is told of each handled event and each lost message. A live run, which the reader drives, has one. */
  readonly observer?: RaftObserver
}

/** A server retains no entries that its snapshot covers, so a follower that lacks them gets the snapshot. */
const LIMITS = { ...DEFAULT_RAFT_LIMITS, retainedEntriesMax: 0, retainedBytesMax: 0 }
/** Creates a fake random number generator, from which Raft always draws this election timeout. */
const fixedTimeoutRng = (ticks = LIMITS.electionTicksMax) => ({
  // The core divides the range from 0 to 1 evenly among its timeouts. This is the middle of the wanted part.
  next: () =>
    (ticks - LIMITS.electionTicksMin + 0.5) / (LIMITS.electionTicksMax - LIMITS.electionTicksMin + 1),
})
/** One call of `deliverUndrawn` ends after this many waves, even if messages are still in flight. */
const UNDRAWN_WAVES_MAX = 60
const bytesOf = (text: string) => new TextEncoder().encode(text)

export class ScriptedRaftCluster {
  readonly frames: SlideshowFrame[] = []
  /** The name of the violated invariant that has stopped a server, by server. */
  readonly #violations = new Map<string, string>()
  readonly #servers = new Map<string, RaftNode>()
  /** Both directions of each cut link, written as `from to`. */
  readonly #cutDirections = new Set<string>()
  #inFlight: RaftMessageInFlight[] = []
  /** Each server's log as it was last drawn. An entry that has left it since then is drawn as deleted. */
  #lastDrawnLogs = new Map<string, readonly SlideshowLogEntry[]>()
  #lastProposalId = 0
  /** The entries that each server's core has passed to its state machine since the server started. */
  readonly #appliedEntries = new Map<string, readonly LogEntry[]>()
  readonly #options: ScriptedRaftOptions
  /** The waves that lead to the next frame. */
  readonly #waves: SlideshowWave[] = []

  constructor(options: ScriptedRaftOptions) {
    const { logs, timeouts, longestLogWins = false, batchEntriesMax = LIMITS.batchEntriesMax } = options
    this.#options = options
    const highestTerm = Math.max(0, ...Object.values(logs).flat())
    for (const [id, terms] of Object.entries(logs)) {
      const server = new RaftNode({
        id: asRaftMemberId(id),
        voters: Object.keys(logs).map(asRaftMemberId),
        limits: { ...LIMITS, batchEntriesMax },
        rng: timeouts === 'random' ? new Rng(1).fork(id) : fixedTimeoutRng(timeouts?.[id]),
        disk: {
          ...EMPTY_RAFT_DISK_CONTENT,
          hardState: { term: asTerm(highestTerm), votedFor: null },
          entries: entriesOf(terms),
        },
        send: (to, message) => {
          const isSkippedPreVote = !options.preVotes && message.type === 'pre-vote-request'
          if (!isSkippedPreVote) this.#inFlight.push({ from: id, to, message })
        },
        ...(longestLogWins ? { broken: BREAKABLE_RAFT_RULES['longest-log'].raft } : {}),
      })
      this.#servers.set(id, server)
    }
    for (const id of this.#servers.keys()) this.#lastDrawnLogs.set(id, this.#logEntries(id))
  }

  /** @throws {RangeError} no server has that name. */
  #server(id: string): RaftNode {
    const server = this.#servers.get(id)
    if (server === undefined) throw new RangeError(`no server ${id} on this board`)
    return server
  }

  raft(id: string): RaftNodeState {
    return this.#server(id).raft
  }

  /** Returns the terms of a log's entries. An entry that a snapshot has replaced counts as term 0. */
  termsOf(id: string): readonly number[] {
    return this.#logEntries(id).map(({ text }) => Number(text))
  }

  get leaders(): readonly string[] {
    return [...this.#servers].flatMap(([id, { up, raft }]) => (up && raft.role.type === 'leader' ? [id] : []))
  }

  get runningServers(): readonly string[] {
    return [...this.#servers].flatMap(([id, { up }]) => (up ? [id] : []))
  }

  /** The messages that the next wave delivers, in that order. */
  get inFlight(): readonly RaftMessageInFlight[] {
    return this.#inFlight
  }

  /** Stops a server. The messages that it has in flight are lost. */
  crash(id: string): void {
    this.#server(id).crash()
    this.#lose(({ from }) => from === id, 'sender-down')
  }

  /** Drops the message with this index in `inFlight`. */
  drop(index: number): void {
    this.#lose((_, i) => i === index, 'dropped')
  }

  #lose(isLost: (sent: RaftMessageInFlight, index: number) => boolean, cause: LossCause): void {
    const lost = this.#inFlight.filter(isLost)
    this.#inFlight = this.#inFlight.filter((sent) => !lost.includes(sent))
    for (const sent of lost) this.#options.observer?.onLost(sent, cause)
  }

  /**
   * Restarts a server from the state on its disk. With `forgetful`, it loses its vote, and its term falls
   * back to that of its last entry (Raft §5.1).
   */
  restart(id: string, { forgetful = false }: { readonly forgetful?: boolean } = {}): void {
    const server = this.#server(id)
    const forgotten = { term: server.raft.log.lastTerm, votedFor: null }
    if (forgetful) server.disk = { ...server.disk, hardState: forgotten }
    server.start()
    this.#appliedEntries.delete(id)
  }

  /** Cuts the link between two servers. */
  cut(a: string, b: string): void {
    this.#cutDirections.add(`${a} ${b}`).add(`${b} ${a}`)
  }

  healLink(a: string, b: string): void {
    for (const direction of [`${a} ${b}`, `${b} ${a}`]) this.#cutDirections.delete(direction)
  }

  healAll(): void {
    this.#cutDirections.clear()
  }

  /**
   * Starts an election: no server has heard from a leader for a long time, and this server times out first.
   */
  startElection(id: string): void {
    const tick = this.#beginTicks()
    for (const [other, { up, raft }] of this.#servers) {
      if (other === id || !up || raft.role.type === 'leader') continue
      while (raft.electionElapsed < LIMITS.electionTicksMin) tick(other)
    }
    this.#tickUntilTimeout(id, tick)
  }

  /** Lets the election timer of one server run out. No time passes at the others. */
  timeOut(id: string): void {
    this.#tickUntilTimeout(id, this.#beginTicks())
  }

  #tickUntilTimeout(id: string, tick: (id: string) => void): void {
    const { electionTimeout, electionElapsed } = this.raft(id)
    for (let ticks = electionElapsed; ticks < electionTimeout; ticks++) tick(id)
  }

  /**
   * Begins a wave in which time passes.
   *
   * @returns a function that lets one tick pass at a server, and counts it in that wave.
   */
  #beginTicks(): (id: string) => void {
    const ticks: Record<string, number> = {}
    this.#waves.push({ nodes: this.#nodes(), arrows: [], ticks })
    return (id) => {
      ticks[id] = (ticks[id] ?? 0) + 1
      this.#step(id, { type: 'tick' })
    }
  }

  /** Lets a server win an election, without drawing the election's messages. */
  elect(id: string): void {
    this.startElection(id)
    this.deliverUndrawn(() => this.leaders.includes(id))
  }

  /** Lets time pass at all servers. No message is delivered meanwhile. */
  tick(count: number): void {
    const tick = this.#beginTicks()
    for (let i = 0; i < count; i++) for (const id of this.#servers.keys()) tick(id)
  }

  /** Gives a client's command to the leader. */
  propose(id: string, command: string): void {
    const commands = [{ id: asProposalId(++this.#lastProposalId), command: bytesOf(command) }]
    this.#step(id, { type: 'propose', commands })
  }

  /** Replaces the committed entries of this server's log with a snapshot (Raft §7). */
  compact(id: string): void {
    const server = this.#server(id)
    const { commit, log } = server.raft
    const lastTerm = log.termAt(commit)
    if (lastTerm !== null) server.compact({ meta: { lastIndex: commit, lastTerm }, bytes: bytesOf('state') })
  }

  /** Lets time pass at the leader until it has sent heartbeats. */
  heartbeat(id: string): void {
    for (let tick = 0; tick < LIMITS.heartbeatTicks; tick++) this.#step(id, { type: 'tick' })
  }

  /** Puts a copy of an earlier message in flight. */
  sendDuplicate(sent: RaftMessageInFlight): void {
    this.#inFlight.push(sent)
  }

  /**
   * Delivers some waves of messages, which the next frame shows.
   *
   * @returns the messages, including the lost ones.
   */
  deliver(waveCount: number): readonly RaftMessageInFlight[] {
    const sent: RaftMessageInFlight[] = []
    for (let wave = 0; wave < waveCount && this.#inFlight.length > 0; wave++) {
      const nodes = this.#nodes()
      const messages = this.#inFlight.splice(0)
      sent.push(...messages)
      this.#waves.push({ nodes, arrows: messages.map((each) => this.#deliverOne(each)), ticks: {} })
    }
    return sent
  }

  /** Delivers waves that no frame shows, until no message is left or `until` returns true. */
  deliverUndrawn(until: () => boolean = () => false): void {
    for (let wave = 0; wave < UNDRAWN_WAVES_MAX && this.#inFlight.length > 0 && !until(); wave++)
      for (const each of this.#inFlight.splice(0)) this.#deliverOne(each)
  }

  /** Adds a frame with the current state, and with the waves since the previous frame. */
  draw(caption: string, { tone = 'plain', cites = null }: Omit<SlideshowFrameOptions, 'arrows'> = {}): void {
    this.frames.push(this.#frame(this.#waves.splice(0), { caption, tone, cites }))
    for (const id of this.#servers.keys()) this.#lastDrawnLogs.set(id, this.#logEntries(id))
  }

  /**
   * Begins a step of a live run. Such a run never calls `draw`, so the collected waves are discarded here. A
   * server's deleted entries stay in the picture until it knows that its whole log is committed.
   */
  beginLiveStep(): void {
    this.#waves.length = 0
    for (const id of this.#servers.keys())
      if (this.#node(id).deletedEntries.length === 0 || this.raft(id).commit === this.raft(id).log.last)
        this.#lastDrawnLogs.set(id, this.#logEntries(id))
  }

  /** The ticks until a server next sends a heartbeat or times out, or 0 if no server is up. */
  get ticksUntilNextTimer(): number {
    const ticksLeft = this.runningServers.map((id) => {
      const { role, electionTimeout, electionElapsed } = this.raft(id)
      return role.type === 'leader'
        ? LIMITS.heartbeatTicks - role.heartbeatElapsed
        : electionTimeout - electionElapsed
    })
    return ticksLeft.length === 0 ? 0 : Math.min(...ticksLeft)
  }

  /**
   * Returns the frame of this moment. Its one wave previews the next step: the messages in flight travel, and
   * `tickCount` ticks pass.
   */
  currentFrame(caption: string, tickCount: number): SlideshowFrame {
    const arrows = this.#inFlight.map((each) => this.#arrowOf(each))
    const ticks = Object.fromEntries([...this.#servers.keys()].map((id) => [id, tickCount]))
    return this.#frame([{ nodes: this.#nodes(), arrows, ticks }], { caption, tone: 'plain', cites: null })
  }

  #frame(waves: SlideshowWave[], text: Pick<SlideshowFrame, 'caption' | 'tone' | 'cites'>): SlideshowFrame {
    const arrows = waves.flatMap((wave) => wave.arrows)
    const links = [...this.#cutDirections].flatMap((pair) => {
      const [from = '', to = ''] = pair.split(' ')
      return from < to ? [{ from, to, isCut: true }] : []
    })
    const { showsNextIndex = false } = this.#options
    return { ...text, nodes: this.#nodes(), arrows, links, waves, operations: [], showsNextIndex }
  }

  #arrowOf(sent: RaftMessageInFlight): SlideshowMessageArrow {
    const { from, to, message } = sent
    const isBacktrackingHint = (field: string) => /^x(Term|Index|Len):/.test(field)
    const fields = raftMessageTooltipLines(message).filter(
      (field) => !this.#options.backsUpByOneEntry || !isBacktrackingHint(field),
    )
    const outcomeOnArrival = isRefusal(message) ? 'refused' : 'delivered'
    const outcome = this.#whyUndeliverable(sent) === null ? outcomeOnArrival : 'lost'
    const name = RAFT_RPC_NAMES[message.type]
    return { from, to, name, label: raftMessageLabel(message), fields, ...raftMessageLook(message), outcome }
  }

  #whyUndeliverable({ from, to }: RaftMessageInFlight): LossCause | null {
    if (!this.#server(to).up) return 'receiver-down'
    return this.#cutDirections.has(`${from} ${to}`) ? 'link-cut' : null
  }

  #deliverOne(sent: RaftMessageInFlight): SlideshowMessageArrow {
    const { preVotes, backsUpByOneEntry, observer } = this.#options
    const arrow = this.#arrowOf(sent)
    const cause = this.#whyUndeliverable(sent)
    let { message } = sent
    // Unlike the paper's servers, ours ignore a vote request while they have a leader. They make an exception
    // for a leadership transfer, so mark the request as one.
    if (!preVotes && message.type === 'vote-request') message = { ...message, transfer: true }
    if (backsUpByOneEntry) message = withoutBacktrackingHints(message)
    if (cause === null) this.#step(sent.to, { type: 'message', from: asRaftMemberId(sent.from), message })
    else observer?.onLost(sent, cause)
    return arrow
  }

  /**
   * Passes an event to a server, followed by the completions of the disk writes that it causes, and tells the
   * observer. A server that violates an invariant is stopped instead.
   */
  #step(id: string, event: RaftEvent): void {
    const server = this.#server(id)
    if (!server.up) return
    const before = copyRaftState(server.raft)
    const allEffects: RaftEffect[] = []
    const completeDiskWork = (effects: RaftEffects) => {
      allEffects.push(...effects.all)
      for (const wanted of effects.of('read-snapshot')) completeDiskWork(server.readSnapshot(wanted))
      if (server.pending.length > 0) completeDiskWork(server.sync())
    }
    // The paper has no pre-votes. So a pre-candidate gets made-up grants until it is a candidate.
    const grantPreVotes = () => {
      for (const from of server.raft.voters) {
        const { role, term } = server.raft
        const message = { type: 'pre-vote-reply', term, forTerm: term, granted: true } as const
        if (role.type === 'pre-candidate' && from !== id)
          completeDiskWork(server.step({ type: 'message', from, message }))
      }
    }
    try {
      completeDiskWork(server.step(event))
      if (!this.#options.preVotes) grantPreVotes()
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error
      this.#violations.set(id, error.invariant)
      server.crash()
      return
    }
    const effects = new RaftEffects(allEffects)
    for (const { entries } of effects.of('commit'))
      this.#appliedEntries.set(id, [...(this.#appliedEntries.get(id) ?? []), ...entries])
    this.#options.observer?.onHandled({ event, before, after: server.raft, effects })
  }

  #logEntries(id: string): readonly SlideshowLogEntry[] {
    const { log, commit } = this.raft(id)
    const compacted = Array.from({ length: log.base.lastIndex }, (_, i) => ({
      index: i + 1,
      text: '',
      mark: 'snapshot' as const,
    }))
    const retained = log
      .slice(asLogIndex(log.base.lastIndex + 1), log.last)
      .map(({ index, term }): SlideshowLogEntry => {
        return { index, text: `${term}`, mark: index <= commit ? 'committed' : 'open' }
      })
    return [...compacted, ...retained]
  }

  #nodes(): readonly SlideshowNode[] {
    return [...this.#servers.keys()].map((id) => this.#node(id))
  }

  #node(id: string): SlideshowNode {
    const { up, raft } = this.#server(id)
    const lastDrawnLog = this.#lastDrawnLogs.get(id) ?? []
    const log = this.#logEntries(id)
    const isStillInLog = (entry: SlideshowLogEntry) =>
      log.some(
        ({ index, text, mark }) => index === entry.index && (text === entry.text || mark === 'snapshot'),
      )
    const notes = [`commit ${raft.commit}`]
    if (this.#options.showsStateMachine) {
      const applied = this.#appliedEntries.get(id) ?? []
      const commandCount = applied.filter(({ command }) => command !== null).length
      notes.push(`lastApplied ${applied.at(-1)?.index ?? 0}`, `x = ${commandCount}`)
    }
    if (raft.votedFor !== null) notes.push(`voted for ${raft.votedFor} in term ${raft.term}`)
    if (raft.log.snapshot.lastIndex > 0) notes.push(`snapshot up to ${raft.log.snapshot.lastIndex}`)
    if (this.#violations.has(id)) notes.push(`stopped: ${this.#violations.get(id)}`)
    return {
      id,
      role: up ? raft.role.type : 'down',
      state: up ? 'up' : 'down',
      term: raft.term,
      log,
      deletedEntries: lastDrawnLog.filter((entry) => !isStillInLog(entry)),
      values: [],
      notes,
      nextIndexes: this.leaders.flatMap((leader) => {
        const progress = copyRaftState(this.raft(leader)).followers.get(id)
        return progress === undefined ? [] : [{ leader, index: progress.next }]
      }),
      ...(up &&
        raft.role.type !== 'leader' && {
          timer: { elapsed: raft.electionElapsed, timeout: raft.electionTimeout },
        }),
    }
  }
}

/**
 * Creates log entries from a list of terms. Entries with the same index and term are equal on all servers.
 */
const entriesOf = (terms: readonly number[]): readonly LogEntry[] =>
  terms.map((term, i) => ({ term: asTerm(term), index: asLogIndex(i + 1), command: bytesOf(`${term}`) }))

/**
 * Hides the backtracking hints of a refusal (XTerm, XIndex, XLen). Our core always uses them, so they now say
 * that the follower's log ends just before the refused index. The leader then goes back by one entry.
 */
function withoutBacktrackingHints(message: RaftMessage): RaftMessage {
  if (message.type !== 'append-reply' || message.outcome.type !== 'conflict') return message
  const xLen = asLogIndex(message.outcome.prevIndex - 1)
  return { ...message, outcome: { ...message.outcome, xTerm: null, xIndex: null, xLen } }
}

const isRefusal = (message: RaftMessage): boolean =>
  ((message.type === 'vote-reply' || message.type === 'pre-vote-reply') && !message.granted) ||
  (message.type === 'append-reply' && message.outcome.type === 'conflict')
