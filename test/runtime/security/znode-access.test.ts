import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { OPEN_ACL_UNSAFE } from '../../../client/coordinator/create-operation.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { startManager } from '../../../coordinator/manager-process/start-manager.ts'
import { READ_ONLY_ACL } from '../../../coordinator/znodes/acl.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../../protocol/scram.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { type Logger, SILENT_LOGGER } from '../../../runtime/logger.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { userToJson } from '../../../runtime/security/user-znode.ts'
import { ClusterUserCache } from '../../../runtime/security/users.ts'
import { deriveZnodeAuthAndAcl } from '../../../runtime/security/znode-access.ts'
import { Ensemble, eventually } from '../../coordinator/process/ensemble.ts'
import { expectGuarded } from '../../support/quota-guard.ts'

const SECRET = { coordinatorPassword: 'from-the-secret' }
/** The name and password of the coordinator's superuser, to whom no ACL applies. */
const SUPERUSER_LOGIN = 'super:test'
/** A manager logs this once it has given the cluster's znodes the ACL of its secret. */
const ACLS_CHANGED = /were open to others/
const OPTIONS = {
  chainCount: 1,
  replicationFactor: 1,
  durability: 'memory',
  replication: 'craq',
  sessionTimeoutMs: 2000,
} as const

let ensemble: Ensemble
let servers: string[]
const logLines: string[] = []
const recordLine = (...words: unknown[]) => void logLines.push(String(words.at(-1)))
const logger: Logger = { ...SILENT_LOGGER, warn: recordLine, error: recordLine }
const sessions: CoordinatorClient[] = []

function openSession(options: object = {}): CoordinatorClient {
  const client = coordinator({ servers, sessionTimeoutMs: 40_000, ...options })
  sessions.push(client)
  return client
}

beforeAll(async () => {
  ensemble = await Ensemble.start(1, { superDigest: aclDigestId(SUPERUSER_LOGIN) })
  servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
})

afterAll(async () => {
  for (const client of sessions) await client.close()
  await ensemble?.stop()
})

const untilLogged = (pattern: RegExp) =>
  eventually(`the log has ${pattern}`, () => logLines.some((line) => pattern.test(line)))

/** Returns the error code of a request, or `OK`. */
const codeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'OK',
    (error: unknown) => (isCoordinatorError(error) ? error.code : String(error)),
  )

