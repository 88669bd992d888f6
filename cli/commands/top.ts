import { setTimeout as sleep } from 'node:timers/promises'
import type { InferredOptionTypes } from 'yargs'
import { ACTIVITY_LIMITS } from '../../protocol/activity.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { clearTerminal, printJson, printToStdout, runUntilInterrupt } from '../output/print.ts'
import { ActivityReader } from '../top/activity-reader.ts'
import { formatActivity } from '../top/format-activity.ts'

const options = {
  ...jsonOption,
  ...coordinatorConnectionOptions,
  timeout: { ...coordinatorConnectionOptions.timeout, default: '5s' },
} as const

type Arguments = InferredOptionTypes<typeof options>

/** How often to search for processes that have joined the cluster. */
const SEARCH_EVERY_MS = 10_000

export const topCommand = defineCommand({
  command: 'top',
  describe: 'Show the busiest clients, the hottest keys and the latest slow requests',
  options,
  examples: {
    '$0 top': 'refresh until Ctrl-C',
    '$0 top | cat': 'print once',
    '$0 top --json | jq .oldPasswordClients': 'all clients that still use an old password',
  },
  epilogue: [
    'It needs an admin, and shows no values. Rates are estimated from samples of two seconds.',
    'dirty: the share of the reads of a key that had to ask the tail.  share: the part of its requests that its busiest client sent.',
    'late: how often a mirror or cache took longer than `catenary settings --late-after`.  paused: the time until it may answer reads again.',
    'Processes that do not answer are listed. If no data server answers, the exit status is 1. See docs/operating/MONITORING.md.',
  ].join('\n'),
  handler: async (args) => {
    if (args.json || !process.stdout.isTTY) return printOnce(args)
    await runUntilInterrupt(() => refreshForever(args))
    process.exit(0) // do not wait for the pending reports
  },
})

async function printOnce(args: Arguments): Promise<void> {
  const activity = await new ActivityReader().read(resolveClusterTarget(args))
  if (!activity.answered.some(({ kind }) => kind === 'server')) process.exitCode = 1
  if (args.json) printJson(activity)
  else printToStdout(formatActivity(activity))
}

async function refreshForever(args: Arguments): Promise<never> {
  const target = resolveClusterTarget(args)
  const reader = new ActivityReader(SEARCH_EVERY_MS)
  for (;;) {
    const [activity] = await Promise.all([reader.read(target), sleep(ACTIVITY_LIMITS.windowMs)])
    const { columns, rows } = process.stdout
    clearTerminal()
    // A pseudo-terminal may have no size.
    printToStdout(formatActivity(activity, columns > 0 && rows > 0 ? { columns, rows } : undefined))
  }
}
