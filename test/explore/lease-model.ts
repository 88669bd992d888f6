/**
 * A small model of leases that can be revoked (docs/architecture/leases.md). It tests the design, and shares
 * no code with the servers. One server is a member of two chains and has caching clients. It restarts and
 * joins again, its machine is suspended, and two managers that both believe they lead try to drop it.
 * Messages are late or lost, and the rates of clocks differ by less than 10 %.
 */
import { Rng } from '../../sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../sim/kernel/scheduler.ts'

export const RULES = {
  'renewal checks the fence': 'A renewal commits only at the version of the fence that the server has read.',
  'no renewal while fenced': 'A server that has read a raised fence does not renew.',
  'configurations first': 'Before it renews, each replica has taken the configuration read after the fence.',
  'count from sending': 'A lease is counted from the sending of its renewal.',
  'drift margin': 'A server uses nine tenths of the length that it has stated.',
  'count suspensions': 'The time for which the machine was suspended is charged to the lease.',
  'cover earlier leases': 'A renewal states a length that also covers every lease that was asked for before.',
  'cover earlier incarnations': 'A new incarnation treats the stated lease that it finds as its own.',
  'renewal checks the incarnation': 'A renewal commits only while its incarnation is registered.',
  'read after the fence': 'The manager reads the last renewal after its fence has committed.',
  'drop checks the fence': 'A drop commits only while the same fence stands.',
  'return names the fence': 'A returned lease counts only for the fence that the server has named.',
  'recall before returning': 'A server returns its lease when no client caches keys of any of its chains.',
  'ignore late renewals': 'A reply to a renewal is ignored if the server has seen a fence since.',
  'sign names the fence': 'A sign of life of the remaining member counts only for the fence that it names.',
} as const

export type Rule = keyof typeof RULES

/** How a walk has ended: with a broken guarantee, or after this many drops. */
export type Outcome = 'stale read' | 'dropped beside a dead member' | number

const WALK_MS = 10_000
const CHAINS = [0, 1] as const
type Chain = (typeof CHAINS)[number]

/** The znodes. Their versions only grow, and none of them belongs to a session. */
interface Tree {
  fence: number
  isFenced: boolean
  renewals: number
  statedMs: number
  /** The fence for which the server has returned its lease. */
  returnedFor: number
  incarnation: number
  /** For each chain, the number of the server's present stay in it, or 0 if it is no member. */
  stays: readonly number[]
  /** The fence that the last sign of life of the remaining member has named, and the number of its signs. */
  signedFor: number
  signs: number
}

/** One incarnation of the server. Its times are those of its own clock. */
interface Server {
  readonly incarnation: number
  isRegistered: boolean
  fence: number
  isFenced: boolean
  /** The stays that the replicas know of. */
  readonly stays: number[]
  leaseEndMs: number
  askedEndMs: number
  /** When the delegations of earlier incarnations have certainly ended. */
  inheritedEndMs: number
}

/** A client's permission to cache keys. It outlives the process that has granted it. */
interface Delegation {
  readonly chain: Chain
  readonly stay: number
  readonly incarnation: number
  readonly endsAtMs: number
}

/** Runs one random walk, in which every rule holds but `leftOut`. The same seed gives the same walk. */
export function walk(seed: number, leftOut: Rule | null = null): Outcome {
  return new Walk(new Rng(seed).fork('lease'), leftOut).run()
}

