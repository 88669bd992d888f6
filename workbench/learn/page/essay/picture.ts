/** Makes the pictures of the essay's guided runs. */
import type { SimulatedClusterView } from '../board/view.ts'
import { type ClusterPictureOptions, clusterPicture, type DrawnCluster } from '../drawing/cluster-picture.ts'
import type { Picture } from '../drawing/picture.ts'
import { CLIENT_TITLES } from './scenarios.ts'

const UP = { state: 'up', clockRate: 1, slowMs: 0 } as const
const ROLES = { n1: 'head', n2: 'middle', n3: 'tail' } as const

/** Every run of the essay begins like this. A figure shows it while its run is recorded. */
export const FIRST_CLUSTER: DrawnCluster = {
  servers: Object.entries(ROLES).map(([name, role]) => ({
    name,
    ...UP,
    lease: null,
    replicas: [
      {
        chain: 'c0',
        role,
        epoch: 1,
        serving: true,
        leaving: false,
        waitingReads: 0,
        query: null,
        last: 1,
        durable: 1,
        commit: 1,
        log: [],
        keys: [{ key: 'x', versions: [{ version: 1, value: 'A', state: 'clean' }] }],
      },
    ],
  })),
  coordinators: [{ name: 'coordinator-1', ...UP, raft: null, manages: true }],
  clients: Object.keys(CLIENT_TITLES).map((name) => ({ name, ...UP, operations: [] })),
  configs: [
    {
      chain: 'c0',
      epoch: 1,
      members: Object.keys(ROLES).map((server) => ({ server, serving: true, leaving: false })),
      joining: null,
    },
  ],
  links: [],
  messages: [],
}

/** Leaves out the operations before `fromMs`, which only prepare the run. */
export const withoutPreparation = (view: SimulatedClusterView, fromMs: number): DrawnCluster => ({
  ...view,
  clients: view.clients.map((client) => ({
    ...client,
    operations: client.operations.filter(({ calledMs }) => calledMs >= fromMs),
  })),
})

export const essayPicture = (view: DrawnCluster, options: ClusterPictureOptions): Picture =>
  clusterPicture(view, { ...options, titles: CLIENT_TITLES })
