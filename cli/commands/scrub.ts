import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import cliProgress from 'cli-progress'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Client } from '../../client/index.ts'
import { orderWithout } from '../../protocol/scrub.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { ScrubFollower } from '../cluster/scrub-follower.ts'
import { completeTargetWithDataServers } from '../cluster/server-statuses.ts'
import { defineCommand } from '../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { jsonOption, withStoreClientForTarget } from '../connection/connect-store.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { parseDurationMs } from '../options/parse-values.ts'
import { EXIT_INCOMPLETE } from '../output/exit-status.ts'
import {
  exitWithSignalStatus,
  formatShortDuration,
  printJson,
  printToStderr,
  printToStdout,
  runUntilInterrupt,
} from '../output/print.ts'

const POLL_EVERY_MS = 250
const BAR_STEPS = 1000
/** A failover stalls a scrub for some seconds, so we wait this long even if `--timeout` is shorter. */
const STALL_TIMEOUT_MS_MIN = 30_000

export const scrubCommand = defineCommand({
  command: 'scrub',
  describe: 'Read all rows now, and compare the members of each chain',
  options: {
    without: {
      type: 'string',
      requiresArg: true,
      describe:
        'A server that is lost for good. Where the members disagree about a key without a majority, accept the rows of the others',
    },
    ...jsonOption,
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 scrub':
      'exit status 0: nothing was found; 1: damage was found, or the scrub did not end; 3: a server was skipped',
    "$0 scrub --json | jq -r '.findings[]'": 'for other programs',
  },
  epilogue: [
    'Each chain also scrubs itself slowly, once a day. This scrub is faster, but slows down while the servers have many requests. A damaged member is rebuilt from a good one by itself; `catenary health` shows when that is done.',
    'A server that is down or out of its chains is named, and is compared with the members when it returns.',
    'After Ctrl-C, the scrub continues slowly in the background.',
  ].join('\n'),
  handler: (args) =>
    withDiscoveredCoordinatorSession({ ...args, endless: true }, async (session) => {
      const stallTimeoutMs = Math.max(parseDurationMs(args.timeout, '--timeout'), STALL_TIMEOUT_MS_MIN)
      const chains = (await readClusterMetadata(session)).chains.map(({ chain }) => chain)
      const target = await completeTargetWithDataServers(resolveClusterTarget(args))
      const outcome = await withStoreClientForTarget(target, (client) =>
        runUntilInterrupt(() => scrubNow(session, client, { chains, stallTimeoutMs, without: args.without })),
      )
      if (outcome.type === 'interrupted') {
        printToStderr('the scrub continues slowly in the background; `catenary health` shows its result')
        await session.close()
        return exitWithSignalStatus(outcome.signal)
      }
      const { findings, skipped, rows, tookMs, complete } = outcome.result
      if (findings.length > 0) process.exitCode = 1
      else if (!complete) process.exitCode = EXIT_INCOMPLETE
      if (args.json) return printJson({ clean: findings.length === 0, ...outcome.result })
      for (const finding of findings) printToStdout(`! ${finding}`)
      for (const sentence of skipped) printToStdout(sentence)
      const summary = findings.length === 0 ? 'no damage was found' : `${findings.length} to look at`
      printToStdout(`${rows} rows scrubbed in ${formatShortDuration(tookMs)}: ${summary}`)
    }),
})

interface ScrubOptions {
  readonly chains: string[]
  readonly stallTimeoutMs: number
  /** The lost server that `--without` names. */
  readonly without: string | undefined
}

/** Orders a scrub, and follows it until it has ended or stalled in every chain. */
async function scrubNow(
  session: CoordinatorClient,
  client: Client,
  { chains, stallTimeoutMs, without }: ScrubOptions,
) {
  const order = without === undefined ? randomUUID() : orderWithout(randomUUID(), without)
  const before = await client.status()
  if (before.some(({ server, status }) => server === without && status !== null))
    throw new Error(`--without is for a server that is lost, but ${without} answers`)
  await placeOrder(session, order)
  const begunMs = performance.now()
  const follower = new ScrubFollower({ order, chains, before, stallTimeoutMs })
  const progress = showProgress()
  try {
    do {
      await sleep(POLL_EVERY_MS)
      follower.onStatuses(await client.status(), performance.now())
      progress.update(follower.share)
    } while (!follower.isOver)
  } finally {
    progress.stop()
  }
  const { findings, skipped, rows } = follower
  const complete = follower.unreadServers.values().every((server) => server === without)
  return { findings, skipped, complete, rows, tookMs: Math.round(performance.now() - begunMs) }
}

/** Creates the order as an ephemeral znode, so it ends with this command. Waits while another one exists. */
async function placeOrder(session: CoordinatorClient, order: string): Promise<void> {
  for (let tries = 0; ; tries++) {
    try {
      await session.create(CLUSTER_ZNODE_PATHS.scrubOrder, order, { ephemeral: true })
      return
    } catch (error) {
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    }
    if (tries === 0) printToStderr('waiting for another `catenary scrub` to end')
    await sleep(POLL_EVERY_MS)
  }
}

/** Shows a bar on a terminal. Otherwise prints a line at every 10 percent. */
function showProgress(): { update(share: number): void; stop(): void } {
  if (!process.stderr.isTTY) {
    let shownPercent: number | null = null
    const update = (share: number) => {
      const percent = 10 * Math.floor(10 * share)
      if (shownPercent !== null && percent <= shownPercent) return
      printToStderr(`${new Date().toISOString()}  ${percent} % scrubbed`)
      shownPercent = percent
    }
    return { update, stop: () => {} }
  }
  const bar = new cliProgress.SingleBar(
    { format: 'scrubbing |{bar}| {percentage}%  {duration_formatted}', clearOnComplete: true },
    cliProgress.Presets.shades_classic,
  )
  bar.start(BAR_STEPS, 0)
  return { update: (share) => bar.update(Math.floor(BAR_STEPS * share)), stop: () => bar.stop() }
}
