/**
 * A small simulation for the Raft core. The network loses, duplicates, reorders and delays messages, and
 * replays very old ones. Disks lose what was not durable. State machines compact their logs. Every choice
 * comes from one seed. The simulator's observer checks the five properties of Raft (Figure 3) after every
 * step.
 */

import type { LogEntry, SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type { RaftEvent } from '../../../coordinator/raft/events.ts'
import type { LogIndex, RaftMemberId } from '../../../coordinator/raft/ids.ts'
import {
  asLogIndex,
  asProposalId,
  asRaftMemberId,
  asReadIndexRequestId,
} from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../../coordinator/raft/limits.ts'
import type { Membership, RaftMember } from '../../../coordinator/raft/membership.ts'
import { membershipAt, newestMembership } from '../../../coordinator/raft/membership.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import { raftMessageFromArray, raftMessageToArray } from '../../../coordinator/raft/messages.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { RaftInvariantObserver } from '../../../workbench/sim/observer/raft-observer.ts'
import type { ObservedCoordinator } from '../../../workbench/sim/observer/view.ts'
import {
  diskContentWithSnapshot,
  type RaftEffect,
  type RaftEffects,
  RaftNode,
} from '../../../workbench/sim/raft-node.ts'
import {
  checkDurableOnMajority,
  checkElectionSafety,
  isSameRaftEntry,
} from '../../../workbench/sim/rules/raft.ts'
import { bytesOf, textOf } from './member.ts'

const SMALL: RaftLimits = {
  ...DEFAULT_RAFT_LIMITS,
  electionTicksMin: 5,
  electionTicksMax: 10,
  batchEntriesMax: 4,
  batchBytesMax: 64,
  inflightEntriesMax: 8,
  inflightBytesMax: 128,
  uncommittedEntriesMax: 24,
  uncommittedBytesMax: 4096,
  commandBytesMax: 256,
  retainedEntriesMax: 3,
  snapshotChunkBytesMax: 16,
  snapshotRetryTicks: 6,
}

/** A member, with its state machine. */
interface Node extends ObservedCoordinator {
  readonly id: RaftMemberId
  readonly member: RaftNode
  applied: LogIndex
  digest: number
  incarnation: number
  /**
   * The speed of the member's clock. A leader with a slow clock keeps leading after a new leader is elected.
   */
  rate: number
}

/** The fault rates. Each seed draws its own, so that some kinds of fault are off in some runs. */
export interface Faults {
  readonly loss: number
  readonly repeat: number
  readonly ancient: number
  readonly reorder: boolean
  readonly crash: number
  readonly cut: number
  readonly compact: number
  readonly transfer: number
  /** How often a member is added, promoted, demoted or removed. */
  readonly change: number
}

const NO_FAULTS: Faults = {
  loss: 0,
  repeat: 0,
  ancient: 0,
  reorder: false,
  crash: 0,
  cut: 0,
  compact: 0,
  transfer: 0,
  change: 0,
}

export class Cluster {
  readonly nodes: Node[]
  faults: Faults
  readonly counts = { commits: 0, installs: 0, crashes: 0, elections: 0, reads: 0, forwarded: 0, changes: 0 }
  readonly #rng: Rng
  #network: { readonly from: RaftMemberId; readonly to: RaftMemberId; readonly message: RaftMessage }[] = []
  #past: { readonly from: RaftMemberId; readonly to: RaftMemberId; readonly message: RaftMessage }[] = []
  #cut = new Set<RaftMemberId>()
  readonly #observer: RaftInvariantObserver
  /** The digest of the state machine after each committed entry. */
  #digests: number[] = [0]
  #leaders = new Map<number, string>()
  /** Maps each read to the highest index that was committed on any member when the read began. */
  #reads = new Map<string, number>()
  #serial = 0
  /** How much time passes between deliveries. More time causes more elections. */
  readonly #haste: number

  readonly #founders: readonly string[]

  /** `extraMembers` further members join and leave at random. With none, the membership never changes. */
  constructor(seed: number, size: number, extraMembers = 0) {
    this.#rng = new Rng(seed)
    const rng = this.#rng
    const sometimes = (p: number) => (rng.chance(0.6) ? p * rng.next() : 0)
    this.faults = {
      loss: sometimes(0.3),
      repeat: sometimes(0.3),
      ancient: sometimes(0.1),
      reorder: rng.chance(0.6),
      crash: sometimes(0.015),
      cut: sometimes(0.008),
      compact: sometimes(0.1),
      transfer: sometimes(0.02),
      change: extraMembers > 0 ? 0.02 + 0.05 * rng.next() : 0,
    }
    this.#haste = 0.1 + 0.15 * rng.next()
    const ids = Array.from({ length: size + extraMembers }, (_, n) => `m${n + 1}`)
    this.#founders = ids.slice(0, size)
    this.nodes = ids.map((id) => this.#newNode(asRaftMemberId(id)))
    const view = { coordinators: this.nodes, servers: [] }
    this.#observer = new RaftInvariantObserver(view, (entry, who) => this.#onCommitted(entry, who))
  }

  /** Runs one random event. */
  runRandomEvent(): void {
    const rng = this.#rng
    const node = this.#pick()
    if (rng.chance(this.faults.crash)) return this.#crash(node)
    if (!node.member.up) return rng.chance(0.3) ? this.#restart(node) : undefined
    if (rng.chance(this.faults.cut)) this.#cutOff(node)
    if (rng.chance(this.faults.compact)) return this.#compact(node)
    // The news is mostly wrong, and must do no harm.
    if (rng.chance(this.faults.cut)) return this.#feed(node, { type: 'member-gone', member: this.#pick().id })
    if (rng.chance(this.faults.transfer))
      return this.#feed(node, { type: 'transfer-leadership', to: this.#pick().id })
    if (rng.chance(this.faults.change)) return this.#changeMembers()
    const draw = rng.next()
    if (draw < 0.5) {
      for (let n = 0; n < 4; n += 1) this.#deliver()
      return
    }
    if (draw < 0.5 + this.#haste) return this.#tickSome()
    if (draw < 0.86) return this.#flushSome()
    if (draw < 0.94) this.#propose(node)
    else this.#read(node)
  }

  /**
   * Ends all faults, and then runs until every member has applied a new command. Removed members go on
   * running, and must not disturb the others. @returns the number of ticks.
   */
  heal(ticksMax: number): number {
    this.faults = NO_FAULTS
    this.#cut.clear()
    for (const node of this.nodes) if (!node.member.up) this.#restart(node)
    let goal = Number.POSITIVE_INFINITY
    for (let tick = 1; tick <= ticksMax; tick += 1) {
      for (const node of this.nodes) this.#feed(node, { type: 'tick' })
      this.#settle()
      const leader = this.#leader()
      if (goal === Number.POSITIVE_INFINITY && leader !== undefined && this.#propose(leader)) {
        goal = leader.member.raft.log.last
        for (const node of this.nodes) this.#read(node)
      }
      const belongs = new Set(
        newestMembership(leader?.member.raft.memberships ?? []).members.map(({ id }) => id),
      )
      if (
        goal < Number.POSITIVE_INFINITY &&
        this.nodes.every(({ id, applied }) => applied >= goal || !belongs.has(id))
      )
        return tick
    }
    throw new Error(`no progress in ${ticksMax} ticks: ${this.describe()}`)
  }

  /**
   * Delivers messages and syncs disks until nothing is pending. No time passes meanwhile, so the members must
   * eventually stop sending.
   */
  #settle(): void {
    for (let n = 0; n < 5000; n += 1) {
      if (this.#network.length > 0) this.#deliver()
      else if (this.nodes.some(hasPending)) for (const node of this.nodes) this.#flush(node)
      else return
    }
    throw new Error('the network never comes to rest')
  }

  /** The leader of the newest term. */
  #leader(): Node | undefined {
    return this.nodes
      .filter(({ member }) => member.up && member.raft.role.type === 'leader')
      .sort((a, b) => b.member.raft.term - a.member.raft.term)[0]
  }

  /** Asks a member that believes it is the leader to add or remove one voter or learner. */
  #changeMembers(): void {
    const rng = this.#rng
    const leaders = this.nodes.filter(({ member }) => member.raft.role.type === 'leader')
    const node = leaders[rng.below(leaders.length)]
    if (node === undefined) return
    const { members } = newestMembership(node.member.raft.memberships)
    const { id } = this.#pick()
    const others = members.filter((row) => row.id !== id)
    const kept = members.find((row) => row.id === id)
    const row: RaftMember = { id, voter: rng.chance(0.7), address: '' }
    const changed = kept === undefined || rng.chance(0.4) ? [...others, row] : others
    this.#serial += 1
    const before = node.member.raft.memberships
    this.#feed(node, { type: 'change-membership', id: asProposalId(this.#serial), members: changed })
    if (node.member.raft.memberships !== before) this.counts.changes += 1
  }

  describe(): string {
    return this.nodes
      .map(
        ({ id, member: { raft, up } }) =>
          `${id}${up ? '' : ' down'} ${raft.role.type} t${raft.term} last ${raft.log.last} commit ${raft.commit}`,
      )
      .join('; ')
  }

  /**
   * Isolates one member, or ends the partition. Half of the time the member is the leader, if there is one.
   */
  #cutOff(node: Node): void {
    const leader = this.nodes.find(({ member }) => member.raft.role.type === 'leader')
    const alone = this.#rng.chance(0.5) ? (leader ?? node) : node
    this.#cut = this.#rng.chance(0.6) ? new Set([alone.id]) : new Set()
  }

  #tickSome(): void {
    for (const node of this.nodes) if (this.#rng.chance(node.rate)) this.#feed(node, { type: 'tick' })
  }

  #pick(): Node {
    const node = this.nodes[this.#rng.below(this.nodes.length)]
    if (node === undefined) throw new Error('no nodes')
    return node
  }

  #newNode(id: RaftMemberId): Node {
    const draw = new Rng(this.#rng.below(2 ** 31))
    const voters = this.#founders.includes(id) ? this.#founders.map(asRaftMemberId) : []
    const send = (to: RaftMemberId, message: RaftMessage) => this.#post(id, to, message)
    const member = new RaftNode({
      id,
      voters,
      limits: SMALL,
      rng: draw,
      send,
      membershipIn: ({ bytes }) => readSnapshot(bytes).membership,
    })
    return {
      id,
      name: id,
      member,
      get raft() {
        return member.up ? member.raft : null
      },
      tree: null,
      applied: asLogIndex(0),
      digest: 0,
      incarnation: 0,
      rate: 0.1 + 0.9 * draw.next(),
    }
  }

  #deliver(): void {
    const rng = this.#rng
    const fromPast = this.#past.length > 0 && rng.chance(this.faults.ancient)
    const at = this.faults.reorder ? rng.below(this.#network.length) : 0
    const packet = fromPast ? this.#past[rng.below(this.#past.length)] : this.#network[at]
    if (packet === undefined) return
    if (!fromPast && !rng.chance(this.faults.repeat)) this.#network.splice(at, 1)
    if (rng.chance(this.faults.loss)) return
    if (this.#cut.has(packet.from) || this.#cut.has(packet.to)) return
    const to = this.nodes.find((node) => node.id === packet.to)
    if (to?.member.up !== true) return
    const message = raftMessageFromArray(raftMessageToArray(packet.message))
    if (message === null) throw new Error(`not readable: ${JSON.stringify(packet.message)}`)
    this.#feed(to, { type: 'message', from: packet.from, message })
  }

  #post(from: RaftMemberId, to: RaftMemberId, message: RaftMessage): void {
    this.#serial += 1
    const packet = deepFreeze({ from, to, message })
    this.#network.push(packet)
    if (this.#past.length < 200) this.#past.push(packet)
    else this.#past[this.#rng.below(200)] = packet
    if (this.#network.length > 300) this.#network.splice(this.#rng.below(300), 1)
  }

  /** Makes some pending writes durable on some members. */
  #flushSome(): void {
    for (const node of this.nodes)
      if (node.member.up && this.#rng.chance(0.6))
        this.#flush(node, this.#rng.below(node.member.pending.length + 1))
  }

  #flush(node: Node, count?: number): void {
    if (node.member.up) this.#perform(node, node.member.sync(count))
  }

  #crash(node: Node): void {
    if (!node.member.up) return
    this.counts.crashes += 1
    node.member.crash()
  }

  #restart(node: Node): void {
    const { member } = node
    const survive = this.#rng.below(member.pending.length + 1)
    const torn = member.pending[survive]
    // A crash in the middle of an install: the snapshot is stored, but the old log is not deleted yet.
    if (torn?.type === 'install' && this.#rng.chance(0.5))
      member.disk = diskContentWithSnapshot(member.disk, torn.snapshot, { keepsLog: true })
    member.start(survive)
    const { index, digest } = readSnapshot(member.disk.snapshot.bytes)
    Object.assign(node, { applied: asLogIndex(index), digest, incarnation: node.incarnation + 1 })
  }

  #compact(node: Node): void {
    const { member, applied, digest } = node
    if (applied <= member.raft.log.snapshot.lastIndex) return
    const term = member.raft.log.termAt(applied)
    if (term === null) throw new Error('applied what is not in the log')
    const meta: SnapshotMeta = { lastIndex: applied, lastTerm: term }
    const membership = membershipAt(member.raft.memberships, applied)
    const bytes = writeSnapshot({ index: applied, digest, membership })
    // Sometimes keep the old log on disk after the snapshot is stored. Always keep it while log writes are
    // pending: the snapshot may reach the disk before those writes, but the log may be deleted only after
    // them.
    const keepsLog = hasPending(node) || this.#rng.chance(0.5)
    this.#perform(node, member.compact({ meta, bytes }, { keepsLog }))
  }

  #propose(node: Node): boolean {
    const commands = Array.from({ length: 1 + this.#rng.below(6) }, () => {
      this.#serial += 1
      return {
        id: asProposalId(this.#serial),
        command: bytesOf(`c${this.#serial}${'.'.repeat(this.#rng.below(20))}`),
      }
    })
    const before = node.member.raft.log.last
    this.#feed(node, { type: 'propose', commands })
    return node.member.raft.log.last > before
  }

  #read(node: Node): void {
    this.#serial += 1
    this.#reads.set(`${node.id}/${node.incarnation}/${this.#serial}`, this.counts.commits)
    this.#feed(node, { type: 'read-index', id: asReadIndexRequestId(this.#serial) })
  }

  #feed(node: Node, event: RaftEvent): void {
    this.#perform(node, node.member.step(event))
  }

  #perform(node: Node, effects: RaftEffects): void {
    if (!node.member.up) return
    this.#observer.checkAfterEvent(node)
    for (const effect of effects.all) this.#check(node, effect)
    for (const wanted of effects.of('read-snapshot')) {
      const bytesMax = 1 + this.#rng.below(wanted.bytesMax)
      this.#perform(node, node.member.readSnapshot({ ...wanted, bytesMax }))
    }
  }

  #check(node: Node, effect: RaftEffect): void {
    switch (effect.type) {
      case 'commit':
        for (const entry of effect.entries) this.#apply(node, entry)
        return
      case 'install':
        return effect.part.done ? this.#install(node, effect.part.meta) : undefined
      case 'read-ready':
        return this.#checkRead(node, effect.id, effect.index)
      case 'role':
        if (effect.role === 'leader') this.#checkElected(node, effect.term)
        return
      default:
        return
    }
  }

  #apply(node: Node, entry: LogEntry): void {
    invariant(
      'StateMachineSafety',
      entry.index === node.applied + 1,
      () => `${node.id}: ${entry.index} after ${node.applied}`,
    )
    node.applied = entry.index
    node.digest = digestOf(node.digest, entry)
    invariant(
      'StateMachineSafety',
      node.digest === this.#digests[entry.index],
      () => `${node.id} differs at ${entry.index}`,
    )
  }

  #install(node: Node, meta: SnapshotMeta): void {
    const { index, digest } = readSnapshot(node.member.written.snapshot.bytes)
    this.counts.installs += 1
    invariant(
      'StateMachineSafety',
      index === meta.lastIndex && digest === this.#digests[index],
      () => `${node.id} installs ${index}`,
    )
    node.applied = meta.lastIndex
    node.digest = digest
  }

  /**
   * Checks that a committed entry is on the simulated disks of a majority. The simulator's observer cannot do
   * this, because it trusts what the members report as durable.
   */
  #onCommitted(entry: LogEntry, who: string): void {
    const voters = this.nodes.find(({ id }) => id === who)?.raft?.voters ?? []
    const disks = this.nodes.filter(({ id }) => voters.includes(id)).map(({ member }) => member.disk)
    checkDurableOnMajority(
      who,
      entry,
      disks,
      ({ snapshot, entries }) =>
        snapshot.meta.lastIndex >= entry.index || entries.some((stored) => isSameRaftEntry(entry, stored)),
    )
    this.#digests.push(digestOf(this.#digests.at(-1) ?? 0, entry))
    this.counts.commits += 1
  }

  /**
   * Checks that each term has only one leader. No disk is wiped in this simulation, so even a member that has
   * restarted must not lead the same term again.
   */
  #checkElected({ id, incarnation }: Node, term: number): void {
    checkElectionSafety(`${id}/${incarnation}`, term, this.#leaders.get(term))
    this.#leaders.set(term, `${id}/${incarnation}`)
    this.counts.elections += 1
  }

  #checkRead(node: Node, id: number, index: LogIndex): void {
    const began = this.#reads.get(`${node.id}/${node.incarnation}/${id}`)
    this.counts.reads += 1
    if (node.member.raft.role.type !== 'leader') this.counts.forwarded += 1
    if (began === undefined || index < began)
      throw new Error(`stale read at ${node.id}: ${index}, committed before: ${began}`)
    if (node.applied < index)
      throw new Error(`read at ${node.id} is ready at ${index}, applied ${node.applied}`)
    this.#reads.delete(`${node.id}/${node.incarnation}/${id}`)
  }
}

const hasPending = ({ member }: Node): boolean => member.up && member.pending.length > 0

function digestOf(digest: number, entry: LogEntry): number {
  let sum = Math.imul(digest, 31) + entry.term
  for (const byte of entry.command ?? []) sum = (Math.imul(sum, 31) + byte) | 0
  return sum
}

interface State {
  readonly index: number
  readonly digest: number
  readonly membership: Membership | null
}
const writeSnapshot = (state: State): Uint8Array =>
  bytesOf(JSON.stringify({ ...state, filler: '#'.repeat(60) }))
const readSnapshot = (bytes: Uint8Array): State =>
  bytes.length === 0 ? { index: 0, digest: 0, membership: null } : JSON.parse(textOf(bytes))
