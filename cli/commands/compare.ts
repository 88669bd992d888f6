import { EXPERIMENTS } from '../../compare/results.ts'
import { UsageError } from '../arguments.ts'
import { command } from '../command.ts'
import { numberWithin, wholeWithin } from '../numbers.ts'
import { flag, number, numberOr, text, textOr } from '../option-kinds.ts'
import { refuseOptions, refuseOtherOptions } from '../unused-options.ts'

export const compareCommand = command({
  command: 'compare',
  describe:
    'Measure Catenary beside etcd, ZooKeeper, JetStream and Redis on this machine, and write a report',
  options: {
    quick: flag('Measure for less than five minutes: one short round of the headline and a few mixes'),
    only: text(
      `Experiments, comma-separated: ${EXPERIMENTS.join(', ')}. Default: all of these. Or losses, alone: what applications lose when leaders are killed. Or elastic, alone: what clients notice while a cluster grows`,
    ),
    systems: text(
      'Systems, comma-separated; --list names them. They take part in every experiment that fits. Default: all that are installed, some in the headline alone',
    ),
    rounds: number(
      'How often each point is measured. Default: 5 for what the goals speak of, 1 to 3 for the rest; quick: 1',
    ),
    seconds: number(
      'How long each point is measured, and at most warmed. Default: 1, or longer than its warm-up took',
    ),
    values: numberOr(100, 'Bytes of a value'),
    outstanding: numberOr(64, 'Operations in flight, besides 1 and 256'),
    'delay-ms': numberOr(
      0,
      'With --only losses: additional time of each link between the servers of Redis Cluster, each way',
    ),
    long: flag('Also measure ten million keys'),
    paper: flag('Also repeat the figures of the CRAQ and Chain Replication papers (in virtual time)'),
    out: textOr(
      'catenary-comparison',
      'The folder for report.html and results.json; with --markdown, the documents’ folder',
    ),
    data: text('Directory for the data of all systems, on the disk to measure. Default: in --out'),
    resume: text('Continue the interrupted run of this results.json'),
    plan: flag('Show the plan and its duration'),
    list: flag('List the systems, and which are not installed'),
    report: text('Write report.html again, from this results.json; measure nothing'),
    markdown: text('Write COMPARISON.md and its pictures from this results.json; measure nothing'),
  },
  examples: {
    '$0 compare --quick': 'a first impression, and catenary-comparison/report.html',
    '$0 compare --rounds 1': 'everything once',
    '$0 compare': 'everything, round after round',
    '$0 compare --systems catenary-craq,etcd --only headline,failure': 'less',
    '$0 compare --only losses --rounds 3': 'three kills of each leader under real clients',
    '$0 compare --only elastic --out docs':
      'more replicas and chains under load; renews that part of docs/COMPARISON.md',
    '$0 compare --values 1000 --outstanding 256 --seconds 5': 'your own load',
    '$0 compare --resume catenary-comparison/results.json': 'what an interrupted run has left',
    '$0 compare --plan': 'what that would be, and how long',
    '$0 compare --markdown catenary-comparison/results.json --out docs': 'docs/COMPARISON.md',
  },
  epilogue:
    'Systems that are not installed are left out, and the report names them. Ctrl-C stops everything that was started, and keeps and reports finished measurements.\nExit status 0: everything was measured. 1: something was not, and the report says why. 130: interrupted.',
  handler: async (args) => {
    refuseUnused(args)
    const { runCompare, resumeCompare, listSystems, writeReportAgain, writeMarkdown } = await import(
      '../compare/run-compare.ts'
    )
    if (args.list) return listSystems()
    if (args.report !== undefined) return writeReportAgain(args.report, args.out)
    if (args.markdown !== undefined) return writeMarkdown(args.markdown, args.out)
    if (args.resume !== undefined) process.exit(await resumeCompare(args.resume, args.data ?? null))
    if (args.only === 'elastic') {
      const { runElastic } = await import('../compare/run-elastic.ts')
      await runElastic({ quick: args.quick, out: args.out, data: args.data ?? args.out })
      process.exit(0)
    }
    if (args.only === 'losses') {
      const { runLosses } = await import('../compare/run-losses.ts')
      const systems = args.systems === undefined ? null : words(args.systems, '--systems')
      const delayMs = numberWithin(args['delay-ms'], '--delay-ms', 0, 1000)
      process.exit(await runLosses({ systems, kills: args.rounds ?? null, delayMs, out: args.out }))
    }
    const status = await runCompare({
      plan: {
        quick: args.quick,
        only: args.only === undefined ? null : toExperiments(args.only),
        systems: args.systems === undefined ? null : words(args.systems, '--systems'),
        rounds: args.rounds === undefined ? null : wholeWithin(args.rounds, '--rounds', 1, 100),
        seconds: args.seconds === undefined ? null : numberWithin(args.seconds, '--seconds', 0.2, 3600),
        valueBytes: wholeWithin(args.values, '--values', 1, 1_000_000),
        outstanding: wholeWithin(args.outstanding, '--outstanding', 2, 10_000),
        long: args.long,
      },
      paper: args.paper,
      out: args.out,
      data: args.data ?? null,
      planOnly: args.plan,
      command: `catenary ${process.argv.slice(2).join(' ')}`,
    })
    process.exit(status)
  },
})

/** @throws {UsageError} an option does nothing in this way of running the command. */
function refuseUnused(args: {
  readonly list: boolean
  readonly report: string | undefined
  readonly markdown: string | undefined
  readonly resume: string | undefined
  readonly only: string | undefined
}): void {
  const takesOnly = (mode: string, ...others: string[]) =>
    refuseOtherOptions([mode.replace(/ .*/, ''), ...others], `does nothing beside --${mode}`)
  if (args.list) takesOnly('list')
  else if (args.report !== undefined) takesOnly('report', 'out')
  else if (args.markdown !== undefined) takesOnly('markdown', 'out')
  else if (args.resume !== undefined) takesOnly('resume', 'data')
  else if (args.only === 'elastic') takesOnly('only elastic', 'quick', 'out', 'data')
  else if (args.only === 'losses') takesOnly('only losses', 'systems', 'rounds', 'delay-ms', 'out')
  else refuseOptions(['delay-ms'], 'is for --only losses')
}

function words(text: string, option: string): string[] {
  const found = text.split(',').map((word) => word.trim())
  if (found.some((word) => word === '')) throw new UsageError(`${option}: use names with commas between them`)
  return [...new Set(found)]
}

function toExperiments(text: string): (typeof EXPERIMENTS)[number][] {
  return words(text, '--only').map((word) => {
    const found = EXPERIMENTS.find((experiment) => experiment === word)
    if (found === undefined)
      throw new UsageError(`--only: ${JSON.stringify(word)} is none of ${EXPERIMENTS.join(', ')}`)
    return found
  })
}
