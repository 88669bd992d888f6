/** What work costs on the simulated machines. */
import * as v from 'valibot'

const micros = v.pipe(v.number(), v.minValue(0, 'a time from 0 on'))

export const costsSchema = v.strictObject({
  /** The CPU time of a replica for each request of a client. */
  requestUs: micros,
  /** The CPU time of a replica for each message that it sends to, or receives from, another replica. */
  messageUs: micros,
  syncUs: micros,
})
export type Costs = Readonly<v.InferOutput<typeof costsSchema>>

export const DEFAULT_COSTS: Costs = { requestUs: 100, messageUs: 50, syncUs: 250 }

/** Describes the costs for the caption of a chart. */
export const costsText = ({ requestUs, messageUs, syncUs }: Costs): string =>
  `${requestUs} µs of CPU time for a request, ${messageUs} µs for a message, ${syncUs} µs for a sync`
