/** Tests ABD (Attiya, Bar-Noy and Dolev), the leaderless protocol that reads and writes at a majority. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { builtEntry, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

const KEYS = Array.from({ length: 30 }, (_, i) => `key-${i}`)

const stderrOf = (words: readonly string[]) =>
  new Promise<string>((resolve) =>
    execFile(process.execPath, [builtEntry(), ...words], (_error, _stdout, stderr) => resolve(stderr)),
  )

/** ABD has fixed members and no backups, so commands that change members or take a backup must fail. */
async function expectUnsupportedCommandsRefused(cluster: LocalCluster, member: string): Promise<void> {
  const coordinatorFlag = ['--coordinator', cluster.address(cluster.coordinators[0]?.name ?? '')]
  for (const words of [
    ['chain', 'drain', member],
    ['chain', 'reset', 'c0', '--to', member, '--yes'],
  ])
    expect(await stderrOf([...words, ...coordinatorFlag])).toMatch(/members .* never change/)
  expect(await stderrOf(['backup', 'take', join(cluster.logDirectory, 'backup'), ...coordinatorFlag])).toBe(
    'catenary: the replication protocol of this cluster does not support "backup"\n',
  )
}

test(
  'abd survives kill -9 of each member and of all, and a member that lost its disk does not serve',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(
      { protocol: 'abd', servers: 3, replication: 3, sessionTimeoutMs: 2000 },
      async ({ cluster, connect }) => {
        await cluster.untilWhole()
        const client = await connect()
        const members = cluster.servers.map(({ name }) => name)
        const expected = new Map<string, string>()
        const statusOf = async (name: string) => (await cluster.serverStatus(name))?.replicas[0]
        const expectAllValues = async () => {
          for (const [key, value] of expected) expect((await client.get(key))?.text()).toBe(value)
        }
        // The reads come first, so that the client notices a dead member before it sends a write there.
        const checkAndOverwriteAll = async (value: string) => {
          await expectAllValues()
          for (const key of KEYS) {
            await client.put(key, `${value} ${key}`)
            expected.set(key, `${value} ${key}`)
          }
        }

        // Each member dies and returns.
        await checkAndOverwriteAll('first')
        for (const name of members) {
          await cluster.process(name).kill()
          await checkAndOverwriteAll(`without ${name}`)
          cluster.process(name).start()
          await cluster.untilWhole()
        }

        // All members die together.
        for (const name of members) await cluster.process(name).kill()
        for (const name of members) cluster.process(name).start()
        await cluster.untilWhole()
        await expectAllValues()

        // One member returns with an empty disk.
        const [wiped = '', other = ''] = members
        await cluster.wipe(wiped)
        cluster.process(wiped).start()
        await until('the wiped member says why it refuses', () =>
          cluster.process(wiped).output.includes('lost its disk'),
        )
        expect(await statusOf(wiped)).toMatchObject({ serving: false })
        await checkAndOverwriteAll('with two disks')
        await expectAllValues()

        await expectUnsupportedCommandsRefused(cluster, other)

        // The wiped member does not count towards a majority.
        await cluster.process(other).kill()
        // The error code depends on how the last attempt has failed.
        await expect(client.get('key-0', { timeoutMs: 1000 })).rejects.toMatchObject({
          code: expect.stringMatching(/^(NOT_SERVING|TIMEOUT|CONNECTION_LOST)$/),
        })
      },
    ),
)
