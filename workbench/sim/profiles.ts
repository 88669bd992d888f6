/**
 * Small simulations with one subject. A run without a profile draws from all features and faults, so it
 * rarely tests a given one. A profile tests its subject often, in a fraction of the time.
 */
import {
  isLinearizable,
  REPLICATION_PROTOCOL_NAMES,
  type ReplicationProtocolName,
} from '../../protocol/replication.ts'
import type { SimClusterShape } from './cluster-shape.ts'
import { CLIENT_CACHE_FAULT_KINDS, type FaultKind } from './faults/kinds.ts'

export interface SimulationProfile {
  /** The settings that all seeds share. The others are drawn as without a profile. */
  readonly shape?: Partial<SimClusterShape>
  /** Whether Redis listeners and their clients take part. Default: false. */
  readonly redis?: boolean
  /** Virtual seconds in which faults happen. */
  readonly faultSeconds: number
  /** The mean number of faults that begin in a second. A storm of elections draws its own rate. */
  readonly faultsPerSecond?: number
  /** The alternatives, of which each seed draws one. */
  readonly variants: readonly ProfileVariant[]
}

interface ProfileVariant {
  /** The kinds of faults. All of them are enabled in every run. */
  readonly faults: readonly FaultKind[]
  /** The settings that differ from the profile's. */
  readonly shape?: Partial<SimClusterShape>
  /** Default: the profile's. */
  readonly faultsPerSecond?: number
  /** Default: craq. */
  readonly replication?: ReplicationProtocolName
}

/** A few busy clients, which read each key while it is being written. */
const ONE_CHAIN = {
  coordinators: 1,
  servers: 3,
  chains: 1,
  clients: 4,
  thinkMs: [10, 100],
  echoShare: 1,
  sessionTimeoutMs: 1_000,
  pipeliningClients: 0,
  cachingClients: 0,
  mirroringClients: 0,
  znodeClients: 0,
  scrubsOften: false,
} as const

/** A light load, for profiles in which the native clients of the store are not the subject. */
const ONE_QUIET_CLIENT = { clients: 1, thinkMs: [50, 1_500] } as const

const TWO_CHAINS = { chains: 2, replicationFactor: 2 } as const
const MIRRORS = { mirroringClients: 3 } as const
/**
 * A head paces these mirrors, and refuses the fourth. Their number changes as they crash or are no longer read.
 * Their delegations then change between 1 and 3 s, and so does the head's lease.
 */
const CROWD = {
  mirroringClients: 4,
  trustedCaches: true,
  crowd: { mirrorPagesPerSecond: 2.5, mirrorsMax: 3 },
} as const
const CACHES = { cachingClients: 1, trustedCaches: true, lostRecalls: 0.3, delegationMs: 1_000 } as const
const OTHER_PROTOCOLS = REPLICATION_PROTOCOL_NAMES.filter((name) => name !== 'craq' && isLinearizable(name))

