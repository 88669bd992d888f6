/**
 * One chain under load, as in most of CRAQ's figures: readers in a closed loop, and writers of one object at
 * a rate.
 */
import { CHAIN, closedReads, openWrites, putOf, type Readers, writeOnce } from '../clients.ts'
import { PaperCluster } from '../cluster/cluster.ts'
import { type Costs, pace } from '../costs.ts'
import { Meter } from '../meter.ts'

interface ChainLoad {
  readonly costs: Costs
  /** Number of members of the chain. */
  readonly length: number
  readonly readers: Readers
  /** Reads on their way, of all readers together. */
  readonly reads: number
  readonly writesPerSecond: number
  readonly bytes: number
  /**
   * Length of the measurement on the paper's machines. It is shorter on machines that handle as many events
   * in less time.
   */
  readonly measureMs: number
  readonly seed?: number
}

/**
 * The paper's readers keep about this many reads on their way for each of three replicas: 59,882 reads a
 * second that take 1.49 ms (its figures 4 and 9).
 */
export const READS_PER_REPLICA = 30

/** Makes a chain that serves, with its object written once. */
export function formedChain(options: {
  readonly costs: Costs
  readonly length: number
  readonly bytes: number
  readonly seed?: number
  readonly clientTimeoutUs?: number
}): PaperCluster {
  const { length, bytes, ...others } = options
  const cluster = new PaperCluster({ seed: 1, servers: length, ...others })
  cluster.form(CHAIN, cluster.servers)
  let written = false
  writeOnce(cluster, putOf(bytes), () => {
    written = true
  })
  for (let turn = 0; turn < 1000 && !written; turn++) cluster.run(20 * options.costs.latencyUs)
  if (!written) throw new Error(`a chain of ${length} takes no write`)
  return cluster
}

/** Measures a chain. The meter has the kinds `read` (all), `clean`, `dirty` and `write`. */
export function measureChain(load: ChainLoad): Meter {
  const { costs, length, bytes, readers, seed = 1 } = load
  const cluster = formedChain({ costs, length, bytes, seed })
  const measureUs = (load.measureMs * 1000) / pace(costs)
  const warmUpUs = Math.max(20_000, Math.min(100_000, measureUs / 2))
  return Meter.measure(cluster.scheduler, { warmUpUs, measureUs }, (meter) => {
    closedReads(cluster, meter, { readers, outstanding: load.reads })
    openWrites(cluster, meter, { perSecond: load.writesPerSecond, bytes })
  })
}
