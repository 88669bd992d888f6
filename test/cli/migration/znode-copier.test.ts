import { expect, test } from 'vitest'
import { ZnodeCopier } from '../../../cli/migration/znode-copier.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'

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

  expect(copier.ephemerals).toBe(CHILD_COUNT)
})
