import { expect, test } from 'vitest'
import { ZnodeCopier } from '../../../cli/migration/znode-copier.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { CoordinatorError } from '../../../client/coordinator/errors.ts'

/** A function call cannot take this many arguments, so the paths must not be spread into one. */
const CHILD_COUNT = 200_000

test('the copier visits every child of a znode with 200,000 children', { timeout: 30_000 }, async () => {
  const names = Array.from({ length: CHILD_COUNT }, (_, index) => `child-${index}`)
  // The children are ephemeral, so the copier only counts them, and writes nothing.
  const source = {
    sync: async () => {},
    exists: async () => ({}),
    getData: async (path: string) => ({ stat: { ephemeralOwner: path === '/' ? 0n : 1n } }),
    getAcl: async () => ({ acl: [] }),
    getChildren: async (path: string) => (path === '/' ? names : []),
  } as unknown as CoordinatorClient
  const destination = { ensurePath: async () => {} } as unknown as CoordinatorClient
  const copier = new ZnodeCopier(source, destination, () => {})

  await copier.copyTree('/')

  expect(copier.skippedEphemeralCount).toBe(CHILD_COUNT)
})

// At the source, each znode has had one child created and deleted (`cversion: 2`). To advance a sequence
// counter at the destination, the copier creates and deletes a temporary child in one `multi`.
test('the copier reports a sequence counter that it may not restore, and restores the others', async () => {
  const source = {
    sync: async () => {},
    exists: async () => ({}),
    getData: async () => ({ stat: { ephemeralOwner: 0n, cversion: 2, numChildren: 0 } }),
    getAcl: async () => ({ acl: [] }),
    getChildren: async (path: string) => (path === '/' ? ['locked', 'open'] : []),
  } as unknown as CoordinatorClient
  const refusal = new CoordinatorError('NO_AUTH', 'no permission')
  const temporaryPaths: string[] = []
  const destination = {
    ensurePath: async () => {},
    create: async () => {},
    exists: async () => ({ cversion: 0, numChildren: 0 }),
    multi: async ([{ path }]: [{ path: string }]) => {
      if (path.startsWith('/locked/')) throw refusal
      temporaryPaths.push(path)
    },
  } as unknown as CoordinatorClient
  const copier = new ZnodeCopier(source, destination, () => {})

  await copier.copyTree('/')

  expect(copier.leftOut).toEqual([`the sequence counter of /locked: ${refusal.message}`])
  expect(temporaryPaths).toEqual(['/open/catenary-copy'])
})
