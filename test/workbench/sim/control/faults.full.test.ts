import { describe, expect, test } from 'vitest'
import { findMember, parseChainConfigJson } from '../../../../protocol/chain-config.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { ControlWorld, type ManagerProcess, type PretendServer } from './control-world.ts'

const FAULT_COUNT = 40
const RECOVERY_SECONDS_MAX = 30
/** Rates that keep two clocks within the drift bound of 10 % of each other. */
const CLOCK_RATES = [0.955, 1.045] as const
/** The extra CPU time that each event may cost a process. 0 restores its normal speed. */
const EVENT_COSTS_US = [0, 1_000, 50_000]

/** A cluster whose faults are drawn from a seed. */
class FaultyWorld extends ControlWorld {
  readonly managers: readonly ManagerProcess[]
  readonly servers: readonly PretendServer[]
  readonly #rng: Rng
  /** The newest epoch that was checked. The coordinators that are up may know only an older one. */
  #epoch = 0
  /** How often a member with a lease has been checked. */
  leaseCheckCount = 0

  constructor(seed: number, coordinatorCount: number) {
    super(seed, { size: coordinatorCount })
    this.#rng = new Rng(seed).fork('faults')
    this.managers = ['manager-1', 'manager-2'].map((name) => this.startManager(name))
    this.servers = ['n1', 'n2', 'n3', 'n4'].map((name) => this.startServer(name))
    for (const { process } of this.participants) process.setClockRate(this.#rng.pick(CLOCK_RATES))
  }

  get participants() {
    const coordinators = this.members.map((name) => ({
      process: this.processOf(name),
      start: () => this.at(name).start(),
    }))
    return [...coordinators, ...this.managers, ...this.servers]
  }

  /** Begins or ends one fault of a random process, or of its link to a random coordinator. */
  injectRandomFault(): void {
    const victim = this.#rng.pick(this.participants)
    const { process } = victim
    const { name } = process
    const coordinator = this.#rng.pick(this.members)
    this.#rng.pick([
      () => this.network.cut(name, coordinator),
      () => this.network.cut(coordinator, name),
      () => this.heal(),
      () => this.network.break(name, coordinator),
      () => process.pause(),
      () => process.resume(),
      () => process.slowDown(this.#rng.pick(EVENT_COSTS_US)),
      () => (process.alive ? process.crash() : victim.start()),
    ])()
  }

  /** Lets up to two seconds pass, and checks ten times for bugs and wrong leases. */
  async runAndCheck(): Promise<void> {
    for (let i = 0; i < 10; i++) {
      await this.runForSeconds(this.#rng.fraction() * 0.2)
      expect(this.bugs).toEqual([])
      for (const server of this.servers) this.#checkLease(server)
    }
  }

  /** Checks that a server that has a lease, and believes that it is a member, has not been dropped. */
  #checkLease({ id, hasLease, isMember }: PretendServer): void {
    const config = parseChainConfigJson(this.text('/catenary/chains/c0') ?? '')
    if (!hasLease || !isMember || config === null || config.epoch < this.#epoch) return
    this.#epoch = config.epoch
    this.leaseCheckCount++
    expect(findMember(config, id), id).not.toBeNull()
  }

  healEverything(): void {
    this.heal()
    for (const one of this.participants) {
      if (!one.process.alive) one.start()
      one.process.resume()
      one.process.slowDown(0)
    }
  }

  /** Whether all servers have leases, one manager leads, and the chain has three serving members again. */
  get hasRecovered(): boolean {
    return (
      this.servers.every(({ hasLease }) => hasLease) &&
      this.managers.filter(({ manager }) => manager.status().leads).length === 1 &&
      /^n\d n\d n\d$/.test(this.chain())
    )
  }
}

describe('under random faults of processes, links and clocks', () => {
  test.each([
    { coordinatorCount: 1, who: 'one coordinator', seedCount: 15 },
    { coordinatorCount: 3, who: 'an ensemble of three', seedCount: 6 },
  ])(
    'no member is dropped under its lease, and the chain recovers after the faults: $who, $seedCount seeds',
    async ({ coordinatorCount, seedCount }) => {
      let leaseCheckCount = 0
      for (let seed = 1; seed <= seedCount; seed++) {
        const world = new FaultyWorld(seed, coordinatorCount)
        for (let i = 0; i < FAULT_COUNT; i++) {
          world.injectRandomFault()
          await world.runAndCheck()
        }
        world.healEverything()
        for (let second = 0; second < RECOVERY_SECONDS_MAX && !world.hasRecovered; second++)
          await world.runForSeconds(1)
        expect(world.hasRecovered, `seed ${seed}, chain ${world.chain()}`).toBe(true)
        leaseCheckCount += world.leaseCheckCount
      }
      expect(leaseCheckCount).toBeGreaterThan(0)
    },
  )
})
