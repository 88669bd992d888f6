import { checkLinearizability } from './checker/check.ts'
import { keyValueModel } from './checker/models/key-value.ts'
import type { HistoryOperation } from './checker/operations.ts'
import { combineVerdicts, type LinearizabilityVerdict } from './checker/verdict.ts'
import { splitHistoryAtResets } from './client/history-after-reset.ts'
import { eventsToOperations, type HistoryRecorder } from './client/history-recorder.ts'
import type { SimCluster } from './cluster.ts'
import { checkNoLeakedCollectionParts } from './rules/collection-parts.ts'
import { sessionsOwningEphemerals } from './znode-client/ephemerals.ts'

/** The time that stopped clients get to receive their pending answers, in virtual seconds. */
const ANSWERED_WITHIN_S = 30
/** The time limit of each later step: the last reads, the end of old sessions, and the slot moves. */
const STEP_WITHIN_S = 60
/**
 * Greatest number of search states (the checker calls them configurations) that the linearizability checker
 * may visit for one group of keys. Nearly all groups need fewer than a thousand.
 */
const CHECKER_LIMITS = { configurationsMax: 300_000 }

/**
 * Advances virtual time until a condition holds. If that takes too long, the run fails with `stuck`.
 *
 * @param what - describes the condition, for the message of the failure.
 */
export async function advanceTimeUntilOrFail(
  cluster: SimCluster,
  what: string | (() => string),
  seconds: number,
  holds: () => boolean,
): Promise<void> {
  if ((await cluster.until(holds, seconds)) || cluster.failure !== null) return
  const description = typeof what === 'string' ? what : what()
  cluster.fail('stuck', `waited ${seconds} s in vain: ${description}`, describeChains(cluster))
}

/**
 * Stops all clients. Each must receive its pending answers, every coordinator session must work, and every
 * key must be readable. Then it checks all invariants once more, and looks for leaked parts of collections.
 */
export async function stopClientsAndRunFinalChecks(cluster: SimCluster): Promise<void> {
  const clients = [...cluster.workloads, ...cluster.pipelines.values(), ...cluster.znodeClients]
  for (const client of clients) client.finish()
  await advanceTimeUntilOrFail(cluster, 'every client has its answer', ANSWERED_WITHIN_S, () =>
    clients.every(({ open }) => open === 0),
  )
  await checkZnodeSessions(cluster)

  const { workloads, groups: keyGroups } = cluster
  let finishedReaders = 0
  workloads.forEach((workload, i) => {
    // After a reset, the mirror of any client might still have a lost write of any key.
    const ownGroups = keyGroups.all.filter(
      (_, index) => cluster.resets.length > 0 || index % workloads.length === i,
    )
    workload.readAll(ownGroups, () => {
      finishedReaders++
    })
  })
  await advanceTimeUntilOrFail(
    cluster,
    'every key can be read',
    STEP_WITHIN_S,
    () => finishedReaders === workloads.length,
  )

  // An operator's order may have begun a slot move meanwhile. A move copies the parts of a collection before
  // its root, and these parts would look like a leak.
  await cluster.until(() => cluster.areSlotMovesDone, STEP_WITHIN_S)
  if (cluster.failure !== null) return
  try {
    cluster.observer.checkWholeState()
    cluster.groupObserver?.checkWholeState()
    checkStoresForLeaks(cluster)
  } catch (error) {
    cluster.failWithError(error)
  }
}

function checkStoresForLeaks(cluster: SimCluster): void {
  for (const server of cluster.servers)
    for (const chain of cluster.chains) {
      const replica = server.hosted(chain)
      if (replica?.status.receivingSnapshot !== false) continue
      // A member that has left during a slot move keeps the collections that were only half copied or
      // deleted.
      const hasLeftDuringMove = !replica.status.serving && replica.keyCount === null
      if (!hasLeftDuringMove) checkNoLeakedCollectionParts(replica.store, `${server.name} ${chain}`)
    }
}

/** Checks that every client has a working session, and that no ended session has left an ephemeral znode. */
async function checkZnodeSessions(cluster: SimCluster): Promise<void> {
  const { znodeClients, observer } = cluster
  let workingSessions = 0
  for (const client of znodeClients)
    client.runFinalRead(() => {
      workingSessions++
    })
  await advanceTimeUntilOrFail(
    cluster,
    'every session works or is renewed',
    STEP_WITHIN_S,
    () => workingSessions === znodeClients.length,
  )
  await advanceTimeUntilOrFail(cluster, 'no ended session owns an ephemeral znode', STEP_WITHIN_S, () =>
    sessionsOwningEphemerals(observer.tree.tree).every((owner) =>
      znodeClients.some(({ sessionId }) => sessionId === owner),
    ),
  )
}

function describeChains(cluster: SimCluster): string {
  const lines = cluster.chains.map((chain) => JSON.stringify(cluster.observer.tree.config(chain)))
  for (const server of cluster.servers)
    for (const [chain, replica] of server.replicas ?? [])
      lines.push(
        `${server.name} ${chain}: epoch ${replica.config?.epoch}, serving ${replica.serving}, ` +
          `last ${replica.log.last}, commit ${replica.log.commit.seq}, report ${replica.reportState}`,
      )
  return [...lines, ...(cluster.groupObserver?.describe() ?? [])].join('\n')
}

/** Fails the run if the history of the store's clients is not linearizable. Null if it has failed before. */
export function checkKvClientHistory(cluster: SimCluster): LinearizabilityVerdict | null {
  if (cluster.failure !== null) return null
  return failIfNotLinearizable(
    cluster,
    'keys',
    checkKeyGroups(splitHistoryAtResets(cluster.history.events, cluster.resets)),
  )
}

/** Fails the run if the history of the znode clients is not linearizable. Null if it has failed before. */
export function checkZnodeClientHistory(
  cluster: SimCluster,
  history: HistoryRecorder,
): LinearizabilityVerdict | null {
  if (cluster.failure !== null) return null
  const operations = eventsToOperations(history.events)
  return failIfNotLinearizable(
    cluster,
    'znodes',
    checkLinearizability(operations, { model: 'znodes', limits: CHECKER_LIMITS }),
  )
}

/** Checks each key group with its own search limit, so that one group cannot use up the limit of all. */
function checkKeyGroups(histories: readonly HistoryOperation[][]): LinearizabilityVerdict {
  const groups = histories.flatMap((operations) => keyValueModel.partition(operations))
  return combineVerdicts(
    'transactions',
    groups.map((group) =>
      checkLinearizability(group.operations, { model: 'transactions', limits: CHECKER_LIMITS }),
    ),
  )
}

function failIfNotLinearizable(
  cluster: SimCluster,
  subject: 'keys' | 'znodes',
  verdict: LinearizabilityVerdict,
): LinearizabilityVerdict {
  const failedPart = verdict.parts.find(({ conclusion }) => conclusion === 'not-linearizable')
  if (failedPart !== undefined)
    cluster.failure = {
      kind: 'history',
      what: `${subject} ${failedPart.name}: ${failedPart.reason}`,
      details: (failedPart.smallest ?? []).map((operation) => JSON.stringify(operation)).join('\n'),
      atSeconds: null,
      verdict,
    }
  return verdict
}
