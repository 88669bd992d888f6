/** The terminal interface of `catenary compare`: the plan, progress, a table, a report and an exit status. */

import { setMaxListeners } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ALL_SYSTEMS } from '../../compare/all-systems.ts'
import { durationText, planMs, visitMs } from '../../compare/estimate.ts'
import { commitOf, describeMachine } from '../../compare/machine.ts'
import { makePlan, type Plan } from '../../compare/plan.ts'
import { ProgressBar } from '../../compare/progress.ts'
import { comparisonFiles } from '../../compare/report/markdown.ts'
import type { Figure, PlanOptions, Results } from '../../compare/results.ts'
import { planText, runPlan, visitKey } from '../../compare/runner.ts'
import { ResultsStore, readResults } from '../../compare/store-results.ts'
import { headlineTables, problemLines } from '../../compare/table.ts'
import { runnerTools } from '../../compare/tools.ts'
import { UsageError } from '../arguments.ts'
import { abortOnSignal, INTERRUPTED, say, table } from '../output.ts'

interface CompareOptions {
  readonly plan: PlanOptions
  readonly paper: boolean
  readonly out: string
  readonly data: string | null
  readonly planOnly: boolean
  /** The command line as it was typed. */
  readonly command: string
}

const RESULTS = 'results.json'

/** Runs a comparison. @returns the exit status. */
export async function runCompare(options: CompareOptions): Promise<number> {
  refuseUnknown(options.plan.systems)
  const plan = planOf(options.plan)
  const present = await presentPart(plan)
  say(planText(present, planMs(present)))
  if (options.planOnly) {
    say(visitTable(present))
    return 0
  }
  const out = resolve(options.out)
  mkdirSync(out, { recursive: true })
  const data = resolve(options.data ?? join(out, 'data'))
  const store = new ResultsStore(join(out, RESULTS), {
    began: new Date().toISOString(),
    command: options.command,
    commit: ownCommit(),
    machine: describeMachine(data),
    rounds: plan.rounds,
    asked: { plan: options.plan, paper: options.paper },
  })
  return carryOut({ plan, present, store, out, data, asked: options })
}

/**
 * Continues an interrupted run with its original options.
 * @param path - its results.json, which is extended.
 * @returns the exit status.
 */
export async function resumeCompare(path: string, data: string | null): Promise<number> {
  const before = readResults(path)
  const { asked } = before
  if (asked === undefined)
    throw new UsageError(`--resume: ${path} does not say what was asked for; an older version wrote it`)
  if (before.ended !== null)
    throw new UsageError(
      `--resume: ${path} is complete; \`catenary compare --markdown ${path}\` writes its report again`,
    )
  const store = ResultsStore.resume(resolve(path), before, ownCommit())
  const plan = planOf(asked.plan)
  const present = await presentPart(plan)
  const left = {
    ...present,
    visits: present.visits.filter((visit) => !store.results.finished.includes(visitKey(visit))),
  }
  say(`goes on with ${before.command}`)
  say(`${left.visits.length} of ${present.visits.length} visits are left: ${durationText(planMs(left))}`)
  const out = dirname(resolve(path))
  return carryOut({ plan, present, store, out, data: resolve(data ?? join(out, 'data')), asked })
}

async function carryOut(run: {
  readonly plan: Plan
  readonly present: Plan
  readonly store: ResultsStore
  readonly out: string
  readonly data: string
  readonly asked: { readonly plan: PlanOptions; readonly paper: boolean }
}): Promise<number> {
  const { plan, present, store, out, data, asked } = run
  say(`results and report: ${out} (kept after each point; Ctrl-C stops cleanly, --resume goes on)`)
  const signal = abortOnSignal()
  setMaxListeners(0, signal) // each of the hundreds of load processes adds a listener
  const progress = new ProgressBar({ ...present, rounds: plan.rounds })
  try {
    const tools = runnerTools(data)
    const outcome = await runPlan({ plan, systems: ALL_SYSTEMS, store, tools, progress, signal })
    progress.end()
    if (asked.paper && outcome === 'done') await addFigures(store, asked.plan.quick, signal)
    if (!signal.aborted) store.results.ended = new Date().toISOString()
  } finally {
    progress.end()
    rmSync(data, { recursive: true, force: true, maxRetries: 10 })
  }
  return finish(store, out, signal.aborted)
}

