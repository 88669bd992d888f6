/**
 * Upgrades a cluster under load, process by process, to a build with two made-up fields: `hint` in messages,
 * which is sent at once, and `stamp` in entries, which needs the next protocol version. The clients keep the
 * old build.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { parseChainConfigJson, protocolVersionOf } from '../../protocol/chain-config.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { catenary } from '../cli/run-catenary.ts'
import { until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { buildNextRelease, lineAbout, NEXT_VERSION } from '../support/next-release.ts'

const OLD_VERSION = SUPPORTED_PROTOCOL_VERSIONS.newest

const folder = mkdtempSync(join(tmpdir(), 'catenary-next-release-'))
let nextRelease = ''
beforeAll(() => {
  nextRelease = buildNextRelease(folder)
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

/**
 * The next release is not bundled, so each of its processes may take half a minute to start on a busy
 * machine.
 */
const TIMEOUT_MS = 900_000

test(
  'a rolling upgrade to a release whose messages and entries have one more field loses no write',
  { timeout: TIMEOUT_MS },
  () =>
    withCluster({ servers: 3, replication: 3 }, async (testing) => {
      const { cluster } = testing
      const load = await ClusterLoad.start(testing, { timeoutMs: 60_000 })
      const tree = testing.coordinator()
      await load.progress()

      const isSynced = async (name: string) =>
        (await fetch(`http://127.0.0.1:${cluster.httpPort(name)}/syncedz`).catch(() => null))?.status === 200
      const restartOnNextRelease = async (name: string) => {
        const process = cluster.process(name)
        expect(await process.stop(), `exit status of ${name}`).toBe(0)
        process.entry = nextRelease
        process.start()
        await until(`${name} is synced`, () => isSynced(name))
        await cluster.untilWhole()
        await load.progress()
      }
      const chainProtocolVersion = async () => {
        const config = parseChainConfigJson(
          Buffer.from((await tree.getData('/catenary/chains/c0')).data).toString(),
        )
        return config && protocolVersionOf(config)
      }
      // A server of the next release logs when it first reads a new field.
      const readersOf = (field: 'hint' | 'stamp') =>
        cluster.servers.filter(({ output }) => output.includes(lineAbout(field))).map(({ name }) => name)
      const env = { CATENARY_SERVERS: cluster.clientServers.join(',') }
      const finish = () => catenary(['upgrade', 'finish'], { env })
      const refusal = (reason: string) => ({ status: 1, stderr: expect.stringContaining(reason) })
      const health = async () => (await catenary(['health'], { env })).stdout

      for (const { name } of cluster.coordinators) await restartOnNextRelease(name)

      // n1 and n2 are upgraded. n3 restarts on the old release, which makes it the tail, and so an upgraded
      // server the head. That head must not set `stamp` while the old server is still in the chain.
      for (const name of ['n1', 'n2']) await restartOnNextRelease(name)
      await cluster.process('n3').stop()
      cluster.process('n3').start()
      await until('n3 is back with the old release', () => isSynced('n3'))
      await cluster.untilWhole()
      await load.progress()
      expect((await cluster.chain('c0'))?.members.at(-1)?.server).toBe('n3')
      expect(readersOf('hint')).toEqual(['n1', 'n2'])
      expect(readersOf('stamp')).toEqual([])
      expect(await finish()).toMatchObject(refusal('still runs at n3'))
      expect(await health()).toContain('Upgrade n3. Then, run `catenary upgrade finish`')
      expect(await chainProtocolVersion()).toBe(OLD_VERSION)

      // All servers are upgraded, but the chain's version changes only with `upgrade finish`.
      await restartOnNextRelease('n3')
      expect(await chainProtocolVersion()).toBe(OLD_VERSION)
      expect(await finish()).toMatchObject({ status: 0 })
      expect(await health()).not.toContain('upgrade finish')
      await until(
        'the chain has the next version',
        async () => (await chainProtocolVersion()) === NEXT_VERSION,
      )
      // The head reads the field `stamp`, too, because it indexes the entries that it has encoded.
      await until('all members have read the field stamp', () => readersOf('stamp').length === 3)

      // n1 restarts, and reads entries with that field from its log.
      await restartOnNextRelease('n1')

      await load.verify()
      expect(load.errors).toEqual([])
      for (const { name, output } of cluster.processes)
        expect(output, name).not.toMatch(/wrong protocol|"event":"unreadable"/)
    }),
)
