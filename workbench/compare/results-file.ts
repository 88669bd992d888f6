/** Writes the results of a run as JSON, and reads them again. */
import * as v from 'valibot'
import {
  countSchema,
  parseJsonOrThrow,
  parseJsonWithSchema,
  recordSchema,
  type Schema,
} from '../../protocol/json.ts'
import { parseExperimentDescription } from './description/description.ts'
import { ExperimentError } from './description/experiment-error.ts'
import { type ExperimentResults, RESULTS_FORMAT_VERSION } from './results.ts'
import { convertOldDescription } from './results-old-descriptions.ts'
import { convertResultsOfVersion1, resultsOfVersion1Schema } from './results-version-1.ts'

/** Returns JSON with one line for each slice. Non-integer numbers in a slice keep five significant digits. */
export function serializeResults({ slices, ...rest }: ExperimentResults): string {
  const shorten = (_: string, value: unknown) =>
    typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(5)) : value
  const { inputs } = rest
  // The requests of a trace are not kept. Its summary is all that a report needs.
  const kept =
    inputs?.trace === undefined
      ? rest
      : { ...rest, inputs: { ...inputs, trace: { summary: inputs.trace.summary } } }
  const fields = Object.entries(kept).map(([name, value]) => `"${name}": ${JSON.stringify(value)}`)
  const lines = slices.map((slice) => JSON.stringify(slice, shorten))
  return `{\n${fields.join(',\n')},\n"slices": [\n${lines.join(',\n')}\n]\n}\n`
}

const { array, boolean, looseObject, nullable, number, optional, string } = v
const latencies = nullable(
  looseObject({
    count: countSchema,
    meanUs: optional(number()),
    p50Us: number(),
    p99Us: number(),
    maxUs: number(),
  }),
)
const requests = { errors: countSchema, all: latencies, reads: latencies, writes: latencies }
const machine = { cpu: string(), cores: countSchema, node: string(), fdatasyncUs: number() }
const counts = { reads: countSchema, writes: countSchema }
const span = { ...counts, fromMs: number(), lengthMs: v.pipe(number(), v.gtValue(0)) }
const traceSummary = looseObject({
  ...span,
  valueBytes: nullable(number()),
  skew: nullable(number()),
  hasClients: boolean(),
  origins: array(looseObject({ ...counts, site: nullable(string()) })),
  readsByGap: array(countSchema),
  leftOut: array(v.tuple([string(), countSchema])),
  window: nullable(looseObject({ ...span, keyCount: countSchema })),
})

/** Checks the fields that a report uses. */
const resultsSchema = looseObject({
  version: v.picklist(
    [2, 3, RESULTS_FORMAT_VERSION],
    `version 1 to ${RESULTS_FORMAT_VERSION} of the results`,
  ),
  description: v.pipe(v.unknown(), v.transform(parseExperimentDescription)),
  inputs: optional(
    looseObject({
      trace: optional(looseObject({ summary: traceSummary })),
      roundTrips: optional(array(v.tuple([string(), string(), number()]))),
    }),
  ),
  command: string(),
  began: string(),
  commit: string(),
  machine: nullable(looseObject(machine)),
  hosts: optional(array(looseObject({ address: string(), ...machine }))),
  servers: nullable(array(string())),
  systems: array(looseObject({ id: string(), version: string(), durability: string() })),
  problems: array(looseObject({ contender: string(), what: string() })),
  slices: array(
    looseObject({
      contender: string(),
      isControl: boolean(),
      point: countSchema,
      start: countSchema,
      stage: optional(countSchema),
      round: countSchema,
      perSecond: number(),
      ...requests,
      percentilesUs: optional(looseObject({ reads: array(number()), writes: array(number()) })),
      sites: optional(recordSchema(looseObject(requests))),
      isCapped: optional(boolean()),
      isCold: optional(boolean()),
      dirtyShare: optional(number()),
      cpuUs: nullable(array(number())),
      coordinatorCpuUs: optional(number()),
      clientCpuShare: nullable(number()),
      machineCpuShare: nullable(number()),
      loopUs: optional(number()),
      timeline: nullable(array(looseObject({ atMs: number(), ...requests }))),
      events: array(looseObject({ atMs: number(), what: string() })),
    }),
  ),
})

/** @throws {ExperimentError} the text is not what any release has saved as results. */
export function parseResults(text: string): ExperimentResults {
  const refuse = (problem: string) =>
    new ExperimentError(`these are not the results of a comparison: ${problem}`)
  if (parseJsonWithSchema(v.object({ version: v.literal(1) }), text) !== null)
    return convertResultsOfVersion1(parseJsonOrThrow(resultsOfVersion1Schema, text, refuse))
  const { version, description, ...rest } = parseJsonOrThrow(
    resultsSchema as Schema<unknown>,
    text,
    refuse,
  ) as Omit<ExperimentResults, 'version'> & { readonly version: number }
  const meaning =
    version === RESULTS_FORMAT_VERSION ? { description } : convertOldDescription(description, version)
  return { ...rest, version: RESULTS_FORMAT_VERSION, ...meaning }
}
