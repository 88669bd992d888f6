/**
 * One chain under load, as in most of CRAQ's figures: readers in a closed loop, and writers of one object at
 * a rate.
 */
import { CHAIN, closedReads, openWrites, putOf, type Readers, writeOnce } from '../clients.ts'
import { type Costs, pace } from '../costs.ts'
import { Meter } from '../meter.ts'
import { PaperWorld } from '../paper-world.ts'

interface ChainLoad {
  readonly costs: Costs
  /** Number of members of the chain. */
  readonly length: number
  readonly readers: Readers
  /** Total number of reads in flight, over all readers. */
  readonly reads: number
  readonly writesPerSecond: number
  readonly bytes: number
  /**
   * Length of the measurement with the costs of the paper's machines. For faster machines it is shortened in
   * proportion (see `pace`), so that about as many events are simulated.
   */
  readonly measureMs: number
  readonly seed?: number
}

/**
 * The number of reads in flight per replica, derived from the CRAQ paper's figures 4 and 9. Three replicas
 * served 59,882 reads a second at 1.49 ms each, so about 90 reads were in flight.
 */
export const READS_PER_REPLICA = 30

/** Creates a chain that is ready for requests, and writes its object once. */
export function formedChain(options: {
  readonly costs: Costs
  readonly length: number
  readonly bytes: number
  readonly seed?: number
  readonly clientTimeoutUs?: number
}): PaperWorld {
  const { length, bytes, ...others } = options
  const world = new PaperWorld({ seed: 1, servers: length, ...others })
  world.manager.form(CHAIN, world.servers)
  let written = false
  writeOnce(world, putOf(bytes), () => {
    written = true
  })
  for (let tries = 0; tries < 1000 && !written; tries++) world.scheduler.runFor(20 * options.costs.latencyUs)
  if (!written) throw new Error(`a chain of ${length} takes no write`)
  return world
}

/**
 * Runs the load on one chain and measures it. The returned `Meter` has results for `read` (all reads),
 * `clean` and `dirty` (reads of a clean or a dirty object), and `write`.
 */
export function measureChain(load: ChainLoad): Meter {
  const { costs, length, bytes, readers, seed = 1 } = load
  const world = formedChain({ costs, length, bytes, seed })
  const measureUs = (load.measureMs * 1000) / pace(costs)
  const warmUpUs = Math.max(20_000, Math.min(100_000, measureUs / 2))
  return Meter.measure(world.scheduler, { warmUpUs, measureUs }, (meter) => {
    closedReads(world, meter, { readers, outstanding: load.reads })
    openWrites(world, meter, { perSecond: load.writesPerSecond, bytes })
  })
}
