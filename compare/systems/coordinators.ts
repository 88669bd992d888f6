/**
 * Our coordinators as a system to compare with Apache ZooKeeper, using the same protocol, client and load.
 */
import { packageVersion } from '../../runtime/package-version.ts'
import { layOutCluster } from '../../sim/local-cluster/local-cluster.ts'
import type { RunningSystem, System } from '../system.ts'
import { builtFile, missingUnlessBuilt } from './own-program.ts'
import { untilServing, zookeeperVariants } from './zookeeper.ts'

const ENTRY = 'cli/main.js'

export const coordinators: System = {
  id: 'catenary-coordinators',
  title: 'Catenary, coordinators alone',
  kind: 'catenary',
  effort: { ways: 2, startMs: 2000 },
  onlyIfNamed: true,
  lacks: ['scan'],
  supports: ({ durability, replicas }) => replicas % 2 === 1 && durability === 'durable',
  missing: async () => missingUnlessBuilt(ENTRY),
  async start({ directory, replicas }): Promise<RunningSystem> {
    const shape = { coordinators: replicas, servers: 0, logLevel: 'warn' }
    const cluster = await layOutCluster({ directory, entry: builtFile(ENTRY), ...shape })
    for (const member of cluster.coordinators) member.start()
    try {
      await Promise.all(cluster.coordinators.map(({ name }) => untilServing(cluster.port(name))))
    } catch (error) {
      await cluster.kill()
      throw error
    }
    return {
      record: {
        id: coordinators.id,
        title: coordinators.title,
        kind: coordinators.kind,
        version: packageVersion(),
        replicas,
        durability: 'fdatasync of the log of a majority before a write is acknowledged',
        flags: ['everything as by default'],
        client: 'as Apache ZooKeeper',
      },
      variants: zookeeperVariants(cluster.coordinatorAddresses),
      async processes() {
        const leader = await cluster.leader()
        return cluster.coordinators.flatMap(({ name, pid }) =>
          pid === null ? [] : [{ name, pid, part: name === leader ? 'leader' : 'follower' }],
        )
      },
      traffic: async () => null,
      kill: (name) => cluster.process(name).kill(),
      restart: async (name) => cluster.process(name).start(),
      stop: () => cluster.kill(),
    }
  },
}
