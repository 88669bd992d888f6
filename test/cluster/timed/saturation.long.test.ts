/** Keeps every core busy for ten minutes. The manager must not replace a member, although it has a spare. */
import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { expect, test } from 'vitest'
import { DEFAULT_SERVER_SILENCE_TIMEOUT_MS } from '../../../protocol/cluster.ts'
import { until, withCluster } from '../../support/cluster.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { followChain, SESSION_TIMEOUT_MS } from './follow-chain.ts'

/** Extra time for the spinning processes to start and to exit. */
const EXIT_MARGIN_MS = 30_000
const SATURATED_MS = 600_000

test('no healthy member leaves while all cores are saturated', { timeout: SATURATED_MS + 120_000 }, () =>
  withCluster(
    { servers: 4, sessionTimeoutMs: SESSION_TIMEOUT_MS, silenceMs: DEFAULT_SERVER_SILENCE_TIMEOUT_MS },
    async (testing) => {
      const configurations = followChain(testing)
      const load = await ClusterLoad.start(testing)
      await until('the chain is known', () => configurations.length > 0)

      // Each of these processes ends by itself, also if the test is killed.
      const spin = `for (const end = Date.now() + ${SATURATED_MS}; Date.now() < end; );`
      const spinners = Array.from({ length: availableParallelism() }, () =>
        spawn(process.execPath, ['-e', spin]),
      )
      const epochCount = () => new Set(configurations.map(({ config }) => config.epoch)).size

      try {
        const isOver = () => epochCount() > 1 || spinners.every(({ exitCode }) => exitCode !== null)
        await until('the spinning ends or the chain changes', isOver, SATURATED_MS + EXIT_MARGIN_MS)
        load.cut('saturated')
        expect(epochCount(), `configurations: ${JSON.stringify(configurations)}`).toBe(1)
        await load.verify()
      } finally {
        for (const spinner of spinners) spinner.kill('SIGKILL')
        await load.stop()
      }
    },
  ),
)
