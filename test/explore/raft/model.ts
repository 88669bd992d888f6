/**
 * The model of three Raft coordinators (Ongaro & Ousterhout 2014). It allows every order of deliveries, disk
 * writes, timeouts, proposals and crashes, one at a time. The Raft cores are the real code.
 *
 * It makes these simplifications, which hide no bug that the scope would otherwise show:
 * - Time is two events: a member has not heard from its leader for so long that it would vote for another
 *   (`quiet`), or for so long that it campaigns. Ticks between them change only counters.
 * - m1 campaigns first. Until then all members are symmetric.
 * - There is no action that loses a message. With the order `any`, a message may simply never be delivered.
 * - Every crash may be followed by a restart. To the others, a member that never restarts looks like a slow
 *   one.
 */

import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { RaftEvent } from '../../../coordinator/raft/events.ts'
import { asRaftMemberId, type RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import type { BreakableRule } from '../../../workbench/sim/broken/rule.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import {
  checkDurableOnMajority,
  checkElectionSafety,
  checkLeaderCompleteness,
  checkLogMatching,
  isSameRaftEntry,
  type RaftEntryWithCommitTerm,
} from '../../../workbench/sim/rules/raft.ts'
import { serializePlainData } from '../canonical.ts'
import {
  identityWrapper,
  type MachineWrapper,
  ProcessStateCache,
  type ProcessStateCounts,
} from '../process-states.ts'
import { LinkQueueInterner } from '../queues.ts'
import {
  applyAndFindViolation,
  type ExplorableModel,
  GuaranteeViolationError,
  type StateViolation,
} from '../search.ts'
import {
  describeRaftEntry,
  type ExploredMember,
  type MemberEffects,
  type MemberEvent,
  type MemberSummary,
  memberMachine,
} from './member.ts'

export interface RaftScope {
  readonly members: number
  /** Number of commands that clients propose. Each is proposed once, to the leader. */
  readonly entries: number
  readonly crashes: number
  /** How often a member may call an election. */
  readonly campaigns: number
  readonly heartbeats: number
  /** `any`: messages may be reordered and delayed without limit. `fifo`: each link keeps its order. */
  readonly network: 'any' | 'fifo'
}

export const DEFAULT_RAFT_SCOPE: RaftScope = {
  members: 3,
  entries: 2,
  crashes: 1,
  campaigns: 2,
  heartbeats: 0,
  network: 'fifo',
}

interface History {
  /** The leader of each term. */
  readonly leaders: Readonly<Record<number, string>>
  readonly committed: readonly RaftEntryWithCommitTerm[]
  readonly proposed: number
}

const DELIVER = 0
const SYNC = 1
const QUIET = 2
const CAMPAIGN = 3
const HEARTBEAT = 4
const PROPOSE = 5
const CRASH = 6
const START = 7
const code = (kind: number, a = 0, b = 0): number => (kind << 16) | (a << 8) | b

const CRASHES = 0
const CAMPAIGNS = 4
const HEARTBEATS = 8
const BEGUN = 12
const leftOf = (budget: number, which: number): number => (budget >> which) & 15
const HEAL_ROUNDS_MAX = 30
const HEAL_STEPS_MAX = 3000

export class RaftModel implements ExplorableModel {
  readonly width: number
  readonly #scope: RaftScope
  readonly #ids: readonly RaftMemberId[]
  readonly #packets = new StringInterner<RaftMessage>()
  readonly #queues = new LinkQueueInterner()
  readonly #locals: ProcessStateCache<ExploredMember, MemberEvent, MemberEffects, MemberSummary>
  readonly #histories = new StringInterner<History>()
  readonly after: Int32Array
  #lines: string[] | null = null

