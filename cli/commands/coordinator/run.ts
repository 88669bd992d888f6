import { setTimeout as sleep } from 'node:timers/promises'
import type { InferredOptionTypes } from 'yargs'
import { crashOnBug } from '../../../client/crash-on-bug.ts'
import { DEFAULT_PLANNER_LIMITS } from '../../../coordinator/manager/limits.ts'
import type { CoordinatorProcess } from '../../../coordinator/process/coordinator-process.ts'
import { sessionTimeoutBounds } from '../../../coordinator/process/listener-limits.ts'
import type { ZookeeperListenerSettings } from '../../../coordinator/process/options.ts'
import type { CoordinatorReport } from '../../../coordinator/process/status.ts'
import {
  DEFAULT_FOUR_LETTER_WORDS,
  FOUR_LETTER_WORDS,
} from '../../../coordinator/zookeeper/four-letter-words.ts'
import {
  CONFIGURABLE_PACKET_BYTES_MAX,
  DEFAULT_PACKET_BYTES_MAX,
} from '../../../protocol/zookeeper/packet-splitter.ts'
import { checkBoundPorts } from '../../../runtime/binding.ts'
import { waitUntilNameResolves } from '../../../runtime/wait-for-name.ts'
import { DamagedFilesError } from '../../../storage/files/damaged-files-error.ts'
import { defineCommand } from '../../command.ts'
import { parseEnsembleMembers } from '../../coordinators/ensemble-members.ts'
import { bindOptions, parseBindOptions } from '../../options/bind-options.ts'
import { allowInsecureBindOption, refuseInsecureBind } from '../../options/insecure-bind.ts'
import { requireIntegerInRange } from '../../options/number-ranges.ts'
import { ADVANCED_OPTION_GROUP, inHelpGroup, ZOOKEEPER_OPTION_GROUP } from '../../options/option-groups.ts'
import {
  flagOption,
  flagOptionDefaultOn,
  numberOption,
  numberOptionWithDefault,
  requiredStringOption,
  stringOption,
  stringOptionWithDefault,
} from '../../options/option-kinds.ts'
import {
  formerSecretFileOption,
  readFormerSecretOption,
  readSecretOption,
  secretFileOption,
} from '../../options/secret-option.ts'
import {
  clusterNameOption,
  logLevelOption,
  newClusterOptions,
  parseNewClusterOptions,
  splitCommaList,
  transportAndNatsOptions,
} from '../../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { refuseOptionsIfGiven } from '../../options/unused-options.ts'
import { runServerUntilSignal } from '../../run-until-signal.ts'

