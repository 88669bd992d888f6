import { expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import { catenary } from '../cli/run-catenary.ts'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { withApacheZooKeeper } from '../support/apache-zookeeper.ts'

const ANN = { scheme: 'digest', auth: 'ann:secret' }

/** Creates a tree with several kinds of znodes. Of its three sequential znodes, only number 2 remains. */
async function createTree(source: CoordinatorClient): Promise<void> {
  await source.ensurePath('/app/locks')
  await source.setData('/app', 'data')
  for (let i = 0; i < 3; i++) await source.create('/app/locks/lock-', null, { sequential: true })
  for (const i of [0, 1]) await source.delete(`/app/locks/lock-000000000${i}`)
  await source.create('/app/ephemeral', 'me', { ephemeral: true })
  await source.create('/app/container', null, { container: true })
  await source.create('/app/container/child', null)
  // 31 is the mask of all five permissions. The scheme `auth` gives them to the creator alone.
  await source.create('/app/ann', 'hers', { acl: [{ perms: 31, id: { scheme: 'auth', id: '' } }] })
}

test('znode copy imports data, ACLs and sequence numbers from Apache ZooKeeper, but no ephemerals', () =>
  withApacheZooKeeper({ tickMs: 500 }, async ({ addresses }) => {
    // The source is Apache ZooKeeper, and the target is an ensemble of one of our coordinators.
    const ensemble = await Ensemble.start(1)
    const { host, port } = ensemble.addressOf(1)
    const source = coordinator({ servers: addresses, auth: [ANN] })
    const target = coordinator({ servers: `${host}:${port}`, auth: [ANN] })
    const copy = (...args: string[]) =>
      catenary(['znode', 'copy', addresses.join(','), ...args, '--coordinator', `${host}:${port}`])
    try {
      await createTree(source)

      expect(await copy('/missing')).toMatchObject({
        status: 1,
        stderr: expect.stringContaining('the source has no znode /missing'),
      })

      // Without Ann's login, the command fails and names what it could not read.
      const unauthenticated = await copy('/app')
      expect(unauthenticated.status).toBe(1)
      expect(unauthenticated.stderr).toContain('/app/ann and all below it')
      expect(await target.exists('/app/ann')).toBeNull()

      // With her login it succeeds, even if the znodes exist already. Without a path it copies everything.
      for (const attempt of ['first copy', 'repeated copy']) {
        const result = await copy('--auth', 'digest:ann:secret')
        expect(result.stderr, attempt).toContain('ephemeral znodes left out: 1')
        expect(result.status, attempt).toBe(0)
      }
      expect(Buffer.from((await target.getData('/app')).data).toString()).toBe('data')
      expect([...(await target.getChildren('/app'))].sort()).toEqual(['ann', 'container', 'locks'])
      expect((await target.getAcl('/app/ann')).acl).toEqual((await source.getAcl('/app/ann')).acl)
      // The sequence goes on after the numbers 0 to 2, although two of those znodes were deleted.
      expect(await target.create('/app/locks/lock-', null, { sequential: true })).toBe(
        '/app/locks/lock-0000000003',
      )
      expect(await target.getChildren('/app/container')).toEqual(['child'])
    } finally {
      await Promise.all([source.close(), target.close()])
      await ensemble.stop()
    }
  }))
