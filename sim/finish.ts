import { check } from './checker/check.ts'
import { keyValueModel } from './checker/models/key-value.ts'
import type { Operation } from './checker/operations.ts'
import { allOf, type Verdict } from './checker/verdict.ts'
import { operationsOf } from './client/history.ts'
import type { SimCluster } from './cluster.ts'
import { checkParts } from './rules/parts.ts'
import { ephemeralsOf } from './znode-client/ephemerals.ts'

const ANSWERED_WITHIN_S = 30
const READ_WITHIN_S = 60
/**
 * Effort for the history of one group of keys, in configurations of the search. Nearly all need less than a
 * thousand.
 */
const CONFIGURATIONS_MAX = 300_000

/** Lets virtual time pass until something holds. Where that takes too long, the run fails with `stuck`. */
export async function mustSoon(
  cluster: SimCluster,
  what: string | (() => string),
  seconds: number,
  holds: () => boolean,
): Promise<void> {
  if ((await cluster.until(holds, seconds)) || cluster.failure !== null) return
  const words = typeof what === 'string' ? what : what()
  cluster.fail('stuck', `waited ${seconds} s in vain: ${words}`, describeChains(cluster))
}

/**
 * Ends the work of all clients: each must get its answers, and every key must be readable. Then everything is
 * looked at once more.
 */
export async function finish(cluster: SimCluster): Promise<void> {
  const all = [...cluster.workloads, ...cluster.pipelines.values(), ...cluster.znodeClients]
  for (const workload of all) workload.finish()
  await mustSoon(cluster, 'every client has its answer', ANSWERED_WITHIN_S, () =>
    all.every(({ open }) => open === 0),
  )
  await finishZnodes(cluster)
  const { workloads, groups } = cluster
  let read = 0
  workloads.forEach((workload, i) => {
    const share = groups.all.filter((_, index) => index % workloads.length === i)
    workload.readAll(share, () => {
      read++
    })
  })
  await mustSoon(cluster, 'every key can be read', READ_WITHIN_S, () => read === workloads.length)
  if (cluster.failure !== null) return
  try {
    cluster.observer.check()
    cluster.copies?.check()
    for (const server of cluster.servers)
      for (const chain of cluster.chains) {
        const copy = server.hosted(chain)
        if (copy?.status.receivingSnapshot === false) checkParts(copy.store, `${server.name} ${chain}`)
      }
  } catch (error) {
    cluster.fail('invariant', error instanceof Error ? error.message : String(error))
  }
}

/** Every client has a session that works, and no ephemeral is left of a session that is over. */
async function finishZnodes(cluster: SimCluster): Promise<void> {
  const { znodeClients, observer } = cluster
  let working = 0
  for (const client of znodeClients)
    client.readAtLast(() => {
      working++
    })
  await mustSoon(
    cluster,
    'every session works or is renewed',
    READ_WITHIN_S,
    () => working === znodeClients.length,
  )
  await mustSoon(cluster, 'ephemerals of sessions that are over are gone', READ_WITHIN_S, () =>
    ephemeralsOf(observer.tree.tree).every((owner) =>
      znodeClients.some(({ sessionId }) => sessionId === owner),
    ),
  )
}

function describeChains(cluster: SimCluster): string {
  const lines = cluster.chains.map((chain) => JSON.stringify(cluster.observer.tree.config(chain)))
  for (const server of cluster.servers)
    for (const [chain, replica] of server.replicas ?? [])
      lines.push(
        `${server.name} ${chain}: epoch ${replica.config?.epoch}, serving ${replica.serving}, last ${replica.log.last}, commit ${replica.log.commit.seq}, report ${replica.reportState}`,
      )
  return [...lines, ...(cluster.copies?.describe() ?? [])].join('\n')
}

/** Checks what the clients of the store saw; null where something has failed before. */
export function checkStore(cluster: SimCluster): Verdict | null {
  if (cluster.failure !== null) return null
  return failWhereWrong(cluster, 'keys', checkGroups(operationsOf(cluster.history.events)))
}

/** Checks what the clients of the coordinators' tree saw; null where something has failed before. */
export function checkZnodes(cluster: SimCluster): Verdict | null {
  if (cluster.failure !== null) return null
  const limits = { configurationsMax: CONFIGURATIONS_MAX }
  const operations = operationsOf(cluster.znodes.history.events)
  return failWhereWrong(cluster, 'znodes', check(operations, { model: 'znodes', limits }))
}

/**
 * Checks each group of keys by itself, so that a hard one does not use up the effort that the others need.
 */
function checkGroups(operations: readonly Operation[]): Verdict {
  const limits = { configurationsMax: CONFIGURATIONS_MAX }
  const groups = keyValueModel.partition(operations)
  return allOf(
    'transactions',
    groups.map((group) => check(group.operations, { model: 'transactions', limits })),
  )
}

function failWhereWrong(cluster: SimCluster, what: 'keys' | 'znodes', verdict: Verdict): Verdict {
  const wrong = verdict.parts.find(({ conclusion }) => conclusion === 'not-linearizable')
  if (wrong !== undefined)
    cluster.failure = {
      kind: 'history',
      what: `${what} ${wrong.name}: ${wrong.reason}`,
      details: (wrong.smallest ?? []).map((operation) => JSON.stringify(operation)).join('\n'),
      atSeconds: null,
      verdict,
    }
  return verdict
}
