/** The options of a run on the page. */
import * as v from 'valibot'
import type { SchemaOutput } from '../../../../protocol/json.ts'
import { integerInRangeSchema, numberInRangeSchema } from './field-schemas.ts'
import { DEMONSTRATED_MUTANT_NAMES } from './mutants.ts'

export const BOARD_OPTIONS_SCHEMA = v.strictObject({
  /** The seed of all random numbers. */
  seed: integerInRangeSchema(0, 2 ** 32 - 1),
  servers: integerInRangeSchema(1, 7),
  coordinators: v.picklist([1, 3, 5]),
  /** The number of clients. They are named `client-1`, `client-2` and so on. */
  clients: integerInRangeSchema(1, 8),
  chains: integerInRangeSchema(1, 3),
  /** Wanted number of members of each chain, at most `servers`. The other servers are spares. */
  replicationFactor: integerInRangeSchema(1, 7),
  /** With `chain`, only the tail serves strong reads (van Renesse and Schneider). `abd` uses quorums. */
  replication: v.picklist(['craq', 'chain', 'abd', 'abd-no-write-back']),
  sessionTimeoutMs: integerInRangeSchema(500, 60_000),
  /** The mean one-way latency. Each message takes between 0.5 and 1.5 times this value. */
  latencyMs: numberInRangeSchema(0.1, 200),
  /** Time that a disk takes to make a record durable. */
  fsyncMs: numberInRangeSchema(0.05, 500),
  /** If this is `memory`, writes do not wait for the disk, so a power cut can lose them. */
  durability: v.picklist(['sync', 'interval', 'memory']),
  /** If true, clients generate requests automatically. */
  workload: v.boolean(),
  /**
   * If true, each client has a session, as a real one does. A retried write is then applied only once, and
   * the tail answers writes. The first entries of the log open these sessions.
   */
  exactlyOnce: v.boolean(),
  /** If true, the last client has a mirror of the key x. */
  mirror: v.boolean(),
  /** A coordinator takes a snapshot after this many entries. */
  snapshotEntries: integerInRangeSchema(20, 100_000),
  /** The protocol rule that is switched off. */
  mutant: v.nullable(v.picklist(DEMONSTRATED_MUTANT_NAMES, 'is not a rule that can be left out')),
})

export type BoardOptions = SchemaOutput<typeof BOARD_OPTIONS_SCHEMA>

export const DEFAULT_BOARD_OPTIONS: BoardOptions = {
  seed: 1,
  servers: 3,
  coordinators: 3,
  clients: 2,
  chains: 1,
  replicationFactor: 3,
  replication: 'craq',
  sessionTimeoutMs: 4000,
  latencyMs: 20,
  fsyncMs: 2,
  durability: 'sync',
  workload: false,
  exactlyOnce: false,
  mirror: false,
  snapshotEntries: 1000,
  mutant: null,
}

/**
 * The length of a lease on the board, which runs in slow motion. A real lease is much shorter, and a real
 * server has one only while it has readers.
 */
export const SLOW_MOTION_LEASE_MS = 2000
