import { expect, onTestFinished, test, vi } from 'vitest'
import { restoreUsers } from '../../cli/backup/restore-tree.ts'
import { withSecondPassword } from '../../cli/cluster/users.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { RELEASE_0_4_PROTOCOL_VERSION } from '../../protocol/release-0-4.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../protocol/scram.ts'
import { CLUSTER_ZNODE_PATHS, userZnodePath } from '../../runtime/cluster-znodes.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import { userToJson } from '../../runtime/security/user-znode.ts'
import { TinyCoordinator } from '../coordinator/manager-process/tiny-coordinator.ts'
import { CLUSTER } from '../support/cluster-options.ts'

/** Restores a user with one password and a user with two. Returns the cluster's users and the messages. */
async function restoreAtVersion(protocolVersion: number) {
  const tinyCoordinator = new TinyCoordinator()
  await tinyCoordinator.start()
  const client = coordinator({ servers: tinyCoordinator.address })
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(async () => {
    stderr.mockRestore()
    process.exitCode = 0 // a restore that leaves a user out sets it to 1
    await client.close()
    await tinyCoordinator.stop()
  })
  await client.ensurePath(CLUSTER_ZNODE_PATHS.cluster)
  await client.setData(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify({ ...CLUSTER, protocolVersion }))

  const onePassword = { grants: [], record: await newPasswordRecord('summer', PBKDF2_ITERATIONS_MIN) }
  const twoPasswords = await withSecondPassword(onePassword, 'winter')
  const znodes = Object.entries({ onePassword, twoPasswords }).map(([name, user]) => ({
    path: userZnodePath(name),
    data: btoa(userToJson(user)),
  }))
  const overwrite = true
  await restoreUsers(client, { header: {}, znodes } as never, { ticket: null } as never, overwrite)
  const users = await client.getChildren(CLUSTER_ZNODE_PATHS.users)
  return { users: [...users].sort(), messages: stderr.mock.calls.join('') }
}

test('a user with two passwords is not restored while a node may run 0.4.0', async () => {
  const { users, messages } = await restoreAtVersion(RELEASE_0_4_PROTOCOL_VERSION)
  expect(users).toEqual(['onePassword'])
  expect(messages).toContain('these users were not restored: twoPasswords')
  expect(messages).not.toContain('every user now has its password')
})

test('a user with two passwords is restored once the upgrade is finished', async () => {
  const { users, messages } = await restoreAtVersion(RELEASE_0_4_PROTOCOL_VERSION + 1)
  expect(users).toEqual(['onePassword', 'twoPasswords'])
  expect(messages).toContain('every user now has its password')
})
