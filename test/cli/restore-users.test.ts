import { expect, onTestFinished, test, vi } from 'vitest'
import { restoreUsers } from '../../cli/backup/restore-tree.ts'
import { withSecondPassword } from '../../cli/cluster/users.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../protocol/scram.ts'
import { CLUSTER_ZNODE_PATHS, userZnodePath } from '../../runtime/cluster-znodes.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import { userToJson } from '../../runtime/security/user-znode.ts'
import { FOLLOWED_USERS_MAX } from '../../runtime/security/users.ts'
import { TinyCoordinator } from '../coordinator/manager-process/tiny-coordinator.ts'

/** Restores a user with one password and a user with two. Returns the cluster's users and the messages. */
async function restoreTwoUsers(further: readonly { path: string }[] = []) {
  const tinyCoordinator = new TinyCoordinator()
  await tinyCoordinator.start()
  const client = coordinator({ servers: tinyCoordinator.address })
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(async () => {
    stderr.mockRestore()
    await client.close()
    await tinyCoordinator.stop()
  })

  const onePassword = { grants: [], record: await newPasswordRecord('summer', PBKDF2_ITERATIONS_MIN) }
  const twoPasswords = await withSecondPassword(onePassword, 'winter')
  const znodes = Object.entries({ onePassword, twoPasswords }).map(([name, user]) => ({
    path: userZnodePath(name),
    data: btoa(userToJson(user)),
  }))
  const overwrite = true
  await restoreUsers(
    client,
    { header: {}, znodes: [...znodes, ...further] } as never,
    { ticket: null } as never,
    overwrite,
  )
  const users = await client.getChildren(CLUSTER_ZNODE_PATHS.users)
  return { users: [...users].sort(), messages: stderr.mock.calls.join('') }
}

test('a user with two passwords is restored', async () => {
  const { users, messages } = await restoreTwoUsers()
  expect(users).toEqual(['onePassword', 'twoPasswords'])
  expect(messages).toContain('every user now has its password')
})

test('a restore is refused if the servers would not read all users', async () => {
  const further = Array.from({ length: FOLLOWED_USERS_MAX - 1 }, (_, i) => ({ path: userZnodePath(`u${i}`) }))
  await expect(restoreTwoUsers(further)).rejects.toThrow(`have ${FOLLOWED_USERS_MAX + 1} users together`)
})
