/** Combines the answers of one poll into the state of the cluster that the page receives. */
import type { ParsedCoordinatorStatus, ParsedServerStatus } from './parse-status.ts'
import {
  computeLiveRatesAndLatencies,
  type RequestLatencyHistograms,
  subtractRequestHistograms,
} from './request-histograms.ts'
import type {
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveRatesAndLatencies,
  LiveServerStatus,
  UnidentifiedProcess,
} from './snapshot.ts'

export type ParsedStatus = ParsedServerStatus | ParsedCoordinatorStatus

export interface PolledProcess {
  readonly address: string
  readonly lastStatus: ParsedStatus | null
  /** Whether the process counts as answering. That includes a late one. */
  readonly answers: boolean
  /** Whether this poll has timed out, but fewer than `MISSES_MAX` in a row have. */
  readonly isLate: boolean
  readonly error: string | null
  /** The latency histograms. Null if the process is not a data server, or did not answer this poll. */
  readonly histograms: RequestLatencyHistograms | null
}

export class SnapshotBuilder {
  /** The latency histograms of the servers that answered the previous poll, and the time of that poll. */
  #previousPoll = { atMs: 0, histograms: new Map<string, RequestLatencyHistograms>() }

  build(
    processes: readonly PolledProcess[],
    unidentified: readonly UnidentifiedProcess[],
  ): LiveClusterSnapshot {
    const rates = this.#updateRates(processes)
    return {
      atMs: Date.now(),
      servers: processes.flatMap((polled) => toServerStatus(polled, rates.byAddress) ?? []).sort(byName),
      coordinators: processes.flatMap((polled) => toCoordinatorStatus(polled) ?? []).sort(byName),
      unidentified,
      chains: newestChains(processes),
      rates: rates.all,
    }
  }

  /**
   * Computes the request rates since the previous poll: for each server by its address, and for all servers
   * together.
   */
  #updateRates(processes: readonly PolledProcess[]): {
    byAddress: ReadonlyMap<string, LiveRatesAndLatencies>
    all: LiveRatesAndLatencies | null
  } {
    const before = this.#previousPoll
    const histograms = new Map(
      processes.flatMap(({ address, histograms }) => (histograms === null ? [] : [[address, histograms]])),
    )
    this.#previousPoll = { atMs: performance.now(), histograms }
    const seconds = (this.#previousPoll.atMs - before.atMs) / 1000
    const increases = new Map<string, RequestLatencyHistograms>()
    for (const [address, current] of histograms) {
      const old = before.histograms.get(address)
      const increase = old === undefined ? null : subtractRequestHistograms(old, current)
      if (increase !== null) increases.set(address, increase)
    }
    return {
      byAddress: new Map(
        [...increases].map(([address, increase]) => [
          address,
          computeLiveRatesAndLatencies([increase], seconds),
        ]),
      ),
      all: increases.size === 0 ? null : computeLiveRatesAndLatencies([...increases.values()], seconds),
    }
  }
}

function toServerStatus(
  { lastStatus, answers, isLate, error }: PolledProcess,
  ratesByAddress: ReadonlyMap<string, LiveRatesAndLatencies>,
): LiveServerStatus | null {
  if (lastStatus?.type !== 'server') return null
  if (!answers) return { ...silentServer(lastStatus.server, error), rates: null }
  return { ...lastStatus.server, isLate, rates: ratesByAddress.get(lastStatus.server.address) ?? null }
}

function toCoordinatorStatus({
  lastStatus,
  answers,
  isLate,
  error,
}: PolledProcess): LiveCoordinatorStatus | null {
  if (lastStatus?.type !== 'coordinator') return null
  const { coordinator } = lastStatus
  return answers ? { ...coordinator, isLate } : { ...coordinator, answers, error, role: 'silent' }
}

const silentServer = (
  server: Omit<LiveServerStatus, 'rates'>,
  error: string | null,
): Omit<LiveServerStatus, 'rates'> => ({
  ...server,
  answers: false,
  error: error ?? 'no answer',
  hearsCoordinators: false,
  leaseMs: 0,
  replicas: [],
})

/**
 * Returns each existing chain as reported by the server with the newest epoch, even if that server is now
 * down.
 */
function newestChains(processes: readonly PolledProcess[]): LiveChainConfig[] {
  const chainsOf = ({ lastStatus }: PolledProcess) => (lastStatus?.type === 'server' ? lastStatus.chains : [])
  const newest = new Map<string, LiveChainConfig>()
  for (const chain of processes.flatMap(chainsOf))
    if (chain.epoch > (newest.get(chain.chain)?.epoch ?? -1)) newest.set(chain.chain, chain)
  return [...newest.values()].filter(({ removed }) => !removed).sort((a, b) => byText(a.chain, b.chain))
}

const byText = (a: string, b: string) => a.localeCompare(b, 'en', { numeric: true })
const byName = (a: { readonly name: string }, b: { readonly name: string }) => byText(a.name, b.name)
