/**
 * The description of an experiment: a JSON file, the flags of `catenary compare`, or both. A flag has the
 * name of its field. `catenary compare --help` and docs/comparing/EXPERIMENTS.md explain the fields.
 */
import * as v from 'valibot'
import {
  nonArrayObjectSchema,
  parseWithSchemaOrThrow,
  recordSchema,
  type SchemaOutput,
} from '../../../protocol/json.ts'
import { YCSB_WORKLOAD_LETTERS } from '../workload/workloads.ts'
import { simulatedHardwareCostsSchema } from './costs.ts'
import { ExperimentError } from './experiment-error.ts'
import { METRIC_NAMES } from './metrics.ts'
import { SWEEP_PARAMETER_NAMES } from './parameters.ts'

export const DURABILITY_LEVELS = ['durable', 'relaxed', 'memory'] as const
export const KEY_DISTRIBUTIONS = ['uniform', 'zipfian', 'latest'] as const
export const REQUEST_ROUTING_POLICIES = ['spread', 'nearest', 'own'] as const
export const PLACEMENTS = ['best', 'given'] as const

const numberOrText = v.union([v.number(), v.string()])
/** The values of a numeric setting. `parseSweepParameterValues` checks them further. */
const sweepValuesSchema = v.optional(
  v.union([numberOrText, v.array(numberOrText)], 'a number, a list of numbers, or a range such as "1..64"'),
)
const textListSchema = v.optional(v.array(v.string()))
const numberInRange = (min: number, max: number) =>
  v.message(v.pipe(v.number(), v.minValue(min), v.maxValue(max)), `a number from ${min} to ${max}`)
const integerInRange = (min: number, max: number) =>
  v.pipe(numberInRange(min, max), v.integer('a whole number'))

/** The fields that can differ between the cases of one experiment. */
const SETTINGS = {
  replicas: sweepValuesSchema,
  chains: sweepValuesSchema,
  durability: v.optional(v.picklist(DURABILITY_LEVELS)),
  cpu: sweepValuesSchema,

  workload: v.optional(v.string()),
  reads: sweepValuesSchema,
  ycsb: v.optional(v.picklist(YCSB_WORKLOAD_LETTERS)),
  keys: v.optional(v.picklist(KEY_DISTRIBUTIONS)),
  skew: sweepValuesSchema,
  writeSkew: sweepValuesSchema,
  records: sweepValuesSchema,
  values: sweepValuesSchema,

  outstanding: sweepValuesSchema,
  rate: sweepValuesSchema,
  speed: sweepValuesSchema,
  clients: sweepValuesSchema,
  shares: textListSchema,
  route: v.optional(v.picklist(REQUEST_ROUTING_POLICIES)),

  delay: sweepValuesSchema,
  bandwidth: sweepValuesSchema,
  regions: textListSchema,
  placement: v.optional(v.picklist(PLACEMENTS)),
  site: textListSchema,
  link: textListSchema,
  disk: textListSchema,

  slow: textListSchema,
  kill: textListSchema,

  seconds: v.optional(numberInRange(0.05, 3600)),
  show: v.optional(v.pipe(v.array(v.picklist(METRIC_NAMES)), v.nonEmpty('a list with at least one metric'))),
}

const CASE_FIELDS = { name: v.string(), ...SETTINGS }

const EXPERIMENT_FIELDS = {
  title: v.optional(v.string()),
  /** Remarks that the report prints, such as the source of a paper's figure. */
  note: v.optional(v.string()),
  protocols: v.optional(v.array(v.string())),
  /** The path of a recorded trace, which replaces the generated workload. */
  trace: v.optional(v.string()),
  /** The seconds of the trace that count, such as `60..90`. */
  window: v.optional(v.string()),
  /** The path of a table of round trips. */
  latencies: v.optional(v.string()),
  ...SETTINGS,
  vary: v.optional(v.picklist(SWEEP_PARAMETER_NAMES)),
  cases: v.optional(
    v.pipe(v.array(strictObjectSchema(CASE_FIELDS)), v.nonEmpty('a list with at least one case')),
  ),
  starts: v.optional(integerInRange(1, 100)),
  rounds: v.optional(integerInRange(1, 1000)),
  warmUp: v.optional(numberInRange(0, 600)),
  seed: v.optional(integerInRange(0, 2 ** 31)),
  simulate: v.optional(v.boolean()),
  costs: v.optional(simulatedHardwareCostsSchema),
  /** The points `[x, y]` that a paper reports for each protocol, for the first metric of the first case. */
  published: v.optional(recordSchema(v.array(v.strictTuple([v.number(), v.number()], 'a pair of numbers')))),
}

