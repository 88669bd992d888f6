/**
 * Runs `backup` and `restore` in a shell, against nodes with TLS and logins. A node has the name of its data
 * directory, such as `a`. Each test founds its first cluster on node a, which creates the users `admin` and
 * `app`. All shells run in the directory `work`, which lies beside the data directories.
 */
import { execFile, spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readBackupHeader } from '../../cli/backup/backup-file.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { type Client, connect } from '../../client/index.ts'
import { acquireLock } from '../../client/recipes/index.ts'
import { readTrimmedFile } from '../../server/node/node-directory.ts'
import { MAIN } from '../cli/run-catenary.ts'
import {
  addressOf,
  caOf,
  clientOf,
  directory,
  found as foundCluster,
  httpPage,
  isCoordinatorRunning,
  passwordOf,
  Run,
  root,
  node as startNode,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const LARGE_VALUE_BYTES = 300_000

/** Runs a line of bash, in which `catenary` is logged in as the admin of this node. */
function shell(node: string, line: string): Promise<{ status: unknown; output: string }> {
  const password = readTrimmedFile(directory(node).passwordFile('admin'))
  const env = {
    PATH: process.env['PATH'],
    XDG_CONFIG_HOME: root,
    CATENARY_URL: `catenarys://admin:${password}@${addressOf(node)}`,
  }
  const script = `cd "$0"; catenary() { "${process.execPath}" "${MAIN}" "$@"; }; ${line}`
  mkdirSync(join(root, 'work'), { recursive: true })
  return new Promise((resolve) => {
    execFile(
      'bash',
      ['--norc', '-eo', 'pipefail', '-c', script, join(root, 'work')],
      { env },
      (error, out, err) => resolve({ status: error?.code ?? 0, output: out + err }),
    )
  })
}

/** Makes a function that runs a line of bash, checks its exit status and output, and returns the output. */
const expectingStatus =
  (status: number) =>
  async (node: string, line: string, expectedText = ''): Promise<string> => {
    const ended = await shell(node, line)
    expect(ended, line).toEqual({ status, output: expect.stringContaining(expectedText) })
    return ended.output
  }
const expectSuccess = expectingStatus(0)
const expectFailure = expectingStatus(1)
/** Status 3 means that a backup is intact but incomplete. */
const expectIncomplete = expectingStatus(3)

/** Takes a lock at the coordinator of this node, and returns the lock's fencing token. */
async function nextFencingToken(node: string): Promise<number> {
  const { host, ports } = directory(node).state
  const zk = coordinator({ servers: `${host}:${ports['coordinator-port']}`, tls: caOf('a') })
  return acquireLock(zk, '/locks/job')
    .then(({ token }) => token)
    .finally(() => zk.close())
}

/** Backs up node a into the files `monday` and `monday.gz`. Also checks backups onto a full disk. */
async function backUpThroughPipes(): Promise<void> {
  await expectSuccess(
    'a',
    'catenary backup - | gzip > monday.gz; gunzip < monday.gz | tee monday | catenary backup verify -',
  )
  await Promise.all([
    expectSuccess('a', 'catenary backup /dev/stdout | cat | catenary backup verify <(cat)', 'is intact'),
    // A limit on the size of files, in KiB, acts like a disk that fills.
    expectFailure('a', 'ulimit -f $(( $(wc -c < monday) / 1024 - 1 )); catenary backup small', 'EFBIG'),
  ])
  // The backup alone would fit into 400 KiB, but not after the bytes that `out` has already.
  await expectFailure('a', 'head -c 300000 /dev/zero > out; ulimit -f 400; catenary backup - >> out', 'EFBIG')
  // The failed backup `small` has left no file behind.
  expect(await expectSuccess('a', 'ls -A')).toBe('monday\nmonday.gz\nout\n')
}

/** Changes keys and users, and checks that a restore of `shop:` changes only the keys with that prefix. */
async function restoreOnePrefix(client: Client): Promise<void> {
  await client.delete('shop:1')
  await client.hash('shop:2').set('day', 'tuesday')
  await client.put('bank:1', 'tuesday')
  await expectSuccess('a', 'catenary user remove app')
  // These restores change nothing: the backup lacks its last byte, a key exists, and the prefix is misspelt.
  await Promise.all([
    expectFailure('a', 'head -c -1 monday | catenary restore - --overwrite', 'incomplete'),
    expectFailure('a', 'catenary restore monday --prefix shop:', 'Nothing was changed'),
    expectFailure('a', 'catenary restore monday --prefix shpo:', 'no key with the prefix'),
  ])
  expect(await client.get('shop:1')).toBeNull()

  await expectSuccess('a', 'catenary restore monday --prefix shop: --overwrite', 'restored 2 keys')
  expect((await client.get('shop:1'))?.value.length).toBe(LARGE_VALUE_BYTES)
  expect(String(await client.hash('shop:2').get('day'))).toBe('monday')
  expect((await client.get('bank:1'))?.text()).toBe('tuesday')
  expect(await expectSuccess('a', 'catenary user list')).not.toContain('app')
}

/** Founds a cluster with the secret of node a, restores the backup, and checks data, users and settings. */
async function restoreIntoNewCluster(node: string): Promise<Run> {
  mkdirSync(join(root, node))
  copyFileSync(directory('a').secretFile, directory(node).secretFile)
  const run = await foundCluster(node)
  expect(readFileSync(directory(node).caFile, 'utf8')).toBe(caOf('a').ca)
  // The backup has no user eve, so the restore must remove her.
  await expectSuccess(
    node,
    `catenary secret ${node}.pw; catenary user add eve write: --password-file ${node}.pw`,
  )

  await expectSuccess(node, 'catenary settings --zookeeper-apps tls') // a restore opens no port
  const output = await expectSuccess(node, 'gunzip < monday.gz | catenary restore -', 'removed the user eve')
  expect(output).not.toContain('warning')
  expect(await expectSuccess(node, 'catenary settings')).toMatch(/late-after\W+400 ms/)

  const login = { user: 'app', password: passwordOf('app'), tls: caOf('a') }
  const app = await connect({ servers: [addressOf(node)], ...login })
  try {
    expect((await app.get('shop:1'))?.value.length).toBe(LARGE_VALUE_BYTES)
    await expect(app.put('bank:1', 'mine')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  } finally {
    await app.close()
  }
  return run
}

test('a piped backup restores one prefix, and the data, users and settings of two new clusters', {
  timeout: 300_000,
}, async () => {
  const runOfA = await foundCluster('a')
  const client = await clientOf(['a'])
  await client.put('shop:1', 'x'.repeat(LARGE_VALUE_BYTES))
  await client.hash('shop:2').set('day', 'monday')
  await client.put('bank:1', 'monday')
  await expectSuccess('a', 'catenary settings --late-after 400 --zookeeper-apps tls')
  // Afterwards the user `app` may write only keys with the prefix `shop:`.
  await expectSuccess('a', 'catenary user grant app write:shop:; catenary user revoke app write:')
  const fencingTokens = [await nextFencingToken('a')]

  await backUpThroughPipes()
  await restoreOnePrefix(client)
  fencingTokens.push(await nextFencingToken('a'))
  await runOfA.end('SIGKILL')

  // A lock in each new cluster must get a greater fencing token than any lock before it.
  for (const node of ['b', 'c']) {
    const run = await restoreIntoNewCluster(node)
    const fencingToken = await nextFencingToken(node)
    expect(fencingToken).toBeGreaterThan(Math.max(...fencingTokens))
    fencingTokens.push(fencingToken)
    await run.end('SIGKILL')
  }
})

const DEPLOY = join(import.meta.dirname, '../../deploy')
const readDeployFile = (name: string) => readFileSync(join(DEPLOY, name), 'utf8')
/** Both schedules, the systemd service and the Kubernetes CronJob, keep this many backups. */
const KEPT_COUNT = 7
/** The time of the last backup that a cluster reports if it has had none. */
const NO_BACKUP = 0

/** Returns the command lines of the service and of the CronJob, with node a and the directory `backups`. */
function scheduledCommands(): { service: string; cronJob: string } {
  const { secretFile } = directory('a')
  const url = `CATENARY_URL=catenarys://${addressOf('a')}`
  const [, words = ''] =
    /^ExecStart=.*main\.js (.*)/m.exec(readDeployFile('systemd/catenary-backup.service')) ?? []
  const [, args = ''] = /args: \[(.*)\]/.exec(readDeployFile('kubernetes/backup-cronjob.yaml')) ?? []
  const serviceWords = words
    .replace('/var/lib/catenary-backups', 'backups')
    .replace('/var/lib/catenary/cluster.secret', secretFile)
  const cronJobWords = args.replaceAll(',', '').replace('/backups', 'backups')
  return {
    service: `${url} catenary ${serviceWords}`,
    cronJob: `${url} CATENARY_SECRET_FILE=${secretFile} catenary ${cronJobWords}`,
  }
}

/** Expects LASTSAVE, INFO and the metrics of a node to give this Unix time as that of the last backup. */
async function expectLastBackup(node: string, seconds: number): Promise<void> {
  const { host, ports } = directory(node).state
  const url = `rediss://admin:${passwordOf('admin')}@${host}:${ports['redis-port']}`
  const redis = async (words: string) =>
    (await shell(node, `redis-cli --no-auth-warning --cacert ${directory(node).caFile} -u ${url} ${words}`))
      .output
  await expect.poll(() => redis('LASTSAVE')).toBe(`${seconds}\n`)
  expect(await redis('INFO persistence')).toContain(`rdb_last_save_time:${seconds}\r`)

  const askedAtSeconds = Date.now() / 1000
  const metrics = await httpPage(node, 'http-port', '/metrics')
  expect(metrics).toContain(`catenary_backup_timestamp_seconds ${seconds}\n`)
  const age = Number(/^catenary_backup_age_seconds (.*)/m.exec(metrics)?.[1])
  expect(age).toBeGreaterThanOrEqual(askedAtSeconds - seconds)
  expect(age).toBeLessThanOrEqual(Date.now() / 1000 - seconds)
}

const listBackups = () => readdirSync(join(root, 'work/backups')).sort()

async function newestBackup(): Promise<{ path: string; seconds: number }> {
  const path = join(root, 'work/backups', listBackups().at(-1) ?? '')
  return { path, seconds: Math.floor(Date.parse((await readBackupHeader(path)).begunAt) / 1000) }
}

test('systemd accepts the units', () => {
  const units = readdirSync(join(DEPLOY, 'systemd')).map((name) => join(DEPLOY, 'systemd', name))
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', ...units], { encoding: 'utf8' })
  expect(status, stderr).toBe(0)
  // A misspelt setting only gives a warning, which names its unit.
  expect(stderr).not.toContain('catenary')
})

test('a schedule keeps seven backups, and nodes report the last good one', { timeout: 300_000 }, async () => {
  const runOfA = await foundCluster('a')
  const { service, cronJob } = scheduledCommands()
  await (await clientOf(['a'])).put('day', 'monday')
  // A backup into a pipe does not count as the last backup.
  await expectSuccess('a', 'mkdir backups; catenary backup - | cat > old', 'do not count')
  await expectLastBackup('a', NO_BACKUP)

  // Each schedule finds seven old backups, adds its own, and deletes the oldest.
  for (const line of [cronJob, service]) {
    await expectSuccess('a', 'rm -f backups/*; tee backups/catenary-2020010{1..7}T030000Z.backup < old')
    await expectSuccess('a', line, 'deleted backups/catenary-20200101T030000Z.backup')
    expect(listBackups()).toHaveLength(KEPT_COUNT)
    await expectLastBackup('a', (await newestBackup()).seconds)
  }

  // A full disk and an unfinished restore change neither the good files nor the time of the last backup.
  const lastGood = await newestBackup()
  const goodFiles = listBackups()
  // A restore that was killed leaves such a record.
  const record = JSON.stringify({ backup: 'old', takenAt: new Date(), part: { type: 'keys', prefix: null } })
  await expectSuccess('a', `catenary znode create /catenary/restores/killed '${record}' --parents`)
  await expect.poll(() => Date.now() / 1000).toBeGreaterThan(lastGood.seconds + 1) // for a new file name
  await expectFailure('a', `ulimit -f 1; ${service}`, 'EFBIG')
  await expectIncomplete('a', service, 'was taken before the restore')
  // A file that the incomplete backup adds is newer, so it is listed after the good ones.
  expect(listBackups().slice(0, KEPT_COUNT)).toEqual(goodFiles)

  // The time of the last backup survives a restart, and a node that joins later reports it, too.
  await runOfA.end('SIGTERM')
  await startNode('a').says('is ready')
  await startNode('b', { join: await tokenOf('a') }).says('is ready')
  for (const node of ['a', 'b']) await expectLastBackup(node, lastGood.seconds)

  // The newest backup contains the time of the backup before it. A restore must not copy that time.
  await foundCluster('c')
  // The restore replaces the passwords of this cluster, so these commands log in with its secret.
  const loginOptions = `--url catenarys://${addressOf('c')} --secret-file ${directory('c').secretFile}`
  await expectSuccess(
    'c',
    `catenary restore ${lastGood.path} ${loginOptions}; catenary get day ${loginOptions}`,
    'monday',
  )
  await expectLastBackup('c', NO_BACKUP)
})

test('a restarted node without a majority gives a backup marked as stale', { timeout: 300_000 }, async () => {
  const runOfA = await foundCluster('a')
  const joinToken = await tokenOf('a')
  const otherRuns = ['b', 'c'].map((name) => startNode(name, { join: joinToken }))
  // Wait until all three nodes run a coordinator: one leader and two followers.
  await expectSuccess(
    'a',
    'until [ "$(catenary coordinator list | grep -c follower)" = 2 ] && catenary health; do sleep 1; done',
  )
  await expectSuccess('a', 'catenary put day monday')

  // All three nodes die, and only node a returns. It has no majority, so it cannot know the latest writes.
  await Promise.all(otherRuns.map((run) => run.end('SIGKILL')))
  await expect.poll(() => ['b', 'c'].filter(isCoordinatorRunning)).toEqual([])
  await runOfA.end('SIGKILL')
  startNode('a')

  const staleWarning = 'may lack acknowledged writes, and may hold writes that were never acknowledged'
  const backup = 'catenary backup last --secret-file ../a/cluster.secret'
  // Wait until the node is up, and a plain backup is refused with the advice to use --allow-stale.
  await expectSuccess('a', `until [[ "$(${backup} --timeout 2s 2>&1)" = *--allow-stale* ]]; do sleep 1; done`)
  await expectIncomplete('a', `${backup} --allow-stale`, staleWarning)
  await expectIncomplete('a', 'catenary backup verify last --allow-incomplete', staleWarning)

  // A new cluster can restore that backup, and repeats the warning.
  await foundCluster('d')
  await expectSuccess('d', 'catenary restore last', staleWarning)
  await expectSuccess('d', 'catenary get day', 'monday')
})

test('an interrupted restore is reported by health until a later restore completes it', {
  timeout: 300_000,
}, async () => {
  await foundCluster('a')
  const client = await clientOf(['a'])
  // With 5,000 keys, a restore that writes one key at a time is slow enough to be interrupted.
  for (let i = 0; i < 20; i++)
    await Promise.all(Array.from({ length: 250 }, (_, j) => client.put(`key:${i}:${j}`, 'v')))
  await expectSuccess('a', 'catenary backup all')

  // Starts a slow restore, and sends it the signal as soon as the first key is back.
  const interruptRestore = async (signal: NodeJS.Signals, ...options: string[]) => {
    await client.delete('key:0:0')
    const url = `catenarys://admin:${passwordOf('admin')}@${addressOf('a')}`
    const run = new Run([
      'restore',
      join(root, 'work', 'all'),
      '--overwrite',
      '--outstanding=1',
      '--url',
      url,
      ...options,
    ])
    await expect.poll(() => client.get('key:0:0'), { timeout: 120_000, interval: 5 }).not.toBeNull()
    expect(await run.end(signal)).not.toBe(0)
    return run
  }
  // Returns the options with which `health` advises to repeat each unfinished restore. A bare `--overwrite`
  // stands for a restore of everything.
  const pendingRestoreOptions = async () =>
    (await shell('a', 'catenary health')).output.match(/(?<=restore again with ).*/g)

  // Each interrupted restore is recorded, even after SIGKILL.
  const terminated = await interruptRestore('SIGTERM', '--prefix=key:')
  await terminated.says("restore again with --prefix 'key:' --overwrite")
  await interruptRestore('SIGKILL')
  expect(await pendingRestoreOptions()).toEqual(['--overwrite', "--prefix 'key:' --overwrite"])
  const interrupted = await interruptRestore('SIGINT')
  await interrupted.says('interrupted. Part of the backup is restored')
  await expectFailure('a', 'catenary restore all', 'has not ended')

  // Restoring some parts does not complete the restore of everything.
  await expectSuccess('a', 'catenary restore all --prefix key: --overwrite; catenary restore all --tree')
  expect(await pendingRestoreOptions()).toEqual(['--overwrite'])

  // Neither does restoring a backup of the half-restored data.
  await expectIncomplete('a', 'catenary backup half --allow-incomplete', 'was taken before the restore')
  await expectSuccess('a', 'catenary restore half --overwrite', 'was taken before the restore')
  expect(await pendingRestoreOptions()).toEqual(['--overwrite'])

  // After all keys are restored, only the coordinators' tree of znodes is missing.
  await expectSuccess('a', "catenary restore all --prefix '' --overwrite")
  expect(await pendingRestoreOptions()).toEqual(['--tree --overwrite'])
  await expectSuccess('a', 'catenary restore all --overwrite')
  expect(await pendingRestoreOptions()).toBeNull()

  // A user who is not an admin can restore keys, but is warned that the restore is not recorded.
  const asApp = `--url catenarys://app:${passwordOf('app')}@${addressOf('a')}`
  await expectSuccess(
    'a',
    `catenary restore all --prefix key:1: --overwrite ${asApp}`,
    'will not know of this restore',
  )
})
