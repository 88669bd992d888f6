/** Tests users, logins and file permissions on one shared cluster of a server and a coordinator. */
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { createLiveReports } from '../../cli/commands/lab/live-reports.ts'
import { resolveClusterTarget } from '../../cli/connection/target.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { catenary as run } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, startTestCluster, type TestCluster, until } from '../support/cluster.ts'

const SECRET = 'the secret of the test cluster'
const ANN_PASSWORD = 'the password of ann'
/** The permission bits of the group and of all other accounts. */
const OTHERS_MODE_BITS = 0o077

let testing: TestCluster
/** The last test clears this flag. It tells `close` whether the run has failed. */
let failed = true

beforeAll(async () => {
  process.umask(0) // with this umask, new files are readable by everybody by default
  testing = await startTestCluster({
    coordinators: 1,
    servers: 1,
    replication: 1,
    redis: 'cluster',
    secret: SECRET,
  })
}, STORY_TIMEOUT_MS)

afterAll(async () => {
  await testing?.close({ failed })
})

const catenary = (...words: string[]) => {
  const { cluster } = testing
  const ensemble = ['--coordinator', cluster.coordinatorAddresses.join(',')]
  return run([...words, ...ensemble], { env: { CATENARY_SECRET_FILE: cluster.secretFile ?? '' } })
}

function redis(credentials: object = {}): Redis {
  const { cluster } = testing
  const options = { ...credentials, retryStrategy: () => null, lazyConnect: true }
  const client = new Redis(cluster.redisPort('n1'), '127.0.0.1', options)
  client.on('error', () => {}) // Ignore error events, because the commands are rejected with the same error.
  return client
}

