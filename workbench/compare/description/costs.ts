/**
 * The costs of work on the simulated machines. The costs are the same for every protocol, because they depend
 * only on requests, messages and bytes. Each replica has one CPU core. Clients and coordinators need no CPU
 * time. All times are in microseconds.
 */
import * as v from 'valibot'
import { nonArrayObjectSchema } from '../../../protocol/json.ts'

export interface SimulatedHardwareCosts {
  /** The CPU time that a replica needs for each read that it gets from a client. */
  readonly readUs: number
  /** The CPU time that a replica needs for each write that it gets from a client. */
  readonly writeUs: number
  /** The CPU time that a replica needs for each value that it puts into its store. */
  readonly storeUs: number
  /** The CPU time to send or to receive one message. A message may be a batch. */
  readonly messageUs: number
  /** The CPU time to send or to receive 1,000 bytes. */
  readonly kilobyteUs: number
  /** The duration of one sync of the disk, however much data it covers. It needs no CPU time. */
  readonly syncUs: number
  /** The one-way latency of every message. An experiment may add a delay for single links. */
  readonly latencyUs: number
  /** Whether a process handles all waiting events before it sends anything, as a real one does. */
  readonly batching: boolean
}

/** The default costs. They are not measured: they are round numbers for a slow CPU, an SSD and a LAN. */
export const DEFAULT_SIMULATED_HARDWARE_COSTS: SimulatedHardwareCosts = {
  readUs: 10,
  writeUs: 15,
  storeUs: 10,
  messageUs: 15,
  kilobyteUs: 2,
  syncUs: 250,
  latencyUs: 50,
  batching: true,
}

/** The highest value that an experiment may give to any cost. */
const COST_US_MAX = 100_000
const microsecondsSchema = v.optional(
  v.message(
    v.pipe(v.number(), v.minValue(0), v.maxValue(COST_US_MAX)),
    `microseconds from 0 to ${COST_US_MAX}`,
  ),
)

const COST_SCHEMAS = {
  readUs: microsecondsSchema,
  writeUs: microsecondsSchema,
  storeUs: microsecondsSchema,
  messageUs: microsecondsSchema,
  kilobyteUs: microsecondsSchema,
  syncUs: microsecondsSchema,
  latencyUs: microsecondsSchema,
  batching: v.optional(v.boolean()),
}

/** Validates the costs in an experiment's description. Each cost is optional. */
export const simulatedHardwareCostsSchema = v.pipe(
  nonArrayObjectSchema,
  v.transform((data): unknown => data), // only widens the type, so that `strictObject` may follow
  v.strictObject(COST_SCHEMAS, `one of the fields ${Object.keys(COST_SCHEMAS).join(', ')}`),
)

/** Fills in the default of each cost that is not given. */
export function withDefaultHardwareCosts(
  given: { readonly [Name in keyof SimulatedHardwareCosts]?: SimulatedHardwareCosts[Name] | undefined } = {},
): SimulatedHardwareCosts {
  const defined = Object.entries(given).filter(([, value]) => value !== undefined)
  return { ...DEFAULT_SIMULATED_HARDWARE_COSTS, ...Object.fromEntries(defined) }
}

/** Describes the costs for the caption of a chart. */
export function describeSimulatedHardwareCosts(costs: SimulatedHardwareCosts): string {
  const { readUs, writeUs, storeUs, messageUs, kilobyteUs, syncUs, latencyUs, batching } = costs
  const cpu = `read ${readUs}, write ${writeUs}, stored value ${storeUs}, message ${messageUs}, kB ${kilobyteUs}`
  return `assumed costs in µs: ${cpu}, sync ${syncUs}, network ${latencyUs}${batching ? '' : ', no batching'}`
}
