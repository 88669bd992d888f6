/**
 * Drives the live Raft simulation at random, and checks its sentences against the cores. The test makes its
 * own record of each core's state around each message, so it does not depend on the narrator's code.
 */
import { expect, onTestFinished, test, vi } from 'vitest'
import type { RaftMessage } from '../../../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../../../coordinator/raft/state.ts'
import {
  type LiveRaftAction,
  LiveRaftCluster,
  type LiveRaftStep,
} from '../../../../../workbench/learn/page/raft-board/live-raft-cluster.ts'
import {
  FREE_PLAY,
  FREE_PLAY_WITH_PRE_VOTES,
  LOST_MAJORITY_ENTRY,
  TWO_LEADERS,
} from '../../../../../workbench/learn/page/raft-board/live-setups.ts'
import { Rng } from '../../../../../workbench/sim/kernel/rng.ts'
import { RaftNode } from '../../../../../workbench/sim/raft-node.ts'

const SEED_COUNT = 150
const STEP_COUNT = 80
const SETUPS = [FREE_PLAY, FREE_PLAY_WITH_PRE_VOTES, LOST_MAJORITY_ENTRY, { ...TWO_LEADERS, preVotes: true }]

/** Copies what the checks need from a core's state, which the core changes in place. */
const copyState = ({
  role,
  term,
  votedFor,
  leader,
  electionElapsed,
  limits,
  log,
  commit,
}: RaftNodeState) => ({
  role: role.type,
  term,
  votedFor,
  leader,
  hearsLeader: leader !== null && electionElapsed < limits.electionTicksMin,
  lastTerm: log.lastTerm,
  lastIndex: log.last,
  commit,
})

/** A message that a core has handled, and its answer to the sender. */
interface Delivery {
  readonly from: string
  readonly to: string
  readonly message: RaftMessage
  readonly answer: RaftMessage | undefined
  readonly before: ReturnType<typeof copyState>
  readonly after: ReturnType<typeof copyState>
}

/** Returns a list to which every delivery at any core is added, until the test ends. */
function recordDeliveries(): Delivery[] {
  const deliveries: Delivery[] = []
  const { step } = RaftNode.prototype
  const spy = vi.spyOn(RaftNode.prototype, 'step').mockImplementation(function (this: RaftNode, event) {
    spy.mockClear() // The spy would otherwise keep every call.
    const before = copyState(this.raft)
    const effects = step.call(this, event)
    if (event.type !== 'message') return effects
    const { from, message } = event
    const answer = effects.of('send').find(({ to }) => to === from)?.message
    deliveries.push({ from, to: this.id, message, answer, before, after: copyState(this.raft) })
    return effects
  })
  onTestFinished(() => spy.mockRestore())
  return deliveries
}

/** Draws an action that is possible after this step. The chances only have to give a varied mix. */
function randomAction(rng: Rng, { frame, canAdvance }: LiveRaftStep): LiveRaftAction {
  const { id: server, state, role } = rng.pick(frame.nodes)
  const other = rng.pick(frame.nodes.filter(({ id }) => id !== server)).id
  if (canAdvance && rng.chance(0.55)) return { type: 'advance' }
  if (state === 'down') return { type: 'start', server }
  if (frame.arrows.length > 0 && rng.chance(0.3))
    return { type: 'drop', index: rng.below(frame.arrows.length) }
  if (rng.chance(0.2)) return { type: 'stop', server }
  if (rng.chance(0.5)) return { type: role === 'leader' ? 'submit' : 'time-out', server }
  const cutLink = frame.links[0]
  if (cutLink !== undefined && rng.chance(0.5))
    return { type: 'heal', server: cutLink.from, other: cutLink.to }
  return { type: 'cut', server, other }
}

const serversIn = (text: string): readonly string[] => text.match(/S\d/g) ?? []
const isVoteRequest = (message: RaftMessage) =>
  message.type === 'vote-request' || message.type === 'pre-vote-request'
const isGranted = ({ answer }: Delivery) => answer !== undefined && 'granted' in answer && answer.granted

/** A reason to refuse a vote. */
interface RefusalReason {
  readonly name: string
  /** A pattern for the end of the sentence that reports the refusal. */
  readonly inRefusal: string
  /** A pattern for the end of the clause that gives this reason for a defeat. */
  readonly inDefeat: string
}