/** The profiles by name. Mutants rely on them, so run `npm run mutants -- NAME` after a change. */
export const SIMULATION_PROFILES = {
  /** Members die, are replaced, and join again. */
  failover: {
    shape: { ...ONE_CHAIN, servers: 4, pipeliningClients: 1, hashes: true },
    faultSeconds: 4,
    faultsPerSecond: 1.5,
    variants: [
      { faults: ['crash', 'link-break', 'slow-disk'] },
      { faults: ['crash-pair', 'crash-in-snapshot', 'power-cut', 'client-crash'] },
      { faults: ['vanish', 'server-cut', 'held-acks', 'link-break'] },
    ],
  },
  /** Reads meet dirty keys, expired keys, and members whose leases have ended. */
  reads: {
    shape: { ...ONE_CHAIN, replicationFactor: 3 },
    faultSeconds: 4,
    faultsPerSecond: 2,
    variants: [
      { faults: ['long-pause', 'partition', 'cut-off', 'clock-rate'] },
      { faults: ['suspend'] },
      { faults: ['slow-link', 'held-acks', 'wall-jump'] },
    ],
  },
  /** The manager changes a chain whose members are alive: on an order, or because one is slow. */
  manager: {
    shape: { ...ONE_CHAIN, servers: 4 },
    faultSeconds: 4,
    faultsPerSecond: 2,
    variants: [
      { faults: ['operator'] },
      { faults: ['reshape'] },
      { faults: ['slow-sync', 'slow-pair', 'hung-disk'] },
    ],
  },
  /** Disks lose data and fill up, while scrubs run. */
  damage: {
    shape: { ...ONE_CHAIN, replicationFactor: 3, scrubsOften: true },
    faultSeconds: 4,
    faultsPerSecond: 1,
    variants: [
      { faults: ['damaged-row'] },
      { faults: ['lost-files', 'bit-rot', 'full-disk'] },
      { faults: ['filling-disk'] },
    ],
  },
  /** A chain of three is left with one member, and then a disk loses data. */
  lone: {
    shape: { ...ONE_CHAIN, replicationFactor: 3, hashes: false },
    faultSeconds: 6,
    faultsPerSecond: 0.5,
    variants: [
      { faults: ['lone-disk'] },
      { faults: ['lone-disk', 'crash', 'link-break'], faultsPerSecond: 1.2 },
      { shape: { servers: 4, mirroringClients: 2 }, faults: ['lone-disk'] },
      { shape: { chains: 2 }, faults: ['lone-disk', 'slot-moves'], faultsPerSecond: 1 },
    ],
  },
  /** Clients answer reads by themselves, from mirrors and caches, also while slots move. */
  mirrors: {
    shape: ONE_CHAIN,
    faultSeconds: 4,
    faultsPerSecond: 0.5,
    variants: [
      { shape: MIRRORS, faults: [...CLIENT_CACHE_FAULT_KINDS, 'slow-link'] },
      { shape: MIRRORS, faults: ['crash', 'partition', 'reshape'] },
      { shape: CACHES, faults: CLIENT_CACHE_FAULT_KINDS },
      { shape: { ...CACHES, mirroringClients: 1 }, faults: ['crash', 'partition', 'reshape'] },
      // A busy client that has just started reads before it knows all chains, if they are far away.
      {
        shape: { ...TWO_CHAINS, mirroringClients: 4, thinkMs: [1, 40] },
        faults: ['slot-moves', 'client-crash', 'distance'],
        faultsPerSecond: 2,
      },
      {
        shape: { ...TWO_CHAINS, ...CACHES, mirroringClients: 2 },
        faults: ['slot-moves', 'scale-chains', 'crash-in-move', 'outage-in-move'],
        faultsPerSecond: 1.5,
      },
      { shape: CROWD, faults: ['crash', 'partition', 'reshape', 'client-crash'], faultsPerSecond: 1 },
      {
        shape: { ...TWO_CHAINS, ...CROWD },
        faults: ['slot-moves', 'client-crash', 'pause', 'wall-jump'],
        faultsPerSecond: 1,
      },
    ],
  },
  /** Slots move between chains while clients pipeline writes. */
  slots: {
    shape: { ...ONE_CHAIN, ...TWO_CHAINS, clients: 3, pipeliningClients: 3 },
    faultSeconds: 4,
    faultsPerSecond: 1.5,
    variants: [
      { faults: ['slot-moves'] },
      { faults: ['slot-moves', 'scale-chains', 'crash-in-move'] },
      { faults: ['slot-moves', 'outage-in-move', 'cut-in-move'] },
    ],
  },
  /**
   * Redis clients use listeners and proxies. The variant without faults checks that a long request does not
   * get a member dropped.
   */
  redis: {
    shape: { ...ONE_CHAIN, ...ONE_QUIET_CLIENT, chains: 2 },
    redis: true,
    faultSeconds: 10,
    faultsPerSecond: 0.6,
    variants: [
      { faults: [] },
      { faults: ['slot-moves', 'scale-chains'] },
      { faults: ['operator', 'reshape', 'crash', 'link-break'] },
    ],
  },
  /** A storm of Raft elections among the coordinators, without data servers. */
  elections: { faultSeconds: 10, variants: [{ faults: ['elections'] }] },
  /** Sessions and watches of the znode tree move between the coordinators. */
  znodes: {
    shape: {
      ...ONE_CHAIN,
      ...ONE_QUIET_CLIENT,
      coordinators: 3,
      servers: 1,
      znodeClients: 5,
      znodeThinkMs: [3, 60],
    },
    faultSeconds: 5,
    faultsPerSecond: 1.5,
    variants: [
      { faults: ['harsh-raft', 'link-break'] },
      { faults: ['harsh-raft', 'crash', 'client-crash', 'client-burst'] },
    ],
  },
  /** The coordinators lose their data, or the coordinators of another cluster answer in their place. */
  recovery: {
    shape: { ...ONE_CHAIN, coordinators: 3, clients: 2, thinkMs: [50, 500] },
    faultSeconds: 6,
    faultsPerSecond: 0.5,
    variants: [
      { faults: ['other-coordinators'] },
      { faults: ['coordinators-emptied'] },
      { faults: ['coordinators-restored'] },
      { faults: ['node-set-back'] },
    ],
  },
  /** A chain goes on from a server that lacks acknowledged writes, and its clients keep running. */
  resets: {
    shape: { ...ONE_CHAIN, replicationFactor: 3, sharedUser: true, plainClients: 0.25 },
    faultSeconds: 4,
    faultsPerSecond: 2,
    variants: [
      { faults: ['override'] },
      { faults: ['override', 'client-crash', 'link-break'] },
      { shape: MIRRORS, faults: ['override'] },
      { shape: { ...CACHES, mirroringClients: 1 }, faults: ['override', 'client-pause'] },
      { shape: { chains: 2, replicationFactor: 2, mirroringClients: 1 }, faults: ['override', 'slot-moves'] },
    ],
  },
  /** Raft's followers read under leases, while leaders change, lease holders fail and clocks go wrong. */
  'quorum-leases': {
    shape: { ...ONE_CHAIN, replicationFactor: 3, hashes: true },
    faultSeconds: 5,
    faultsPerSecond: 1.5,
    variants: [
      { replication: 'raft-quorum-leases', faults: ['server-cut', 'partition', 'one-way', 'clock-rate'] },
      { replication: 'raft-quorum-leases', faults: ['crash', 'link-break', 'server-cut', 'hung-disk'] },
      { replication: 'raft-quorum-leases', faults: ['suspend', 'pause', 'slow-link', 'wall-jump'] },
      {
        replication: 'raft-quorum-leases',
        shape: { servers: 5, replicationFactor: 5, chains: 2 },
        faults: ['distance', 'crash', 'partition', 'clock-rate'],
      },
    ],
  },
  /** The protocols that we compare CRAQ with. */
  protocols: {
    shape: ONE_CHAIN,
    faultSeconds: 3,
    faultsPerSecond: 1.5,
    variants: OTHER_PROTOCOLS.flatMap((replication): ProfileVariant[] => [
      { replication, faults: ['crash', 'power-cut', 'link-break', 'slow-disk'] },
      { replication, faults: ['long-pause', 'partition', 'one-way', 'suspend'] },
    ]),
  },
} as const satisfies Readonly<Record<string, SimulationProfile>>

export type ProfileName = keyof typeof SIMULATION_PROFILES
export const PROFILE_NAMES = Object.keys(SIMULATION_PROFILES) as readonly ProfileName[]
