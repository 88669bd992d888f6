import { HistoryRecorder } from '../client/history-recorder.ts'
import type { SimCluster } from '../cluster.ts'
import { SessionGuaranteeObserver } from '../observer/session-observer.ts'
import { SharedZnodeWorkloadState, ZnodeWorkload } from './znode-workload.ts'

/**
 * Adds `shape.znodeClients` clients of the znode tree to a cluster that has not started yet. The cluster does
 * not create them itself, so that the teaching page need not bundle their code.
 *
 * @returns the state that they share, with their history.
 */
export function addZnodeClients(cluster: SimCluster): SharedZnodeWorkloadState {
  const { shape, network, observer } = cluster
  const shared = new SharedZnodeWorkloadState(
    new HistoryRecorder(cluster.scheduler),
    cluster.rng.fork('znodes'),
  )
  for (let index = 0; index < shape.znodeClients; index++)
    cluster.znodeClients.push(
      new ZnodeWorkload({
        process: cluster.addProcess(`znode-client-${index + 1}`),
        network,
        shared,
        coordinators: cluster.coordinatorNames,
        sessionTimeoutMs: shape.sessionTimeoutMs,
        thinkMs: shape.znodeThinkMs,
        writesConfiguration: index === 0,
        observe: (name) => new SessionGuaranteeObserver(name, observer.tree),
      }),
    )
  return shared
}
