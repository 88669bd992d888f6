/** One data server's URL, with an admin's login, is enough for every command. */

import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { LoginProfile } from '../../cli/connection/profile.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import { catenary } from '../cli/run-catenary.ts'
import { LONG_SESSION_MS, STORY_TIMEOUT_MS, startTestCluster, type TestCluster } from '../support/cluster.ts'

let testing: TestCluster
/** The tests run in order on one cluster. The last test clears this flag. */
let failed = true

const inDirectory = (...names: string[]) => join(testing.cluster.options.directory, ...names)
const urlOf = (login: string) => `catenary://${login}@${testing.cluster.address('n1')}`
const profileFile = () => inDirectory('catenary', 'profile.json')
const profile = (): LoginProfile => JSON.parse(readFileSync(profileFile(), 'utf8'))

const run = (words: string, input = '') =>
  catenary(words.split(' '), { env: { XDG_CONFIG_HOME: inDirectory() }, input })

async function output(words: string, input = ''): Promise<string> {
  const { status, stdout, stderr } = await run(words, input)
  expect(status, `${words}: ${stdout}${stderr}`).toBe(0)
  return stdout
}

beforeAll(async () => {
  const shape = { coordinators: 1, servers: 2, replication: 2, sessionTimeoutMs: LONG_SESSION_MS }
  testing = await startTestCluster({ ...shape, secret: generateSecret() })
  const operator = `--url catenary://${testing.cluster.address('n1')} --secret-file ${testing.cluster.secretFile}`
  await output(`user add root admin: --password-file - ${operator}`, 'geheim')
}, STORY_TIMEOUT_MS)

afterAll(() => testing?.close({ failed }))

test('login checks the password, and saves a private profile', async () => {
  const wrong = await run(`login ${urlOf('root:falsch')}`)
  expect(wrong).toMatchObject({ status: 1, stderr: expect.stringContaining('wrong user name or password') })
  expect(wrong.stderr).not.toContain('falsch')
  expect(existsSync(profileFile())).toBe(false)

  await output(`login ${urlOf('root')} --password-file -`, 'geheim\n')
  expect(statSync(profileFile()).mode & 0o777).toBe(0o600)
  expect(profile().coordinators).toEqual(testing.cluster.coordinatorAddresses)
})

test('an admin uses the coordinators and the http ports with no option', async () => {
  const { processes } = JSON.parse(await output('health --json --timeout 30s'))
  expect(processes.map(({ state }: { state: string }) => state)).toEqual([
    expect.stringMatching(/leader|standalone/),
    'connected',
    'connected',
  ])
  await output('user add ann write:ann/ --password-file -', 'anns')
  expect(JSON.parse(await output(`backup ${inDirectory('all.backup')} --json`)).znodes).toBeGreaterThan(0)
})

test('an ordinary user, an unauthenticated client and a forged ticket stay out of the tree', async () => {
  const [ann, named] = await Promise.all([
    run(`znode get /catenary/users/root --url ${urlOf('ann:anns')}`),
    // The profile's login does not go to an address that a flag names.
    run(`znode get /catenary/users/root --coordinator ${testing.cluster.coordinatorAddresses[0]}`),
  ])
  for (const ended of [ann, named])
    expect(ended).toMatchObject({ status: 1, stderr: expect.stringContaining('access list forbids') })

  const zk = coordinator({ servers: testing.cluster.coordinatorAddresses })
  await expect(zk.addAuth('ticket', 'root:geheim')).rejects.toMatchObject({ code: 'AUTH_FAILED' })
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
  expect(await output('user list')).toContain('ann')
})

test('an admin who loses the grant loses the open connection, too', async () => {
  const zk = coordinator({ servers: testing.cluster.coordinatorAddresses })
  await zk.addAuth('ticket', `root:${profile().ticket?.password}`)
  const { data } = await zk.getData('/catenary/users/root')
  // The connection may be closed before the reply.
  await zk
    .setData('/catenary/users/root', Buffer.from(data).toString().replace('admin:', 'read:'))
    .catch(() => {})
  const isOpen = () =>
    zk.getData('/catenary/users/root').then(
      () => true,
      () => false,
    )
  await expect.poll(isOpen).toBe(false)
  await zk.close()
  expect((await run('user list')).stderr).toContain('do not accept the user root')

  await output('logout')
  expect(existsSync(profileFile())).toBe(false)
  failed = false
})