/** Returns the reasons for a refusal that are true of the voter. */
function trueReasons({ to, message, before: voter }: Delivery): RefusalReason[] {
  if (!isVoteRequest(message)) return []
  const isVoteOfSameTerm = message.type === 'vote-request' && message.term === voter.term
  const chosen = voter.votedFor === to ? '(itself|themselves)' : voter.votedFor
  const candidateLog = message.lastIndex === 0 ? 'log is empty' : `has term ${message.lastTerm}`
  return [
    {
      name: 'higherTerm',
      isTrue: voter.term > message.term,
      inRefusal: `in term ${voter.term} already, and the candidate is only in term ${message.term}`,
      inDefeat: `in the higher term ${voter.term}`,
    },
    {
      name: 'leads',
      isTrue: voter.role === 'leader',
      inRefusal: `still leads term ${voter.term}`,
      inDefeat: 'still leads',
    },
    {
      name: 'hearsLeader',
      isTrue: voter.hearsLeader,
      inRefusal: `heard from the leader ${voter.leader}`,
      inDefeat: `heard from the leader ${voter.leader}`,
    },
    {
      name: 'voted',
      isTrue: isVoteOfSameTerm && voter.votedFor !== null,
      inRefusal: `voted for ${chosen} in term ${voter.term}`,
      inDefeat: `voted for ${chosen}`,
    },
    {
      name: 'follows',
      isTrue: isVoteOfSameTerm && voter.leader !== null,
      inRefusal: `${voter.leader} has won term ${voter.term}`,
      inDefeat: `follows? ${voter.leader}`,
    },
    {
      name: 'lastTerm',
      isTrue: voter.lastTerm > message.lastTerm,
      inRefusal: `has term ${voter.lastTerm}, and the candidate’s ${candidateLog}`,
      inDefeat: 'in a higher term',
    },
    {
      name: 'length',
      isTrue: voter.lastTerm === message.lastTerm && voter.lastIndex > message.lastIndex,
      inRefusal: `${voter.lastIndex} entries, and the candidate has only ${message.lastIndex}`,
      inDefeat: 'longer logs?',
    },
  ].filter(({ isTrue }) => isTrue)
}

/** Checks the steps of one run. Each check adds the kinds of sentence that it has seen to `seenKinds`. */
class RunChecker {
  readonly #seenKinds: Set<string>
  /** Every request for a vote that has arrived. */
  readonly #requests: Delivery[] = []
  /** The messages that did not arrive, each as its sender, its receiver and the cause: `S1 S2 cut`. */
  readonly #losses = new Set<string>()
  /** The elections that a sentence has reported as lost, such as `S1 3` for the candidate S1 of term 3. */
  readonly #defeats = new Set<string>()
  /** The elections that were won, in the same form. */
  readonly #victories = new Set<string>()

  constructor(seenKinds: Set<string>) {
    this.#seenKinds = seenKinds
  }

  check(
    previous: LiveRaftStep,
    action: LiveRaftAction,
    step: LiveRaftStep,
    deliveries: readonly Delivery[],
  ): void {
    expect(step.rules.length).toBeGreaterThan(0)
    // The caption ends with a full stop, and contains no unexpanded template.
    expect(step.frame.caption).toMatch(/^[^{}|]+\.$/)
    if (action.type === 'advance') expect(step.frame.caption).not.toBe(previous.frame.caption)
    // The order matters. A defeat is checked against the losses and requests that are recorded here, and the
    // outcomes are checked against the defeats.
    this.#noteLosses(previous, action)
    this.#checkVotes(step, deliveries)
    for (const sentence of step.sentences) {
      this.#noteSplitVote(sentence)
      this.#checkNoMajority(sentence, step)
      this.#checkDefeat(sentence, step, deliveries)
      this.#checkReplication(sentence, deliveries)
    }
    this.#checkOutcomes(previous, step, deliveries)
  }

