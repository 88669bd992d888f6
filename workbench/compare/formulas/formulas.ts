/**
 * The predictions of the textbook formulas for a point. docs/comparing/MAP.md derives them. They count
 * only the delays on the path of a request, and the values that the replicas must send. No constant in them
 * comes from a measurement. So they are limits that a system can approach, and the gap between a limit and
 * a measurement is the cost of everything else.
 */
import { unreachable } from '../../../protocol/invariants.ts'
import type { Contender } from '../description/contenders.ts'
import { hasSlowDisk } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { sitesOfClients, valuesPerSecondOfReplica } from '../description/network.ts'
import type { RequestKind } from '../description/shares.ts'
import {
  type Latency,
  meanMs,
  meanRequestMs,
  percentileMs,
  readLatencies,
  writeLatencies,
} from './latencies.ts'
import { placeReplicas } from './placement.ts'
import { type ModelledProtocol, modelledProtocolOf } from './protocols.ts'
import { predictThroughput } from './throughput.ts'

/**
 * Returns the predicted value in the unit of its metric, or null if no formula applies. The replicas are
 * first put into the contender's order (`placeReplicas`).
 *
 * @param site - restricts a metric of reads or of writes to the clients of this site. Default: all clients.
 */
export function predictMetricByFormula(
  contender: Contender,
  givenPoint: MeasurementPoint,
  metric: MetricName,
  site?: string,
): number | null {
  const protocol = protocolWithFormulas(contender, givenPoint)
  if (protocol === null) return null
  // A link is shaped if it has a delay or a bandwidth limit of its own.
  const hasShapedLinks = givenPoint.network.links.length > 0

  const point = placeReplicas(contender, givenPoint)
  const clients = sitesOfClients(point).flatMap((clientSite, client) =>
    site === undefined || site === clientSite ? client : [],
  )
  const kind = metric.startsWith('write') ? 'writes' : 'reads'
  if (clients.every((client) => point.clientShares[kind][client] === 0)) return null
  const reads = () => readLatencies(protocol, point, clients)
  const writes = () => writeLatencies(protocol, point, clients)
  // If nothing delays a request, the CPU decides its time, and the formulas know nothing about that.
  const toUs = (ms: number) => (ms > 0 || hasShapedLinks ? 1000 * ms : null)
  // The share of dirty reads follows from the delays and the rate of writes, which only an open loop fixes.
  const knowsDirtyReads = hasShapedLinks && point.loop.type === 'open'
  switch (metric) {
    case 'throughput':
      return predictThroughput(protocol, point)
    case 'relative-throughput': {
      const perSecond = predictThroughput(protocol, point)
      const linkValuesPerSecond = valuesPerSecondOfReplica(point)
      return perSecond === null || linkValuesPerSecond === null ? null : perSecond / linkValuesPerSecond
    }
    case 'mean':
      return toUs(meanRequestMs(protocol, point))
    case 'read-mean':
      return toUs(meanMs(reads()))
    case 'read-median':
      return toUs(percentileMs(reads(), 0.5))
    case 'read-p99':
      return knowsDirtyReads ? toUs(percentileMs(reads(), 0.99)) : null
    case 'write-mean':
      return toUs(meanMs(writes()))
    case 'write-median':
      return toUs(percentileMs(writes(), 0.5))
    case 'write-p99':
      return hasShapedLinks ? toUs(percentileMs(writes(), 0.99)) : null
    case 'dirty-reads':
      return knowsDirtyReads
        ? reads().reduce((sum, { share, isDirty }) => sum + (isDirty ? share : 0), 0)
        : null
    case 'read-p99.9':
    case 'write-p99.9':
    case 'cpu':
    case 'fixed-loop':
      return null
    default:
      return unreachable(metric)
  }
}

/** Returns the times of all reads or of all writes, or null if no formula has their distribution. */
export function predictLatencies(
  contender: Contender,
  point: MeasurementPoint,
  kind: RequestKind,
): Latency[] | null {
  const protocol = protocolWithFormulas(contender, point)
  const hasMean =
    predictMetricByFormula(contender, point, kind === 'reads' ? 'read-mean' : 'write-mean') !== null
  if (protocol === null || !hasMean) return null
  return (kind === 'reads' ? readLatencies : writeLatencies)(protocol, placeReplicas(contender, point))
}

function protocolWithFormulas(contender: Contender, point: MeasurementPoint): ModelledProtocol | null {
  // With several chains, a replica has a different position in each. The formulas assume one position, so
  // they do not apply if a link or a disk is slow.
  const hasMixedPositions = point.chains > 1 && (point.network.links.length > 0 || hasSlowDisk(point))
  return point.faults.length > 0 || hasMixedPositions ? null : modelledProtocolOf(contender)
}
