import { setTimeout as sleep } from 'node:timers/promises'
import type { InferredOptionTypes } from 'yargs'
import { listClusterAlarms } from '../cluster/cluster-alarms.ts'
import {
  collectReportedChains,
  formatChainStatusLine,
  formatChainStatusNotes,
  formatUnreachableServer,
  newestChainStatusNotes,
} from '../cluster/cluster-status.ts'
import { formatReplicaTable } from '../cluster/replica-table.ts'
import { fetchServerStatuses, isWrongUsage, withoutRemovedNodes } from '../cluster/server-statuses.ts'
import { clusterStatusToJson } from '../cluster/status-json.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { flagOption } from '../options/option-kinds.ts'
import { clearTerminal, printToStderr, printToStdout, runUntilInterrupt } from '../output/print.ts'

const options = {
  watch: flagOption('Show it again every second until Ctrl-C'),
  ...jsonOption,
  ...coordinatorConnectionOptions,
  timeout: { ...coordinatorConnectionOptions.timeout, default: '3s' },
} as const

type Arguments = InferredOptionTypes<typeof options>

const REFRESH_EVERY_MS = 1_000

export const statusCommand = defineCommand({
  command: 'status',
  describe: 'Show the chains: members from head to tail, epochs, commits, lags, leases',
  options,
  examples: {
    '$0 status': 'the state that each server reports',
    '$0 status --watch': 'again every second',
    "$0 status --json | jq '.chains[].members'": 'for other programs',
  },
  epilogue: [
    'role, epoch, commit: as the replica itself sees them; a replica that does not know the newest epoch yet shows an older one.',
    'dirty: writes held and not yet committed.  lag: writes that the newest replica holds and this one does not.',
    'file, free: the size of the file of its store, and the share of it that `catenary compact` would give back to the disk.',
    'lease: how long it may keep answering strong reads by itself without hearing from the coordinator. idle: it has no readers, and needs no lease. none: it cannot get one.',
    '! before a line: what a chain or a server waits for, or lacks.',
    'Servers that do not answer are listed. If none answers, the exit status is 1, and the coordinators are asked, if they are known.',
  ].join('\n'),
  handler: async (args) => {
    if (!args.watch) return printToStdout(await fetchStatusText(args))
    await runUntilInterrupt(() => refreshForever(args))
    process.exit(0) // do not wait for a pending status request
  },
})

/** Shows the status repeatedly. It reconnects each time, as a new client would. */
async function refreshForever(args: Arguments): Promise<never> {
  for (;;) {
    try {
      const text = await fetchStatusText(args)
      if (process.stdout.isTTY && !args.json) clearTerminal()
      printToStdout(args.json ? text : `${new Date().toISOString()}\n${text}`)
    } catch (error) {
      if (!(error instanceof Error) || isWrongUsage(error)) throw error
      printToStderr(`catenary: ${error.message}`)
    }
    await sleep(REFRESH_EVERY_MS)
  }
}

/** Asks the servers, and formats their answers. If none answers, it also sets the exit status to 1. */
async function fetchStatusText(args: Arguments): Promise<string> {
  const target = resolveClusterTarget(args)
  const servers = await withoutRemovedNodes(await fetchServerStatuses(target), target)
  if (servers.every(({ error }) => error !== null)) process.exitCode = 1
  const chains = collectReportedChains(servers)
  if (args.json) return JSON.stringify(clusterStatusToJson(chains, servers))
  return [
    ...chains.map(formatChainStatusLine),
    ...formatChainStatusNotes(newestChainStatusNotes(servers)),
    formatReplicaTable(chains, servers),
    ...servers.filter(({ error }) => error !== null).map(formatUnreachableServer),
    ...listClusterAlarms(chains, servers).map((alarm) => `! ${alarm}`),
  ].join('\n')
}
