/**
 * Converts results of version 1. Such a file has no description, but a list of points: each is one system,
 * one way to read from it, and one load. Each load becomes a case. Each system and way of reading becomes a
 * contender that exists only in these results, because today's contenders are set up differently.
 */
import * as v from 'valibot'
import { countSchema, recordSchema, type SchemaOutput } from '../../protocol/json.ts'
import { DURABILITY_LEVELS, type ExperimentCaseSettings } from './description/description.ts'
import { type ExperimentResults, RESULTS_FORMAT_VERSION, type TimeSliceResult } from './results.ts'
import { YCSB_WORKLOAD_LETTERS } from './workload/workloads.ts'

const { array, nullable, number, object, optional, string } = v
const latencies = object({
  count: countSchema,
  meanUs: number(),
  p50Us: number(),
  p99Us: number(),
  maxUs: number(),
})
const runSchema = object({
  load: object({
    seconds: number(),
    perSecond: number(),
    errors: countSchema,
    all: latencies,
    byType: recordSchema(latencies),
    clientCpuSeconds: number(),
  }),
})
const pointSchema = object({
  system: string(),
  experiment: string(),
  /** The way of reading, such as `any replica`. */
  variant: string(),
  level: string(),
  workload: object({
    name: string(),
    shares: recordSchema(number()),
    keys: v.variant('type', [
      object({ type: v.picklist(['uniform', 'zipfian', 'latest']) }),
      object({ type: v.literal('hot'), keys: countSchema }),
    ]),
    recordCount: countSchema,
    valueBytes: countSchema,
  }),
  loop: v.variant('type', [
    object({ type: v.literal('closed'), outstanding: countSchema }),
    object({ type: v.literal('open'), perSecond: number() }),
  ]),
  /** The number of replicas, chains or keys, if the experiment varies one of them. */
  x: nullable(number()),
  /** Each run had a cluster of its own. */
  runs: array(runSchema),
})
const systemSchema = object({
  id: string(),
  title: string(),
  kind: string(),
  version: string(),
  replicas: countSchema,
  durability: string(),
  group: optional(v.picklist(DURABILITY_LEVELS), 'durable'),
  flags: array(string()),
  client: string(),
})

export const resultsOfVersion1Schema = object({
  began: string(),
  ended: nullable(string()),
  command: string(),
  commit: string(),
  machine: object({
    cpu: string(),
    cores: countSchema,
    memoryGiB: number(),
    kernel: string(),
    node: string(),
    fileSystem: string(),
    fdatasyncUs: number(),
  }),
  systems: array(systemSchema),
  points: array(pointSchema),
  problems: array(object({ system: string(), what: string() })),
})
type OldResults = SchemaOutput<typeof resultsOfVersion1Schema>
type OldPoint = SchemaOutput<typeof pointSchema>

const NOTE =
  'These results were converted from version 1. Their timelines, CPU times and figures of papers are only in the saved file.'

const contenderName = ({ system, variant }: OldPoint): string => `${system}, ${variant}`

export function convertResultsOfVersion1(old: OldResults): ExperimentResults {
  const { began, ended, command, commit, machine, points } = old
  const systemOf = (point: OldPoint) => old.systems.find(({ id }) => id === point.system)
  const caseOf = (point: OldPoint) => ({
    name: `${point.experiment}, ${point.workload.name}`,
    durability: systemOf(point)?.group ?? 'durable',
    ...settingsOf(point),
  })
  const pointsByCase = [...Map.groupBy(points, (point) => JSON.stringify(caseOf(point))).values()]
  const cases = pointsByCase.flatMap((ofCase, i) => {
    const replicas = Math.max(...ofCase.map((point) => systemOf(point)?.replicas ?? 1))
    return ofCase
      .slice(0, 1)
      .map((point) => ({ replicas, ...caseOf(point), name: `${i + 1}. ${caseOf(point).name}` }))
  })
  const starts = Math.max(1, ...points.map(({ runs }) => runs.length))
  const onePointEach = [...new Map(points.map((point) => [contenderName(point), point]))]
  const titleOf = (point: OldPoint) => `${systemOf(point)?.title ?? point.system}, ${point.variant}`
  return {
    version: RESULTS_FORMAT_VERSION,
    description: { note: NOTE, starts, ...(cases.length > 0 && { cases }) },
    contenders: onePointEach.map(([name, point]) => ({
      kind: 'peer',
      name,
      title: titleOf(point),
      isLinearizable: point.level === 'linearizable',
    })),
    command,
    began,
    seconds: (Date.parse(ended ?? began) - Date.parse(began)) / 1000,
    commit,
    machine,
    servers: null,
    systems: onePointEach.flatMap(([id, point]) => {
      const system = systemOf(point)
      const kind = system?.kind === 'catenary' ? 'catenary' : 'peer'
      return system === undefined ? [] : { ...system, id, title: titleOf(point), kind }
    }),
    slices: pointsByCase.flatMap((ofCase, index) => ofCase.flatMap((point) => slicesOf(point, index))),
    problems: old.problems.map(({ system, what }) => ({ contender: system, what })),
  }
}

function settingsOf({ experiment, workload, loop, x }: OldPoint): ExperimentCaseSettings {
  const { name, shares, keys, recordCount, valueBytes } = workload
  const ycsb = YCSB_WORKLOAD_LETTERS.find((letter) => name.startsWith(`YCSB ${letter}`))
  return {
    ...(x !== null && ['chain-length', 'read-scaling'].includes(experiment) && { replicas: x }),
    ...(x !== null && experiment === 'chains' && { chains: x }),
    ...(ycsb === undefined ? { reads: Math.round(100 * (shares['read'] ?? 0)) } : { ycsb }),
    ...(keys.type === 'hot' ? { records: keys.keys } : { keys: keys.type, records: recordCount }),
    values: valueBytes,
    ...(loop.type === 'open' ? { rate: loop.perSecond } : { outstanding: loop.outstanding }),
    show: ['throughput', 'read-p99', 'write-p99'],
  }
}

const slicesOf = (point: OldPoint, index: number): TimeSliceResult[] =>
  point.runs.map(({ load: { seconds, perSecond, errors, all, byType, clientCpuSeconds } }, start) => ({
    contender: contenderName(point),
    isControl: false,
    point: index,
    start,
    round: 0,
    perSecond,
    errors,
    all: all.count === 0 ? null : all,
    reads: byType['read'] ?? byType['scan'] ?? null,
    writes: byType['update'] ?? byType['insert'] ?? byType['read-modify-write'] ?? null,
    cpuUs: null,
    clientCpuShare: clientCpuSeconds / seconds,
    machineCpuShare: null,
    timeline: null,
    events: [],
  }))
