import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './cluster-state.ts'

/** Returns one sentence for each head with a crowd of mirrors. It is a problem only if some are refused. */
export function describeMirrorCrowds({ servers }: Pick<CollectedClusterState, 'servers'>): {
  problems: string[]
  remarks: string[]
} {
  const problems: string[] = []
  const remarks: string[] = []
  for (const { server, replicas } of statusesOfAnsweringServers(servers))
    for (const { chain, crowd } of replicas) {
      if (crowd === undefined) continue
      const subject = `${server}, the head of ${chain}, has a crowd of ${crowd.mirrors} mirrors`
      if (crowd.isRefusing)
        problems.push(
          `${subject}, and cannot carry more. The others have no lease, and read from the servers: share one mirror in each process, or give the nodes more CPU time. \`catenary top\` lists their clients`,
        )
      else
        remarks.push(
          `${subject}, and paces them: a write of their keys waits for up to ${crowd.paceMs} ms more`,
        )
    }
  return { problems, remarks }
}
