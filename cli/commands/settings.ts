import type { InferredOptionTypes } from 'yargs'
import { parsePrefixArgument } from '../../client/arguments.ts'
import { underfilledSites } from '../../coordinator/manager/choose/sites.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { toServerIds } from '../../protocol/chain-config.ts'
import {
  type ClusterOptions,
  DEFAULT_LATE_AFTER_MS,
  DURABILITY_MODES,
  goOnAloneAfterMs,
  serverSilenceTimeoutMs,
  ZOOKEEPER_APPS,
} from '../../protocol/cluster.ts'
import { SCRIPT_WORK_UNITS, SCRIPT_WORK_UNITS_MAX } from '../../protocol/limits.ts'
import {
  hasFixedMembers,
  REPLICATION_PROTOCOLS,
  supportsFeature,
  unsupportedFeatureMessage,
} from '../../protocol/replication.ts'
import { placementToText } from '../../protocol/site-placement.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { buildManagerView } from '../cluster/manager-view.ts'
import { describeSessionTimeoutMismatches } from '../cluster/session-timeouts.ts'
import { waitForClusterState } from '../cluster/wait-for.ts'
import { defineCommand } from '../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { requireIntegerInRange } from '../options/number-ranges.ts'
import { numberOption, stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { checkPlacementFitsReplicaCount, parsePlacement } from '../options/placement.ts'
import {
  confirmWeakerDurabilityOption,
  refuseUnconfirmedWeakerDurability,
} from '../options/weaker-durability.ts'
import { formatTable, printJson, printToStderr, printToStdout } from '../output/print.ts'

const ON_OR_OFF = ['on', 'off'] as const
/** The head compares each written key with each of them. */
const HISTORY_PREFIXES_MAX = 64

const options = {
  durability: {
    choices: DURABILITY_MODES,
    describe: 'Where a write has to be at each member before it is acknowledged',
  },
  'session-timeout': numberOption('Milliseconds after which a server that reaches no coordinator leaves'),
  'silence-timeout': numberOption('Milliseconds after which a member that does not answer the others leaves'),
  'alone-after': stringOption(
    'Milliseconds after which the only member that has returned to a chain continues alone, as after a reset. Default: never',
  ),
  'late-after': numberOption(
    'Milliseconds for which a mirror or cache may keep a write waiting. One that often takes longer is paused',
  ),
  history: stringOption(
    'All prefixes whose changes `catenary history` shows and `catenary revert` undoes, such as flag:,perm:, or none',
  ),
  placement: stringOption(
    'Members of a chain in each site, such as a:2,b:1, or none. The head is in the first site',
  ),
  'auto-balance': {
    choices: ON_OR_OFF,
    describe: 'Whether members move by themselves to even out the work',
  },
  'demote-slow': {
    choices: ON_OR_OFF,
    describe:
      'Whether a member that makes its chain slow is replaced. Dead, cut-off and hung ones always are',
  },
  'auto-compact': {
    choices: ON_OR_OFF,
    describe: 'Whether a server compacts a store by itself when most of its file is free',
  },
  'plain-redis': {
    choices: ON_OR_OFF,
    describe: 'Whether the Redis port of a node also takes connections without TLS',
  },
  'open-sentinel': {
    choices: ON_OR_OFF,
    describe: 'Whether Redis clients may ask the sentinels without a login',
  },
  'split-mset': {
    choices: ON_OR_OFF,
    describe: 'Whether MSET takes keys of several chains, although it is then not atomic',
  },
  'script-work': numberOption('Units of work, of about a microsecond, for the commands of one Redis script'),
  'zookeeper-apps': {
    choices: ZOOKEEPER_APPS,
    describe:
      'Which applications the ZooKeeper port of a node serves: none, those with TLS, or also plain ones',
  },
  ...confirmWeakerDurabilityOption,
  ...jsonOption,
  ...coordinatorConnectionOptions,
} as const

export const settingsCommand = defineCommand({
  command: 'settings',
  describe: 'Show the settings of the cluster, or change them while it serves',
  options,
  examples: {
    '$0 settings': 'each setting, and since when or where it applies',
    '$0 settings --durability sync': 'returns when every server syncs each write before it counts',
    '$0 settings --placement b:2,a:1': 'the heads, and one more member of each chain, move to site b',
    '$0 settings --session-timeout 5000': 'applies to each server from its next start',
  },
  epilogue: [
    'When a change takes effect:',
    'placement, auto-balance, demote-slow and alone-after: the manager begins at once.',
    'durability: at each server as soon as it has synced all earlier writes. This command waits for that.',
    'session-timeout: at each server from its next session, so usually from its next start. A server that was started with --session-timeout keeps its own.',
    'silence-timeout and auto-compact: at each server as soon as it learns of the change. Four round trips are added to the timeout.',
    'late-after, history, plain-redis, open-sentinel, split-mset, script-work and zookeeper-apps: at once, also for open connections.',
    'catenary scale changes the number of replicas.',
    'A change that makes acknowledged writes less safe needs --yes.',
  ].join('\n'),
  handler: async (args) => {
    const change = parseSettingsChange(args)
    await withDiscoveredCoordinatorSession({ ...args, endless: true }, async (client, { tls }) => {
      const before = await readClusterMetadata(client)
      const hasNodes = (await client.exists(CLUSTER_ZNODE_PATHS.nodes)) !== null
      if (Object.keys(change).length > 0) {
        checkChange(before, change)
        checkPortChange(change, { hasNodes, usesTls: tls !== null })
        refuseUnconfirmedWeakerDurability(before.options, { ...before.options, ...change }, args.yes)
        await changeClusterOptions(client, () => change)
        if (change.history !== undefined) warnOfDroppedPrefixes(before.options.history ?? [], change.history)
        if (change.durability !== undefined)
          await waitForClusterState(
            client,
            describePendingDurabilityChange,
            'Running servers apply the change by themselves',
          )
      }

      const metadata = await readClusterMetadata(client)
      if (args.json) printJson(metadata.options)
      else printToStdout(formatClusterSettings(metadata, { hasNodes, usesTls: tls !== null }))
    })
  },
})

/** Returns the settings that the command line changes. */
function parseSettingsChange(args: InferredOptionTypes<typeof options>): Partial<ClusterOptions> {
  const { durability, 'session-timeout': sessionTimeoutMs, 'auto-balance': autoBalance } = args
  const placement = args.placement === undefined ? undefined : parsePlacement(args.placement)
  const aloneAfterMs = args['alone-after'] === undefined ? undefined : parseAloneAfter(args['alone-after'])
  const scriptWork = args['script-work']
  if (scriptWork !== undefined)
    requireIntegerInRange(scriptWork, '--script-work', SCRIPT_WORK_UNITS, SCRIPT_WORK_UNITS_MAX)

  return {
    ...(durability !== undefined && { durability }),
    ...(sessionTimeoutMs !== undefined && { sessionTimeoutMs }),
    ...(args['silence-timeout'] !== undefined && { silenceMs: args['silence-timeout'] }),
    ...(aloneAfterMs !== undefined && { aloneAfterMs }),
    ...(args['late-after'] !== undefined && { lateAfterMs: args['late-after'] }),
    ...(args.history !== undefined && { history: parseHistoryPrefixes(args.history) }),
    ...(placement !== undefined && { placement }),
    ...(autoBalance !== undefined && { autoBalance: autoBalance === 'on' }),
    ...(args['demote-slow'] !== undefined && { demoteSlow: args['demote-slow'] === 'on' }),
    ...(args['auto-compact'] !== undefined && { autoCompact: args['auto-compact'] === 'on' }),
    ...(args['plain-redis'] !== undefined && { plainRedis: args['plain-redis'] === 'on' }),
    ...(args['open-sentinel'] !== undefined && { openSentinel: args['open-sentinel'] === 'on' }),
    ...(args['split-mset'] !== undefined && { splitMset: args['split-mset'] === 'on' }),
    ...(scriptWork !== undefined && { scriptWork }),
    ...(args['zookeeper-apps'] !== undefined && { zookeeperApps: args['zookeeper-apps'] }),
  }
}

function parseHistoryPrefixes(text: string): string[] {
  if (text === 'none') return []
  const prefixes = [...new Set(text.split(','))]
  if (prefixes.length > 1 && prefixes.includes(''))
    throw new UsageError(
      '--history has an empty prefix, which means all keys: give it alone, or remove a comma',
    )
  if (prefixes.length > HISTORY_PREFIXES_MAX)
    throw new UsageError(`--history takes at most ${HISTORY_PREFIXES_MAX} prefixes`)
  for (const prefix of prefixes) {
    parsePrefixArgument(prefix)
    if (prefix.endsWith('*') || prefix !== prefix.trim())
      throw new UsageError(`--history ${JSON.stringify(prefix)}: give the prefix itself, without * or spaces`)
  }
  return prefixes
}

/** The new list replaces the old one, which is easy to miss when one only wants to add a prefix. */
function warnOfDroppedPrefixes(before: readonly string[], now: readonly string[]): void {
  for (const prefix of before.filter((old) => !now.some((kept) => old.startsWith(kept))))
    printToStderr(
      `warning: --history no longer covers ${JSON.stringify(prefix)}, so \`catenary revert\` cannot undo its changes`,
    )
}

function parseAloneAfter(text: string): number | 'never' {
  if (text === 'never') return text
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new UsageError(`--alone-after needs a number of milliseconds, or never, not "${text}"`)
}

/** @throws if the cluster's replication protocol or its placement does not allow this change. */
function checkChange({ options: current }: ClusterMetadata, change: Partial<ClusterOptions>): void {
  const membershipSetting = change.placement ?? change.autoBalance ?? change.demoteSlow
  if (hasFixedMembers(current.replication) && membershipSetting !== undefined)
    throw new Error('the members of a quorum are fixed when the cluster is created: nothing was changed')
  if (change.history?.length && !supportsFeature(REPLICATION_PROTOCOLS[current.replication], 'changes'))
    throw new Error(`--history: ${unsupportedFeatureMessage('changes')}`)
  checkPlacementFitsReplicaCount({ ...current, ...change })
}

/** @throws if a setting of the nodes' ports would have no effect in this cluster. */
function checkPortChange(
  { plainRedis, zookeeperApps }: Partial<ClusterOptions>,
  { hasNodes, usesTls }: { readonly hasNodes: boolean; readonly usesTls: boolean },
): void {
  if (!hasNodes && (plainRedis ?? zookeeperApps) !== undefined)
    throw new Error('--plain-redis and --zookeeper-apps are for `catenary node`: nothing was changed')
  if (!usesTls && (plainRedis === false || zookeeperApps === 'tls'))
    throw new Error('this cluster has no TLS, so it cannot require TLS: nothing was changed')
}

/**
 * Describes the servers that do not use the cluster's durability setting yet, or returns null if all running
 * servers do.
 */
export function describePendingDurabilityChange(metadata: ClusterMetadata): string | null {
  const pending = [...metadata.servers.values()].flatMap(({ server, durability }) =>
    durability === undefined || durability === metadata.options.durability
      ? []
      : [`${server} has ${durability}`],
  )
  return pending.length === 0 ? null : `${pending.join(', ')}, not ${metadata.options.durability} yet`
}

/** Names the sites that have too few servers for the placement, so that a misspelt site is seen at once. */
const placementRemarks = (metadata: ClusterMetadata): string =>
  underfilledSites(buildManagerView(metadata), toServerIds([...metadata.servers.values()]))
    .map(({ site, wanted, count }) => `site ${site} has ${count} of ${wanted} servers`)
    .join(', ')

export function formatClusterSettings(
  metadata: ClusterMetadata,
  { hasNodes = false, usesTls = false } = {},
): string {
  const {
    replicationFactor,
    chainReplicas = {},
    placement = [],
    autoBalance = false,
    durability,
    history,
  } = metadata.options
  const aloneAfterMs = goOnAloneAfterMs(metadata.options)
  const replicaOverrides = Object.entries(chainReplicas).map(([chain, count]) => `${chain} has ${count}`)
  const nodeSettingRows = [
    ['plain-redis', metadata.options.plainRedis || !usesTls ? 'on' : 'off', ''],
    ['zookeeper-apps', metadata.options.zookeeperApps ?? 'off', ''],
  ]
  return formatTable(
    ['setting', 'value', 'remarks'],
    [
      ['replicas', replicationFactor, replicaOverrides.join(', ')],
      ['placement', placementToText(placement), placementRemarks(metadata)],
      ['auto-balance', autoBalance ? 'on' : 'off', ''],
      ['demote-slow', metadata.options.demoteSlow === false ? 'off' : 'on', ''],
      ['auto-compact', metadata.options.autoCompact === false ? 'off' : 'on', ''],
      ['durability', durability, describePendingDurabilityChange(metadata) ?? ''],
      [
        'session-timeout',
        `${metadata.options.sessionTimeoutMs} ms`,
        describeSessionTimeoutMismatches(metadata),
      ],
      ['silence-timeout', `${serverSilenceTimeoutMs(metadata.options)} ms`, ''],
      ['alone-after', Number.isFinite(aloneAfterMs) ? `${aloneAfterMs} ms` : 'never', ''],
      ['late-after', `${metadata.options.lateAfterMs ?? DEFAULT_LATE_AFTER_MS} ms`, ''],
      ['history', history?.map((prefix) => prefix || '(all keys)').join(',') ?? 'none', ''],
      ['open-sentinel', metadata.options.openSentinel ? 'on' : 'off', ''],
      ['split-mset', metadata.options.splitMset ? 'on' : 'off', ''],
      ['script-work', metadata.options.scriptWork ?? SCRIPT_WORK_UNITS, ''],
      ...(hasNodes ? nodeSettingRows : []),
    ],
  )
}
