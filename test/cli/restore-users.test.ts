import { afterEach, expect, test, vi } from 'vitest'
import { restoreUsers } from '../../cli/backup/restore-tree.ts'
import * as znodeBackup from '../../cli/backup/znode-backup.ts'
import { withSecondPassword } from '../../cli/cluster/users.ts'
import * as print from '../../cli/output/print.ts'
import { RELEASE_0_4_PROTOCOL_VERSION } from '../../protocol/release-0-4.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../protocol/scram.ts'
import { userZnodePath } from '../../runtime/cluster-znodes.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import { userToJson } from '../../runtime/security/user-znode.ts'
import * as metadata from '../../server/node/cluster/cluster-metadata.ts'

afterEach(() => void vi.restoreAllMocks())

test.each([
  { protocolVersion: RELEASE_0_4_PROTOCOL_VERSION, restored: ['plain'], isWhole: false },
  { protocolVersion: RELEASE_0_4_PROTOCOL_VERSION + 1, restored: ['plain', 'two', 'dropped'], isWhole: true },
])(
  'a restore at protocol version $protocolVersion writes the users $restored',
  async ({ protocolVersion, restored, isWhole }) => {
    const printError = vi.spyOn(print, 'printErrorAndSetExitCode').mockReturnValue()
    const printToStderr = vi.spyOn(print, 'printToStderr').mockReturnValue()
    vi.spyOn(metadata, 'readClusterMetadata').mockResolvedValue({ options: { protocolVersion } } as never)
    const restoreZnodes = vi
      .spyOn(znodeBackup, 'restoreZnodes')
      .mockResolvedValue({ created: 0, replaced: 0, kept: [], refused: [] })
    const plain = { grants: [], record: await newPasswordRecord('summer', PBKDF2_ITERATIONS_MIN) }
    const two = await withSecondPassword(plain, 'winter')
    const users = { plain, two, dropped: { ...two, oldRecord: undefined } }
    const znodes = Object.entries(users).map(([name, user]) => ({
      path: userZnodePath(name),
      data: btoa(userToJson(user)),
    }))
    const client = { getChildren: async () => Object.keys(users), ensurePath: async () => {} }

    await restoreUsers(client as never, { header: {}, znodes } as never, { ticket: null } as never, true)

    const written = restoreZnodes.mock.lastCall?.[1].map(({ path }) => path)
    expect(written).toEqual(restored.map((name) => userZnodePath(name)))
    expect(printError).toHaveBeenCalledTimes(isWhole ? 0 : 1)
    expect(printToStderr.mock.calls.join().includes('every user now has')).toBe(isWhole)
  },
)