const descriptionSchema = strictObjectSchema(EXPERIMENT_FIELDS)

export type ExperimentDescription = SchemaOutput<typeof descriptionSchema>
export type ExperimentCaseSettings = Pick<ExperimentDescription, keyof typeof SETTINGS>

/**
 * Checks the fields of a description and their types. `buildExperiment` checks what their values mean.
 *
 * @throws {ExperimentError} a field is unknown, or has a wrong type.
 */
export function parseExperimentDescription(data: unknown): ExperimentDescription {
  return parseWithSchemaOrThrow(
    descriptionSchema as v.GenericSchema<unknown, ExperimentDescription>,
    data,
    ({ where, what }) => new ExperimentError(where === '' ? what : `${where}: ${what}`),
  )
}

/** An object in which an unknown field is an error, so that a misspelled setting is never ignored. */
function strictObjectSchema<Entries extends v.ObjectEntries>(entries: Entries) {
  return v.pipe(
    nonArrayObjectSchema,
    v.transform((data): unknown => data), // only widens the type, so that `strictObject` may follow
    v.strictObject(entries, `one of the fields ${Object.keys(entries).join(', ')}`),
  )
}

/** Pairs of settings that exclude each other. An experiment may have at most one setting of each pair. */
export const MUTUALLY_EXCLUSIVE_SETTINGS = [
  ['reads', 'ycsb'],
  ['workload', 'ycsb'],
  ['keys', 'skew'],
  ['outstanding', 'rate'],
  ['outstanding', 'shares'],
  ['regions', 'replicas'],
  ['regions', 'clients'],
  ['regions', 'site'],
] as const

/** Returns the experiment of a file, changed by flags. A flag also replaces the setting in each case. */
export function overrideExperimentWithFlags(
  file: ExperimentDescription,
  flags: ExperimentDescription,
): ExperimentDescription {
  const removed = [
    ...(flags.workload === undefined ? [] : SETTINGS_OF_WORKLOAD),
    ...(flags.trace === undefined ? [] : SETTINGS_OF_TRACE),
  ]
  const cases = file.cases?.map((experimentCase) =>
    overrideExperimentSettings(without(experimentCase, removed), settingsIn(flags)),
  )
  return { ...overrideExperimentSettings(without(file, removed), flags), ...(cases && { cases }) }
}

/** The settings that a published workload sets or excludes. The flag `--workload` overrides them all. */
const SETTINGS_OF_WORKLOAD = ['rate', 'outstanding', 'reads', 'values', 'skew', 'keys']

/** The settings that a trace excludes. The flag `--trace` overrides them all. */
export const SETTINGS_OF_TRACE = [
  'workload',
  'reads',
  'ycsb',
  'keys',
  'skew',
  'writeSkew',
  'records',
  'outstanding',
  'rate',
  'seconds',
] as const

/** Returns a copy without the named settings. Every setting is optional, so the copy is still a `Base`. */
const without = <Base extends object>(base: Base, names: readonly string[]) =>
  Object.fromEntries(Object.entries(base).filter(([name]) => !names.includes(name))) as Base

const settingsIn = (description: ExperimentDescription): ExperimentCaseSettings =>
  Object.fromEntries(Object.entries(description).filter(([name]) => name in SETTINGS))

/**
 * Returns `base` with the settings of `changes`. A new setting also removes the settings that it excludes.
 * `regions` is never removed, because the experiment would silently lose all its distances.
 */
export function overrideExperimentSettings<Base extends ExperimentCaseSettings>(
  base: Base,
  changes: Partial<Base> | ExperimentCaseSettings,
): Base {
  const given = Object.entries(changes).filter(([, value]) => value !== undefined)
  const affected: readonly string[] = MUTUALLY_EXCLUSIVE_SETTINGS.filter((pair) =>
    pair.some((name) => changes[name] !== undefined),
  ).flat()
  const kept = without(
    base,
    affected.filter((name) => name !== 'regions'),
  )
  return { ...kept, ...Object.fromEntries(given) }
}