  #noteLosses({ frame }: LiveRaftStep, action: LiveRaftAction): void {
    for (const [i, { from, to, outcome }] of frame.arrows.entries()) {
      const isReceiverDown = frame.nodes.some(({ id, state }) => id === to && state === 'down')
      if (action.type === 'advance' && outcome === 'lost')
        this.#losses.add(`${from} ${to} ${isReceiverDown ? 'down' : 'cut'}`)
      if (action.type === 'drop' && action.index === i) this.#losses.add(`${from} ${to} dropped`)
      if (action.type === 'stop' && action.server === from) this.#losses.add(`${from} ${to} crashed`)
    }
  }

  /** Each answer to a candidate has its sentence, and each such sentence is true of all servers in it. */
  #checkVotes({ sentences }: LiveRaftStep, deliveries: readonly Delivery[]): void {
    const requests = deliveries.filter(({ message }) => isVoteRequest(message))
    this.#requests.push(...requests)
    // A sentence such as "S1 and S2 refuse S3: <reason>." makes one claim for each voter.
    const claims = sentences.flatMap((sentence) => {
      const [, voters = '', verb = '', candidate] =
        /^(.*?) (votes? for|would vote for|(?:refuses?|ignores?)(?: the pre-vote of)?) (S\d):/.exec(
          sentence,
        ) ?? []
      return serversIn(voters).map((voter) => ({ voter, verb, candidate, sentence }))
    })
    /** Whether a claim names this request, its answer, and for a refusal a reason that is true. */
    const describes = ({ voter, verb, candidate, sentence }: (typeof claims)[number], request: Delivery) => {
      if (request.to !== voter || request.from !== candidate) return false
      if (/would|pre-vote/.test(verb) !== (request.message.type === 'pre-vote-request')) return false
      if (verb.endsWith('for')) return isGranted(request)
      if (isGranted(request) || verb.startsWith('ignore') !== (request.answer === undefined)) return false
      const reason = trueReasons(request).find(({ inRefusal }) =>
        new RegExp(`${inRefusal}\\.$`).test(sentence),
      )
      if (reason !== undefined) this.#seenKinds.add(request.answer === undefined ? 'ignored' : reason.name)
      return reason !== undefined
    }
    const falseClaims = claims.filter((claim) => !requests.some((request) => describes(claim, request)))
    const unreported = requests.filter((request) => !claims.some((claim) => describes(claim, request)))
    expect(falseClaims).toEqual([])
    expect(unreported).toEqual([])
  }

  /** Records a defeat for each candidate of a split vote. */
  #noteSplitVote(sentence: string): void {
    const [, split = '', splitTerm] =
      /^The vote is split between (.*), and .* term (\d+)/.exec(sentence) ?? []
    for (const candidate of serversIn(split)) this.#defeats.add(`${candidate} ${splitTerm}`)
    if (split !== '') this.#seenKinds.add('split')
  }

  #checkNoMajority(sentence: string, { frame }: LiveRaftStep): void {
    const upCount = frame.nodes.filter(({ state }) => state === 'up').length
    if (sentence.includes('nobody can get a majority')) {
      expect(sentence).toContain(`With ${upCount} of`)
      expect(2 * upCount).toBeLessThan(frame.nodes.length)
      this.#seenKinds.add('no majority')
    }
  }

  /** Records the losers that a sentence names, and checks its reasons. A lost pre-vote has no term. */
  #checkDefeat(sentence: string, { frame }: LiveRaftStep, deliveries: readonly Delivery[]): void {
    const [, losers = '', term, explanation = ''] =
      /^(.*?) (?:loses?|gives? up|is down before it has won) (?:the pre-vote|the election of term (\d+))(.*)\.$/.exec(
        sentence,
      ) ?? []
    for (const loser of serversIn(losers)) {
      if (term !== undefined) this.#defeats.add(`${loser} ${term}`)
      const [, sender, higherTerm] = /^: a message of (S\d) has the higher term (\d+)/.exec(explanation) ?? []
      if (sender !== undefined) {
        const isCause = ({ from, to, before, after }: Delivery) =>
          from === sender && to === loser && before.term < after.term && after.term === Number(higherTerm)
        expect(deliveries.some(isCause), sentence).toBe(true)
      }
      const [, voteCount, reasons] = /(\d) of the \d votes that it needs: (.*)/.exec(explanation) ?? []
      if (reasons === undefined) continue
      const voters = reasons.split('; ').flatMap((reason) => this.#checkMissingVotes(reason, loser, term))
      // The votes that the loser has, and those that the reasons explain, must add up to all servers.
      expect(Number(voteCount) + voters.length, sentence).toBe(frame.nodes.length)
    }
  }

  /**
   * Checks one of the reasons that a sentence gives for a defeat. Returns the voters that it names. The
   * reason's last word tells which of three cases it is:
   * - `down`, `cut` or `dropped`: the request did not reach the voter;
   * - `lost`: the voter granted its vote, which did not reach the candidate;
   * - any other: the voter refused.
   */
  #checkMissingVotes(reason: string, candidate: string, term: string | undefined): readonly string[] {
    // In "S4 and S5 voted for S2", the last server is not a voter.
    const voters = serversIn(reason.replace(/(for|leader|follows?) S\d$/, ''))
    const cause = /(down|cut|dropped|lost)$/.exec(reason)?.[1]
    if (cause !== undefined) this.#seenKinds.add(cause)
    const isOfThisElection = ({ from, message }: Delivery) =>
      from === candidate &&
      (term === undefined
        ? message.type === 'pre-vote-request'
        : message.type === 'vote-request' && message.term === Number(term))
    for (const voter of voters) {
      const requests = this.#requests.filter((request) => request.to === voter && isOfThisElection(request))
      const label = `${candidate}, ${voter}: ${reason}`
      if (cause === undefined) {
        const refusals = requests.filter((each) => !isGranted(each)).flatMap(trueReasons)
        expect(
          refusals.some(({ inDefeat }) => new RegExp(`${inDefeat}$`).test(reason)),
          label,
        ).toBe(true)
      } else if (cause === 'lost') {
        expect(requests.some(isGranted), label).toBe(true)
        expect(
          [...this.#losses].some((loss) => loss.startsWith(`${voter} ${candidate}`)),
          label,
        ).toBe(true)
      } else {
        expect(this.#losses.has(`${candidate} ${voter} ${cause}`), label).toBe(true)
        if (term !== undefined) expect(requests, label).toEqual([])
      }
    }
    return voters
  }

  /** Checks a sentence that reports a refused append, or a commit, against the deliveries of its step. */
  #checkReplication(sentence: string, deliveries: readonly Delivery[]): void {
    const [, followers = '', leader, found, index, term] =
      /^(.*?) refuses? .* of (S\d): .* (no entry|term \d+) at index (\d+), where the leader has term (\d+)/.exec(
        sentence,
      ) ?? []
    for (const follower of serversIn(followers)) {
      const isConflict = ({ from, to, message, answer, before }: Delivery) =>
        from === leader &&
        to === follower &&
        message.type === 'append-entries' &&
        message.prevIndex === Number(index) &&
        message.prevTerm === Number(term) &&
        answer?.type === 'append-reply' &&
        answer.outcome.type === 'conflict' &&
        found === (before.lastIndex < message.prevIndex ? 'no entry' : `term ${answer.outcome.xTerm}`)
      expect(deliveries.some(isConflict), sentence).toBe(true)
      this.#seenKinds.add('conflict')
    }
    const [, committer, last] = /^(S\d) commits .*?(\d+):/.exec(sentence) ?? []
    const hasCommitted = ({ to, before, after }: Delivery) =>
      to === committer && before.commit < after.commit && after.commit === Number(last)
    if (committer !== undefined) expect(deliveries.some(hasCommitted), sentence).toBe(true)
  }

  /** Every election that ends is reported as won or lost, and none is reported as both. */
  #checkOutcomes(previous: LiveRaftStep, { frame }: LiveRaftStep, deliveries: readonly Delivery[]): void {
    for (const { to, before, after } of deliveries) {
      if (before.role !== 'candidate' || after.role !== 'leader') continue
      expect(frame.caption).toContain(`${to} wins term ${after.term} `)
      this.#victories.add(`${to} ${after.term}`)
    }
    expect([...this.#victories].filter((election) => this.#defeats.has(election))).toEqual([])
    for (const [i, { id, role, term }] of previous.frame.nodes.entries()) {
      const current = frame.nodes[i]
      const hasEnded =
        role === 'candidate' && (current?.role !== role || current.term !== term || frame.arrows.length === 0)
      const isReported = this.#defeats.has(`${id} ${term}`) || this.#victories.has(`${id} ${term}`)
      if (hasEnded) expect(isReported, `the election of ${id} in term ${term}`).toBe(true)
    }
  }
}

test(`in ${SEED_COUNT} random runs, every vote and every defeat is reported with a true reason`, () => {
  const deliveries = recordDeliveries()
  const seenKinds = new Set<string>()
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const rng = new Rng(seed)
    const cluster = new LiveRaftCluster(rng.pick(SETUPS))
    const checker = new RunChecker(seenKinds)
    let previous = cluster.firstStep
    for (let i = 1; i <= STEP_COUNT; i++) {
      deliveries.length = 0
      const action = randomAction(rng, previous)
      const step = cluster.perform(action)
      try {
        checker.check(previous, action, step, deliveries)
      } catch (cause) {
        throw new Error(`seed ${seed}, step ${i}: ${step.frame.caption}`, { cause })
      }
      previous = step
    }
  }
  // Every kind of sentence must have occurred. Otherwise its check has never run.
  const refusals = ['higherTerm', 'leads', 'hearsLeader', 'ignored', 'voted', 'follows', 'lastTerm', 'length']
  const otherDefeats = ['split', 'no majority', 'down', 'cut', 'dropped', 'lost']
  expect([...seenKinds].sort()).toEqual([...refusals, ...otherDefeats, 'conflict'].sort())
})
