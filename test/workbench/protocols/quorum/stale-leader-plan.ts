import type {
  Fault,
  FaultPlan,
  FaultTargetSelector,
  ScheduledFault,
} from '../../../../workbench/sim/faults/plan.ts'
import type { SimulationOptions } from '../../../../workbench/sim/simulate.ts'

/**
 * The worst case for a leader's lease:
 *
 * 1. Clients write, and then pause. The tail loses contact with the leader. The third member keeps contact,
 *    so the leader's lease is still renewed.
 * 2. The leader loses its links to all other servers, but keeps its clients. At the same moment the third
 *    member restarts, and so forgets the leader.
 * 3. The tail's election timeout has ended, and it asks the third member for its vote. Once elected, it
 *    commits the writes of some clients.
 * 4. Other clients read at the old leader, whose lease is still valid for a while.
 */
export function staleLeaderRun(seed: number): SimulationOptions & { readonly plan: FaultPlan } {
  const memberAt = (role: 'head' | 'middle' | 'tail'): FaultTargetSelector => ({ role, chain: 'c0' })
  const strikeMs = 2500 + ((seed * 173) % 400)
  const actions: ScheduledFault[] = []
  const at = (atMs: number, kind: ScheduledFault['kind'], fault: Fault) => actions.push({ atMs, kind, fault })
  const [from, to] = [memberAt('head'), memberAt('tail')]
  at(1000, 'slow-link', { type: 'slow-link', from, to, factor: 1e6, forMs: strikeMs + 1500 })
  at(strikeMs, 'crash', { type: 'crash', targets: [memberAt('middle')], downMs: [5] })
  const alone = { type: 'alone', target: memberAt('head'), clientsToo: false } as const
  at(strikeMs, 'partition', { type: 'partition', shape: alone, forMs: 2500 })
  // Restart half of the clients. A restarted client asks for the cluster map, and so may learn of the new
  // leader.
  for (let client = 0; client < CLIENTS / 2; client++)
    at(strikeMs + 700, 'client-crash', { type: 'client-crash', client, downMs: 5 })
  for (const burstMs of [100, ...[300, 500, 650, 800, 1000, 1100, 1200, 1300].map((ms) => strikeMs + ms)])
    for (let client = 0; client < CLIENTS; client++)
      at(burstMs + 7 * client, 'client-burst', { type: 'client-burst', client, requests: 3 })
  const named = (name: string): FaultTargetSelector => ({ role: 'process', name })
  for (const [a, b] of ['n1 n2', 'n1 n3', 'n2 n3'].map((pair) => pair.split(' ')))
    at(strikeMs + 2700, 'link-break', { type: 'link-break', a: named(a ?? ''), b: named(b ?? '') })
  actions.sort((a, b) => a.atMs - b.atMs)
  const kinds = ['slow-link', 'crash', 'partition', 'client-crash', 'client-burst', 'link-break'] as const
  const durationMs = strikeMs + 3000
  return {
    seed,
    chains: 1,
    plan: { seed, durationMs, clients: CLIENTS, kinds, environment: ENVIRONMENT, actions },
    shape: {
      servers: 3,
      serversMax: 3,
      replicationFactor: 3,
      coordinators: 3,
      thinkMs: [20_000, 30_000],
      znodeClients: 0,
      pace: 1,
      echoShare: 1,
      iterationUs: 0,
      codec: false,
    },
  }
}

const CLIENTS = 6
const ENVIRONMENT: FaultPlan['environment'] = {
  latencyUs: [500, 1_500],
  slowMessageShare: 0,
  breakAfterUs: [300_000, 600_000],
  fsyncUs: [100, 300],
  slowSyncShare: 0,
  clockRates: {},
}
