/**
 * Opens hostile connections at a listener, while a well-behaved client uses it too. No process may exit, hang
 * or grow without bound. Invalid input must close only its own connection. At the native and peer ports, the
 * log must give the right reason. A closed connection must leave no state behind.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { visit } from './hostile-client.ts'
import { FuzzError, type Target } from './target.ts'
import { type KnownSession, type Visit, VisitMaker } from './visit-maker.ts'
import { openWitness, type Witness } from './witness.ts'

/** Number of concurrent visits. A visit is one hostile connection. */
const AT_ONCE = 48
const LOOK_MS = 100
/** How long to wait for an expected log line. */
const LINE_MS = 3000
const SETTLE_MS = 20_000
/**
 * Tolerance of the check for leaks. After the attack, a server may hold this many more connections or watches
 * than before, because servers open some themselves.
 */
const SERVERS_OWN = 4
const MEMORY_BYTES_MAX = 1024 * 1024 * 1024

export type Listeners = 'native' | 'http' | 'redis' | 'zookeeper'

interface FuzzOptions {
  readonly seed: number
  /**
   * The ports to attack. `native` means both the data servers' port for our own protocol, and the port
   * between coordinators.
   */
  readonly listeners: Listeners
  /** Number of mutated inputs to send. */
  readonly mutated: number
  /** Called now and then with the counts so far. */
  readonly onProgress?: (result: FuzzCounts) => void
}

export interface FuzzCounts {
  readonly connections: number
  readonly right: number
  readonly mutated: number
  readonly replayed: number
  /**
   * Two counts: the connections that the server rightly closed, and how many of them have their reason in a
   * log.
   */
  readonly refused: number
  readonly explained: number
}

export interface FuzzResult extends FuzzCounts {
  readonly seconds: number
  readonly witnessCalls: number
  readonly witnessMaxMs: number
  /** Memory of each process in bytes: before, peak and after. */
  readonly memory: Readonly<Record<string, MemoryLook>>
}

interface MemoryLook {
  before: number
  peak: number
  after: number
}

/** @throws {FuzzError} with what happened, and with the seed and the visit that reproduce it. */
export async function fuzz(target: Target, options: FuzzOptions): Promise<FuzzResult> {
  const witness = await openWitness(target, options.listeners)
  try {
    return await new Run(target, options, witness).run()
  } finally {
    await witness.close()
  }
}

/** A closed connection whose reason has not been found in the log yet. */
interface Expected {
  readonly server: string
  readonly remote: string
  readonly reason: RegExp
  readonly number: number
  readonly atMs: number
}

class Run {
  readonly #target: Target
  readonly #options: FuzzOptions
  readonly #witness: Witness
  readonly #rng: Rng
  readonly #memory: Record<string, MemoryLook> = {}
  readonly #counts = { connections: 0, right: 0, mutated: 0, replayed: 0, refused: 0, explained: 0 }
  #expected: Expected[] = []
  /** Sessions of coordinators that hostile clients have opened, to be resumed. */
  readonly #sessions: KnownSession[] = []
  /** A finished hostile connection (visit), whose bytes a later connection may replay. */
  #before: Visit | null = null
  #failure: unknown = null

  constructor(target: Target, options: FuzzOptions, witness: Witness) {
    this.#target = target
    this.#options = options
    this.#witness = witness
    this.#rng = new Rng(options.seed)
  }

