import type { InferredOptionTypes } from 'yargs'
import { quoteForShell } from '../../runtime/shell-word.ts'
import {
  DURABILITY_LEVELS,
  KEY_DISTRIBUTIONS,
  PLACEMENTS,
  REQUEST_ROUTING_POLICIES,
} from '../../workbench/compare/description/description.ts'
import { METRIC_NAMES } from '../../workbench/compare/description/metrics.ts'
import { defineCommand } from '../command.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { resolveClusterTarget, toConnectOptions } from '../connection/target.ts'
import { ADVANCED_OPTION_GROUP, CONNECTION_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import {
  flagOption,
  numberOption,
  repeatableOption,
  stringOption,
  stringOptionWithDefault,
} from '../options/option-kinds.ts'
import { splitCommaList } from '../options/shared-options.ts'
import { optionsOnCommandLine, refuseOptionsExcept, refuseOptionsIfGiven } from '../options/unused-options.ts'

const DEFAULT_EXPERIMENT = 'chain-or-quorum'

/** The options that say what is measured. Without any, the default experiment runs. */
const CONDITION_OPTIONS = {
  ...inHelpGroup('Cluster:', {
    replicas: stringOption('Number of replicas. Default: 3'),
    chains: stringOption('Number of chains or groups, all on the same servers. Default: 1'),
    durability: stringOption(
      `One of ${DURABILITY_LEVELS.join(', ')}. Default: durable, which syncs before it answers`,
    ),
    cpu: stringOption(
      'Share of a core for each replica, such as 10%. Real processes need control groups for it',
    ),
  }),
  ...inHelpGroup('Recorded traffic, instead of a workload and a load:', {
    trace: stringOption(
      'A file to replay: the output of redis-cli MONITOR, CSV with time, operation and key, or a cache trace of Twitter',
    ),
    speed: stringOption('How many times as fast the trace is replayed. Default: 1'),
    window: stringOption(
      'The seconds of the trace that count, such as 60..90. Default: all for the estimate, and a typical part for a replay',
    ),
  }),
  ...inHelpGroup('Workload:', {
    workload: stringOption(
      'A published workload, such as twitter-52; --list names them. Other flags override its figures',
    ),
    reads: stringOption('Share of reads, in percent; the rest are writes. Default: 95'),
    ycsb: stringOption('A workload of YCSB, A to F, instead of --reads'),
    keys: stringOption(
      `How keys are chosen: ${KEY_DISTRIBUTIONS.join(', ')}. Default: uniform, or that of --ycsb`,
    ),
    skew: stringOption('Zipf exponent of the keys’ popularity, from 0 (uniform) to 4, instead of --keys'),
    'write-skew': stringOption('The same for the writes. Default: that of --skew'),
    records: stringOption('Number of keys. Default: 10,000, or fewer if the values are large'),
    values: stringOption('Size of a value, such as 100 or 10kB. Default: 100, or 1kB with --ycsb'),
  }),
  ...inHelpGroup('Load:', {
    outstanding: stringOption('Requests in flight (a closed loop). Default: 64'),
    rate: stringOption(
      'Offered requests per second (an open loop), instead of --outstanding. Default with --regions: 1000',
    ),
    clients: stringOption('Number of clients, which share the load. Default: 1'),
    shares: stringOption(
      'Each site’s percentage of the requests, such as east=80,west=20, or east=80/50 for reads/writes. Default: equal',
    ),
    route: stringOption(
      `Which replica a client asks: ${REQUEST_ROUTING_POLICIES.join(', ')}. Default: spread; nearest if --link delays`,
    ),
  }),
  ...inHelpGroup('Network and faults (in a fault, n1 is the head, leader or primary):', {
    delay: stringOption('Delay of every link, one way, such as 1ms'),
    bandwidth: stringOption('Bandwidth of each replica, such as 100Mbit'),
    regions: stringOption(
      'Cloud regions with a replica and a client each, such as us-east-1,eu-west-1,ap-northeast-1',
    ),
    latencies: stringOption(
      'A CSV file of round trips in ms between your own sites, as a matrix or as rows of pairs. --regions chooses among them',
    ),
    placement: stringOption(
      `Which replica is the head or leader: ${PLACEMENTS.join(' or ')} (n1). Default: best, if every replica has a site or region`,
    ),
    site: repeatableOption('A group of hosts, such as east=n1,n2,client1'),
    link: repeatableOption(
      'A delayed or narrow link, such as n5=20ms, n1-n2=5ms,10Mbit, or east-west=40ms+-5ms with jitter',
    ),
    disk: repeatableOption('A replica whose syncs take longer, such as n1=20ms'),
    slow: repeatableOption('A replica that turns slow, such as last=10x@2s'),
    kill: repeatableOption('A replica that is killed, such as n1@2s'),
  }),
}

const MEASUREMENT_OPTIONS = inHelpGroup('Measurement:', {
  protocols: stringOption(
    'Protocols or stores, comma-separated; --list names them. The first also runs as the control',
  ),
  simulate: { type: 'boolean', describe: 'Run in the simulator instead of on real processes' } as const,
  vary: stringOption('The parameter of the horizontal axis, if two have several values'),
  show: stringOption(`Figures, comma-separated: ${METRIC_NAMES.join(', ')}`),
  ...inHelpGroup(ADVANCED_OPTION_GROUP, {
    starts: numberOption('How often each system is restarted. Default: 3, or 2 seeds in the simulator'),
    rounds: numberOption(
      'Measured time slices per system, point and start. Default: up to 5, or 20 if the CPU is the limit',
    ),
    seconds: numberOption(
      'Minimum length of a time slice in seconds. Default: 0.4, and longer with delays or faults',
    ),
    'warm-up': numberOption(
      'Seconds of work before a system is measured, and more while it gets faster. Default: 10',
    ),
    seed: numberOption('Seed of the workload and of the simulator. Default: 1'),
  }),
})

/** A comparison has no `--timeout`: it connects with the default. */
const { timeout: _timeout, ...CONNECTION_OPTIONS } = clusterTargetOptions
const EXISTING_CLUSTER_OPTIONS = {
  ...CONNECTION_OPTIONS,
  url: {
    ...stringOption('Run the load against the running store with this URL, under a key prefix of its own'),
    group: CONNECTION_OPTION_GROUP,
  },
}

const options = {
  ...MEASUREMENT_OPTIONS,
  ...CONDITION_OPTIONS,
  ...inHelpGroup('Output:', {
    out: stringOptionWithDefault(
      'catenary-comparison',
      'Folder for the charts, the tables and the raw results',
    ),
    data: stringOption('Folder for the data of all systems, on the disk to measure. Default: that of --out'),
    estimate: flagOption(
      'Give only the estimate of the formulas, with its advice and its chart; measure nothing',
    ),
    list: flagOption('List the protocols, experiments, workloads and regions that come with Catenary'),
    redraw: flagOption('Make charts and tables again from .results.json files; measure nothing'),
  }),
  ...inHelpGroup('Other machines:', {
    host: repeatableOption(
      "A machine for one replica: its address, and how to run a program there, as '10.0.0.1=ssh m1'",
    ),
  }),
  ...EXISTING_CLUSTER_OPTIONS,
}

export const compareCommand = defineCommand({
  command: 'compare [experiments..]',
  describe: 'Compare chain and quorum replication on your own workload, or with other stores',
  positionals: {
    experiments: { type: 'string', array: true, describe: 'JSON files, or names that --list shows' },
  },
  options,
  examples: {
    '$0 compare': 'chain or quorum?',
    '$0 compare --simulate --rate 5000 --reads 95 --skew 1.2 --regions us-east-1,eu-west-1,ap-northeast-1':
      'chain or quorum for your workload?',
    '$0 compare --estimate --trace monitor.log --regions us-east-1,eu-central-1,ap-northeast-1 --shares eu-central-1=80':
      'the same for the traffic of your Redis',
    '$0 compare --protocols craq,raft-lease,abd --reads 90 --keys zipfian --values 1000 --replicas 5 --link n5=20ms --rate 1000..50000':
      'your own experiment',
    '$0 compare shards --replicas 7 --simulate': 'a published figure, changed and simulated',
    '$0 compare --url catenary://10.0.0.1 --ycsb B --rate 1k..50k': 'your own cluster',
  },
  epilogue:
    'A number can be a list (3,5,7) or a range (1k..50k), which becomes the horizontal axis. A flag overrides the field of the same name in a file. docs/comparing/EXPERIMENTS.md has more.\nExit status 0: everything was measured. 1: something was not, and the report says why. 130: interrupted; what was measured is kept.',
  handler: async (args) => {
    const { regenerateReports, runComparisonExperiments } = await import('../compare/run-compare.ts')
    const { experiments = [], out } = args
    if (args.list) {
      refuseOptionsExcept(['list'], 'has no effect with --list')
      return (await import('../compare/known-names.ts')).printKnownNames()
    }
    if (args.redraw) {
      refuseOptionsExcept(['redraw', 'out'], 'has no effect with --redraw')
      return regenerateReports(experiments, out)
    }
    if (args.estimate)
      refuseOptionsExcept(
        ['estimate', 'protocols', 'vary', 'show', 'out', ...Object.keys(CONDITION_OPTIONS)],
        'has no effect with --estimate',
      )
    // CATENARY_URL and the profile are meant for other commands, and must not put a cluster under load.
    const clusterOption = optionsOnCommandLine().find((name) => name === 'url' || name === 'servers')
    const usesExistingCluster = clusterOption !== undefined
    if (usesExistingCluster)
      refuseOptionsIfGiven(['simulate', 'host'], `cannot be combined with --${clusterOption}`)
    else refuseOptionsIfGiven(Object.keys(EXISTING_CLUSTER_OPTIONS), 'needs --servers or --url')

    const isCustomExperiment =
      experiments.length > 0 ||
      usesExistingCluster ||
      Object.keys(givenValues(args, CONDITION_OPTIONS)).length > 0
    const status = await runComparisonExperiments({
      files: isCustomExperiment ? experiments : [DEFAULT_EXPERIMENT],
      flags: descriptionFieldsFromFlags(args),
      isEstimateOnly: args.estimate,
      cluster: usesExistingCluster
        ? toConnectOptions(resolveClusterTarget({ ...args, timeout: clusterTargetOptions.timeout.default }))
        : null,
      hosts: args.host ?? [],
      out,
      data: args.data ?? out,
      command: ['catenary', ...process.argv.slice(2)].map(quoteWithoutLogin).join(' '),
    })
    process.exit(status)
  },
})

/** Returns the fields of an experiment's description that the command line sets. */
function descriptionFieldsFromFlags(args: InferredOptionTypes<typeof options>): Record<string, unknown> {
  const {
    'warm-up': warmUp,
    'write-skew': writeSkew,
    ...settings
  } = givenValues(args, { ...MEASUREMENT_OPTIONS, ...CONDITION_OPTIONS })
  return {
    ...settings,
    warmUp,
    writeSkew,
    regions: args.regions === undefined ? undefined : splitCommaList(args.regions),
    shares: args.shares === undefined ? undefined : splitCommaList(args.shares),
    protocols: args.protocols === undefined ? undefined : splitCommaList(args.protocols),
    show: args.show === undefined ? undefined : splitCommaList(args.show),
    ycsb: args.ycsb?.toUpperCase(),
  }
}

/** Returns the values of those options that were given. */
const givenValues = (args: Readonly<Record<string, unknown>>, table: object) =>
  Object.fromEntries(Object.entries(args).filter(([name, value]) => name in table && value !== undefined))

/** Quotes a word for a shell, and hides the login in a URL. */
const quoteWithoutLogin = (word: string): string => quoteForShell(word.replace(/\/\/[^/]*@/g, '//'))
