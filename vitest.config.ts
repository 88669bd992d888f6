import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { defineConfig, type Plugin } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/**
 * The path at which `.ci/run` expects a machine-readable report. If it is unset, only the usual output is
 * printed.
 */
const report = process.env['CATENARY_TEST_REPORT']

const TIMED = [
  ...['kills*', 'coordinator*', 'apache-zookeeper', 'member-faults'].map(
    (name) => `test/cluster/${name}.test.ts`,
  ),
  'test/load/run-load.test.ts',
]
/** Tests that only compute. They read no real clock, so the machine's load cannot change their result. */
const VIRTUAL = [
  ...[
    'chain',
    'checker',
    'coordinator',
    'explore',
    'leaderless',
    'page-chapters',
    'primary-backup',
    'protocol',
    'quorum',
    'regressions',
    'simulator',
    'workload',
  ].map((folder) => `test/${folder}/**/*.test.ts`),
  ...['conformance/store', 'page-board/board', 'page-board/mutants'].map((name) => `test/${name}.test.ts`),
]
const PATIENCE = { testTimeout: 300_000, hookTimeout: 120_000 }

/** `npm test` leaves these out, because they take many minutes. `test:slow` and `test:long` run them. */
const LONGER = [
  'test/mutants/**',
  'test/apps/**',
  'test/deploy/**',
  'test/regressions/**',
  ...[
    'coordinator/raft/cluster',
    'explore/chain',
    'explore/move',
    'explore/reduced',
    'page-board/mutants',
    'page-chapters/boards',
    'page-chapters/races',
    'quorum/simulation',
    'leaderless/abd-simulation',
    'leaderless/hermes-simulation',
    'simulator/failures/blame',
    'simulator/failures/table',
    'simulator/failures/far-and-frozen',
    'simulator/nemesis',
    'simulator/seeds-2',
    'simulator/stalled-moves',
    'simulator/znode-client',
    'page/essay',
    'page/page',
    'page/screens',
    'page-ui/ways-through',
    'compare/peers-failures',
    'compare/measure-processes',
  ].map((name) => `test/${name}.test.ts`),
  ...[
    'apache-zookeeper',
    'bad-input-commands',
    'bad-input-disks',
    'bad-input-raw-bytes',
    'bad-input-start',
    'bad-input-znodes',
    'membership',
    'nodes',
    'runbook',
    'releases',
    'power-cut',
    'elastic',
    'torture',
    'fewer-chains',
    'graceful-stop',
    'rolling-restart',
    'rolling-upgrade',
    'quorum',
    'abd',
    'leaderless',
    'hermes',
    'patroni',
    'curator',
    'kills-nats',
    'member-faults',
    'greedy-clients',
    'lost-coordinators',
    'edges',
    'nats-brokers',
    'users-restored',
    'moving-data',
    'write-order',
    'idle-client',
    'proxy-moves',
    'compaction',
    'sites',
    'examples',
  ].map((name) => `test/cluster/${name}.test.ts`),
]
const skipped = process.env['CATENARY_TEST_LONG'] === undefined ? LONGER : []

// Node.js loads all certificates of this file at startup, which doubles the time of a short command. Only the
// long tests connect to other machines, so the other tests do not need the certificates.
if (process.env['CATENARY_TEST_LONG'] === undefined) delete process.env['NODE_EXTRA_CA_CERTS']

// A developer's own cluster must not be used by a test, so hide the profile and the variables that name one.
process.env['XDG_CONFIG_HOME'] = join(tmpdir(), `catenary-no-profile-${process.pid}`)
for (const name of ['URL', 'SERVERS', 'COORDINATOR']) delete process.env[`CATENARY_${name}`]

/** Test files that are small but take a long time. */
const LONG = new RegExp(
  `test/(${[
    'mutants',
    'regressions',
    'simulator/seeds-',
    'coordinator/raft/cluster',
    'chain/random-walk',
    'explore/move',
    'redis/costs',
    'cluster/(membership|power-cut|other-cluster|runbook)',
  ].join('|')})`,
)

/** Runs the longest files first. A long file that began last would leave the other core idle. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const isLong = ({ moduleId }: TestSpecification) => LONG.test(moduleId)
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))]
  }
}

const DIST = join(import.meta.dirname, 'dist')

/**
 * Makes the tests import the built modules instead of their sources. In a source file, Vitest turns each use
 * of an import into a getter call, which slows simulations down. Only scripts that build first turn this on.
 */
const builtModules: Plugin = {
  name: 'built-modules',
  enforce: 'pre',
  resolveId(source, importer) {
    if (importer === undefined || !source.startsWith('.') || !source.endsWith('.ts')) return null
    const path = relative(import.meta.dirname, resolve(dirname(importer), source))
    const built = join(DIST, path.replace(/ts$/, 'js'))
    return existsSync(built) ? built : null
  },
}

export default defineConfig({
  plugins: process.env['CATENARY_TEST_BUILT'] === undefined ? [] : [builtModules],
  test: {
    server: { deps: { external: [/\/dist\/.*\.js$/] } },
    pool: 'forks',
    setupFiles: ['test/support/equal-bytes.ts'],
    // These timeouts only catch tests that hang. They are generous, because the machine may be busy.
    testTimeout: 300_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 60_000 } },
    sequence: { sequencer: LongestFirst },
    reporters: report ? ['default', ['json', { outputFile: report }]] : ['default'],
    projects: [
      {
        // scripts/run-tests.mjs runs these tests beside all others, at a low CPU priority.
        extends: true,
        test: {
          name: 'virtual',
          include: VIRTUAL,
          exclude: skipped,
          isolate: false,
          maxWorkers: 2,
          // Simulations create much garbage. Parallel garbage collection costs more than it saves here.
          execArgv: ['--max-semi-space-size=64', '--single-threaded-gc'],
          sequence: { groupOrder: 0 },
          testTimeout: 900_000,
          hookTimeout: 900_000,
        },
      },
      {
        // These files leave no global state behind, so they share a process and its loaded modules.
        extends: true,
        test: {
          name: 'parts',
          include: ['test/**/*.test.ts'],
          exclude: ['test/cluster/**', ...VIRTUAL, ...TIMED, ...skipped],
          isolate: false,
          maxWorkers: 2,
          sequence: { groupOrder: 0 },
        },
      },
      {
        // Tests with real processes, which mostly wait for each other. They run late, three files at a time.
        extends: true,
        test: {
          name: 'cluster',
          include: ['test/cluster/**/*.test.ts'],
          exclude: [...TIMED, ...skipped],
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
          ...PATIENCE,
        },
      },
      {
        // These tests measure how long the cluster stalls. Other load at the same priority would look like a
        // fault.
        extends: true,
        test: {
          name: 'timed',
          include: TIMED,
          exclude: skipped,
          fileParallelism: false,
          sequence: { groupOrder: 2 },
          ...PATIENCE,
        },
      },
    ],
  },
})