class Walk {
  readonly #rng: Rng
  readonly #leftOut: Rule | null
  readonly #scheduler = new VirtualTimeScheduler()
  readonly #slowShare: number
  readonly #serverRate: number
  readonly #tree: Tree = {
    fence: 0,
    isFenced: false,
    renewals: 0,
    statedMs: 0,
    returnedFor: -1,
    incarnation: 0,
    stays: [0, 0],
    signedFor: -1,
    signs: 0,
  }
  #server: Server
  #delegations: Delegation[] = []
  /** The time that the server's clock has missed, because the machine was suspended. */
  #missedMs = 0
  #suspendedUntilMs = 0
  /** When the last write of each session commits. The writes of one session keep their order. */
  readonly #sessionEndsMs = new Map<number, number>()
  #joins = 0
  #drops = 0
  #fencedAtMs = 0
  readonly #otherDiesAtMs: number
  #broken: Outcome | null = null

  constructor(rng: Rng, leftOut: Rule | null) {
    this.#rng = rng
    this.#leftOut = leftOut
    this.#slowShare = rng.pick([0, 0.05, 0.3])
    this.#serverRate = rng.pick([0.96, 1, 1.04])
    this.#otherDiesAtMs = rng.between(WALK_MS / 2, 2 * WALK_MS)
    this.#server = this.#start(1)
  }

  run(): Outcome {
    const whileAwake = (run: () => void) => () => this.#isSuspended() || run()
    this.#every(
      20,
      this.#rng.pick([220, 1000]),
      whileAwake(() => this.#renew()),
    )
    this.#every(
      20,
      400,
      whileAwake(() => this.#readTree()),
    )
    this.#every(
      20,
      300,
      whileAwake(() => this.#delegate()),
    )
    this.#every(
      20,
      300,
      whileAwake(() => this.#returnLease()),
    )
    this.#every(100, 600, () => this.#join())
    this.#every(20, 200, () => this.#giveSign())
    this.#every(500, 5000, () => this.#restart())
    this.#every(500, 5000, () => this.#suspend())
    this.#manage()
    this.#manage()
    while (this.#broken === null && this.#scheduler.step(WALK_MS * 1000))
      if (this.#mayReadStale()) return 'stale read'
    return this.#broken ?? this.#drops
  }

  /** Whether the server or one of its clients would answer a read of a chain that has dropped it. */
  #mayReadStale(): boolean {
    const { stays } = this.#tree
    const isDropped = (chain: Chain, stay = 0) => stay !== 0 && stay !== stays[chain]
    if (this.#liveDelegations().some(({ chain, stay }) => isDropped(chain, stay))) return true
    return this.#hasLease() && CHAINS.some((chain) => isDropped(chain, this.#server.stays[chain]))
  }

  // The server.

  /** Kills the server, often while a renewal is under way that will arrive very late. */
  #restart(): void {
    const { incarnation } = this.#server
    const endMs = this.#sessionEndsMs.get(incarnation) ?? 0
    this.#sessionEndsMs.set(incarnation, Math.max(endMs, this.#nowMs + this.#rng.below(1500)))
    if (!this.#isSuspended()) this.#renew()
    this.#server = this.#start(incarnation + 1)
  }

  #start(incarnation: number): Server {
    const server: Server = {
      incarnation,
      isRegistered: false,
      fence: -1,
      isFenced: true,
      stays: [0, 0],
      leaseEndMs: 0,
      askedEndMs: 0,
      inheritedEndMs: 0,
    }
    const register = () => {
      this.#tree.incarnation = Math.max(this.#tree.incarnation, incarnation)
      return this.#tree.statedMs
    }
    this.#write(server, register, (statedMs) => {
      server.isRegistered = true
      if (!this.#holds('cover earlier incarnations')) return
      server.askedEndMs = this.#serverMs() + statedMs
      server.inheritedEndMs = server.askedEndMs
    })
    return server
  }

  #readTree(): void {
    const server = this.#server
    const takeFence = ({ fence, isFenced }: Tree) => {
      if (fence <= server.fence) return
      Object.assign(server, { fence, isFenced })
      if (isFenced) server.leaseEndMs = 0
    }
    this.#read((seen) => {
      if (!this.#holds('configurations first')) takeFence(seen)
      let missing = CHAINS.length
      for (const chain of CHAINS)
        this.#read(({ stays }) => {
          if (server.stays[chain] !== stays[chain]) server.stays[chain] = 0
          missing -= 1
          if (missing === 0) takeFence(seen)
        })
    })
  }

  #renew(): void {
    const server = this.#server
    if (!server.isRegistered || (server.isFenced && this.#holds('no renewal while fenced'))) return
    const { fence, incarnation } = server
    const sentAtMs = this.#serverMs()
    const wantedMs = this.#rng.pick([250, 250, 1000])
    server.askedEndMs = Math.max(server.askedEndMs, sentAtMs + wantedMs)
    const statedMs = this.#holds('cover earlier leases') ? server.askedEndMs - sentAtMs : wantedMs
    const tree = this.#tree
    const commit = () => {
      if (this.#holds('renewal checks the fence') && fence !== tree.fence) return false
      if (this.#holds('renewal checks the incarnation') && incarnation !== tree.incarnation) return false
      Object.assign(tree, { renewals: tree.renewals + 1, statedMs })
      return true
    }
    this.#write(server, commit, (hasCommitted) => {
      if (!hasCommitted || (this.#holds('ignore late renewals') && fence !== server.fence)) return
      const fromMs = this.#holds('count from sending') ? sentAtMs : this.#serverMs()
      const usedMs = wantedMs * (this.#holds('drift margin') ? 0.9 : 1)
      server.leaseEndMs = Math.max(server.leaseEndMs, fromMs + usedMs)
    })
  }

  #delegate(): void {
    const chain = this.#rng.pick(CHAINS)
    const { stays, incarnation, leaseEndMs } = this.#server
    const stay = stays[chain] ?? 0
    if (stay === 0 || !this.#hasLease()) return
    const endsAtMs = this.#nowMs + (leaseEndMs - this.#serverMs()) / this.#serverRate
    this.#delegations.push({ chain, stay, incarnation, endsAtMs })
  }

  #returnLease(): void {
    const server = this.#server
    const { fence, incarnation } = server
    if (!server.isRegistered || !server.isFenced || this.#serverMs() < server.inheritedEndMs) return
    const recalled = this.#holds('recall before returning') ? CHAINS : [this.#rng.pick(CHAINS)]
    this.#delegations = this.#delegations.filter(
      (one) => one.incarnation !== incarnation || !recalled.includes(one.chain),
    )
    this.#write(server, () => Object.assign(this.#tree, { returnedFor: fence }))
  }

  /** Lets the server join a chain that has dropped it. */
  #join(): void {
    const chain = this.#rng.pick(CHAINS)
    if (this.#tree.stays[chain] !== 0 || !this.#server.isRegistered) return
    this.#joins += 1
    this.#setStay(chain, this.#joins)
    this.#server.stays[chain] = this.#joins
  }

  #suspend(): void {
    if (this.#isSuspended()) return
    const lengthMs = this.#rng.scale(10, 1000)
    this.#suspendedUntilMs = this.#nowMs + lengthMs
    if (!this.#holds('count suspensions')) this.#missedMs += lengthMs
  }

  #isSuspended(): boolean {
    return this.#nowMs < this.#suspendedUntilMs
  }

  #serverMs(): number {
    return (Math.max(this.#nowMs, this.#suspendedUntilMs) - this.#missedMs) * this.#serverRate
  }

  #hasLease(): boolean {
    return !this.#isSuspended() && this.#serverMs() < this.#server.leaseEndMs
  }

  #liveDelegations(): Delegation[] {
    this.#delegations = this.#delegations.filter(({ endsAtMs }) => endsAtMs > this.#nowMs)
    return this.#delegations
  }

  // The member that remains. It may die, and then nobody may be dropped under a later fence.

  #giveSign(): void {
    const tree = this.#tree
    this.#read(({ fence }) => {
      if (this.#nowMs < this.#otherDiesAtMs)
        this.#send(() => Object.assign(tree, { signedFor: fence, signs: tree.signs + 1 }))
    })
  }

  // A manager.

  #manage(): void {
    const rate = this.#rng.pick([0.96, 1, 1.04])
    const tree = this.#tree
    let seen = { ...tree, renewals: -1 }
    let seenAtMs = 0
    const note = (read: Tree) => {
      if (read.renewals < seen.renewals) return
      if (read.renewals > seen.renewals) seenAtMs = this.#nowMs
      seen = read
    }
    const dropWhenDue = (raised: Tree, tries: number): void => {
      const { fence } = raised
      const isReturned = this.#holds('return names the fence')
        ? seen.returnedFor === fence
        : seen.returnedFor >= 0
      const hasSign = this.#holds('sign names the fence')
        ? seen.signedFor === fence
        : seen.signs > raised.signs
      const hasRunOut = (this.#nowMs - seenAtMs) * rate >= seen.statedMs
      if (hasSign && (isReturned || hasRunOut)) this.#send(() => this.#drop(fence))
      else if (tries < 300) this.#after(5, () => dropWhenDue(raised, tries + 1))
    }
    const raise = () => {
      this.#fencedAtMs = this.#nowMs
      return { ...Object.assign(tree, { fence: tree.fence + 1, isFenced: true }) }
    }
    const onRaised = (raised: Tree) => {
      // Without the rule, the manager reads the signs of life again, but not the lease.
      const { renewals, statedMs } = seen
      if (this.#holds('read after the fence')) note(raised)
      else this.#read((read) => note({ ...read, renewals, statedMs }))
      dropWhenDue(raised, 0)
    }
    this.#every(20, 300, () => this.#read(note))
    this.#every(200, 1500, () => this.#send(() => this.#lift()))
    this.#every(300, 3000, () => this.#send(raise, onRaised))
  }

  #drop(fence: number): void {
    if (this.#holds('drop checks the fence') && fence !== this.#tree.fence) return
    if (this.#otherDiesAtMs < this.#fencedAtMs) this.#broken = 'dropped beside a dead member'
    // One wait covers the drops from all chains.
    for (const chain of CHAINS) if (this.#rng.chance(0.7)) this.#setStay(chain, 0)
    this.#drops += 1
    this.#lift()
  }

  #lift(): void {
    if (this.#tree.isFenced) Object.assign(this.#tree, { fence: this.#tree.fence + 1, isFenced: false })
  }

  #setStay(chain: Chain, stay: number): void {
    this.#tree.stays = this.#tree.stays.map((old, i) => (i === chain ? stay : old))
  }

  // Time and the network.

  get #nowMs(): number {
    return this.#scheduler.nowUs / 1000
  }

  #holds(rule: Rule): boolean {
    return rule !== this.#leftOut
  }

  #after(ms: number, run: () => void): void {
    this.#scheduler.after(Math.ceil(ms * 1000), run)
  }

  #every(fromMs: number, toMs: number, run: () => void): void {
    this.#after(this.#rng.between(fromMs, toMs), () => {
      run()
      this.#every(fromMs, toMs, run)
    })
  }

  #delayMs(): number {
    return this.#rng.fraction() * (this.#rng.chance(this.#slowShare) ? 1500 : 5)
  }

  /** Runs `atTree` at the coordinators, and later `back` with its result. The reply may be lost. */
  #send<T>(atTree: () => T, back?: (result: T) => void, delayMs = this.#delayMs()): void {
    this.#after(delayMs, () => {
      const result = atTree()
      if (back !== undefined && !this.#rng.chance(0.03)) this.#after(this.#delayMs(), () => back(result))
    })
  }

  #read(back: (tree: Tree) => void): void {
    this.#send(() => ({ ...this.#tree }), back)
  }

  #write<T>({ incarnation }: Server, atTree: () => T, back?: (result: T) => void): void {
    const atMs = Math.max(this.#nowMs + this.#delayMs(), (this.#sessionEndsMs.get(incarnation) ?? 0) + 0.01)
    this.#sessionEndsMs.set(incarnation, atMs)
    this.#send(atTree, back, atMs - this.#nowMs)
  }
}
