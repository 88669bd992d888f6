import type { ReadResult } from '../../../protocol/commands.ts'
import { asSeq } from '../../../protocol/ids.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { World } from '../../../sim/kernel/world.ts'
import type { Send, Service } from '../clients.ts'
import type { Costs } from '../costs.ts'

const RESULT: ReadResult = { type: 'values', values: [], committed: true, at: asSeq(0) }
const ANSWER = { result: RESULT, asked: false }

/**
 * The primary/backup protocol, with which the Chain Replication paper compares chains. The primary orders
 * updates, sends each to all backups in parallel, and answers when all have acknowledged it. A query waits at
 * the primary until earlier updates are acknowledged, because a failure could undo them. This model stores no
 * data: it simulates only the order of events and the time that they take.
 */
export class PrimaryBackup extends World implements Service {
  readonly #costs: Costs
  readonly #primary: SimProcess
  readonly #backups: readonly SimProcess[]
  readonly #isWeak: boolean
  /**
   * Number of updates that the primary has executed, and number of those that all backups have acknowledged.
   */
  #executed = 0
  #acknowledged = 0
  readonly #missing: number[] = []
  /** Answers that wait until an update is acknowledged, in the order of the updates. */
  readonly #waiting: { readonly update: number; readonly answer: () => void }[] = []

  /** If `isWeak`, queries go to any replica and do not wait for updates. */
  constructor(options: {
    readonly seed: number
    readonly costs: Costs
    readonly replicas: number
    readonly isWeak: boolean
  }) {
    super({ rng: new Rng(options.seed) })
    this.#costs = options.costs
    this.#isWeak = options.isWeak
    this.#primary = this.addProcess('primary')
    this.#backups = Array.from({ length: options.replicas - 1 }, (_, i) => this.addProcess(`backup-${i + 1}`))
    for (const process of this.processes.values()) process.start(() => {})
  }

  readonly query: Send = (done) => {
    const answer = () => this.#message(() => done(ANSWER))
    const machine = this.#isWeak ? this.rng.pick([this.#primary, ...this.#backups]) : this.#primary
    this.#ask(machine, this.#costs.readUs, () =>
      this.#isWeak ? answer() : this.#whenStable(this.#executed, answer),
    )
  }

  readonly update: Send = (done) => {
    const answer = () => this.#message(() => done(ANSWER))
    this.#ask(this.#primary, this.#costs.writeUs, () => {
      const update = ++this.#executed
      this.#missing[update] = this.#backups.length
      this.#whenStable(update, answer)
      for (const backup of this.#backups)
        this.#ask(backup, this.#costs.appendUs, () => this.#message(() => this.#onAcknowledged(update)))
      this.#advance()
    })
  }

  #onAcknowledged(update: number): void {
    this.#missing[update] = (this.#missing[update] ?? 0) - 1
    this.#advance()
  }

  #advance(): void {
    while (this.#acknowledged < this.#executed && this.#missing[this.#acknowledged + 1] === 0)
      this.#acknowledged++
    while (this.#waiting[0] !== undefined && this.#waiting[0].update <= this.#acknowledged)
      this.#waiting.shift()?.answer()
  }

  #whenStable(update: number, answer: () => void): void {
    if (update <= this.#acknowledged) answer()
    else this.#waiting.push({ update, answer })
  }

  /** Sends a message. The receiver spends `costUs` of CPU time on it and then runs `act`. */
  #ask(receiver: SimProcess, costUs: number, act: () => void): void {
    this.#message(() => {
      receiver.occupy(costUs)
      receiver.run(act)
    })
  }

  #message(arrive: () => void): void {
    this.scheduler.after(this.#costs.latencyUs, arrive)
  }
}
