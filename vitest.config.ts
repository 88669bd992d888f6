import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** The path at which `.ci/run` and `npm run test:long` expect a machine-readable report. */
const reportPath = process.env['CATENARY_TEST_REPORT']

// A developer's own cluster must not be used by a test, so hide the profile and the variables that name one.
process.env['XDG_CONFIG_HOME'] = join(tmpdir(), `catenary-no-profile-${process.pid}`)
for (const name of ['URL', 'SERVERS', 'COORDINATOR']) delete process.env[`CATENARY_${name}`]

// At startup, Node.js loads all certificates in the file that this variable names. That doubles the time of a
// short command. Only the long tests need these certificates, to install packages.
const extraCertificates = process.env['NODE_EXTRA_CA_CERTS']
delete process.env['NODE_EXTRA_CA_CERTS']

/**
 * Returns the projects of a tier. A file's name chooses its tier, and its folder decides which files may run
 * at the same time (docs/internals/TESTING.md).
 */
function projectsOf(tier: 'quick' | 'full' | 'long'): TestProjectInlineConfiguration[] {
  const files = tier === 'quick' ? '**/*.test.ts' : `**/*.${tier}.test.ts`
  const otherTiers = tier === 'quick' ? ['**/*.{full,long}.test.ts'] : []
  const env = tier === 'long' && extraCertificates ? { NODE_EXTRA_CA_CERTS: extraCertificates } : {}
  // The timeout only catches tests that hang. It is generous, because the machine may be busy.
  const timeoutMs = tier === 'long' ? 900_000 : 300_000
  const project = (folder: string, skipped: string[], options: TestProjectInlineConfiguration['test']) => ({
    extends: true as const,
    test: {
      name: `${tier}:${folder.split('/').at(-1)}`,
      include: [`${folder}/${files}`],
      exclude: [...otherTiers, ...skipped.map((path) => `${path}/**`)],
      env,
      testTimeout: timeoutMs,
      hookTimeout: timeoutMs,
      ...options,
    },
  })
  return [
    // These files leave no global state behind, so they share a process and its loaded modules.
    project('test', ['test/cluster'], {
      isolate: false,
      maxWorkers: 3,
      // Simulations create much garbage. Parallel garbage collection costs more than it saves here.
      execArgv: ['--max-semi-space-size=64', '--single-threaded-gc'],
      sequence: { groupOrder: 1 },
    }),
    // Real processes mostly wait for each other, so three files run at a time.
    project('test/cluster', ['test/cluster/timed'], { maxWorkers: 3, sequence: { groupOrder: 2 } }),
    // These tests measure how long a cluster stalls. Other load would look like a fault.
    project('test/cluster/timed', [], { fileParallelism: false, sequence: { groupOrder: 3 } }),
  ]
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

/** Runs seeds.full.test.ts first, because it takes longest. Vitest would start it late, as it is small. */
class SeedsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification) => (moduleId.endsWith('/seeds.full.test.ts') ? 0 : 1)
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

export default defineConfig({
  plugins: process.env['CATENARY_TEST_BUILT'] === undefined ? [] : [builtModules],
  test: {
    // Node.js loads the built modules itself, so that Vitest does not transform them.
    server: { deps: { external: [/\/dist\/.*\.js$/] } },
    pool: 'forks',
    sequence: { sequencer: SeedsFirst },
    setupFiles: ['test/support/equal-bytes.ts'],
    expect: { poll: { timeout: 60_000 } },
    reporters: reportPath ? ['default', ['json', { outputFile: reportPath }]] : ['default'],
    projects: [...projectsOf('quick'), ...projectsOf('full'), ...projectsOf('long')],
  },
})
