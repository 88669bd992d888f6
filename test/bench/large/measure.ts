/** Measures what one piece of work costs the nodes and their clients. */
import { type ClientFigures, ClientLoad, type LoadName } from './client-load.ts'
import type { MeasuredCluster } from './measured-cluster.ts'
import type { NodeCounters } from './measured-node.ts'

const SAMPLE_MS = 100

export interface Figures extends NodeCounters {
  readonly seconds: number
  /** The counters of each node. Those of the figures themselves are their sums. */
  readonly nodes: readonly NodeCounters[]
  /** The most anonymous memory of one node. */
  readonly peakAnonymousBytes: number
  /** Null if there were no clients. */
  readonly clients: ClientFigures | null
}

/** Runs `work` beside a load. @throws if it fails, a request of the load fails, or a write is lost. */
export function measure(
  cluster: MeasuredCluster,
  loadName: LoadName,
  work: () => Promise<unknown>,
): Promise<Figures> {
  const sample = () => {
    for (const node of cluster.nodes) node.sample()
  }
  const count = async () => {
    await Promise.all(cluster.nodes.map((node) => node.status()))
    sample()
    return cluster.nodes.map(({ counters }) => counters)
  }
  return cluster.withClient(async (client) => {
    for (const node of cluster.nodes) node.peakAnonymousBytes = 0
    const before = await count()
    const [beganMs, timer, load] = [
      performance.now(),
      setInterval(sample, SAMPLE_MS),
      new ClientLoad(client, loadName),
    ]
    try {
      await work()
    } catch (error) {
      void load.stop().catch(() => {}) // the error of the work is the cause
      throw error
    } finally {
      clearInterval(timer)
    }
    const seconds = (performance.now() - beganMs) / 1000
    const [clients, after] = await Promise.all([load.stop(), count()])
    await load.checkWrites()
    const nodes = after.map((now, i) => mapCounters((name) => now[name] - (before[i]?.[name] ?? 0)))
    return {
      ...mapCounters((name) => nodes.reduce((sum, node) => sum + node[name], 0)),
      seconds,
      nodes,
      peakAnonymousBytes: Math.max(...cluster.nodes.map((node) => node.peakAnonymousBytes)),
      clients: loadName === 'none' ? null : clients,
    }
  })
}

const mapCounters = (valueFor: (name: keyof NodeCounters) => number): NodeCounters => ({
  cpuMs: valueFor('cpuMs'),
  readBytes: valueFor('readBytes'),
  sentBytes: valueFor('sentBytes'),
})