const options = {
  id: requiredStringOption('Name of this member; ends in its number, for example coordinator-1'),
  data: requiredStringOption('Data directory, which no other process uses'),
  members: requiredStringOption(
    'All members, the same list at each: id=host:peerPort:clientPort, comma-separated. With --join: only this one. In an ensemble of one, port 0 takes a free port',
  ),
  join: stringOption(
    'Client addresses of an existing ensemble. This member waits until `catenary coordinator add` adds it',
  ),
  // A node passes this to its coordinator after `catenary node move`.
  moved: { ...flagOption('The addresses in --members are newer than those in the log'), hidden: true },
  // A node always passes this.
  closed: { ...flagOption('Serve applications only if the setting zookeeper-apps says so'), hidden: true },
  'tls-names': { ...stringOption('The --tls-names of the node'), hidden: true },
  'http-port': numberOptionWithDefault(
    9001,
    'Port of /healthz, /readyz, /metrics and /status; 0 takes a free one',
  ),
  ...bindOptions,
  ...inHelpGroup(ZOOKEEPER_OPTION_GROUP, {
    'tick-time': numberOptionWithDefault(
      500,
      'ZooKeeper’s tickTime in milliseconds. A session timeout has at least 2 ticks',
    ),
    'min-session-timeout': numberOption('Shortest session timeout in milliseconds [default: 2 ticks]'),
    'max-session-timeout': numberOption(
      'Longest session timeout in milliseconds [default: 20 ticks, and at least 40000]',
    ),
    'max-client-connections': numberOptionWithDefault(
      60,
      'ZooKeeper’s maxClientCnxns: connections per client address; 0 means no limit',
    ),
    'jute-max-buffer': numberOptionWithDefault(
      DEFAULT_PACKET_BYTES_MAX,
      `ZooKeeper’s jute.maxbuffer: longest packet of a client in bytes, at most ${CONFIGURABLE_PACKET_BYTES_MAX}. It must be the same at all members`,
    ),
    'four-letter-words': stringOptionWithDefault(
      DEFAULT_FOUR_LETTER_WORDS.join(','),
      'ZooKeeper’s 4lw.commands.whitelist: enabled commands, comma-separated; * means all',
    ),
    'super-digest': stringOption(
      'ZooKeeper’s superDigest: user:digest of an administrator who may do everything [default: nobody]',
    ),
    'extended-types': flagOptionDefaultOn('ZooKeeper’s extendedTypesEnabled: clients may create TTL znodes'),
    'container-check-interval': numberOptionWithDefault(
      60_000,
      'ZooKeeper’s znode.container.checkIntervalMs: interval for deleting unused containers and TTL znodes',
    ),
    'max-tree-bytes': numberOptionWithDefault(
      512 * 1024 * 1024,
      'Memory limit for all znodes in bytes. Beyond it, only the cluster itself can add data',
    ),
  }),
  ...inHelpGroup(ADVANCED_OPTION_GROUP, {
    manager: flagOptionDefaultOn('Take part in the election of the manager'),
    'gather-time': numberOptionWithDefault(
      DEFAULT_PLANNER_LIMITS.gatherMs,
      'For a new cluster: milliseconds for which the manager waits for more servers before it creates the chains',
    ),
  }),
  ...newClusterOptions,
  ...clusterNameOption,
  ...transportAndNatsOptions,
  ...secretFileOption,
  ...formerSecretFileOption,
  ...serverTlsOptions,
  ...allowInsecureBindOption,
  ...logLevelOption,
} as const

export const runCoordinatorCommand = defineCommand({
  command: 'run',
  aliases: ['$0'],
  describe: 'Run a member of the coordinator ensemble: Raft, znodes, ZooKeeper’s client protocol',
  options,
  examples: {
    '$0 coordinator run --id coordinator-1 --data ./coordinator-1 --members coordinator-1=127.0.0.1:2881:2181,coordinator-2=127.0.0.1:2882:2182,coordinator-3=127.0.0.1:2883:2183':
      'the first of three; the others take their own --id, --data and --http-port',
    '$0 coordinator run --id coordinator-1 --data ./c1 --members coordinator-1=127.0.0.1:2881:2181':
      'a single one',
  },
  hostsStore: true,
  handler: async (args) => {
    if (!args.manager)
      refuseOptionsIfGiven(
        [...Object.keys(newClusterOptions), 'gather-time'],
        'is for the manager, and has no effect with --no-manager',
      )
    const manager = args.manager ? parseNewClusterOptions(args) : null
    const members = parseEnsembleMembers(args.members, '--members')
    const ownMember = members.find((member) => member.id === args.id)
    const host = ownMember?.host ?? '127.0.0.1'
    const binding = parseBindOptions(args)
    if (ownMember !== undefined)
      checkBoundPorts(binding, [ownMember.peerPort, ownMember.clientPort, args['http-port']])
    return runServerUntilSignal(args['log-level'], async (logger) => {
      await waitUntilNameResolves(binding.host ?? host, logger)
      await refuseInsecureBind(args, host, '--members: this coordinator’s host')
      const { startCoordinatorProcess } = await import('../../../coordinator/process/coordinator-process.ts')
      const { RestartWithRoom } = await import('../../../storage/directory/restart-with-room.ts')
      const settings = {
        id: args.id,
        members,
        haveMembersMoved: args.moved,
        dataPath: args.data,
        binding,
        httpHost: host,
        httpPort: args['http-port'],
        clusterName: args.cluster,
        transport: args.transport,
        limits: parseListenerSettings(args),
        secret: readSecretOption(args),
        tls: parseServerTlsOptions(args),
        tlsNames: splitCommaList(args['tls-names'] ?? ''),
        formerSecret: readFormerSecretOption(args),
        join: args.join === undefined ? null : splitCommaList(args.join),
        manager,
        gatherMs: args['gather-time'],
        logger,
      }
      const restarter = new RestartWithRoom({
        path: args.data,
        logger,
        start: (onFailure) => startCoordinatorProcess({ ...settings, onFailure }),
        onFatal: crashOnBug,
      })
      const isChildOfNode = args.closed // only a node passes --closed
      if (isChildOfNode) await reportToNode(restarter)
      await restarter.running
      return restarter
    })
  },
})

