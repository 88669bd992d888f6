import { EXPERIMENTS } from '../../compare/results.ts'
import { UsageError } from '../arguments.ts'
import { command } from '../command.ts'
import { numberWithin, wholeWithin } from '../numbers.ts'
import { flag, number, numberOr, text, textOr } from '../option-kinds.ts'
import { refuseOtherOptions } from '../unused-options.ts'

export const compareCommand = command({
  command: 'compare',
  describe:
    'Measure Catenary beside etcd, ZooKeeper, JetStream and Redis on this machine, and write a report',
  options: {
    quick: flag('Measure for less than five minutes: one short round of the headline and a few mixes'),
    only: text(`Experiments, comma-separated: ${EXPERIMENTS.join(', ')}. Default: all of these`),
    systems: text(
      'Systems, comma-separated; --list names them. They take part in every experiment that fits. Default: all that are installed, some in the headline alone',
    ),
    rounds: number(
      'How often each point is measured. Default: 5 for the main results, 1 to 3 for the rest; quick: 1',
    ),
    seconds: number(
      'How long each point is measured, and at most warmed. Default: 1, or longer than its warm-up took',
    ),
    values: numberOr(100, 'Bytes of a value'),
    outstanding: numberOr(64, 'Operations in flight, besides 1 and 256'),
    long: flag('Also measure ten million keys'),
    paper: flag('Also repeat the figures of the CRAQ and Chain Replication papers (in virtual time)'),
    out: textOr('catenary-comparison', 'The folder for COMPARISON.md, its pictures and results.json'),
    data: text('Directory for the data of all systems, on the disk to measure. Default: in --out'),
    resume: text('Continue the interrupted run of this results.json'),
    plan: flag('Show the plan and its duration'),
    list: flag('List the systems, and which are not installed'),
    markdown: text('Write COMPARISON.md and its pictures from this results.json; measure nothing'),
  },
  examples: {
    '$0 compare --quick': 'a first impression, and catenary-comparison/COMPARISON.md',
    '$0 compare --rounds 1': 'everything once',
    '$0 compare': 'everything, round after round',
    '$0 compare --systems catenary-craq,etcd --only headline,failure': 'less',
    '$0 compare --values 1000 --outstanding 256 --seconds 5': 'your own load',
    '$0 compare --resume catenary-comparison/results.json': 'what an interrupted run has left',
    '$0 compare --plan': 'what that would be, and how long',
    '$0 compare --markdown catenary-comparison/results.json --out docs': 'docs/COMPARISON.md',
  },
  epilogue:
    'Systems that are not installed are left out, and the report names them. Ctrl-C stops everything that was started, and keeps and reports finished measurements.\nExit status 0: everything was measured. 1: something was not, and the report says why. 130: interrupted.',
  handler: async (args) => {
    refuseUnused(args)
    const { runCompare, resumeCompare, listSystems, writeMarkdown } = await import(
      '../compare/run-compare.ts'
    )
    if (args.list) return listSystems()
    if (args.markdown !== undefined) return writeMarkdown(args.markdown, args.out)
    if (args.resume !== undefined) process.exit(await resumeCompare(args.resume, args.data ?? null))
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

/** @throws {UsageError} if an option has no effect in the chosen mode of the command. */
function refuseUnused(args: {
  readonly list: boolean
  readonly markdown: string | undefined
  readonly resume: string | undefined
}): void {
  const takesOnly = (mode: string, ...others: string[]) =>
    refuseOtherOptions([mode, ...others], `does nothing beside --${mode}`)
  if (args.list) takesOnly('list')
  else if (args.markdown !== undefined) takesOnly('markdown', 'out')
  else if (args.resume !== undefined) takesOnly('resume', 'data')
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