describe('a cluster with a secret', () => {
  test('a login is needed; a user may use only its prefix, and is disconnected when removed', async () => {
    const passwordFile = join(testing.cluster.options.directory, 'ann.password')
    writeFileSync(passwordFile, `${ANN_PASSWORD}\n`, { mode: 0o600 })
    const added = await catenary('user', 'add', 'ann', 'write:users/', '--password-file', passwordFile)
    expect(added).toMatchObject({ status: 0, stdout: 'ann: write:users/\n' })

    const ann = redis({ username: 'ann', password: ANN_PASSWORD })
    await until('ann can log in', async () => {
      try {
        return (await ann.set('users/1', 'Ann')) === 'OK'
      } catch {
        return false
      }
    })
    expect(await ann.get('users/1')).toBe('Ann')
    await expect(ann.get('other')).rejects.toThrow(/NOPERM/)
    const native = await testing.connect({ user: 'ann', password: ANN_PASSWORD })
    expect((await native.get('users/1'))?.text()).toBe('Ann')
    await expect(native.get('other')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    const unauthenticated = redis()
    await expect(unauthenticated.get('users/1')).rejects.toThrow(/NOAUTH/)
    unauthenticated.disconnect()

    expect(ann.status).toBe('ready')
    const { status } = await catenary('user', 'remove', 'ann')
    expect(status).toBe(0)
    await until('the server has disconnected ann', () => ann.status === 'end')
  })

  test('the live page reads the activity of the clients only for an admin', async () => {
    const { cluster } = testing
    const passwordFile = join(cluster.options.directory, 'bob.password')
    writeFileSync(passwordFile, 'the password of bob\n', { mode: 0o600 })
    // Bob may write all keys, but he is no admin.
    await catenary('user', 'add', 'bob', 'write:', '--password-file', passwordFile)
    const readActivity = (login: object) => {
      const target = resolveClusterTarget({ servers: cluster.address('n1'), timeout: '60s', ...login })
      // The target is fixed, so the lists of addresses can be empty.
      return createLiveReports(() => target).activity({ servers: [], coordinators: [] })
    }
    const refusal = () => readActivity({ user: 'bob', 'password-file': passwordFile }).catch(String)
    await expect.poll(refusal).toMatch(/needs an admin/)
    // The cluster's secret is accepted: no process is listed as not having answered.
    expect(await readActivity({ 'secret-file': cluster.secretFile })).toMatchObject({ unanswered: [] })
  })

  test('data, logs, backups and exports are readable by the account of the process alone', async () => {
    const { directory } = testing.cluster.options
    const env = { CATENARY_SECRET_FILE: testing.cluster.secretFile ?? '' }
    const runExport = (...words: string[]) =>
      run(['export', ...words, '--servers', testing.cluster.address('n1')], { env })
    // An export that overwrites a file with wide permissions must make that file private, too.
    const older = join(directory, 'older.ndjson')
    writeFileSync(older, '', { mode: 0o666 })
    expect(await runExport(older, '--overwrite')).toMatchObject({ status: 0 })
    expect(await runExport(join(directory, 'all.ndjson'))).toMatchObject({ status: 0 })
    expect(await catenary('backup', join(directory, 'all.backup'))).toMatchObject({ status: 0 })
    const listed = () => readdirSync(directory, { recursive: true, encoding: 'utf8' })
    // Wait for a store's data file. It is created when the store first flushes to disk, some seconds after
    // the first write.
    await expect.poll(listed).toContainEqual(expect.stringMatching(/data\.mdb$/))
    const names = listed()
    for (const kind of [/\.wal$/, /n1\.log$/, /all\.backup$/, /identity\.json$/])
      expect(names).toContainEqual(expect.stringMatching(kind))
    // A store may still be creating its files, so a temporary file in the list may no longer exist.
    const modeOf = (name: string) => statSync(join(directory, name), { throwIfNoEntry: false })?.mode ?? 0
    const accessibleToOthers = names.filter((name) => (modeOf(name) & OTHERS_MODE_BITS) !== 0)
    expect(accessibleToOthers).toEqual([])
  })

  test('unauthenticated clients cannot use its znodes', async () => {
    const { cluster } = testing
    const tree = coordinator({ servers: cluster.coordinatorAddresses })
    const codes = await Promise.all(
      [
        tree.getData('/catenary/cluster'),
        tree.getChildren('/catenary/users'),
        tree.setData('/catenary/chains/c0', 'x'),
        tree.create('/catenary/drain/n1', null),
        tree.delete('/catenary/servers/n1'),
      ].map((work) =>
        work.then(
          () => 'done',
          (error: unknown) => (isCoordinatorError(error) ? error.code : error),
        ),
      ),
    )
    expect(new Set(codes)).toEqual(new Set(['NO_AUTH']))
    await tree.close()
  })

  test('unauthenticated clients may read /readyz, but not /metrics', async () => {
    const { cluster } = testing
    for (const name of ['n1', 'coordinator-1']) {
      const url = `http://127.0.0.1:${cluster.httpPort(name)}`
      expect((await fetch(`${url}/readyz`)).status).toBe(200)
      const refused = await fetch(`${url}/metrics`)
      expect(refused.status).toBe(401)
      expect(refused.headers.get('www-authenticate')).toBe('Basic realm="catenary", charset="UTF-8"')
    }
  })

  // This test comes last, because it searches the logs that the tests above have produced.
  test('its secret, the derived passwords and ann’s password are in no log or server status', async () => {
    const { cluster } = testing
    const derived = [cluster.secret?.coordinatorPassword, cluster.secret?.httpPassword]
    const secrets = [SECRET, ANN_PASSWORD, ...derived]
    const status = await cluster.serverStatus('n1')
    expect(status).not.toBeNull()
    for (const { name, output } of cluster.processes) expect(output, `the log of ${name}`).not.toBe('')
    const logsAndStatus = [cluster.processes.map(({ output }) => output), status]
    for (const text of secrets)
      expect(JSON.stringify(logsAndStatus)).not.toContain(text ?? expect.unreachable())
    failed = false
  })
})
