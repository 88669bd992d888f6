/**
 * Builds complete status reports of healthy servers and coordinators. A test overrides only the fields that
 * it needs.
 */
import * as v from 'valibot'
import { type CoordinatorStatus, coordinatorStatusSchema } from '../../coordinator/process/status.ts'
import { type DataServerStatus, dataServerStatusSchema } from '../../protocol/status.ts'

/** The fields as they are in JSON, with plain strings and numbers for ids. */
type ServerFields = Partial<Record<keyof DataServerStatus, unknown>>
export type ReplicaFields = Partial<Record<keyof DataServerStatus['replicas'][number], unknown>>

export const servingMembers = (...servers: readonly string[]) =>
  servers.map((server) => ({ server, incarnation: 1, serving: true, leaving: false }))

export const replicaFields = (fields: ReplicaFields = {}): ReplicaFields => ({
  chain: 'c0',
  role: 'middle',
  epoch: 3,
  members: servingMembers('n1', 'n2', 'n3'),
  serving: true,
  keys: 0,
  sessions: 0,
  waitingReads: 0,
  counters: { writes: 0 },
  holdsData: true,
  heldEpoch: 3,
  storeBacklogBytes: 0,
  adoptedConfigurations: 1,
  ...fields,
})

export const statusOfServer = (server: string, fields: ServerFields = {}): DataServerStatus =>
  v.parse(dataServerStatusSchema, {
    server,
    incarnation: 1,
    version: '1.0.0',
    address: null,
    httpPort: 0,
    uptimeMs: 1,
    residentBytes: 1,
    clusterId: 'test',
    otherCluster: null,
    cluster: null,
    configurations: [],
    managerNotes: null,
    admitted: true,
    hearsCoordinators: true,
    leaseMs: 1500,
    leaseMarginMs: 1000,
    leaseExpiries: 0,
    storage: 'ok',
    durability: 'sync',
    unsyncedRecords: 0,
    disk: null,
    isFull: false,
    pendingRequests: 0,
    requests: [],
    failures: [],
    replicas: [],
    ...fields,
  })

export const statusOfCoordinator = (
  member: string,
  fields: Partial<Record<keyof CoordinatorStatus, unknown>> = {},
): CoordinatorStatus =>
  v.parse(coordinatorStatusSchema, {
    member,
    failure: null,
    role: 'leader',
    term: 1,
    leader: member,
    votedFor: null,
    elections: 1,
    recentTerms: [],
    commit: 0,
    applied: 0,
    lastIndex: 0,
    snapshotIndex: 0,
    logEntries: 0,
    logBytes: 0,
    peers: [],
    sessions: 0,
    znodes: 0,
    ephemerals: 0,
    dataBytes: 0,
    connections: 0,
    watches: 0,
    outstanding: 0,
    packetsReceived: 0,
    packetsSent: 0,
    latency: {},
    version: '1.0.0',
    ensemble: [],
    disk: { freeBytes: 2 ** 33, reserveBytes: 1 },
    manager: null,
    ...fields,
  })