const ownCommit = () => commitOf(fileURLToPath(new URL('../..', import.meta.url)))

function finish(store: ResultsStore, out: string, isInterrupted: boolean): number {
  store.save()
  const { results } = store
  const report = writeReport(results, out)
  if (results.points.length > 0) say(`\n${headlineTables(results)}`)
  if (results.problems.length > 0) say(`\nNot measured, and why\n${problemLines(results)}`)
  say(`\nReport:  ${report}\nNumbers: ${join(out, RESULTS)}`)
  if (isInterrupted) {
    say(
      `Interrupted: ${results.points.length} points are kept; everything that was started has been stopped. To go on:\n  catenary compare --resume ${join(out, RESULTS)}`,
    )
    return INTERRUPTED
  }
  return results.problems.length > 0 ? 1 : 0
}

/**
 * Returns the benchmark plan without the stores that are not available on this machine, so that the time
 * estimate is right. The report still lists them as missing.
 */
async function presentPart(plan: Plan): Promise<Plan> {
  const missing = new Set<string>()
  for (const system of ALL_SYSTEMS) if ((await system.missing()) !== null) missing.add(system.id)
  return { ...plan, visits: plan.visits.filter(({ system }) => !missing.has(system)) }
}

function planOf(options: PlanOptions): Plan {
  const plan = makePlan(ALL_SYSTEMS, options)
  if (plan.visits.length === 0)
    throw new UsageError('nothing to measure: the chosen systems take no part in the chosen experiments')
  return plan
}

function refuseUnknown(systems: readonly string[] | null): void {
  for (const id of systems ?? [])
    if (!ALL_SYSTEMS.some((system) => system.id === id))
      throw new UsageError(
        `--systems: ${JSON.stringify(id)} is none of ${ALL_SYSTEMS.map((system) => system.id).join(', ')}`,
      )
}

/**
 * Adds reproductions of the research papers' figures to the results. They are computed twice: for machines
 * like those in the papers, and from the measurements on this machine.
 */
async function addFigures(store: ResultsStore, quick: boolean, signal: AbortSignal): Promise<void> {
  const { measuredFigures, paperFigures } = await import('../../compare/paper/figures.ts')
  const figures: Figure[] = []
  for (const made of [paperFigures({ quick }), measuredFigures(store.results, quick)])
    for (const figure of made) {
      say(`paper: ${figure.id}`)
      figures.push(figure)
      store.results.figures = figures
      store.save()
      await new Promise((resolve) => setImmediate(resolve)) // yield, so that signals are handled
      if (signal.aborted) return
    }
}

function visitTable(plan: Plan): string {
  const conditions = new Map<string, { row: (string | number)[]; points: number; ms: number }>()
  for (const visit of plan.visits) {
    const { system, durability, replicas, chains, points } = visit
    const experiments = new Set(points.flatMap((point) => point.experiments))
    const isFailure = experiments.has('failure')
    const key = JSON.stringify([system, durability, replicas, chains, isFailure])
    const before = conditions.get(key)
    conditions.set(key, {
      row: before?.row ?? [system, durability, replicas, chains, [...experiments].join(', ')],
      points: (before?.points ?? 0) + points.length,
      ms: (before?.ms ?? 0) + visitMs(visit),
    })
  }
  return table(
    ['system', 'durability', 'replicas', 'chains', 'experiments', 'measured', 'takes'],
    [...conditions.values()].map(({ row, points, ms }) => [...row, points, durationText(ms)]),
  )
}

export async function listSystems(): Promise<void> {
  const rows = await Promise.all(
    ALL_SYSTEMS.map(async (system) => [system.id, system.title, (await system.missing()) ?? 'ready']),
  )
  say(table(['--systems', 'what it is', ''], rows))
}

export function writeMarkdown(from: string, out: string): void {
  say(writeReport(readResults(from), out))
}

/** Writes COMPARISON.md and its pictures. @returns the path of the page. */
function writeReport(results: Results, out: string): string {
  for (const { path, text } of comparisonFiles(results)) {
    const file = join(out, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
  }
  return resolve(out, 'COMPARISON.md')
}
