/**
 * The costs of work on the simulated machines. The costs are the same for every protocol, because they depend
 * only on requests, messages and bytes. Each replica has one core. Clients and coordinators need no CPU time.
 */
import * as v from 'valibot'
import { nonArrayObjectSchema } from '../../../protocol/json.ts'

export interface SimulatedHardwareCosts {
  /** The CPU time of the replica that gets a read from a client. */
  readonly readUs: number
  /** The CPU time of the replica that gets a write from a client. */
  readonly writeUs: number
  /** The CPU time of every replica for each value that it puts into its store. */
  readonly storeUs: number
  /** The CPU time to send or to receive one message. A message may be a batch. */
  readonly messageUs: number
  /** The CPU time to send or to receive 1,000 bytes. */
  readonly kilobyteUs: number
  /** The time of one sync of the disk, whatever its size. It needs no CPU time. */
  readonly syncUs: number
  /** The time that a message takes one way, before the delay of its link is added. */
  readonly latencyUs: number
  /** Whether a process handles all waiting events before it sends anything, as a real one does. */
  readonly batching: boolean
}

/** These costs are assumed, and not measured. They are round numbers for a slow core, an SSD and a LAN. */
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

const US_MAX = 100_000
const microsecondsSchema = v.optional(
  v.message(v.pipe(v.number(), v.minValue(0), v.maxValue(US_MAX)), `microseconds from 0 to ${US_MAX}`),
)

const FIELDS = {
  readUs: microsecondsSchema,
  writeUs: microsecondsSchema,
  storeUs: microsecondsSchema,
  messageUs: microsecondsSchema,
  kilobyteUs: microsecondsSchema,
  syncUs: microsecondsSchema,
  latencyUs: microsecondsSchema,
  batching: v.optional(v.boolean()),
}

export const simulatedHardwareCostsSchema = v.pipe(
  nonArrayObjectSchema,
  v.transform((data): unknown => data), // only widens the type, so that `strictObject` may follow
  v.strictObject(FIELDS, `one of the fields ${Object.keys(FIELDS).join(', ')}`),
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
