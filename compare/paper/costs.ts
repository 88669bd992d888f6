/**
 * What each event costs in the simulation of the papers' figures, in microseconds. This file defines the sets
 * of costs, and each figure states which set it uses.
 *
 * The receiver of a message is charged CPU time, which also covers sending the messages that it causes. The
 * sender's network card transmits one message at a time, and is busy for a time that depends on the size.
 */
export interface Costs extends MeasuredCosts {
  /** A description of these costs, which is printed with each figure that uses them. */
  readonly described: string
  /** CPU time to receive a message of a kind that has no cost field of its own. */
  readonly messageUs: number
  /** CPU time for each byte of a value, charged to every process that receives the value. */
  readonly byteUs: number
  /** The latency varies uniformly by this fraction, up and down. */
  readonly jitter: number
  /** Size of a message without its values. */
  readonly headerBytes: number
  /**
   * A replica handles at most this many events before it sends the resulting messages. 1 means no batching.
   */
  readonly eventsPerIteration: number
  /**
   * `shared`: one version query serves all reads that wait at a replica, as in our protocol. `each`: every
   * read pays for its own query, as in the paper's implementation. The protocol is the same; only the cost
   * differs.
   */
  readonly queries: 'shared' | 'each'
}

/** The costs that can be measured on a machine. */
interface MeasuredCosts {
  /** CPU time to receive, look up and answer a read. */
  readonly readUs: number
  /** CPU time of the head to receive a write, give it a seq, and answer it later. */
  readonly writeUs: number
  /** CPU time for one entry from the predecessor. */
  readonly appendUs: number
  /** CPU time for an ack from the successor. */
  readonly ackUs: number
  /** CPU time of the tail to answer one version query. */
  readonly queryUs: number
  /** CPU time of a replica to receive the tail's answer to its version query. */
  readonly askUs: number
  /** Time of one disk sync, whatever its size. 0 means that entries are kept in memory only. */
  readonly syncUs: number
  /**
   * One-way latency between two machines of one site. It excludes the time that the network card needs to
   * transmit the bytes.
   */
  readonly latencyUs: number
  /** Speed of a network card. */
  readonly bytesPerUs: number
}

/**
 * The costs on the machines of the CRAQ paper (the Emulab testbed), derived from its results:
 * - Chain replication served 20,552 reads/s of 500 bytes, and 2,275 reads/s of 5,000 bytes. In both cases a
 *   read takes `(60 + bytes) / 11.51` microseconds. So the bottleneck was not the CPU, but a network card of
 *   100 Mbit/s that adds 60 bytes to each value.
 * - The chain took 5,514 writes/s, so a write costs the head 181 us.
 * - A read on an idle chain took 0.49 ms.
 *
 * How the remaining CPU time is divided among the events is our guess.
 */
export const emulabCosts: Costs = {
  described:
    'costs of the paper’s machines: a 100 Mbit/s card that sends 11.51 bytes/us and 60 bytes more than each value (both from its two rates of reads at one server), 181 us of CPU per write at the head, 0.2 ms one way',
  readUs: 45,
  writeUs: 116,
  appendUs: 116,
  ackUs: 65,
  queryUs: 15,
  askUs: 15,
  messageUs: 15,
  byteUs: 0,
  syncUs: 0,
  latencyUs: 198,
  jitter: 0.1,
  bytesPerUs: 11.512,
  headerBytes: 60.2,
  eventsPerIteration: 1,
  queries: 'shared',
}

/** Assumptions of the simulations in the Chain Replication paper (2004). */
export const chainReplicationCosts: Costs = {
  described:
    'costs of the paper’s simulation: 1 ms one way, 5 ms for a query, 50 ms for an update at the head or primary; 20 ms to store its result at each other replica (our assumption, see the remarks)',
  readUs: 5000,
  writeUs: 50_000,
  appendUs: 20_000,
  ackUs: 0,
  queryUs: 0,
  askUs: 0,
  messageUs: 0,
  byteUs: 0,
  syncUs: 0,
  latencyUs: 1000,
  jitter: 0,
  bytesPerUs: 1e9,
  headerBytes: 0,
  eventsPerIteration: 1,
  queries: 'shared',
}

/**
 * The costs that were measured. A missing cost is replaced by a guess, and the figure's description says so.
 */
export type MeasuredNumbers = Partial<MeasuredCosts>

/**
 * Guessed costs for a small virtual machine with a modern CPU. They assume that messages are sent in batches.
 */
const GUESSED: MeasuredCosts = {
  readUs: 8,
  writeUs: 25,
  appendUs: 10,
  ackUs: 3,
  queryUs: 4,
  askUs: 4,
  syncUs: 0,
  latencyUs: 50,
  bytesPerUs: 1250,
}

/**
 * Costs of this store on the machine where it was measured.
 *
 * @example
 * const costs = measuredCosts({ readUs: 9.4, writeUs: 31, appendUs: 12 })
 */
export function measuredCosts(measured: MeasuredNumbers): Costs {
  const numbers = { ...GUESSED, ...measured }
  const names = Object.keys(GUESSED) as (keyof MeasuredCosts)[]
  const list = (title: string, isKnown: boolean) => {
    const chosen = names.filter((name) => (measured[name] !== undefined) === isKnown)
    const parts = chosen.map((name) => `${name} ${Math.round(numbers[name] * 100) / 100}`)
    return parts.length === 0 ? [] : [`${title}: ${parts.join(', ')}`]
  }
  return {
    described: ['costs of this machine', ...list('measured', true), ...list('assumed', false)].join('; '),
    ...numbers,
    messageUs: numbers.ackUs,
    byteUs: 0.0005,
    jitter: 0.1,
    headerBytes: 80,
    eventsPerIteration: 256,
    queries: 'shared',
  }
}

/** Time that a server spends on a read of this size, in its CPU or its network card, whichever is slower. */
export const readTimeUs = (costs: Costs, bytes: number): number =>
  Math.max(costs.readUs, (costs.headerBytes + bytes) / costs.bytesPerUs)

/**
 * Returns how many times faster a machine with these costs serves reads than the CRAQ paper's machines. The
 * simulation divides its durations and multiplies its request rates by this factor, so that the figures keep
 * their shape.
 */
export function pace(costs: Costs): number {
  const times = readTimeUs(emulabCosts, 500) / readTimeUs(costs, 500)
  return Math.abs(times - 1) < 0.05 ? 1 : times
}

/** Slows every cost down by a factor. The figure keeps its shape, but needs fewer simulated events. */
export function slowed(costs: Costs, times: number): Costs {
  const longer = Object.entries(costs).map(([name, value]) => [
    name,
    name === 'bytesPerUs' ? value / times : name.endsWith('Us') ? value * times : value,
  ])
  return Object.fromEntries(longer) as Costs
}
