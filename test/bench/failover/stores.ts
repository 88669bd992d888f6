/** The stores whose failover is measured: builds of Catenary, and the peers of `catenary compare`. */

import { resolve } from 'node:path'
import type { LocalNode } from '../../../server/node/local/local-node.ts'
import { type LocalNodes, startLocalNodes } from '../../../server/node/local/local-nodes.ts'
import { openLoadTarget } from '../../../workbench/compare/load/open-target.ts'
import type { SingleRequestLoadOperation } from '../../../workbench/compare/load/target.ts'
import type { SystemUnderTest } from '../../../workbench/compare/systems/system.ts'

export interface Failure {
  /** A killed process closes its connections. A frozen one stays silent, like a machine that has vanished. */
  readonly how: 'killed' | 'frozen' | "killed with the coordinators' leader"
  readonly position: 'head' | 'middle' | 'tail'
  /** Whether a client with a cache reads all keys, too. */
  readonly hasCache: boolean
}

export interface Store {
  readonly title: string
  /** How long the load runs before the failure. */
  readonly warmUpMs: number
  /** Whether the store has something like this failure. */
  has(failure: Failure): boolean
  start(directory: string, failure: Failure): Promise<RunningStore>
}

export interface RunningStore {
  /** Reads linearizably, and never from a cache. */
  read(key: string): Promise<unknown>
  /** Reads with the client that has a cache. Absent if there is none. */
  readCached?(key: string): Promise<unknown>
  /** False if the time of a read says more about our driver than about the store. */
  readonly hasReadTimes: boolean
  create(key: string): Promise<unknown>
  write(key: string): Promise<unknown>
  /** Finds the processes that fail. */
  victims(): Promise<number[]>
  stop(): Promise<void>
}

const VALUE = new Uint8Array(100)
const POSITIONS = ['head', 'middle', 'tail']

/** Three nodes and an idle spare. Each build uses its own client. */
export function buildIn(folder: string): Store {
  const built = (path: string) => resolve(folder, 'dist', path)
  return {
    title: folder,
    warmUpMs: 2500,
    has: () => true,
    async start(directory, { how, position, hasCache }) {
      const { connect }: typeof import('../../../client/index.ts') = await import(built('client/index.js'))
      const cluster = await startLocalNodes({ directory, entry: built('cli/main.js'), count: 4 })
      await cluster.untilWhole()
      const client = await connect(cluster.connectOptions)
      const caching = hasCache ? await connect({ ...cluster.connectOptions, cache: true }) : null
      const victim = await placeVictim(
        cluster,
        POSITIONS.indexOf(position),
        how === "killed with the coordinators' leader",
      )
      const write = (key: string) => client.put(key, VALUE)
      return {
        read: (key) => client.get(key),
        ...(caching !== null && { readCached: (key: string) => caching.get(key) }),
        hasReadTimes: true,
        create: write,
        write,
        victims: async () => victim.pids,
        async stop() {
          await Promise.all([client.close(), caching?.close()])
          await cluster.kill()
        },
      }
    },
  }
}

/**
 * Rotates the chain until the node at this position has, or has not, the coordinators' leader. Returns it.
 */
async function placeVictim(cluster: LocalNodes, position: number, hasLeader: boolean): Promise<LocalNode> {
  for (let rotations = 0; rotations < 6; rotations++) {
    const members = await cluster.members()
    const leader = await cluster.findCoordinator(({ role }) => role === 'leader')
    const victim = members[position]
    if (victim !== undefined && (victim === leader) === hasLeader) return victim
    await cluster.command('chain', 'move-head', 'c0', '--to', members[1]?.name ?? '')
    await cluster.untilWhole()
  }
  throw new Error(`the leader is not in the chain; logs are in ${cluster.options.directory}`)
}

/** Three members of a quorum store. Its leader stands for the head, and a follower for the middle. */
export function peer({
  title,
  system,
  warmUpMs,
}: {
  title: string
  system: SystemUnderTest
  warmUpMs: number
}): Store {
  return {
    title,
    warmUpMs,
    has: ({ how, position, hasCache }) =>
      how !== "killed with the coordinators' leader" && position !== 'tail' && !hasCache,
    async start(directory, { how, position }) {
      const running = await system.start({ directory, durability: 'durable', replicas: 3 })
      const members = await running.members()
      const spec = running.target({ name: 'client1', members, near: members })
      const target = await openLoadTarget(spec, { retries: true })
      const submit = (operation: SingleRequestLoadOperation) =>
        new Promise<void>((done, fail) =>
          target.submit(operation, (error) => (error === null ? done() : fail(new Error(error)))),
        )
      return {
        read: (key) => submit({ type: 'read', key }),
        // The peers' drivers keep sending to a frozen member, and wait there for their own timeout.
        hasReadTimes: how !== 'frozen',
        create: (key) => submit({ type: 'insert', key, value: VALUE }),
        write: (key) => submit({ type: 'update', key, value: VALUE }),
        async victims() {
          const wanted = (await running.members())[position === 'head' ? 0 : 1]
          const found = running.servers.find(({ name }) => name === wanted)
          if (found === undefined) throw new Error(`${title} has no such member`)
          return [found.pid]
        },
        async stop() {
          await target.close()
          await running.stop()
        },
      }
    },
  }
}
