/** Tests what a restore does to the users. They are znodes, so `restore --tree` brings them back. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readTrimmedFile } from '../../server/node/node-directory.ts'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { addressOf, command, directory, found, Run, root, useNodes } from '../support/nodes.ts'

useNodes()

const PASSWORD = 'the password of ann'
const SHAPE = {
  coordinators: 1,
  servers: 1,
  replication: 1,
  sessionTimeoutMs: 1000,
  secret: 'the secret of the test cluster',
}

test(
  'a backup restores the users after all coordinators have lost their data',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster(SHAPE, async ({ cluster, connect }) => {
      const env = {
        CATENARY_SECRET_FILE: cluster.secretFile ?? '',
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(','),
        // Operators usually have this variable set, because other commands need it.
        CATENARY_SERVERS: cluster.clientServers.join(','),
      }
      const run = async (...words: string[]) => {
        const ended = await catenary(words, { env })
        expect(ended, ended.stderr).toMatchObject({ status: 0 })
        return ended
      }
      const folder = cluster.options.directory
      const passwordFile = join(folder, 'ann.password')
      const file = join(folder, 'monday.backup')
      writeFileSync(passwordFile, `${PASSWORD}\n`, { mode: 0o600 })
      await run('user', 'add', 'ann', 'write:users/', '--password-file', passwordFile)
      await run('backup', 'take', file)

      // The only coordinator loses its disk. A backup now says that it lacks the users.
      await cluster.wipe('coordinator-1')
      const lost = await run('backup', 'take', join(folder, 'lost.backup'), '--allow-incomplete')
      expect(lost.stderr).toContain('users and znodes are left out')

      // A recovery from the data servers brings back the chains, but not the users.
      cluster.process('coordinator-1').start()
      await run('coordinator', 'recover', '--from-servers', cluster.clientServers.join(','))
      expect((await run('user', 'list')).stdout).not.toContain('ann')

      // The earlier backup brings back the user, with her password and her permission.
      await run('restore', file, '--tree')
      await until('ann may write again', async () => {
        try {
          const ann = await connect({ user: 'ann', password: PASSWORD })
          return (await ann.put('users/1', 'Ann')).applied
        } catch {
          return false
        }
      })
    }),
)

test('a restore with --overwrite does not replace the user who runs it', async () => {
  // Found two clusters of one node. Each has a user `admin`, with a different password.
  await Promise.all([found('old'), found('new')])
  const file = join(root, 'old', 'monday.backup')
  expect(await command(`backup take ${file}`, ['old'])).toMatchObject({ status: 0 })
  const password = readTrimmedFile(directory('new').passwordFile('admin'))
  const url = `catenarys://admin:${password}@${addressOf('new')}`
  const restore = new Run(['restore', file, '--tree', '--overwrite', '--url', url])
  expect(await restore.status, restore.output).toBe(0)
  expect(restore.output).toContain('admin, who runs this command, keeps the present password')
  // The password of the new cluster's admin still works.
  expect(await new Run(['user', 'list', '--url', url]).status).toBe(0)
})