  async run(): Promise<FuzzResult> {
    await this.#witness.checkAnswers()
    const heldBefore = await this.#target.held()
    this.#lookAtMemory()
    const begunMs = performance.now()
    const witness = this.#witness.run().catch((error: unknown) => this.#fail(error))
    const attackers = Array.from({ length: AT_ONCE }, () => this.#attack())
    await Promise.all([...attackers, this.#watch()])
    const seconds = (performance.now() - begunMs) / 1000
    this.#witness.stop()
    await witness
    await this.#settle(heldBefore)
    await this.#witness.checkAnswers()
    await this.#witness.checkAll()
    if (this.#failure !== null) throw this.#failure
    for (const [name, bytes] of Object.entries(this.#target.memory())) this.#lookOf(name, bytes).after = bytes
    const { calls, maxMs } = this.#witness
    return { ...this.#counts, seconds, witnessCalls: calls, witnessMaxMs: maxMs, memory: this.#memory }
  }

  #fail(error: unknown): void {
    this.#failure ??= error
  }

  get #isOver(): boolean {
    return this.#failure !== null || this.#counts.mutated >= this.#options.mutated
  }

  async #attack(): Promise<void> {
    while (!this.#isOver) {
      const number = ++this.#counts.connections
      try {
        await this.#visit(number)
      } catch (error) {
        this.#fail(this.#named(error, number))
      }
    }
  }

  #named(error: unknown, number: number): FuzzError {
    const what = error instanceof Error ? error.message : String(error)
    return new FuzzError(`seed ${this.#options.seed}, visit ${number}: ${what}`, { cause: error })
  }

  async #visit(number: number): Promise<void> {
    const made = this.#make(number)
    const { server, listener, right, mutated, replayed, ending } = made
    const { remote, closed } = await visit(made, this.#target.port(listener, server), number)
    this.#counts.right += right
    this.#counts.mutated += mutated
    this.#counts.replayed += replayed
    if (ending.type === 'refused') {
      this.#counts.refused++
      this.#expected.push({
        server: listener === 'peer' ? this.#target.coordinator : server,
        remote,
        reason: ending.reason,
        number,
        atMs: performance.now(),
      })
    } else if (closed && ending.type === 'over') this.#counts.refused++
    if (ending.type !== 'over' && ending.type !== 'leaves') this.#before = made
  }

  #make(number: number): Visit {
    const { servers, cluster, coordinator, credentials } = this.#target
    // Attack the head most often, because it has the most work to do.
    const server = servers[number % 4 === 0 ? servers.length - 1 : 0] ?? ''
    const members = servers.filter((name) => name !== server)
    const sessions = this.#sessions
    const around = { cluster, server, coordinator, members, secured: credentials !== null, sessions }
    const maker = new VisitMaker(this.#rng, number, around)
    const { listeners } = this.#options
    if (listeners !== 'native') return maker.requests(listeners)
    const before = this.#before
    const made = maker.visit(before)
    // Replay a connection's bytes at most once. Two replays would use the same client name, and the server
    // would close the older of the two connections.
    if (made.replayed > 0) this.#before = null
    return made
  }

  async #watch(): Promise<void> {
    let told = performance.now()
    while (!this.#isOver) {
      await sleep(LOOK_MS)
      this.#checkLogs()
      if (performance.now() - told < 10_000) continue
      told = performance.now()
      this.#options.onProgress?.(this.#counts)
    }
  }

  #checkLogs(): void {
    try {
      this.#target.checkLogs()
      this.#lookAtMemory()
      this.#lookAtReasons()
    } catch (error) {
      this.#fail(error)
    }
  }

  #lookOf(name: string, bytes: number): MemoryLook {
    this.#memory[name] ??= { before: bytes, peak: bytes, after: bytes }
    return this.#memory[name]
  }

  #lookAtMemory(): void {
    for (const [name, bytes] of Object.entries(this.#target.memory())) {
      const look = this.#lookOf(name, bytes)
      look.peak = Math.max(look.peak, bytes)
      if (bytes > MEMORY_BYTES_MAX) throw new FuzzError(`${name} holds ${bytes} bytes`)
    }
  }

  /**
   * Checks that the servers logged the expected reason for each connection that they closed. A missing log
   * line is an error only if the target logs every closed connection. Reasons are expected only at the native
   * port and the peer port.
   */
  #lookAtReasons(): void {
    const { reasons, saysAll } = this.#target
    const nowMs = performance.now()
    this.#expected = this.#expected.filter((expected) => {
      if (reasons.take(expected)) {
        this.#counts.explained++
        return false
      }
      if (nowMs - expected.atMs < LINE_MS) return true
      if (saysAll)
        throw this.#named(
          `no line says that ${expected.remote} was closed: ${expected.reason}`,
          expected.number,
        )
      return false
    })
    const wrong = this.#options.listeners === 'native' ? reasons.untaken(2 * LINE_MS) : null
    if (wrong !== null)
      throw new FuzzError(`${wrong.server} closed ${wrong.remote}, because "${wrong.reason}"`)
  }

  /** Checks that the servers keep no state of the hostile connections after these have closed. */
  async #settle(before: Readonly<Record<string, number>>): Promise<void> {
    const untilMs = performance.now() + SETTLE_MS
    for (;;) {
      this.#checkLogs()
      const held = await this.#target.held()
      const more = Object.entries(held).filter(([what, count]) => count > (before[what] ?? 0) + SERVERS_OWN)
      if (this.#failure !== null || (more.length === 0 && this.#expected.length === 0)) return
      if (performance.now() > untilMs)
        return this.#fail(
          new FuzzError(`left of clients that have gone: ${JSON.stringify(Object.fromEntries(more))}`),
        )
      await sleep(LOOK_MS)
    }
  }
}
