import { StringInterner } from '../../workbench/sim/interner.ts'

/**
 * One process in the exhaustive search, such as a replica or a Raft member: how to create it, apply an event
 * to it, and compare its states. It runs the real protocol code.
 */
export interface ProcessStateMachine<Node, Event, Effects, Summary> {
  /** Creates a process in its initial state, which is the same on every call. */
  create(root: number): Node
  /** Applies an event to the node, deterministically. Any exception counts as a violation. */
  apply(node: Node, event: Event): Effects
  /**
   * Serializes the node, so that two nodes with the same text always behave the same (see
   * `serializeCanonically`).
   */
  canonical(node: Node): string
  /** Everything that the model must know of the node, as data. */
  summarize(node: Node): Summary
}

/** A function with which a test wraps the `ProcessStateMachine` of a model, to observe or change it. */
export type MachineWrapper = <Node extends object, Event, Effects, Summary>(
  machine: ProcessStateMachine<Node, Event, Effects, Summary>,
) => ProcessStateMachine<Node, Event, Effects, Summary>
export const identityWrapper: MachineWrapper = (machine) => machine

export interface ProcessTransition<Effects> {
  readonly to: number
  readonly effects: Effects
}

/** The number of distinct states of single processes, and of distinct transitions between them. */
export interface ProcessStateCounts {
  readonly locals: number
  readonly pairs: number
}

interface Known<Summary> {
  readonly root: number
  /** The state from which this one was first reached, or -1 for an initial state. */
  readonly parent: number
  readonly event: number
  readonly summary: Summary
}

const LIVE_MAX = 3000

/**
 * Caches the states of single processes. A global state consists of one local state per process, and the
 * messages between them. Most of the billions of global steps repeat a local step that was seen before. So
 * each distinct pair of local state and event runs through the core once, and is then looked up in a table.
 *
 * The state of a core is mutable and cannot be copied from outside. So a local state is stored as the events
 * that first led to it, and is rebuilt by replaying them on a fresh core. Its text must therefore contain
 * everything: two histories with the same text count as one state.
 */
export class ProcessStateCache<Node, Event, Effects, Summary> {
  readonly #machine: ProcessStateMachine<Node, Event, Effects, Summary>
  readonly #states = new StringInterner<Known<Summary>>()
  readonly #events = new StringInterner<Event>()
  readonly #arrivals = new Map<number, number>()
  readonly #outcomes = new Map<number, ProcessTransition<Effects> | string>()
  /**
   * Process objects that are in a known state, by the number of that state. They save a replay of events.
   * Each can be used only once, because handling an event changes it.
   */
  readonly #live = new Map<number, Node>()

  constructor(machine: ProcessStateMachine<Node, Event, Effects, Summary>) {
    this.#machine = machine
  }

  get sizes(): ProcessStateCounts {
    return { locals: this.#states.size, pairs: this.#outcomes.size }
  }

  root(root: number): number {
    const node = this.#machine.create(root)
    return this.#intern(node, { root, parent: -1, event: -1 })
  }

  /** Returns the number of an event. The same text always means the same event. */
  event(text: string, make: () => Event): number {
    return this.#events.find(text) ?? this.#events.id(text, make())
  }

  /**
   * Returns the number of the event "message `packet` arrives from process `from`". `make` creates the event
   * if it is new.
   */
  arrival(from: number, packet: number, make: () => Event): number {
    const key = packet * 256 + from
    const known = this.#arrivals.get(key)
    if (known !== undefined) return known
    const event = this.event(`from ${from} ${packet}`, make)
    this.#arrivals.set(key, event)
    return event
  }

  eventOf(id: number): Event {
    return this.#events.value(id)
  }

  summary(local: number): Summary {
    return this.#states.value(local).summary
  }

  /**
   * Applies an event to the state of one process. Both are given by their numbers. @returns the new state
   * with its effects, or the text of a violation.
   */
  move(local: number, event: number): ProcessTransition<Effects> | string {
    const key = local * 2 ** 24 + event
    const known = this.#outcomes.get(key)
    if (known !== undefined) return known
    const outcome = this.#run(local, event)
    this.#outcomes.set(key, outcome)
    return outcome
  }

  #run(local: number, event: number): ProcessTransition<Effects> | string {
    const node = this.#take(local)
    try {
      const effects = this.#machine.apply(node, this.#events.value(event))
      const { root } = this.#states.value(local)
      return { to: this.#intern(node, { root, parent: local, event }), effects }
    } catch (error) {
      if (!(error instanceof Error)) throw error
      return error.name === 'InvariantViolation' ? error.message : `${error.name}: ${error.message}`
    }
  }

  #intern(node: Node, origin: Omit<Known<Summary>, 'summary'>): number {
    const text = digest(`${origin.root}|${this.#machine.canonical(node)}`)
    const id =
      this.#states.find(text) ?? this.#states.id(text, { ...origin, summary: this.#machine.summarize(node) })
    if (!this.#live.has(id)) {
      if (this.#live.size >= LIVE_MAX)
        for (const oldest of [...this.#live.keys()].slice(0, LIVE_MAX / 4)) this.#live.delete(oldest)
      this.#live.set(id, node)
    }
    return id
  }

  #take(local: number): Node {
    const live = this.#live.get(local)
    if (live !== undefined) {
      this.#live.delete(local)
      return live
    }
    const events: number[] = []
    let at = this.#states.value(local)
    for (; at.parent >= 0; at = this.#states.value(at.parent)) events.push(at.event)
    const node = this.#machine.create(at.root)
    for (const event of events.reverse()) this.#machine.apply(node, this.#events.value(event))
    return node
  }
}

/** Hashes the text of a local state to about a hundred bits. That is enough for a few million states. */
function digest(text: string): string {
  let [a, b, c, d] = [0x9e3779b9, 0x85ebca6b, 0xc2b2ae35, 0x27d4eb2f]
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    a = Math.imul(a ^ unit, 0x85ebca77)
    b = Math.imul(b ^ unit, 0xc2b2ae3d)
    c = Math.imul((c << 5) ^ (c >>> 27) ^ unit, 0x27d4eb2f)
    d = Math.imul((d << 7) ^ (d >>> 25) ^ unit, 0x165667b1)
  }
  return String.fromCharCode(
    ...[a ^ (c >>> 15), b ^ (d >>> 13), c, d].flatMap((word) => [word & 0xffff, word >>> 16]),
  )
}