  constructor(
    scope: Partial<RaftScope> = {},
    broken: BreakableRule | null = null,
    wrap: MachineWrapper = identityWrapper,
  ) {
    this.#scope = { ...DEFAULT_RAFT_SCOPE, ...scope }
    this.#ids = Array.from({ length: this.#scope.members }, (_, i) => asRaftMemberId(`m${i + 1}`))
    this.#locals = new ProcessStateCache(
      wrap(memberMachine({ ids: this.#ids, broken: broken?.raft, packets: this.#packets })),
    )
    this.width = this.#count * (1 + this.#count) + 2
    this.after = new Int32Array(this.width)
  }

  get sizes(): ProcessStateCounts {
    return this.#locals.sizes
  }

  get #count(): number {
    return this.#ids.length
  }
  #link(from: number, to: number): number {
    return this.#count * (1 + from) + to
  }
  get #historyAt(): number {
    return this.width - 2
  }
  get #budgetAt(): number {
    return this.width - 1
  }
  #member(state: Int32Array, member: number): MemberSummary {
    return this.#locals.summary(at(state, member))
  }

  initial(): Int32Array {
    const { crashes, campaigns, heartbeats } = this.#scope
    const state = new Int32Array(this.width)
    for (let i = 0; i < this.#count; i++) state[i] = this.#locals.root(i)
    state[this.#historyAt] = this.#intern({ leaders: {}, committed: [], proposed: 0 })
    state[this.#budgetAt] = (crashes << CRASHES) | (campaigns << CAMPAIGNS) | (heartbeats << HEARTBEATS)
    return state
  }

  #intern(history: History): number {
    return this.#histories.id(serializePlainData(history), deepFreeze(history))
  }

  actions(state: Int32Array): number[] {
    const actions = this.#progress(state)
    const budget = at(state, this.#budgetAt)
    const { proposed } = this.#histories.value(at(state, this.#historyAt))
    const begun = leftOf(budget, BEGUN) > 0
    for (let i = 0; i < this.#count; i++) {
      const member = this.#member(state, i)
      if (!member.up) {
        for (let kept = 0; kept <= member.pending; kept++) actions.push(code(START, i, kept))
        continue
      }
      const leads = member.role === 'leader'
      if (leads && proposed < this.#scope.entries) actions.push(code(PROPOSE, i))
      if (leads && leftOf(budget, HEARTBEATS) > 0) actions.push(code(HEARTBEAT, i))
      if (member.canQuiet && leftOf(budget, CAMPAIGNS) > 0) actions.push(code(QUIET, i))
      if (!leads && leftOf(budget, CAMPAIGNS) > 0 && (begun || i === 0)) actions.push(code(CAMPAIGN, i))
      if (leftOf(budget, CRASHES) > 0 && begun) actions.push(code(CRASH, i))
    }
    return actions
  }

  /**
   * Lists the actions that must eventually happen, such as the delivery of a message or a disk write.
   * Proposals and crashes are not among them.
   */
  #progress(state: Int32Array): number[] {
    const actions: number[] = []
    for (let to = 0; to < this.#count; to++) {
      const member = this.#member(state, to)
      if (!member.up) continue
      for (let from = 0; from < this.#count; from++) {
        const list = this.#queues.list(at(state, this.#link(from, to)))
        const choices = this.#scope.network === 'fifo' ? Math.min(1, list.length) : list.length
        for (let i = 0; i < choices; i++) {
          if (i === 0 || list[i] !== list[i - 1]) actions.push(code(DELIVER, from * 16 + to, i))
        }
      }
      if (member.canSync) actions.push(code(SYNC, to))
    }
    return actions
  }

  act(state: Int32Array, action: number, lines: string[] | null): void {
    this.#lines = lines
    this.after.set(state)
    const [a, b] = [(action >> 8) & 255, action & 255]
    switch (action >> 16) {
      case DELIVER:
        return this.#deliver(a >> 4, a & 15, b)
      case SYNC:
        return this.#do(a, { type: 'sync' })
      case QUIET:
        return this.#do(a, { type: 'quiet' })
      case CAMPAIGN:
        this.#spend(CAMPAIGNS)
        this.after[this.#budgetAt] = at(this.after, this.#budgetAt) | (1 << BEGUN)
        return this.#do(a, { type: 'campaign' })
      case HEARTBEAT:
        this.#spend(HEARTBEATS)
        return this.#do(a, { type: 'heartbeat' })
      case PROPOSE: {
        const history = this.#histories.value(at(this.after, this.#historyAt))
        this.after[this.#historyAt] = this.#intern({ ...history, proposed: history.proposed + 1 })
        return this.#do(a, { type: 'propose', command: history.proposed + 1 })
      }
      case CRASH:
        this.#spend(CRASHES)
        if (this.#scope.network === 'fifo')
          for (let i = 0; i < this.#count; i++) this.after[this.#link(i, a)] = 0
        return this.#do(a, { type: 'crash' })
      case START:
        return this.#do(a, { type: 'start', kept: b })
      default:
        throw new RangeError(`no action ${action}`)
    }
  }

  #spend(which: number): void {
    if (leftOf(at(this.after, this.#budgetAt), which) > 0)
      this.after[this.#budgetAt] = at(this.after, this.#budgetAt) - (1 << which)
  }

  #do(member: number, event: Exclude<MemberEvent, { type: 'step' }>): void {
    const detail = event.type === 'start' ? event.kept : event.type === 'propose' ? event.command : ''
    this.#move(
      member,
      this.#locals.event(`${event.type}${detail}`, () => event),
    )
  }

  #deliver(from: number, to: number, position: number): void {
    const link = this.#link(from, to)
    const list = this.#queues.list(at(this.after, link))
    const packet = list[position] ?? 0
    this.after[link] = this.#queues.of(list.toSpliced(position, 1))
    const arrival = this.#locals.arrival(from, packet, () => {
      const message = this.#packets.value(packet)
      const event: RaftEvent = { type: 'message', from: this.#ids[from] ?? asRaftMemberId('nobody'), message }
      return { type: 'step', event: deepFreeze(event) }
    })
    this.#move(to, arrival)
  }

  #post(from: number, to: number, packet: number): void {
    const link = this.#link(from, to)
    const queue = at(this.after, link)
    if (this.#scope.network === 'fifo') this.after[link] = this.#queues.push(queue, packet)
    else this.after[link] = this.#queues.of([...this.#queues.list(queue), packet].sort((x, y) => x - y))
  }

  #move(member: number, event: number): void {
    this.#lines?.push(`${this.#ids[member]} <= ${printEvent(this.#locals.eventOf(event))}`)
    const before = this.#member(this.after, member)
    const outcome = this.#locals.move(at(this.after, member), event)
    if (typeof outcome === 'string') throw new GuaranteeViolationError(outcome)
    this.after[member] = outcome.to
    const { sends, applied } = outcome.effects
    for (const { to, packet } of sends) {
      this.#lines?.push(`    -> ${this.#ids[to]} ${printMessage(this.#packets.value(packet))}`)
      const lost = this.#scope.network === 'fifo' && !this.#member(this.after, to).up
      if (!lost) this.#post(member, to, packet)
    }
    const [who, now] = [this.#ids[member] ?? '', this.#member(this.after, member)]
    this.#lines?.push(`    ${printSummary(now)}`)
    if (now.role === 'leader') this.#checkLeader(who, now)
    for (const entry of applied) this.#checkApplied(who, now, entry)
    if (now.text === before.text) return
    for (let other = 0; other < this.#count; other++) {
      const { log } = this.#member(this.after, other)
      if (other !== member) for (const held of now.log) checkLogMatching(who, held, log[held.entry.index - 1])
    }
  }

  #checkLeader(who: string, { term, log }: MemberSummary): void {
    const history = this.#histories.value(at(this.after, this.#historyAt))
    checkElectionSafety(who, term, history.leaders[term])
    if (term in history.leaders) return
    checkLeaderCompleteness(who, term, history.committed, (entry) =>
      isSameRaftEntry(entry, log[entry.index - 1]?.entry),
    )
    this.after[this.#historyAt] = this.#intern({ ...history, leaders: { ...history.leaders, [term]: who } })
  }

  /**
   * Checks StateMachineSafety (Raft §5.4.3), and that a committed entry would survive a power cut of all
   * members.
   */
  #checkApplied(who: string, { term }: MemberSummary, entry: LogEntry): void {
    const history = this.#histories.value(at(this.after, this.#historyAt))
    if (isSameRaftEntry(entry, history.committed[entry.index - 1]?.entry)) return
    if (entry.index !== history.committed.length + 1) {
      const applied = history.committed.map((one) => describeRaftEntry(one.entry)).join(' ')
      throw new GuaranteeViolationError(
        `StateMachineSafety: ${who} applies ${describeRaftEntry(entry)} after [${applied}]`,
      )
    }
    checkDurableOnMajority(who, entry, this.#ids, (_, i) =>
      this.#member(this.after, i).disk.some((stored) => isSameRaftEntry(entry, stored)),
    )
    const committed = [...history.committed, { entry, inTerm: term }]
    this.after[this.#historyAt] = this.#intern({ ...history, committed })
  }

  check(state: Int32Array): StateViolation | null {
    return this.#progress(state).length === 0 ? this.#heals(state) : null
  }

  /** Checks liveness: without further faults, a fair schedule elects one leader and makes all logs equal. */
  #heals(state: Int32Array): StateViolation | null {
    let current = state.slice()
    const after: number[] = []
    for (let round = 0; round < HEAL_ROUNDS_MAX;) {
      const resting = this.#progress(current).length === 0
      if (resting && this.#isWell(current)) return null
      const action = this.#restart(current) ?? this.#progress(current)[0] ?? this.#promotion(current, round)
      if (resting) round++
      after.push(action)
      const message = applyAndFindViolation(this, current, action)
      if (message !== null) return { message, after }
      current = this.after.slice()
      if (after.length > HEAL_STEPS_MAX) return { message: 'does not heal: it never comes to rest', after }
    }
    return { message: 'does not heal: no leader brings all to the same end', after }
  }

  #restart(state: Int32Array): number | null {
    const down = this.#ids.findIndex((_, i) => !this.#member(state, i).up)
    return down < 0 ? null : code(START, down)
  }

  #leaderOf(members: readonly MemberSummary[]): number {
    const term = Math.max(...members.map((member) => member.term))
    return members.findIndex((member) => member.role === 'leader' && member.term === term)
  }

  #isWell(state: Int32Array): boolean {
    const members = this.#ids.map((_, i) => this.#member(state, i))
    const [first] = members
    if (first === undefined || this.#leaderOf(members) < 0 || members.some(({ up }) => !up)) return false
    return members.every(
      ({ log, text, commit }) => commit > 0 && commit === log.length && text === first.text,
    )
  }

  /**
   * Chooses the next timer event for the liveness check. If there is a leader, it sends a heartbeat.
   * Otherwise all members time out, and one starts an election.
   */
  #promotion(state: Int32Array, round: number): number {
    const members = this.#ids.map((_, i) => this.#member(state, i))
    const leader = this.#leaderOf(members)
    if (leader >= 0) return code(HEARTBEAT, leader)
    const waiting = members.findIndex((member) => member.canQuiet)
    if (waiting >= 0) return code(QUIET, waiting)
    const next = members.findIndex((member, i) => i >= round % this.#count && member.role !== 'leader')
    return code(CAMPAIGN, Math.max(0, next))
  }

  titleOf(action: number): string {
    const a = (action >> 8) & 255
    const name = this.#ids[a]
    const titles: Readonly<{ [kind: number]: string }> = {
      [DELIVER]: `${this.#ids[a >> 4]} is heard by ${this.#ids[a & 15]}`,
      [SYNC]: `a write of ${name} reaches its disk`,
      [QUIET]: `${name} has not heard its leader for a while`,
      [CAMPAIGN]: `${name} campaigns`,
      [HEARTBEAT]: `${name} sends heartbeats`,
      [PROPOSE]: `a client proposes at ${name}`,
      [CRASH]: `${name} crashes`,
      [START]: `${name} starts again; ${action & 255} writes on their way had reached its disk`,
    }
    return titles[action >> 16] ?? '?'
  }
}

const bytes = (_: string, part: unknown) => (part instanceof Uint8Array ? [...part].join(' ') : part)

function printMessage({ type, ...rest }: RaftMessage): string {
  const shown = Object.entries(rest).map(([name, value]) => `${name}=${JSON.stringify(value, bytes)}`)
  return `${type} ${shown.join(' ')}`
}

function printEvent(event: MemberEvent): string {
  if (event.type !== 'step') return event.type
  return event.event.type === 'message'
    ? `from ${event.event.from}: ${printMessage(event.event.message)}`
    : event.event.type
}

const printSummary = ({ role, term, commit, text, up }: MemberSummary): string =>
  up ? `(${role}, term ${term}, log [${text}], commit ${commit})` : '(down)'

const at = (state: Int32Array, index: number): number => state[index] ?? 0
