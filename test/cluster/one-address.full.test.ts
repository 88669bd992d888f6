/**
 * After `catenary login` with one data server's URL, commands find the rest of the cluster by themselves.
 *
 * The tests are the steps of one story, and run in order on one cluster. The first saves the profile that the
 * others use, the second adds the user ann, and later ones kill the servers.
 */

import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import type { LoginProfile } from '../../cli/connection/profile.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import { catenary } from '../cli/run-catenary.ts'
import { LONG_SESSION_MS, STORY_TIMEOUT_MS, startTestCluster, type TestCluster } from '../support/cluster.ts'

let testing: TestCluster
let failed = false

const inDirectory = (...names: string[]) => join(testing.cluster.options.directory, ...names)
const urlOf = (login: string) => `catenary://${login}@${testing.cluster.address('n1')}`
const profileFile = () => inDirectory('catenary', 'profile.json')
const profile = (): LoginProfile => JSON.parse(readFileSync(profileFile(), 'utf8'))

const run = (words: string, input = '') =>
  catenary(words.split(' '), { env: { XDG_CONFIG_HOME: inDirectory() }, input })

/** Runs a command that must succeed, and returns its standard output. */
async function outputOf(words: string, input = ''): Promise<string> {
  const { status, stdout, stderr } = await run(words, input)
  expect(status, `${words}: ${stdout}${stderr}`).toBe(0)
  return stdout
}

beforeAll(async () => {
  const shape = { coordinators: 1, servers: 2, replication: 2, sessionTimeoutMs: LONG_SESSION_MS }
  testing = await startTestCluster({ ...shape, secret: generateSecret() })
  const { cluster } = testing
  const withSecret = `--url catenary://${cluster.address('n1')} --secret-file ${cluster.secretFile}`
  // `admin:` is the grant that makes root an admin.
  await outputOf(`user add root admin: --password-file - ${withSecret}`, 'root-password')
}, STORY_TIMEOUT_MS)

afterEach(({ task }) => {
  failed ||= task.result?.state === 'fail'
})
afterAll(() => testing?.close({ failed }))

test('login checks the password, and saves a private profile', async () => {
  const wrong = await run(`login ${urlOf('root:mistyped')}`)
  expect(wrong).toMatchObject({ status: 1, stderr: expect.stringContaining('wrong user name or password') })
  expect(wrong.stderr).not.toContain('mistyped')
  expect(existsSync(profileFile())).toBe(false)

  await outputOf(`login ${urlOf('root')} --password-file -`, 'root-password\n')
  expect(statSync(profileFile()).mode & 0o777).toBe(0o600)
  expect(profile().coordinators).toEqual(testing.cluster.coordinatorAddresses)
})

test('after the login, commands reach the coordinators and the HTTP ports without options', async () => {
  const { processes } = JSON.parse(await outputOf('health --json --timeout 30s'))
  const [onlyCoordinator, server] = [{ state: 'standalone' }, { state: 'connected' }]
  expect(processes).toMatchObject([onlyCoordinator, server, server])
  await outputOf('user add ann write:ann/ --password-file -', 'ann-password')
  expect(JSON.parse(await outputOf(`backup ${inDirectory('all.backup')} --json`)).znodes).toBeGreaterThan(0)
})

test('an ordinary user, an unauthenticated client and a wrong ticket cannot read the tree', async () => {
  const [asAnn, withoutLogin] = await Promise.all([
    run(`znode get /catenary/users/root --url ${urlOf('ann:ann-password')}`),
    // The profile's login is not sent to an address that is given by a flag.
    run(`znode get /catenary/users/root --coordinator ${testing.cluster.coordinatorAddresses[0]}`),
  ])
  for (const ended of [asAnn, withoutLogin])
    expect(ended).toMatchObject({ status: 4, stderr: expect.stringContaining('access list forbids') })

  // The coordinators accept the ticket that `login` saves in the profile, but not the admin's password.
  const zk = coordinator({ servers: testing.cluster.coordinatorAddresses })
  await expect(zk.addAuth('ticket', 'root:root-password')).rejects.toMatchObject({ code: 'AUTH_FAILED' })
  await zk.close()
})

test('the profile outlives the server that it names, and health names that server', async () => {
  await testing.cluster.process('n1').kill()
  const { status, stdout } = await run('health --timeout 5s')
  expect(status).toBe(1)
  expect(stdout).toContain('! n1 does not answer')
  expect(stdout).not.toMatch(/(n2|coordinator).*does not answer/)
})

test('the coordinators are found while all servers are down', async () => {
  await testing.cluster.process('n2').kill()
  expect(await outputOf('user list')).toContain('ann')
})

test('an admin who loses the admin grant can no longer use an open connection to a coordinator', async () => {
  const zk = coordinator({ servers: testing.cluster.coordinatorAddresses })
  await zk.addAuth('ticket', `root:${profile().ticket?.password}`)
  const { data } = await zk.getData('/catenary/users/root')

  // The admin gives up the grant. The connection may be closed before the reply.
  await zk
    .setData('/catenary/users/root', Buffer.from(data).toString().replace('admin:', 'read:'))
    .catch(() => {})
  const canRead = () =>
    zk.getData('/catenary/users/root').then(
      () => true,
      () => false,
    )
  await expect.poll(canRead).toBe(false)
  await zk.close()
  expect((await run('user list')).stderr).toContain('do not accept the user root')
})

test('logout deletes the profile', async () => {
  expect(existsSync(profileFile())).toBe(true)
  await outputOf('logout')
  expect(existsSync(profileFile())).toBe(false)
})