const REPORT_EVERY_MS = 250

/** Sends the coordinator's report to its node, which is the parent process: once now, and then regularly. */
async function reportToNode(restarter: { readonly running: Promise<CoordinatorProcess> }): Promise<void> {
  const send = (report: CoordinatorReport) =>
    new Promise((resolve) => (process.send === undefined ? resolve(null) : process.send(report, resolve)))
  const sendReport = async () => {
    let running: CoordinatorProcess
    try {
      running = await restarter.running
    } catch (error) {
      // `RestartWithRoom` and our caller handle a failed start. The node only needs to learn of damage.
      if (error instanceof DamagedFilesError) await send({ unsynced: error.finding, loss: error.finding })
      return
    }
    await send(running.report())
  }
  const reportForever = async () => {
    for (;;) {
      await sleep(REPORT_EVERY_MS, null, { ref: false })
      await sendReport()
    }
  }
  await sendReport()
  void reportForever()
}

const INT32_MAX = 0x7fffffff
/** The lowest value of `--jute-max-buffer`. */
const PACKET_BYTES_MIN = 1024
/** Matches a user, a colon, and a SHA-1 in base64. */
const SUPER_DIGEST_PATTERN = /^[^:]+:[A-Za-z0-9+/]{27}=$/

/**
 * Reads the coordinator's limits and timeouts from the command line.
 * @throws if they are out of range or contradict each other.
 */
function parseListenerSettings(args: InferredOptionTypes<typeof options>): ZookeeperListenerSettings {
  const integerOption = (name: keyof typeof args, min = 1, max = INT32_MAX) =>
    requireIntegerInRange(Number(args[name]), `--${name}`, min, max)
  const tickMs = integerOption('tick-time')
  const { minMs, maxMs } = sessionTimeoutBounds({
    zookeeperTickMs: tickMs,
    ...(args['min-session-timeout'] !== undefined && {
      minSessionTimeoutMs: integerOption('min-session-timeout'),
    }),
    ...(args['max-session-timeout'] !== undefined && {
      maxSessionTimeoutMs: integerOption('max-session-timeout'),
    }),
  })
  if (minMs > maxMs)
    throw new Error(
      `--min-session-timeout ${minMs} is above --max-session-timeout ${maxMs}: lower the first or raise the second`,
    )
  const words = splitCommaList(args['four-letter-words'])
  const unknown = words.find((word) => word !== '*' && !FOUR_LETTER_WORDS.includes(word))
  if (unknown !== undefined)
    throw new Error(
      `--four-letter-words: "${unknown}" is unknown; use any of ${FOUR_LETTER_WORDS.join(',')}, or *`,
    )
  const superDigest = args['super-digest']
  if (superDigest !== undefined && !SUPER_DIGEST_PATTERN.test(superDigest))
    throw new Error(
      `--super-digest: give a user, a colon, and the SHA-1 of user:password in base64, not "${superDigest}"`,
    )
  return {
    zookeeperTickMs: tickMs,
    minSessionTimeoutMs: minMs,
    maxSessionTimeoutMs: maxMs,
    maxClientConnections: integerOption('max-client-connections', 0),
    packetBytesMax: integerOption('jute-max-buffer', PACKET_BYTES_MIN, CONFIGURABLE_PACKET_BYTES_MAX),
    treeBytesMax: integerOption('max-tree-bytes', 1, Number.MAX_SAFE_INTEGER),
    fourLetterWords: words,
    ...(superDigest === undefined ? {} : { superDigest }),
    restrictsApplications: args.closed,
    extendedTypesEnabled: args['extended-types'],
    containerCheckMs: integerOption('container-check-interval'),
  }
}
