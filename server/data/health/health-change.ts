import type { HealthReport, LinkHealth } from '../../../protocol/health.ts'
import { HEALTH_LIMITS } from './limits.ts'

/**
 * The way in which a report differs from the published one.
 * - `state`: a link, the disk or the clock has stopped working or works again, or the report is the first
 *   of its incarnation. The manager must know at once.
 * - `numbers`: a duration has changed considerably, or `isBusy`, `isCrowded` or the set of links has.
 */
export type HealthReportChangeKind = 'state' | 'numbers' | 'nothing'

export function classifyHealthReportChange(
  report: HealthReport,
  published: HealthReport | null,
): HealthReportChangeKind {
  if (published?.incarnation !== report.incarnation || published.isDiskHung !== report.isDiskHung)
    return 'state'
  if (published.isClockWrong !== report.isClockWrong) return 'state'
  const before = new Map<string, LinkHealth>(Object.entries(published.links))
  const links = Object.entries(report.links)
  let hasChanged =
    links.length !== before.size ||
    report.isBusy !== published.isBusy ||
    report.isCrowded !== published.isCrowded ||
    differMuch(report.syncMs, published.syncMs) ||
    differMuch(report.lagMs, published.lagMs) ||
    differMuch(report.loadMs, published.loadMs)
  for (const [server, link] of links) {
    const old = before.get(server)
    if (link.state !== (old?.state ?? 'answers')) return 'state'
    hasChanged ||=
      link.incarnation !== old?.incarnation ||
      differMuch(link.roundTripMs, old.roundTripMs) ||
      differMuch(link.shortestMs, old.shortestMs) ||
      differMuch(link.jitterMs ?? 0, old.jitterMs ?? 0)
  }
  return hasChanged ? 'numbers' : 'nothing'
}

const differMuch = (aMs: number, bMs: number): boolean =>
  Math.abs(aMs - bMs) >= HEALTH_LIMITS.changeMsMin &&
  Math.max(aMs, bMs) >= HEALTH_LIMITS.changeFactorMin * Math.min(aMs, bMs)