describe('the tree of a cluster with a secret', () => {
  // Every test starts with a tree that was created open, and then protected by a manager with the secret.
  beforeAll(async () => {
    const managerWithoutSecret = startManager({
      coordinator: servers,
      name: 'open',
      options: OPTIONS,
      logger: SILENT_LOGGER,
    })
    const unauthenticated = openSession()
    await eventually('a cluster', async () => (await unauthenticated.exists('/catenary/cluster')) !== null)
    await managerWithoutSecret.stop()
    await unauthenticated.ensurePath('/catenary/chains/c0/synced')
    await unauthenticated.create('/elsewhere', 'of no concern')

    const access = deriveZnodeAuthAndAcl(SECRET)
    const manager = startManager({ coordinator: servers, name: 'closed', options: OPTIONS, logger, access })
    await untilLogged(ACLS_CHANGED)
    await openSession(access).create('/catenary/users', null)
    await manager.stop()
  })

  test('the cluster’s znodes are closed to clients without the secret, and other znodes stay open', async () => {
    const unauthenticated = openSession()
    for (const path of ['/catenary', '/catenary/cluster', '/catenary/chains/c0/synced']) {
      expect(await codeOf(unauthenticated.getData(path)), path).toBe('NO_AUTH')
      expect(await codeOf(unauthenticated.setData(path, 'x')), path).toBe('NO_AUTH')
      expect(await codeOf(unauthenticated.create(`${path}/x`, null)), path).toBe('NO_AUTH')
      expect(await codeOf(unauthenticated.getChildren(path)), path).toBe('NO_AUTH')
      expect(await codeOf(unauthenticated.getAcl(path)), path).toBe('NO_AUTH')
    }
    expect(await codeOf(unauthenticated.getChildren('/catenary/users'))).toBe('NO_AUTH')
    expect(await codeOf(unauthenticated.delete('/catenary/chains/c0/synced'))).toBe('NO_AUTH')
    expect(
      await codeOf(unauthenticated.create('/zookeeper/quota/catenary/zookeeper_limits', 'count=1')),
    ).toBe('NO_AUTH')
    expect(await codeOf(unauthenticated.getData('/elsewhere'))).toBe('OK')

    const guesser = openSession({ auth: [{ scheme: 'digest', auth: 'catenary:guess' }] })
    expect(await codeOf(guesser.getData('/catenary/cluster'))).toBe('NO_AUTH')
  })

  test('a client without the secret can neither delete the quota znode nor set limits', async () => {
    await expectGuarded(openSession(), openSession(deriveZnodeAuthAndAcl(SECRET)))
  })

  test('a quota that somebody has set does not prevent the election of a manager', async () => {
    const [unauthenticated, operator] = [openSession(), openSession(deriveZnodeAuthAndAcl(SECRET))]
    const quota = '/zookeeper/quota/catenary'
    const open = { acl: OPEN_ACL_UNSAFE }
    // Open the quota znode, so that a client without the secret can set a quota.
    await operator.setAcl(quota, OPEN_ACL_UNSAFE)
    const parents = await Promise.all(
      ['/', '/zookeeper/quota'].map(async (path) => {
        const { acl } = await unauthenticated.getAcl(path)
        return { path, originalAcl: acl }
      }),
    )
    // In ZooKeeper's quota format, -1 means no limit. This sets only a hard limit of one znode.
    await unauthenticated.create(`${quota}/zookeeper_limits`, 'count=-1,bytes=-1=;countHardLimit=1', open)
    await unauthenticated.create(`${quota}/zookeeper_stats`, null, open)
    // Make the parents read-only. The manager must recover without write access to them.
    for (const { path } of parents) await unauthenticated.setAcl(path, READ_ONLY_ACL)
    expect(await codeOf(operator.create('/catenary/more', null))).toBe('QUOTA_EXCEEDED')

    logLines.length = 0
    const access = deriveZnodeAuthAndAcl(SECRET)
    const manager = startManager({ coordinator: servers, name: 'limited', options: OPTIONS, logger, access })
    await eventually('the manager leads', () => manager.status().leads)
    expect(logLines).toContainEqual(expect.stringContaining('had set a quota on /catenary'))
    await manager.stop()

    // Restore the ACLs of the parents.
    const superuser = openSession({ auth: [{ scheme: 'digest', auth: SUPERUSER_LOGIN }] })
    for (const { path, originalAcl } of parents) await superuser.setAcl(path, originalAcl)
    // The manager has removed the quota, and closed the quota znode again.
    await expectGuarded(unauthenticated, operator)
  })

  test('a manager that has the old and the new secret changes the ACLs to the new one', async () => {
    const newSecret = { coordinatorPassword: 'from-the-next' }
    logLines.length = 0
    const manager = startManager({
      coordinator: servers,
      name: 'next',
      options: OPTIONS,
      logger,
      access: deriveZnodeAuthAndAcl(newSecret, SECRET),
    })
    await untilLogged(ACLS_CHANGED)
    await manager.stop()
    const [withOldSecret, withBothSecrets] = [
      openSession(deriveZnodeAuthAndAcl(SECRET)),
      openSession(deriveZnodeAuthAndAcl(newSecret, SECRET)),
    ]
    expect(await codeOf(withOldSecret.getData('/catenary/cluster'))).toBe('NO_AUTH')
    const withNewSecretOnly = openSession(deriveZnodeAuthAndAcl(newSecret))
    expect(await codeOf(withNewSecretOnly.getData('/catenary/cluster'))).toBe('OK')

    // Change back to the old secret, which the other tests use.
    const revertingManager = startManager({
      coordinator: servers,
      name: 'back',
      options: OPTIONS,
      logger: SILENT_LOGGER,
      access: deriveZnodeAuthAndAcl(SECRET, newSecret),
    })
    await eventually(
      'the old secret opens the tree again',
      async () => (await codeOf(withOldSecret.getData('/catenary/users'))) === 'OK',
    )
    // The ACL names only one secret, although the manager has both.
    expect((await withBothSecrets.getAcl('/catenary')).acl).toHaveLength(1)
    await revertingManager.stop()
  })

  test('a manager without the secret logs how to start it', async () => {
    logLines.length = 0
    const manager = startManager({ coordinator: servers, name: 'late', options: OPTIONS, logger })
    await untilLogged(/start this manager with/)
    await manager.stop()
  })

  test('the user cache keeps its users without a session, and follows their changes in the next one', async () => {
    const znode = { grants: [], record: await newPasswordRecord('x', PBKDF2_ITERATIONS_MIN) }
    const operator = openSession(deriveZnodeAuthAndAcl(SECRET))
    const users = new ClusterUserCache(logger)
    const firstSession = openSession(deriveZnodeAuthAndAcl(SECRET))
    expect(users.isComplete()).toBe(false)
    users.follow(firstSession)
    await eventually('the empty list of users is loaded', () => users.isComplete())
    expect(users.hasLoaded()).toBe(true)

    await operator.ensurePath('/catenary/users')
    await operator.create('/catenary/users/ann', userToJson(znode))
    await eventually('ann is known', () => users.find('ann'))
    await operator.create('/catenary/users/bob', 'garbage')
    await untilLogged(/users\/bob is not a valid user record/)

    await firstSession.close()
    expect(users.find('ann')).not.toBe(null) // without a session, the last known users remain

    const ann = users.find('ann')?.principal
    users.follow(openSession(deriveZnodeAuthAndAcl(SECRET)))
    await operator.setData('/catenary/users/bob', userToJson(znode))
    await eventually('bob is known', () => users.find('bob'))
    expect(users.find('ann')?.principal).toBe(ann) // a logged-in user stays logged in

    await operator.delete('/catenary/users/ann')
    await eventually('ann is removed', () => users.find('ann') === null)
  })
})
